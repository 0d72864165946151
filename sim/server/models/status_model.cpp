#include "sim/server/models/status_model.h"

#include <fmt/format.h>

#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"
#include "sim/world/narrator.h"

namespace tally::sim {

StatusModel::StatusModel(const ServerHost& host, const Params& params)
    : host_(host), start_count_(host.start_count()) {
  while (std::ssize(before_) < params.groups()) before_.push_back(facts_of(before_.size()));
}

StatusModel::Facts StatusModel::facts_of(size_t group) const {
  const Node* node = host_.node_in(group);
  if (node == nullptr || host_.start_count() != start_count_) return {};
  const Raft& raft = node->raft();
  return {.runs = true,
          .term = raft.term().value(),
          .leader = raft.leader().value(),
          .commit_index = raft.commit_index().value(),
          .applied_index = node->state().applied_index().value(),
          .last_index = raft.log().last_index().value(),
          .counter_count = node->state().machine().record_count(),
          .session_count = node->state().session_count(),
          .key_count = node->state().key_count()};
}

std::vector<StatusModel::Figure> StatusModel::known_figures(size_t group) const {
  const Facts& then = before_[group];
  const Facts now = facts_of(group);
  if (!then.runs || !now.runs) return {};
  std::vector<Figure> figures{
      {"tally_term", "", "raft_term", then.term, now.term},
      {"tally_index", R"(what="commit")", "raft_commit_index", then.commit_index, now.commit_index},
      {"tally_index", R"(what="applied")", "raft_applied_index", then.applied_index,
       now.applied_index}};
  if (then.applied_index == now.applied_index) {
    figures.push_back({"tally_counters", "", "", now.counter_count, now.counter_count});
    figures.push_back(
        {"tally_sessions", "", "raft_sessions", now.session_count, now.session_count});
    figures.push_back({"tally_keys", "", "", now.key_count, now.key_count});
  }
  if (then.term != now.term || then.leader != now.leader || now.leader == 0) return figures;
  // A follower may have forgotten its leader for a moment, or replaced entries.
  const uint64_t leads = now.leader == host_.id().value() ? 1 : 0;
  figures.push_back({"tally_leader", "", "raft_leader", leads * now.leader, now.leader});
  figures.push_back({"tally_role", R"(role="leader")", "", leads, leads});
  figures.push_back({"tally_index", R"(what="last")", "raft_last_index",
                     leads == 1 ? then.last_index : then.commit_index,
                     leads == 1 ? now.last_index : UINT64_MAX});
  return figures;
}

void StatusModel::judge_metrics(std::string_view text, RaftOracles& oracles) const {
  bool is_judged = false;
  for (size_t group = 0; group < before_.size(); ++group) {
    const std::string of_group = fmt::format(R"(group="{}")", group_name(group));
    for (const Figure& figure : known_figures(group)) {
      is_judged = true;
      std::string labels(figure.label);
      if (before_.size() > 1) add_to_list(labels, ",", of_group);
      check(text, fmt::format("\n{}{} ", figure.metric, labels.empty() ? "" : "{" + labels + "}"),
            figure, oracles);
      const bool follows = figure.metric == "tally_role" && figure.high == 0;
      if (follows && before_.size() == 1 && contains(text, "\ntally_peer_match_index{")) {
        violate("has tally_peer_match_index, although it follows", oracles);
      }
    }
  }
  oracles.count_answer(is_judged);
  const bool has_expiry = contains(text, "\ntally_certificate_expiry_timestamp_seconds ");
  if (is_judged && has_expiry == host_.options().tls.empty()) {
    violate(has_expiry ? "names the expiry of a certificate, but has none"
                       : "does not name the expiry of its certificate",
            oracles);
  }
}

void StatusModel::judge_info(std::string_view text, RaftOracles& oracles) const {
  if (!contains(text, "# Replication")) return;
  for (const Figure& figure : known_figures(0)) {
    if (!figure.field.empty()) check(text, fmt::format("\n{}:", figure.field), figure, oracles);
  }
}

void StatusModel::check(std::string_view text, const std::string& prefix, const Figure& figure,
                        RaftOracles& oracles) const {
  const std::optional<int64_t> value = number_after(text, prefix);
  if (value && std::cmp_greater_equal(*value, figure.low) &&
      std::cmp_less_equal(*value, figure.high)) {
    return;
  }
  violate(fmt::format("says '{}{}', but since the question, the true value has been {} to {}",
                      prefix.substr(1), value ? std::to_string(*value) : "(nothing)", figure.low,
                      figure.high),
          oracles);
}

void StatusModel::violate(const std::string& what, RaftOracles& oracles) const {
  oracles.violate(Oracle::kCommands, "a server describes its node wrongly",
                  fmt::format("n{} {}", host_.id().value(), what));
}

}  // namespace tally::sim
