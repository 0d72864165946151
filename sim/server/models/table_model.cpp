#include "sim/server/models/table_model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/integers.h"
#include "sim/server/platform/text_search.h"

namespace tally::sim {

namespace {

using Labels = std::map<std::string, std::string>;

constexpr size_t kModelLabelsBytesMax = 2000;

TableModel::Response refusal_with(int status, std::string_view cause = {}) {
  return {status, fmt::format(R"({{"error":"*{}*"}})", cause)};
}

bool meets(const Labels& labels, const TableRequest::Requirement& requirement) {
  using enum TableRequest::Requirement::Test;
  const auto label = labels.find(requirement.key);
  if (label == labels.end()) return requirement.test == kNotIn || requirement.test == kMissing;
  const bool is_listed = std::ranges::count(requirement.values, label->second) > 0;
  const std::optional<int64_t> number = label_number(label->second);
  switch (requirement.test) {
    case kIn: return is_listed;
    case kNotIn: return !is_listed;
    case kExists: return true;
    case kMissing: return false;
    case kGreater: return number && number > label_number(requirement.values[0]);
    case kLess: return number && number < label_number(requirement.values[0]);
  }
  return false;
}

size_t size_of(const Labels& labels) {
  size_t bytes = 0;
  for (const auto& [key, value] : labels) bytes += key.size() + value.size() + 2;
  return bytes;
}

}  // namespace

std::optional<int64_t> label_number(std::string_view text) { return whole_integer<int64_t>(text); }

std::vector<uint64_t> TableModel::known_versions() const {
  std::vector<uint64_t> versions{version_};
  for (const auto& [id, record] : records_) versions.push_back(record.version);
  return versions;
}

std::string TableModel::apply(const TableRequest& request, const Response& response,
                              bool may_write) {
  // Which of two reasons for a refusal comes first is open.
  const bool is_forbidden = !may_write && !request.reads() && request.method != "OPTIONS" &&
                            (request.refusal == 0 || response.code == 403);
  const std::vector<std::string> selected = selected_by(request);
  Response allowed = is_forbidden                  ? refusal_with(403, "permission")
                     : request.refusal != 0        ? refusal_with(request.refusal, request.cause)
                     : request.method == "OPTIONS" ? Response{204, ""}
                     : request.reads()             ? read(request, response)
                                                   : write(request, response);
  if (request.method == "HEAD") allowed.body.clear();
  const bool fits = response.code == allowed.code && response.tag == allowed.tag &&
                    matches(response.body, allowed.body);
  if (fits) return {};
  const std::string reason =
      is_forbidden ? "the certificate may only read"
      : request.refusal != 0
          ? "the request is malformed"
          : fmt::format("the request selects the records [{}]", fmt::join(selected, ", "));
  if (response.code == allowed.code && response.tag == allowed.tag)
    return fmt::format("{}, because {}", first_difference(response.body, allowed.body), reason);
  return fmt::format("{} {}{}, because {}", allowed.code, allowed.body,
                     allowed.tag.empty() ? " without an ETag" : " with the ETag " + allowed.tag,
                     reason);
}

std::vector<std::string> TableModel::selected_by(const TableRequest& request) const {
  std::vector<std::string> ids;
  for (const auto& [id, record] : records_) {
    const auto is_met = [&labels = record.labels](const auto& each) { return meets(labels, each); };
    const bool is_selected =
        request.id.empty() ? id > request.after && std::ranges::all_of(request.selector, is_met)
                           : id == request.id;
    if (is_selected) ids.push_back(id);
  }
  return ids;
}

// Returns 304, 412 or 0. A selection always exists, and has no tag.
int TableModel::failed_precondition(const TableRequest& request) const {
  const auto record = records_.find(request.id);
  const auto names_it = [&](const TableRequest::Tags& tags, bool accepts_weak) {
    if (record == records_.end()) return tags.is_any && request.id.empty();
    return tags.is_any || std::ranges::count(tags.strong, record->second.version) > 0 ||
           (accepts_weak && std::ranges::count(tags.weak, record->second.version) > 0);
  };
  if (request.if_match && !names_it(*request.if_match, /*accepts_weak=*/false)) return 412;
  if (!request.if_none_match || !names_it(*request.if_none_match, /*accepts_weak=*/true)) return 0;
  return request.reads() ? 304 : 412;
}

// Returns the fields "index" and "version". They may be those of `given`, if they have grown by at
// least these steps.
std::string TableModel::position_in(const Response& given, uint64_t index_step,
                                    uint64_t version_step) {
  const std::string_view body = given.body;
  const std::string_view end = body.substr(std::min(body.rfind(R"("index":)"), body.size()));
  const auto field = [&](std::string_view name) {
    return static_cast<uint64_t>(number_after(end, name).value_or(0));
  };
  index_ = std::max(index_ + index_step, field(R"("index":)"));
  version_ = std::max(version_ + version_step, field(R"("version":)"));
  return fmt::format(R"("index":{},"version":{})", index_, version_);
}

TableModel::Response TableModel::read(const TableRequest& request, const Response& given) {
  if (request.version && (*request.version < version_ || given.code == 409)) {
    return refusal_with(409, "changed after version");
  }
  std::vector<std::string> ids = selected_by(request);
  if (ids.empty() && !request.id.empty()) return refusal_with(404);
  const std::string tag = request.id.empty() ? "" : std::to_string(records_[request.id].version);
  if (const int status = failed_precondition(request)) {
    return status == 304 ? Response{304, "", tag} : refusal_with(status, "does not hold");
  }
  std::string next;
  if (ids.size() > request.limit) {
    ids.resize(request.limit);
    next = fmt::format(R"(,"next":"{}")", ids.back());
  }
  std::vector<std::string> records;
  for (const std::string& id : ids) {
    std::vector<std::string> labels;
    for (const auto& [key, value] : records_[id].labels) {
      labels.push_back(fmt::format(R"("{}":"{}")", key, value));
    }
    records.push_back(fmt::format(R"({{"id":"{}","labels":{{{}}},"version":{}}})", id,
                                  fmt::join(labels, ","), records_[id].version));
  }
  const std::string position = position_in(given, 0, 0);
  if (request.version && *request.version != version_ && request.method == "GET") {
    return refusal_with(409, "changed after version");
  }
  return {200, fmt::format(R"({{"records":[{}],{}{}}})", fmt::join(records, ","), position, next),
          tag};
}

TableModel::Response TableModel::write(const TableRequest& request, const Response& given) {
  if (const int status = failed_precondition(request)) return refusal_with(status, "does not hold");
  std::vector<std::string> ids = selected_by(request);
  for (const std::string& id : ids) {
    if (request.version && records_[id].version > *request.version)
      return refusal_with(409, "version");
  }
  const bool creates = ids.empty() && !request.id.empty() && request.method == "PUT";
  if (ids.empty() && !request.id.empty()) {
    if (request.version.value_or(0) != 0) return refusal_with(409, "does not exist");
    if (creates) ids.push_back(request.id);
  }
  std::map<std::string, Labels> changed;
  for (const std::string& id : ids) {
    Labels& labels = changed[id];
    if (request.method == "PATCH") labels = records_[id].labels;
    for (const auto& [key, value] : request.labels) {
      value ? void(labels[key] = *value) : void(labels.erase(key));
    }
    if (size_of(labels) > kModelLabelsBytesMax) return refusal_with(409, "bytes of labels");
  }
  const std::string position = position_in(given, 1, changed.empty() ? 0 : 1);
  for (auto& [id, labels] : changed) {
    records_[id] = {std::move(labels), version_};
    if (request.method == "DELETE") records_.erase(id);
  }
  return {creates ? 201 : 200, fmt::format(R"({{"count":{},{}}})", changed.size(), position)};
}

}  // namespace tally::sim
