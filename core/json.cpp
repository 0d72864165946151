#include "core/json.h"

#include <utility>

#include "core/check.h"
#include "core/text.h"

namespace tally {

Json::Json(std::string_view text) : text_(json_string(text)) {}

Json Json::verbatim(std::string text) {
  Json value;
  value.text_ = std::move(text);
  return value;
}

Json Json::object(Fields fields) { return std::move(verbatim("{}").add(fields)); }

Json Json::array(std::initializer_list<Json> items) {
  Json all = verbatim("[]");
  for (const Json& item : items) all.push(item);
  return all;
}

Json& Json::add(std::string_view key, const Json& value) {
  reopen('}');
  append_json_string(key, text_);
  text_.append(":").append(value.text_).push_back('}');
  return *this;
}

Json& Json::add(Fields fields) {
  for (const Field& field : fields) add(field.key, field.value);
  return *this;
}

Json& Json::push(const Json& item) {
  reopen(']');
  text_.append(item.text_).push_back(']');
  return *this;
}

void Json::reopen(char bracket) {
  CHECK(text_.back() == bracket);
  text_.pop_back();
  if (text_.size() > 1) text_ += ',';
}

}  // namespace tally
