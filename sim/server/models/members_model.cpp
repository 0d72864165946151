#include "sim/server/models/members_model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string_view>
#include <vector>

#include "sim/server/models/counter_model.h"

namespace tally::sim {

namespace {

std::vector<uint64_t> ids_in(const ModelMembers& members, bool votes) {
  std::vector<uint64_t> ids;
  for (const auto& [id, is_voter] : members) {
    if (is_voter == votes) ids.push_back(id);
  }
  return ids;
}

size_t majority_in(const ModelMembers& members) { return ids_in(members, true).size() / 2 + 1; }
size_t spare_in(const ModelMembers& members) { return (ids_in(members, true).size() - 1) / 2; }

// Returns false unless `list` names members that `into` lacks.
bool add_listed(const ModelMembers& now, std::string_view list, bool votes, ModelMembers& into) {
  for (size_t end = list.empty() ? list.npos : 0; end != list.npos; list.remove_prefix(end + 1)) {
    end = list.find(',');
    const auto id = static_cast<uint64_t>(strict_integer(list.substr(0, end)).value_or(0));
    if (!now.contains(id) || !into.emplace(id, votes).second) return false;
  }
  return true;
}

std::string model_text(const ModelMembers& members) {
  const std::vector<uint64_t> voters = ids_in(members, true);
  const size_t spare = spare_in(members);
  std::string text = fmt::format("voter{} {}: a majority is {}, so {} of them may fail",
                                 voters.size() > 1 ? "s" : "", fmt::join(voters, ", "),
                                 majority_in(members), spare == 0 ? "none" : std::to_string(spare));
  for (const uint64_t id : ids_in(members, false))
    text += fmt::format("; node {} is a learner", id);
  return text;
}

std::string model_json(const ModelMembers& members) {
  return fmt::format(R"("voters":[{}],"learners":[{}],"majority":{},"may_fail":{})",
                     fmt::join(ids_in(members, true), ","), fmt::join(ids_in(members, false), ","),
                     majority_in(members), spare_in(members));
}

}  // namespace

std::optional<ModelMembers> members_after(const ModelMembers& now,
                                          const tools::MembersChange& change) {
  ModelMembers after = now;
  if (change.verb == "remove") {
    after.erase(change.node);
    return after;
  }
  if (change.verb == "promote" && now.contains(change.node)) {
    after[change.node] = true;
    return after;
  }
  if (change.verb != "set" || (!change.voters && !change.learners) || change.voters == "") {
    return std::nullopt;
  }
  after.clear();
  if (!add_listed(now, change.voters.value_or(""), true, after) ||
      !add_listed(now, change.learners.value_or(""), false, after)) {
    return std::nullopt;
  }
  for (const auto& [id, votes] : now) {
    if (!(votes ? change.voters : change.learners)) after.emplace(id, votes);
  }
  return after;
}

std::string plan_pattern(const ModelMembers& now, const ModelMembers& after, bool is_json) {
  const size_t during = std::min(spare_in(now), spare_in(after));
  if (is_json) {
    const std::string step =
        fmt::format(R"({{{},"may_fail_during":{},"moved":[]}})", model_json(after), during);
    return fmt::format(R"(*{{"outcome":"planned","now":{{{}}},"steps":[{}],"silent":[],"behind":*)",
                       model_json(now), now == after ? "" : step);
  }
  std::string step = "step 1: " + model_text(after);
  if (ids_in(now, true) != ids_in(after, true)) {
    step += fmt::format(
        ". During this step, a quorum needs {} of the old voters ({}) and {} of the new voters "
        "({}), "
        "so {} more may fail",
        majority_in(now), fmt::join(ids_in(now, true), ", "), majority_in(after),
        fmt::join(ids_in(after, true), ", "), during == 0 ? "no" : std::to_string(during));
  }
  return fmt::format("*now:    {}\n{}after:  {}\n*", model_text(now),
                     now == after ? "" : step + "\n", model_text(after));
}

std::string list_pattern(const ModelMembers& now, uint64_t leader, bool is_json) {
  std::vector<std::string> rows;
  for (const auto& [id, votes] : now) {
    const std::string_view role = votes ? "voter" : "learner";
    rows.push_back(
        is_json ? fmt::format(R"({{"id":{},"address":"*","role":"{}","leads":{},"answers":true}})",
                              id, role, id == leader)
                : fmt::format("node {}  *  {}*{}\n", id, role, id == leader ? ", leader" : ""));
  }
  return is_json ? fmt::format("*{{\"members\":[{}]}}\n", fmt::join(rows, ","))
                 : fmt::format("*{}", fmt::join(rows, ""));
}

}  // namespace tally::sim
