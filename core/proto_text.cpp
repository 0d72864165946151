#include "core/proto_text.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tally {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

bool is_digit(char c) { return c >= '0' && c <= '9'; }
bool is_word_character(char c) {
  return is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

bool is_integer(const FieldDescriptor& field) {
  const FieldDescriptor::CppType type = field.cpp_type();
  return type == FieldDescriptor::CPPTYPE_INT32 || type == FieldDescriptor::CPPTYPE_INT64 ||
         type == FieldDescriptor::CPPTYPE_UINT32 || type == FieldDescriptor::CPPTYPE_UINT64;
}

// Copies the text token by token, and follows which field each token belongs to.
class Cleaner {
 public:
  Cleaner(std::string_view text, const Descriptor& type, std::span<const FieldAlias> aliases)
      : text_(text), rest_(text), aliases_(aliases), blocks_{{.type = &type}} {}

  CleanText run() && {
    result_.text.reserve(text_.size());
    while (!rest_.empty() && result_.ok()) next_token();
    if (result_.ok()) check_value_was_given();
    return std::move(result_);
  }

 private:
  struct Block {
    const Descriptor* type = nullptr;        // null in a list, and inside an unknown field
    const FieldDescriptor* field = nullptr;  // the field that was named last, if it is known
    bool is_list = false;
  };

  void next_token() {
    const char c = rest_[0];
    if (const size_t size = space_bytes(rest_)) return size == 1 ? copy(1) : replace(size, "");
    if (c == '#') return copy(rest_.find('\n'));
    if (c == '"' || c == '\'') return string_literal();
    if (c == '{' || c == '<' || c == '[') return open(c == '[');
    if (c == '}' || c == '>' || c == ']') {
      check_value_was_given();
      if (blocks_.size() > 1) blocks_.pop_back();
      expects_value_ = false;
      return copy(1);
    }
    if (c == ':' || c == ',' || c == ';') {
      if (c != ':') check_value_was_given();
      expects_value_ = c == ':';
      return copy(1);
    }
    if (static_cast<uint8_t>(c) < ' ' || static_cast<uint8_t>(c) > '~' || c == '`') {
      return fail(unexpected_character(rest_));
    }
    if (c == '=') return fail("write ':' instead of '=' between a name and its value");
    if (expects_value_ || blocks_.back().is_list) return value();
    if (rest_.starts_with("//") || rest_.starts_with("/*")) return fail("comments begin with '#'");
    if (rest_.starts_with("---")) return fail("'---' belongs to YAML. Remove this line");
    field_name();
  }

  void check_value_was_given() {
    const FieldDescriptor* field = blocks_.back().field;
    if (!expects_value_ || field == nullptr) return;
    rest_ = from_field_name_;  // the error points at the field, not at what follows it
    fail(fmt::format("{} has no value", field->name()));
  }

  void open(bool is_list) {
    if (blocks_.size() > kNestingMax) {
      return fail(fmt::format("blocks and lists are nested more than {} deep", kNestingMax));
    }
    if (++block_count_ > kBlockCountMax) {
      return fail(fmt::format("there are more than {} blocks and lists", kBlockCountMax));
    }
    const FieldDescriptor* field = blocks_.back().field;
    if (is_list) {
      blocks_.push_back({.field = field, .is_list = true});
    } else {
      blocks_.push_back({.type = field == nullptr ? nullptr : field->message_type()});
    }
    expects_value_ = false;
    copy(1);
  }

  void string_literal() {
    size_t end = 1;
    std::string literal(1, rest_[0]);
    while (end < rest_.size() && rest_[end] != '\n') {
      const bool is_quote = rest_[end] == rest_[0];
      if (is_quote && !is_empty_argument(end)) break;
      const size_t size = is_quote || rest_[end] == '\\' ? 2 : 1;
      for (const char c : rest_.substr(end, size)) literal.append(is_quote ? 1 : 0, '\\') += c;
      end += size;
    }
    if (end >= rest_.size() || rest_[end] == '\n') {
      return fail("this text has no closing quote on its line");
    }
    const FieldDescriptor* field = blocks_.back().field;
    if (field != nullptr && is_integer(*field)) {
      return fail(fmt::format("{}: write a number, without quotes", field->name()));
    }
    expects_value_ = false;
    replace(end + 1, enum_name(rest_.substr(1, end - 1)).value_or(literal + rest_[0]));
  }

  // In "a --save "" b", the parser would see two texts, and join them without the quotes.
  bool is_empty_argument(size_t at) const {
    const std::string_view around = rest_.substr(at - 1, 4);
    if (around.size() < 4 || (around[0] != ' ' && around[0] != '=') || around[2] != around[1]) {
      return false;
    }
    return around[3] == ' ' || around[3] == '\\' || around[3] == around[1];
  }

  // Returns the name that `word` is meant to be in capitals, if the field is an enum that has it.
  std::optional<std::string> enum_name(std::string_view word) const {
    const FieldDescriptor* field = blocks_.back().field;
    if (field == nullptr || field->enum_type() == nullptr) return std::nullopt;
    std::string name(word);
    if (field->enum_type()->FindValueByName(name) != nullptr) return name;
    for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    if (field->enum_type()->FindValueByName(name) == nullptr) return std::nullopt;
    return name;
  }

  void field_name() {
    const size_t size = word_bytes(0);
    if (size == 0) return copy(1);
    Block& block = blocks_.back();
    if (block.field != nullptr && is_digit(rest_[0])) {
      return fail(
          fmt::format("{}: a second number follows the value. Write a number without spaces",
                      block.field->name()));
    }
    block.field = nullptr;
    from_field_name_ = rest_;
    if (block.type == nullptr) return copy(size);
    const std::string name(rest_.substr(0, size));
    block.field = block.type->FindFieldByName(name);
    for (const FieldAlias& each : aliases_) {
      if (block.field != nullptr || each.alias != name) continue;
      block.field = block.type->FindFieldByName(std::string(each.name));
      if (block.field != nullptr) return replace(size, each.name);
    }
    copy(size);
  }

  void value() {
    const FieldDescriptor* field = blocks_.back().field;
    const size_t size = value_bytes();
    const std::string_view word = rest_.substr(0, size);
    if (word == "-") return copy(1);  // the parser allows a space after the sign
    if (expects_value_ && field != nullptr && is_next_field(word)) return check_value_was_given();
    expects_value_ = false;
    if (field == nullptr) return copy(size);
    if (const std::optional<std::string> name = enum_name(word)) return replace(size, *name);
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      return fail(fmt::format("{}: put {} in double quotes", field->name(), excerpt(word)));
    }
    const std::string_view digits = word.substr(word[0] == '-' ? 1 : 0);
    if (!is_integer(*field) || digits.starts_with("0x") || digits.starts_with("0X")) {
      return copy(size);
    }
    const CleanText number = plain_number(field->name(), word);
    if (!number.ok()) return fail(fmt::format("{}: {}", field->name(), number.error));
    replace(size, number.text);
  }

  // Returns true if `word`, with which the rest begins, is no value but names another field.
  bool is_next_field(std::string_view word) const {
    if (is_digit(word[0])) return false;
    const std::string name(rest_.substr(0, word_bytes(0)));
    const size_t next = rest_.find_first_not_of(" \t\n", name.size());
    if (next == std::string_view::npos) return false;
    if (word.ends_with(':') || rest_[next] == '{') return true;
    // An address without quotes has a colon too.
    const Descriptor* type = blocks_.back().type;
    return rest_[next] == ':' && type != nullptr && type->FindFieldByName(name) != nullptr;
  }

  // Returns the size of the value without quotes with which the rest begins. It is at least 1.
  size_t value_bytes() const {
    size_t end = 1;
    for (; end < rest_.size() && space_bytes(rest_.substr(end)) == 0; ++end) {
      const char c = rest_[end];
      const bool groups_digits =
          !blocks_.back().is_list && end + 1 < rest_.size() && is_digit(rest_[end + 1]);
      if (c == ',' ? !groups_digits : std::string_view("{}<>[];#\"").find(c) != std::string::npos) {
        break;
      }
    }
    // A unit may follow after a space, unless it is the name of the next field.
    if (!is_digit(rest_[end - 1]) || !rest_.substr(end).starts_with(' ')) return end;
    const size_t unit_bytes = word_bytes(end + 1);
    const size_t next = rest_.find_first_not_of(" \t", end + 1 + unit_bytes);
    const bool is_name = next != std::string::npos && (rest_[next] == ':' || rest_[next] == '{');
    return !is_name && is_unit(rest_.substr(end + 1, unit_bytes)) ? end + 1 + unit_bytes : end;
  }

  size_t word_bytes(size_t begin) const {
    size_t end = begin;
    while (end < rest_.size() && is_word_character(rest_[end])) ++end;
    return end - begin;
  }

  void copy(size_t size) {
    const std::string_view token = rest_.substr(0, size);
    result_.text += token;
    rest_.remove_prefix(token.size());
  }

  // A shorter replacement is filled up, so that the parser's errors have the right columns.
  void replace(size_t size, std::string_view replacement) {
    result_.text += replacement;
    result_.text.append(size - std::min(size, replacement.size()), ' ');
    rest_.remove_prefix(size);
  }

  void fail(std::string_view what) {
    const std::string_view before = text_.substr(0, text_.size() - rest_.size());
    result_.error = fmt::format("{}:{}: {}", std::ranges::count(before, '\n') + 1,
                                before.size() - (before.rfind('\n') + 1) + 1, what);
  }

  std::string_view text_;
  std::string_view rest_;
  std::string_view from_field_name_;  // the rest, as it was at the latest name of a field
  std::span<const FieldAlias> aliases_;
  std::vector<Block> blocks_;  // the message itself, and all blocks and lists that are open
  size_t block_count_ = 0;
  bool expects_value_ = false;
  CleanText result_;
};

}  // namespace

CleanText clean_proto_text(std::string_view text, const Descriptor& type,
                           std::span<const FieldAlias> aliases) {
  return Cleaner(text, type, aliases).run();
}

}  // namespace tally
