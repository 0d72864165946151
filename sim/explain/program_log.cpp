#include "sim/explain/program_log.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

// Each list has a space before and after every word.
constexpr std::string_view kErrorWords =
    " error err fatal ftl panic panicked crit critical severe emerg exception assert assertion"
    " abort aborted aborting segmentation corrupt corrupted corruption fail failed failure cannot"
    " can't couldn't unable invalid bad unexpected ";
constexpr std::string_view kCalmWords = " trace debug dbg info inf note notice warn warning wrn ";
constexpr std::string_view kDateWords =
    " Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun ";
constexpr std::string_view kSourceEndings = " .c .cc .cpp .h .hpp .go .rs .java .py .erl ";
constexpr std::string_view kDigitCharacters = "0123456789";
constexpr Duration kBurstGap = ms(100);
constexpr size_t kLineBytesMax = 300;

bool is_among(std::string_view word, std::string_view list) {
  return list.find(fmt::format(" {} ", word)) != std::string_view::npos;
}

bool is_letter(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }

// A path, an address or a quoted name is one word. Each word has a letter.
std::vector<std::string_view> words_of_line(std::string_view line) {
  std::vector<std::string_view> words;
  while (!line.empty()) {
    std::string_view word = line.substr(0, line.find_first_of(" \t\"\\,:;=()[]{}<>|!?*#@"));
    line.remove_prefix(std::min(line.size(), word.size() + 1));
    while (word.ends_with('.')) word.remove_suffix(1);
    if (std::ranges::any_of(word, is_letter)) words.push_back(word);
  }
  return words;
}

bool is_source_file(std::string_view word) {
  return is_among(word.substr(std::min(word.size(), word.rfind('.'))), kSourceEndings);
}

// Returns "12" for a line with "src/db.c:12", and otherwise "".
std::string_view source_line_in(std::string_view line) {
  for (const std::string_view word : words_of_line(line)) {
    const std::string_view rest(word.end(), line.end());
    if (is_source_file(word) && rest.starts_with(':')) {
      return rest.substr(0, rest.find_first_not_of(kDigitCharacters, 1)).substr(1);
    }
  }
  return {};
}

// Returns the first path below /data, with "*" for each name that has a digit, or else "".
std::string data_file_in(std::string_view line) {
  for (std::string_view word : words_of_line(line)) {
    if (word.end() == line.end() && line.size() == kLineBytesMax) break;  // it may be cut
    word.remove_prefix(word.find_first_not_of("'`"));
    word = word.substr(0, word.find_first_of("'`"));
    if (!word.starts_with("/data/")) continue;
    std::string path;
    while (!word.empty()) {
      const std::string_view name = word.substr(0, word.find('/', 1));
      path += name.find_first_of(kDigitCharacters) == name.npos ? name : "/*";
      word.remove_prefix(name.size());
    }
    if (path != "/data/*") return path;
  }
  return {};
}

std::string shape_of(std::string_view line, bool keeps_quoted) {
  std::string shape;
  for (std::string_view word : words_of_line(line)) {
    // Often, only the source file tells two failed assertions apart.
    if (is_source_file(word)) word.remove_prefix(word.rfind('/') + 1);
    if (word.find_first_of(kDigitCharacters) != word.npos || word.find('/') != word.npos) continue;
    const auto is_quote = [](char c) { return c == '\'' || c == '`'; };
    if (!keeps_quoted && is_quote(word.front()) && is_quote(word.back())) continue;
    if (is_among(word, kDateWords)) continue;
    if (word.size() == 1 && word != "a") continue;  // such as the role of a node of Redis
    shape.append(shape.empty() ? "" : " ").append(word);
  }
  return shape;
}

}  // namespace

// A colour code is ESC, "[", numbers, and "m". gcc adds one that ends in "K", and tput "ESC ( B".
std::string without_colours(std::string_view line) {
  std::string plain;
  for (size_t at = 0; (at = line.find('\x1b')) != line.npos;) {
    const size_t end = line.find_first_not_of("0123456789;:", at + 2);
    if (end == line.npos) break;
    const bool is_colour = is_among(std::string{line[at + 1], line[end]}, " [m [K (B ");
    plain += line.substr(0, is_colour ? at : at + 1);
    line.remove_prefix((is_colour ? end : at) + 1);
  }
  return plain.append(line);
}

bool line_has(std::string_view line, std::string_view text) {
  return line.find(text) != line.npos || without_colours(line).find(text) != line.npos;
}

bool is_error_line(std::string_view line) {
  // Stack traces are indented, and quote source code. Some logs are indented too, but have dates.
  const bool has_year = trimmed(line).find_first_not_of(kDigitCharacters) == 4;
  if ((line.starts_with(' ') || line.starts_with('\t')) && !has_year) return false;
  for (std::string_view word : words_of_line(line)) {
    // glog begins a line with the letter of its level, and the month and day.
    if (word.data() == line.data() && word.size() == 5 &&
        word.find_first_not_of(kDigitCharacters, 1) == word.npos) {
      word = word.substr(0, 1);
    }
    const std::string lower = lower_case(word);
    // Some loggers write only the first letter of the level.
    if (is_among(lower, kCalmWords) || is_among(word, " D I N W ")) return false;
    if (is_among(lower, kErrorWords) || is_among(word, " E F ")) return true;
    if (word.ends_with("Error") || word.ends_with("Exception")) return true;
    if (word.ends_with(".error") && line.starts_with(word)) return true;  // as struct.error
  }
  return false;
}

bool is_warning_line(std::string_view line) {
  return std::ranges::any_of(words_of_line(line), [](std::string_view word) {
    return word == "W" || is_among(lower_case(word), " warn warning wrn ");
  });
}

bool is_fatal_line(std::string_view line) {
  const auto is_fatal = [&](std::string_view word) {
    const std::string lower = lower_case(word);
    const bool is_of_glog = word.data() == line.data() && word.size() >= 5 && word[0] == 'F' &&
                            word.find_first_not_of(kDigitCharacters, 1) == word.npos;
    return is_of_glog || is_among(lower, " fatal ftl panic panicked emerg emer assert assertion ");
  };
  return line.starts_with("terminate called") ||
         (is_error_line(line) &&
          (line_has(line, "!!! ") || std::ranges::any_of(words_of_line(line), is_fatal)));
}

bool says_only_that_it_fails(std::string_view line) {
  const std::vector<std::string_view> words = words_of_line(line);
  return !words.empty() && std::ranges::all_of(words, [](std::string_view word) {
    return is_among(lower_case(word),
                    " error errors err fatal panic panicked critical exception assertion abort "
                    "aborted aborting exiting fail failed failure failures ");
  });
}

std::string shape_of_line(std::string_view line) {
  return shape_of(without_colours(line), /*keeps_quoted=*/false);
}

bool LogQuote::wants_more() const {
  constexpr size_t kErrorLinesMax = 3;
  // Go names the access, its function, and then its line.
  if (lines_.front() == "WARNING: DATA RACE") return lines_.size() < 4;
  const std::string& last = lines_.back();
  const auto has = [&](const char* rule) { return last.find(rule) != std::string::npos; };
  return lines_.size() < kErrorLinesMax &&
         (last.ends_with(':') || has("===") || has("!!!") || has("***"));
}

void LogQuote::add(std::string_view line) {
  // Python names the cause after the stack.
  if (!lines_.empty() && lines_.front().starts_with("Traceback") && line.starts_with(' ')) return;
  lines_.emplace_back(trimmed(line).substr(0, kLineBytesMax));
}

std::vector<std::string> LogQuote::lines() const {
  std::vector<std::string> all;
  for (const std::string& line : lines_) all.push_back(printable(line));
  return all;
}

std::string LogQuote::text() const { return printable(fmt::to_string(fmt::join(lines_, " | "))); }

std::string LogQuote::shape() const {
  // A later word may have been cut, at a place that depends on the numbers before it.
  constexpr int kWordCountMax = 14;
  std::string all;
  for (const std::string& line : lines_) {
    // After a heading, quotes are more likely to hold a condition than a name.
    std::string shape = shape_of(line, /*keeps_quoted=*/&line != &lines_.front());
    int count = 0;
    const auto ends_last_word = [&](char c) { return c == ' ' && ++count == kWordCountMax; };
    shape.erase(std::ranges::find_if(shape, ends_last_word), shape.end());
    if (!shape.empty()) all.append(all.empty() ? "" : ": ").append(shape);
  }
  // Many a panic has no words of its own, such as that of Rust's unwrap().
  const bool needs_line = lines_.size() > 1 || line_has(lines_.front(), "panicked at");
  for (size_t i = 0; i < lines_.size() && needs_line; ++i) {
    const std::string_view number = source_line_in(lines_[i]);
    if (!number.empty()) return printable(fmt::format("{}: line {}", all, number));
  }
  return printable(all);
}

std::string LogQuote::symptom() const {
  std::string all = shape();
  for (const std::string& line : lines_) {
    const std::string file = data_file_in(line);
    if (!file.empty()) return all.append(all.empty() ? "" : ": ").append(printable(file));
  }
  return all;
}

void ProgramLog::add(VirtualTime at, std::string_view line) {
  constexpr size_t kLineCount = 4;
  if (last_lines_.size() == kLineCount) last_lines_.pop_front();
  last_lines_.emplace_back(trimmed(line).substr(0, kLineBytesMax));
  if (is_last_open_ && at - errors_.back().first_at > kBurstGap) close_last_error();
  if (is_last_open_) {
    errors_.back().first.add(line);
  } else if (is_error_line(line.substr(0, kLineBytesMax))) {
    errors_.push_back({LogQuote(line), at});
    is_last_open_ = true;
  }
  if (is_last_open_ && !errors_.back().first.wants_more()) close_last_error();
}

void ProgramLog::close_last_error() {
  if (!std::exchange(is_last_open_, false)) return;
  const auto [found, is_new] =
      positions_.try_emplace(errors_.back().first.shape(), errors_.size() - 1);
  if (is_new) return;
  Error& earlier = errors_[found->second];
  earlier.was_survived |= errors_.back().first_at - earlier.first_at > kBurstGap;
  errors_.pop_back();
}

void ProgramLog::note_restart() {
  close_last_error();
  last_lines_.clear();
  for (Error& error : errors_) error.was_survived = true;
}

// Under faults, servers print many errors that they survive. So only the last burst of errors
// counts, and of it only those that the program has not survived before.
const ProgramLog::Error* ProgramLog::first_error(VirtualTime since) const {
  const Error* first = nullptr;
  for (auto error = errors_.rbegin(); error != errors_.rend(); ++error) {
    if (error->was_survived) continue;
    if (error->first_at < (first ? first->first_at - kBurstGap : since)) break;
    first = &*error;
  }
  return first;
}

FailureText ProgramLog::last_words(VirtualTime since) const {
  if (const Error* error = first_error(since))
    return FailureText::quoting("Its first error:", error->first.lines());
  return FailureText::quoting("Its last lines:",
                              std::vector(last_lines_.begin(), last_lines_.end()))
      .cleaned();
}

std::string ProgramLog::last_complaint(VirtualTime since) const {
  if (const Error* error = first_error(since)) return error->first.text();
  return !last_lines_.empty() && is_error_line(last_lines_.back()) ? last_lines_.back() : "";
}

bool ProgramLog::has_first_error_before(VirtualTime time, VirtualTime since) const {
  const Error* error = first_error(since);
  return error != nullptr && error->first_at < time;
}

std::string ProgramLog::symptom(VirtualTime since) const {
  const Error* error = first_error(since);
  return error != nullptr ? error->first.symptom() : "";
}

}  // namespace tally::sim
