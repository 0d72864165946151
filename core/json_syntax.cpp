#include "core/json_syntax.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <optional>

#include "core/text.h"
#include "core/user_text.h"

namespace tally {
namespace {

// Each function that is named after a part of JSON skips that part, or returns false with an error.
class JsonSyntax {
 public:
  JsonSyntax(std::string_view text, size_t depth_max) : text_(text), depth_max_(depth_max) {}

  std::string first_error() {
    if (value(0) && !rest().empty()) expected("the end");
    return error_;
  }

 private:
  static constexpr std::string_view kSpaces = " \t\r\n";

  bool value(size_t depth) {
    skip_all(kSpaces);
    const bool is_valid = is_at("{[")            ? collection(depth + 1)
                          : is_at("\"")          ? string()
                          : is_at("-0123456789") ? number()
                                                 : literal();
    skip_all(kSpaces);
    return is_valid;
  }

  bool collection(size_t depth) {
    if (depth > depth_max_) return fail(at_, fmt::format("nested more than {} deep", depth_max_));
    const bool is_object = text_[at_++] == '{';
    const std::string_view end = is_object ? "}" : "]";
    skip_all(kSpaces);
    if (skip(end)) return true;
    while ((!is_object || name()) && value(depth)) {
      if (skip(end)) return true;
      const size_t comma = at_;
      if (!skip(",")) return expected(fmt::format("',' or '{}'", end));
      skip_all(kSpaces);
      if (is_at(end)) return fail(comma, fmt::format("remove the comma before '{}'", end));
    }
    return false;
  }

  bool name() {
    if (!is_at("\"")) return expected("a name in double quotes");
    if (!string()) return false;
    skip_all(kSpaces);
    return skip(":") || expected("':'");
  }

  bool string() {
    const size_t begin = at_++;
    while (!skip("\"")) {
      if (rest().empty() || is_at("\n")) return fail(begin, "this text has no closing quote");
      const size_t character = at_;
      const size_t size = utf8_sequence_bytes(rest());
      if (size == 0) return fail(at_, "this byte is not valid UTF-8");
      if (static_cast<uint8_t>(text_[at_]) < ' ') return fail(at_, "escape this control character");
      at_ += size;
      if (text_[character] == '\\' && !skip_escape()) {
        return fail(character, "this escape is not valid");
      }
    }
    return true;
  }

  bool number() {
    skip("-");
    if (!skip("0") && !digits()) return false;
    if (skip(".") && !digits()) return false;
    if (!skip("e") && !skip("E")) return true;
    if (is_at("+-")) ++at_;
    return digits();
  }

  bool digits() { return skip_all("0123456789") || expected("a digit"); }
  bool literal() { return skip("true") || skip("false") || skip("null") || expected("a value"); }

  bool skip_escape() {
    if (is_at("\"\\/bfnrt")) return skip(rest().substr(0, 1));
    // The upper six bits tell the halves of a surrogate pair.
    constexpr int kFirstHalf = 0x36;
    constexpr int kSecondHalf = 0x37;
    const auto unit = skip_code_unit("u");
    if (!unit || *unit >> 10 == kSecondHalf) return false;
    return *unit >> 10 != kFirstHalf || skip_code_unit("\\u").value_or(0) >> 10 == kSecondHalf;
  }

  std::optional<uint16_t> skip_code_unit(std::string_view prefix) {
    if (!skip(prefix) || rest().size() < 4) return {};
    const char* begin = rest().data();
    uint16_t unit = 0;
    if (std::from_chars(begin, begin + 4, unit, 16).ptr != begin + 4) return {};
    at_ += 4;
    return unit;
  }

  std::string_view rest() const { return text_.substr(at_); }
  bool is_at(std::string_view any) const { return rest().substr(0, 1).find_first_of(any) == 0; }

  bool skip(std::string_view word) {
    if (!rest().starts_with(word)) return false;
    at_ += word.size();
    return true;
  }

  bool skip_all(std::string_view any) {
    const size_t begin = at_;
    while (is_at(any)) ++at_;
    return at_ > begin;
  }

  bool expected(std::string_view what) {
    return fail(at_, fmt::format("expected {}, but found {}", what,
                                 rest().empty() ? "the end" : excerpt(rest())));
  }

  bool fail(size_t at, std::string_view why) {
    const std::string_view before = text_.substr(0, at);
    const auto begins_character = [](char c) { return static_cast<uint8_t>(c) >> 6 != 2; };
    error_ = fmt::format(
        "line {}, column {}: {}", std::ranges::count(before, '\n') + 1,
        std::ranges::count_if(before.substr(before.rfind('\n') + 1), begins_character) + 1, why);
    return false;
  }

  std::string_view text_;
  size_t depth_max_;
  size_t at_ = 0;
  std::string error_;
};

}  // namespace

std::string json_syntax_error(std::string_view text, size_t depth_max) {
  return JsonSyntax(text, depth_max).first_error();
}

}  // namespace tally
