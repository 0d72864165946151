#include "net/records/body.h"

#include <fmt/format.h>
#include <simdjson.h>

#include <algorithm>
#include <initializer_list>
#include <set>

#include "core/records/selector.h"
#include "core/user_text.h"

namespace tally {
namespace {

namespace dom = simdjson::dom;

constexpr std::string_view kForm =
    R"(The body must be a JSON object such as {"labels":{"env":"prod"}})";

RecordBody refuse(std::string_view why) { return {.error = fmt::format("{}. {}", why, kForm)}; }

RecordBody check_fields(dom::object object, std::initializer_list<std::string_view> allowed) {
  std::set<std::string_view> seen;
  for (const dom::key_value_pair field : object) {
    if (std::find(allowed.begin(), allowed.end(), field.key) == allowed.end()) {
      return refuse(fmt::format("the field {} is unknown", excerpt(field.key)));
    }
    if (!seen.insert(field.key).second) {
      return refuse(fmt::format("the field '{}' is given twice", field.key));
    }
  }
  return {};
}

RecordBody read_labels(dom::object labels, bool merges) {
  RecordBody body;
  for (const dom::key_value_pair label : labels) {
    body.error = label_key_error(label.key);
    if (!body.error.empty()) break;
    std::string_view value;
    if (merges && label.value.is_null()) {
      body.labels += fmt::format(" {}-", label.key);
    } else if (label.value.get(value) == simdjson::SUCCESS) {
      body.error = label_value_error(value);
      body.labels += fmt::format(" {}={}", label.key, value);
    } else {
      body.error = fmt::format("the value of the label '{}' must be a string", label.key);
    }
    if (!body.error.empty()) break;
  }
  return body;
}

// The field "version" is ignored: the cluster assigns versions, and a condition has its own place.
RecordBody read_record(dom::object record, const RecordBodyOptions& options) {
  RecordBody checked = check_fields(record, {"id", "labels", "version"});
  if (!checked.error.empty()) return checked;
  if (dom::element field; record["id"].get(field) == simdjson::SUCCESS) {
    std::string_view id;
    if (field.get(id) != simdjson::SUCCESS || options.id.empty() || id != options.id) {
      return {.error = "the field 'id' is not the ID in the address. Correct it, or leave it out"};
    }
  }
  dom::object labels;
  if (record["labels"].get(labels) != simdjson::SUCCESS) {
    return refuse("the field 'labels' is missing, or is not an object");
  }
  return read_labels(labels, options.merges);
}

}  // namespace

RecordBody read_record_body(std::string_view bytes, const RecordBodyOptions& options) {
  const CleanText clean = clean_text(bytes);
  if (!clean.ok()) return {.error = "the body cannot be read: " + clean.error};
  const std::string& json = clean.text;
  if (trimmed(json).empty()) return refuse("the body is empty");
  dom::parser parser;
  dom::element top;
  if (parser.allocate(json.size(), kRecordBodyDepthMax) != simdjson::SUCCESS ||
      parser.parse(json).get(top) != simdjson::SUCCESS) {
    // simdjson's words differ between its versions, so they must not reach a simulated run.
    return refuse("the body is not valid JSON in UTF-8, is nested too deep, or has a huge number");
  }
  dom::object object;
  if (top.get(object) != simdjson::SUCCESS) return refuse("the body is not an object");
  dom::array records;
  if (object["records"].get(records) != simdjson::SUCCESS) return read_record(object, options);
  RecordBody checked = check_fields(object, {"records", "index", "version"});
  if (!checked.error.empty()) return checked;
  if (records.size() != 1 || records.at(0).get(object) != simdjson::SUCCESS) {
    return refuse("the field 'records' must have exactly one record");
  }
  return read_record(object, options);
}

}  // namespace tally
