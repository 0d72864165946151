#include "sim/checker/formats/edn.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/util/time_util.h>
#include <simdjson.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <utility>

#include "core/integers.h"
#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim::checker {
namespace {

using Kind = Datum::Kind;

constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
constexpr const char* kTooDeep = "values are nested more than 200 levels deep";
constexpr const char* kTooMany = "the event consists of more than 500,000 values";

bool is_space(char c) { return c == ' ' || c == ',' || (c >= '\t' && c <= '\r'); }
bool is_closer(char c) { return c == ')' || c == ']' || c == '}'; }
bool ends_token(char c) {
  return static_cast<uint8_t>(c) <= ' ' || is_closer(c) || c == ',' || c == '(' || c == '[' ||
         c == '{' || c == '"' || c == ';';
}

// Gives equal numbers one spelling. As in EDN, 1, 1.0 and 1M still differ.
std::string plain_atom(std::string_view token) {
  const bool has_sign = token.starts_with('+') || token.starts_with('-');
  std::string_view digits = token.substr(has_sign ? 1 : 0);
  if (digits.empty() || digits[0] < '0' || digits[0] > '9') return std::string(token);
  if (digits.ends_with('N')) digits.remove_suffix(1);
  if (digits.find_first_not_of("0123456789") == digits.npos)
    return std::string(token.starts_with('-') && digits != "0" ? "-" : "").append(digits);
  // allow(floating-point): EDN defines these as doubles, and converting them is exact everywhere
  double number = 0;
  const auto [stop, code] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
  if (code != std::errc() || stop != token.data() + token.size()) return std::string(token);
  const std::string text = fmt::to_string(token.starts_with('-') && number != 0 ? -number : number);
  return text.find_first_of(".e") == text.npos ? text + ".0" : text;
}

// The keys of #:shop{:id 1} are those of {:shop/id 1}.
void add_namespace(std::string_view name, Datum& map) {
  for (size_t i = 0; i < map.items.size(); i += 2) {
    std::string& key = map.items[i].text;
    if (map.items[i].kind != Kind::kKeyword) continue;
    if (key.starts_with("_/")) {
      key.erase(0, 2);
    } else if (key.find('/') == key.npos) {
      key = fmt::format("{}/{}", name, key);
    }
  }
}

void append_utf8(uint32_t code, std::string& out) {
  const int tail_count = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  const uint32_t lead = tail_count == 0 ? 0 : 0xff80U >> tail_count;
  out += static_cast<char>(lead | code >> (6 * tail_count));
  for (int i = tail_count - 1; i >= 0; --i) out += static_cast<char>(0x80 | (code >> (6 * i) & 63));
}

void convert(simdjson::dom::element element, Datum& datum) {
  using Type = simdjson::dom::element_type;
  switch (element.type()) {
    case Type::NULL_VALUE: return;
    case Type::STRING:
      datum.kind = Kind::kString;
      datum.text = element.get_string().value_unsafe();
      return;
    case Type::ARRAY: {
      datum.kind = Kind::kList;
      const simdjson::dom::array array = element.get_array().value_unsafe();
      for (const simdjson::dom::element item : array) convert(item, datum.items.emplace_back());
      return;
    }
    case Type::OBJECT: {
      datum.kind = Kind::kMap;
      const simdjson::dom::object object = element.get_object().value_unsafe();
      for (const simdjson::dom::key_value_pair field : object) {
        datum.items.push_back({.kind = Kind::kString, .text = std::string(field.key)});
        convert(field.value, datum.items.emplace_back());
      }
      return;
    }
    default: datum.kind = Kind::kAtom; datum.text = simdjson::minify(element);
  }
}

}  // namespace

const Datum* Datum::find(std::string_view key) const {
  for (size_t i = 0; i + 1 < items.size(); i += 2) {
    if (!items[i].is_name() || items[i].text != key) continue;
    return items[i + 1].kind == Kind::kNil ? nullptr : &items[i + 1];
  }
  return nullptr;
}

std::optional<int64_t> Datum::integer() const {
  return kind == Kind::kAtom ? whole_integer<int64_t>(text) : std::nullopt;
}

std::string Datum::canonical() const {
  if (!tag.empty()) return tag + " " + Datum{kind, text, items}.canonical();
  if (kind == Kind::kNil) return "nil";
  if (kind == Kind::kAtom) return text;
  if (kind == Kind::kKeyword) return ":" + text;
  if (kind == Kind::kString) {
    std::string out = "\"";
    for (const char c : text) out.append(c == '"' || c == '\\' ? "\\" : "").push_back(c);
    return out + '"';
  }
  std::vector<std::string> parts;
  for (size_t i = 0; i < items.size(); ++i) {
    if (kind == Kind::kMap && i % 2 == 1) {
      parts.back().append(" ").append(items[i].canonical());
    } else {
      parts.push_back(items[i].canonical());
    }
  }
  if (kind == Kind::kList) return fmt::format("[{}]", fmt::join(parts, " "));
  std::sort(parts.begin(), parts.end());
  return fmt::format("{}{{{}}}", kind == Kind::kSet ? "#" : "", fmt::join(parts, " "));
}

struct DatumReader::Json {
  simdjson::dom::parser parser;
};

DatumReader::DatumReader(std::string_view text, Syntax syntax)
    : whole_(text),
      text_(text),
      json_(syntax == Syntax::kJson ? std::make_unique<Json>() : nullptr) {}

DatumReader::~DatumReader() = default;

bool DatumReader::fail(std::string error) {
  const bool is_cut = at_ >= text_.size() && text_.size() < whole_.size();
  error_ = is_cut ? "the event is longer than 16 MB, or lacks a closing bracket or quote"
                  : std::move(error);
  return false;
}

std::optional<char> DatumReader::peek() {
  while (skip_space() == '#' && json_ == nullptr && text_.substr(at_, 2) == "#_") {
    const size_t begin = std::exchange(at_, at_ + 2);
    if (Datum discarded; read(discarded)) continue;
    at_ = begin;  // the caller's read() finds the error again
    break;
  }
  return skip_space();
}

std::optional<char> DatumReader::skip_space() {
  while (at_ < text_.size()) {
    const char c = text_[at_];
    if (is_space(c)) {
      ++at_;
    } else if (c == ';' && json_ == nullptr) {
      at_ = std::min(text_.find_first_of("\r\n", at_), text_.size());
    } else if (c == kByteOrderMark[0] && text_.substr(at_).starts_with(kByteOrderMark)) {
      at_ += kByteOrderMark.size();
    } else {
      return c;
    }
  }
  return std::nullopt;
}

bool DatumReader::read(Datum& datum) {
  skip_space();
  datum.kind = Kind::kNil;
  datum.tag.clear();
  datum.text.clear();
  datum.items.clear();
  part_count_ = 0;
  text_ = whole_.substr(0, at_ + kDatumBytesMax);
  bool is_read = json_ != nullptr ? read_json(datum) : read_edn(datum, 0);
  if (is_read && at_ == text_.size() && at_ < whole_.size()) is_read = fail({});
  text_ = whole_;
  return is_read;
}

std::string_view DatumReader::read_token() {
  const size_t begin = at_;
  if (at_ + 1 < text_.size() && text_[at_] == '\\') at_ += 2;  // a character, such as \(
  while (at_ < text_.size() && !ends_token(text_[at_])) ++at_;
  return text_.substr(begin, at_ - begin);
}

// Skips the data that #_ discards, and the metadata after ^.
bool DatumReader::skip_discarded(size_t depth) {
  while (skip_space() == '^' || text_.substr(at_, 2) == "#_") {
    at_ += text_[at_] == '^' ? size_t{1} : size_t{2};
    Datum discarded;
    if (!read_edn(discarded, depth + 1)) return false;
  }
  return true;
}

bool DatumReader::read_edn(Datum& datum, size_t depth) {
  if (depth > kDatumDepthMax) return fail(kTooDeep);
  if (++part_count_ > kDatumPartsMax) return fail(kTooMany);
  if (!skip_discarded(depth)) return false;
  const std::optional<char> first = skip_space();
  if (!first) return fail("the text ends where a value must follow; is the file cut off?");
  switch (*first) {
    case '"': return read_string(datum);
    case '(': return read_items(datum, Kind::kList, ')', depth);
    case '[': return read_items(datum, Kind::kList, ']', depth);
    case '{': return read_items(datum, Kind::kMap, '}', depth);
    case '#': return read_tagged(datum, depth);
    default: break;
  }
  const std::string_view token = read_token();
  if (token.empty()) return fail(fmt::format("unexpected {}", excerpt(text_.substr(at_, 1))));
  if (token == "nil") return true;
  datum.kind = token[0] == ':' ? Kind::kKeyword : Kind::kAtom;
  datum.text = token[0] == ':' ? std::string(token.substr(1)) : plain_atom(token);
  return true;
}

bool DatumReader::read_items(Datum& datum, Kind kind, char closer, size_t depth) {
  datum.kind = kind;
  ++at_;
  while (skip_discarded(depth)) {
    const std::optional<char> next = skip_space();
    if (!next) return fail(fmt::format("a '{}' is missing; is the file cut off?", closer));
    if (*next == closer) {
      ++at_;
      return kind != Kind::kMap || datum.items.size() % 2 == 0 || fail("a key has no value");
    }
    if (is_closer(*next)) return fail(fmt::format("found '{}' in place of '{}'", *next, closer));
    datum.items.reserve(4);
    if (!read_edn(datum.items.emplace_back(), depth + 1)) return false;
  }
  return false;
}

bool DatumReader::read_tagged(Datum& datum, size_t depth) {
  const std::string_view tag = read_token();
  if (tag == "#" && text_.substr(at_, 1) == "{") return read_items(datum, Kind::kSet, '}', depth);
  if (tag.starts_with("##") || tag.starts_with("#'")) {  // such as ##Inf
    datum.kind = Kind::kAtom;
    datum.text = tag;
    return true;
  }
  if (!read_edn(datum, depth + 1)) return false;
  if (tag.starts_with("#:") && datum.kind == Kind::kMap) {
    add_namespace(tag.substr(2), datum);
    return true;
  }
  using google::protobuf::util::TimeUtil;
  if (google::protobuf::Timestamp time; tag == "#inst" && TimeUtil::FromString(datum.text, &time))
    datum.text = TimeUtil::ToString(time);
  if (tag == "#uuid") datum.text = lower_case(datum.text);
  datum.tag = datum.tag.empty() ? std::string(tag) : fmt::format("{} {}", tag, datum.tag);
  return true;
}

bool DatumReader::read_string(Datum& datum) {
  datum.kind = Kind::kString;
  for (++at_; at_ < text_.size();) {
    const size_t begin = at_;
    while (at_ < text_.size() && text_[at_] != '"' && text_[at_] != '\\') ++at_;
    datum.text += text_.substr(begin, at_ - begin);
    if (at_ == text_.size()) break;
    if (text_[at_++] == '"') return true;
    if (at_ < text_.size() && !read_escape(datum.text)) return false;
  }
  return fail("a string has no closing quote; is the file cut off?");
}

bool DatumReader::read_escape(std::string& out) {
  const auto read_hex = [&](uint32_t& code) {
    const std::string_view digits = text_.substr(at_, 4);
    at_ += digits.size();
    return digits.size() == 4 && read_integer(digits, code, 16);
  };
  const char c = text_[at_++];
  if (c != 'u') {
    const size_t known = std::string_view("ntrbf").find(c);
    out += known == std::string_view::npos ? c : "\n\t\r\b\f"[known];
    return true;
  }
  uint32_t code = 0;
  if (!read_hex(code)) return fail("\\u needs four hexadecimal digits");
  if (code >> 10 == 0x36 && text_.substr(at_, 2) == "\\u") {  // a surrogate pair
    at_ += 2;
    uint32_t low = 0;
    if (!read_hex(low) || low >> 10 != 0x37) return fail("\\u gives only half of a character");
    code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
  }
  append_utf8(code, out);
  return true;
}

// Finds the end of the next object, and leaves all else to simdjson. So a file that is one large
// array never has to be in memory as a tree.
bool DatumReader::read_json(Datum& datum) {
  const size_t begin = at_;
  if (peek() != '{')
    return fail(fmt::format("found {} in place of '{{'", excerpt(text_.substr(at_))));
  size_t depth = 0;
  bool is_in_string = false;
  do {
    if (at_ >= text_.size()) return fail("a '}' is missing; is the file cut off?");
    const char c = text_[at_++];
    if (c == '"') is_in_string = !is_in_string;
    if (is_in_string) {
      if (c == '\\' && at_ < text_.size()) ++at_;
      continue;
    }
    if ((c == '{' || c == '[') && ++depth > kDatumDepthMax) return fail(kTooDeep);
    if (c == '}' || c == ']') --depth;
    if (c == ',' && ++part_count_ > kDatumPartsMax) return fail(kTooMany);
  } while (depth > 0);
  simdjson::dom::element element;
  const simdjson::error_code code =
      json_->parser.parse(text_.data() + begin, at_ - begin).get(element);
  if (code != simdjson::SUCCESS) {
    at_ = begin;
    return fail(fmt::format("not valid JSON: {}", simdjson::error_message(code)));
  }
  convert(element, datum);
  return true;
}

}  // namespace tally::sim::checker
