// Writes all JSON of Tally's programs.
#pragma once

#include <concepts>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

namespace tally {

// A value of JSON, which is held as its text. Strings may contain any bytes (see json_string()).
class Json {
 public:
  struct Field;
  using Fields = std::initializer_list<Field>;

  Json() = default;  // null
  Json(std::string_view text);
  Json(const std::string& text) : Json(std::string_view(text)) {}
  Json(const char* text) : Json(std::string_view(text)) {}
  template <std::integral Number>
  Json(Number number)
      : text_(std::same_as<Number, bool> ? (number ? "true" : "false") : std::to_string(number)) {}
  template <class Value>
  Json(const std::optional<Value>& value) : Json(value ? Json(*value) : Json()) {}

  // REQUIRES: `text` is valid JSON.
  static Json verbatim(std::string text);
  static Json null_if_empty(std::string_view text) { return text.empty() ? Json() : Json(text); }
  static Json null_if_zero(uint64_t number) { return number == 0 ? Json() : Json(number); }
  static Json object(Fields fields = {});
  static Json array(std::initializer_list<Json> items = {});
  static Json object_of(const auto& map) {
    Json all = object();
    for (const auto& [key, value] : map) all.add(key, value);
    return all;
  }
  static Json array_of(const auto& items) {
    Json all = array();
    for (const auto& item : items) all.push(item);
    return all;
  }

  // REQUIRES: this is an object, and the keys are new.
  Json& add(std::string_view key, const Json& value);
  Json& add(Fields fields);
  // REQUIRES: this is an array.
  Json& push(const Json& item);

  const std::string& text() const { return text_; }
  std::string line() const { return text_ + "\n"; }

 private:
  void reopen(char bracket);

  std::string text_ = "null";
};

struct Json::Field {
  std::string_view key;
  Json value;
};

}  // namespace tally
