#include "sim/workload/records.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <map>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "core/draw.h"

namespace tally::sim {
namespace {

// A simple, independently written version of the class Records, against which the simulator checks
// the real one. It has no search index, no limits and no snapshots. It understands only requests in
// the form in which draw_command() and draw_query() write them.
class RecordsModel final : public Model {
 public:
  bool apply(LogTime /*time*/, std::string_view command, std::string& reply) override {
    Request request(command);
    const std::vector<std::string> ids = selected(request);
    for (const std::string& id : ids) {
      const uint64_t version = tables_.at(request.table).at(id).version;
      if (version <= request.version) continue;
      if (request.version == 0) {
        reply += fmt::format("the record '{}' exists already, with version {}", id, version);
        return false;
      }
      reply += fmt::format("the record '{}' was changed after version {}: it has version {}", id,
                           request.version, version);
      return false;
    }
    if (ids.empty() && !request.id.empty() && request.version > 0 &&
        request.version != kAnyVersion) {
      reply += fmt::format("the record '{}' does not exist any more", request.id);
      return false;
    }
    std::vector<std::string> changed = ids;
    if (ids.empty() && !request.id.empty() && request.verb == "put") changed = {request.id};
    if (!changed.empty()) ++version_;
    for (const std::string& id : changed) {
      if (request.verb == "delete") {
        tables_[request.table].erase(id);
        continue;
      }
      Record& record = tables_[request.table][id];
      record.version = version_;
      if (request.verb == "put") record.labels.clear();
      for (const std::string& word : request.words) {
        const std::string key = word.substr(0, word.find_first_of("=-"));
        record.labels.erase(key);
        if (word.back() != '-') record.labels[key] = word.substr(key.size() + 1);
      }
    }
    reply += fmt::format("version={} count={}", version_, changed.size());
    return true;
  }

  bool read(std::string_view query, std::string& reply) const override {
    const Request request(query);
    size_t left = 1000;
    std::string after;
    for (size_t i = 0; i + 1 < request.words.size(); i += 2) {
      if (request.words[i] == "limit") left = std::stoul(request.words[i + 1]);
      if (request.words[i] == "after") after = request.words[i + 1];
    }
    std::string last;
    for (const std::string& id : selected(request)) {
      if (id <= after) continue;
      if (left-- == 0) {
        reply += fmt::format("version={} next={}", version_, last);
        return true;
      }
      last = id;
      const Record& record = tables_.at(request.table).at(id);
      reply += fmt::format("{}@{}", id, record.version);
      for (const auto& [key, value] : record.labels) reply += fmt::format(" {}={}", key, value);
      reply += '\n';
    }
    reply += fmt::format("version={}", version_);
    return true;
  }

 private:
  static constexpr uint64_t kAnyVersion = UINT64_MAX;

  struct Record {
    std::map<std::string, std::string> labels;
    uint64_t version = 0;
  };
  struct Request {
    explicit Request(std::string_view text) {
      const size_t begin = text.find('{');
      const size_t end = text.find('}');
      std::string plain(text);
      if (begin != std::string_view::npos) {
        selector = text.substr(begin + 1, end - begin - 1);
        plain.erase(begin, end + 1 - begin);
      }
      std::istringstream stream(plain);
      stream >> verb >> table;
      // A request selects records either by id, as in "h1", or by labels in braces, as in
      // "{env = a}".
      const bool has_id = begin == std::string_view::npos;
      // Check whether a version number, such as "@7", directly follows the closing brace, as in
      // "{env = a}@7".
      const bool has_only_version = !has_id && text.substr(end + 1).starts_with('@');
      if (has_id || has_only_version) stream >> id;
      // Split a word such as "h1@7" into the record id "h1" and the version 7. Either part may be
      // missing.
      const size_t at = id.find('@');
      if (at != std::string::npos) version = std::stoull(id.substr(at + 1));
      id = id.substr(0, at);
      for (std::string word; stream >> word;) words.push_back(word);
    }
    std::string verb, table, id, selector;
    uint64_t version = kAnyVersion;
    std::vector<std::string> words;
  };

  // Returns the IDs of all records that the request selects.
  std::vector<std::string> selected(const Request& request) const {
    std::vector<std::string> ids;
    const auto table = tables_.find(request.table);
    if (table == tables_.end()) return ids;
    for (const auto& [id, record] : table->second) {
      const bool wanted =
          request.id.empty() ? matches_selector(record, request.selector) : id == request.id;
      if (wanted) ids.push_back(id);
    }
    return ids;
  }
  static bool matches_selector(const Record& record, const std::string& selector) {
    // A selector is a list of requirements separated by " , ", such as "env = a , ! size". Each
    // requirement has the form "KEY OPERATOR VALUE", "KEY" or "! KEY".
    std::istringstream stream(selector);
    for (std::vector<std::string> words; stream;) {
      std::string word;
      stream >> word;
      if (!word.empty() && word != ",") {
        words.push_back(word);
        continue;
      }
      if (!words.empty() && !matches_requirement(record, words)) return false;
      words.clear();
    }
    return true;
  }
  static bool matches_requirement(const Record& record, const std::vector<std::string>& words) {
    if (words[0] == "!") return !record.labels.contains(words[1]);
    const auto label = record.labels.find(words[0]);
    const bool exists = label != record.labels.end();
    if (words.size() == 1) return exists;
    const std::string value = exists ? label->second : "";
    if (words[1] == ">" || words[1] == "<") {
      const bool is_number =
          !value.empty() && std::all_of(value.begin(), value.end(),
                                        [](unsigned char c) { return std::isdigit(c) != 0; });
      if (!is_number) return false;
      return words[1] == ">" ? std::stoi(value) > std::stoi(words[2])
                             : std::stoi(value) < std::stoi(words[2]);
    }
    // A list is written without spaces, such as "(a,b)".
    std::string list = words[2];
    std::replace(list.begin(), list.end(), '(', ',');
    std::replace(list.begin(), list.end(), ')', ',');
    const bool is_listed = fmt::format(",{},", list).find(fmt::format(",{},", value)) != list.npos;
    const bool negates = words[1] == "!=" || words[1] == "notin";
    return negates ? !exists || !is_listed : exists && is_listed;
  }

  std::map<std::string, std::map<std::string, Record>> tables_;
  uint64_t version_ = 0;
};

uint64_t pick(uint64_t random, uint64_t aspect, uint64_t count) {
  return scale(draw(random, aspect), count);
}

std::string draw_table(uint64_t random) { return pick(random, 1, 4) == 0 ? "disks" : "hosts"; }
std::string draw_id(uint64_t random) { return fmt::format("h{}", pick(random, 2, 8)); }

std::string draw_selector(uint64_t random) {
  constexpr std::array kSelectors = {
      "",
      "env = a",
      "env in (a,b)",
      "env notin (a,c)",
      "env != b",
      "env",
      "! size",
      "size > 9",
      "size < 10",
      "size in (7,10)",
      "size = 100",
      "env = a , size",
      "env in (b,c) , size > 7",
      "! env , size != 7",
  };
  return kSelectors[pick(random, 3, kSelectors.size())];
}

std::string draw_command(uint64_t random) {
  const auto value = [&](uint64_t aspect) {
    return std::array{"a", "b", "c"}[pick(random, aspect, 3)];
  };
  const auto size = [&](uint64_t aspect) {
    return std::array{"7", "10", "100", "x"}[pick(random, aspect, 4)];
  };
  const bool by_selector = pick(random, 4, 4) == 0;
  std::string target = by_selector ? "{" + draw_selector(random) + "}" : draw_id(random);
  const bool is_conditional = pick(random, 5, 4) == 0;
  // A suffix such as "@57" means: refuse this command if the record's version is higher than 57.
  if (is_conditional) target += fmt::format("@{}", pick(random, 6, 200));
  const std::string place = fmt::format("{} {}", draw_table(random), target);
  switch (pick(random, 7, 8)) {
    case 0: return "delete " + place;
    case 1: return fmt::format("merge {} env={} size-", place, value(8));
    case 2: return fmt::format("merge {} size={}", place, size(9));
    case 3: return fmt::format("put {} size={}", place, size(9));
    default: return fmt::format("put {} env={} size={}", place, value(8), size(9));
  }
}

std::string draw_query(uint64_t random) {
  const std::string table = draw_table(random);
  if (pick(random, 4, 3) == 0) return fmt::format("select {} {}", table, draw_id(random));
  const std::string query = fmt::format("select {} {{{}}}", table, draw_selector(random));
  if (pick(random, 5, 3) > 0) return query;
  return fmt::format("{} limit {} after {}", query, pick(random, 6, 4) + 1, draw_id(random));
}

}  // namespace

SimpleWorkload records_workload() {
  return {.command = draw_command, .query = draw_query, .make_model = [] {
            return std::make_unique<RecordsModel>();
          }};
}

}  // namespace tally::sim
