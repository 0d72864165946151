// Turns the symbols of C++ and Rust into names that fit into a line.
#include <cxxabi.h>

#include <utility>

#include "sim/programs/process/elf/binary.h"

namespace tally::sim::os {
namespace {

// Rust's older mangling writes "$LT$" for "<", and ends each name with a hash.
void decode_rust(std::string& name) {
  constexpr size_t kHashBytes = 19;
  constexpr std::pair<std::string_view, std::string_view> kCodes[] = {
      {"_$", "$"},    {"$LT$", "<"}, {"$GT$", ">"}, {"$u20$", " "}, {"$u7b$", "{"},
      {"$u7d$", "}"}, {"$C$", ","},  {"$RF$", "&"}, {"..", "::"}};
  const size_t hash = name.rfind("::h");
  if (hash == name.npos || hash + kHashBytes != name.size() || name.find('(') != name.npos) return;
  name.resize(hash);
  for (const auto& [code, text] : kCodes) {
    for (size_t at = 0; (at = name.find(code)) != name.npos;) name.replace(at, code.size(), text);
  }
  if (name.starts_with('<'))
    name.replace(0, name.rfind(">::") + 1, name.substr(1, name.find_first_of("<> ", 1) - 1));
}

// Reads the path of a function in Rust's mangling "v0", as far as plain types are involved.
class RustPath {
 public:
  explicit RustPath(std::string_view symbol) : all_(symbol.substr(2)) {}

  // Returns "" if it does not understand.
  std::string read() {
    const std::string text = path(/*is_outermost=*/true);
    return budget_ > 0 ? text : "";
  }

 private:
  char peek() const { return number_at<char>(all_, at_); }
  bool take(char wanted) { return peek() == wanted && ++at_ > 0; }

  size_t base62() {
    constexpr std::string_view kDigits =
        "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    if (take('_')) return 0;
    size_t value = 0;
    for (; peek() != '\0' && !take('_'); ++at_) value = 62 * value + kDigits.find(peek());
    return value + 1;
  }

  std::string identifier() {
    if (take('s')) base62();
    if (take('0')) return "{{closure}}";
    size_t length = 0;
    for (; peek() >= '0' && peek() <= '9'; ++at_)
      length = 10 * length + static_cast<size_t>(peek() - '0');
    take('_');
    return std::string(bytes_from(all_, std::exchange(at_, at_ + length)).substr(0, length));
  }

  std::string path(bool is_outermost = false) {
    const char tag = --budget_ > 0 ? number_at<char>(all_, at_++) : '\0';
    std::string text;
    switch (tag) {
      case 'C': return identifier();
      case 'N':
        ++at_;
        text = path();
        return text + "::" + identifier();
      case 'B': {
        const size_t earlier = base62();
        const size_t next = std::exchange(at_, earlier);
        text = path();
        at_ = next;
        return text;
      }
      case 'M':
      case 'X':
        if (take('s')) base62();
        path();
        [[fallthrough]];
      case 'Y':
        text = path();
        if (tag != 'M') path();
        return text;
      case 'I': text = path(); [[fallthrough]];
      case 'T':
        while (!is_outermost && budget_ > 0 && !take('E')) path();
        return text;
      case 'Q':
      case 'R':
      case 'S': return path();
      default:
        if (tag < 'a' || tag > 'z') budget_ = 0;  // or else a built-in type
        return "core";
    }
  }

  const std::string_view all_;
  size_t at_ = 0;
  int budget_ = 500;
};

}  // namespace

std::string short_name(const char* symbol) {
  std::string name = symbol == nullptr ? "" : symbol;
  if (std::string path = name.starts_with("_R") ? RustPath(name).read() : ""; !path.empty())
    return path;
  if (!name.starts_with("_Z"))
    return name.substr(0, name.find_first_of(name.starts_with("operator") ? "." : ".@<"));
  name = name.substr(0, std::min(name.find('@'), name.find(".llvm.")));
  const std::unique_ptr<char, void (*)(void*)> plain(
      abi::__cxa_demangle(name.c_str(), nullptr, nullptr, nullptr), std::free);
  if (plain) decode_rust(name = plain.get());
  std::string text;
  int depth = 0;
  for (const char c : name) {
    const size_t last = text.find_last_not_of("<>-=");
    if (depth == 0 && (c == '<' || c == '>') && text.substr(0, last + 1).ends_with("operator")) {
      text += c;
    } else if (c == '<' || c == '(' || c == '[') {
      if (depth == 0 && text.ends_with("::operator")) text += c == '(' ? "()" : "[]";
      ++depth;
    } else if (c == '>' || c == ')' || c == ']') {
      --depth;
    } else if (depth == 0 &&
               !(c == ':' && (text.empty() || text.ends_with("::") || text.ends_with(' ')))) {
      text += c;
      if (text.ends_with(" const")) text.resize(text.size() - 6);
    }
  }
  text.resize(text.find_last_not_of(" &") + 1);
  return text.substr(text.rfind(' ', text.find("operator")) + 1);
}

}  // namespace tally::sim::os
