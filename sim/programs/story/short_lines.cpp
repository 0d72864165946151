#include "sim/programs/story/short_lines.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "core/text.h"
#include "sim/explain/program_log.h"

namespace tally::sim {
namespace {

// Removes a time such as "00:00:01.719", and the date and process ID before it.
std::string_view without_timestamp(std::string_view log) {
  constexpr std::string_view kClock = "00:00:00";
  const auto clock =
      std::search(log.begin(), log.end(), kClock.begin(), kClock.end(), [](char seen, char wanted) {
        return wanted == ':' ? seen == ':' : seen >= '0' && seen <= '9';
      });
  const auto at = static_cast<size_t>(clock - log.begin());
  if (clock == log.end() || !shape_of_line(log.substr(0, at)).empty()) return log;
  const size_t end = log.find_first_not_of(" ]|", log.find_first_not_of("0123456789:.,+Z", at));
  return end == log.npos ? log : log.substr(end);
}

std::string short_words(std::string_view words, size_t size) {
  std::string text(without_timestamp(without_colours(words)));
  if (text.size() <= size) return text;
  while ((text[size] & 0xC0) == 0x80) --size;  // within a character of UTF-8
  return text.substr(0, size) + "...";
}

void shorten_log(TraceLine& line) {
  const size_t size = is_error(line) ? 280 : 135;  // about four lines of a story, or two
  line.words = short_words(line.words, size);
  for (TraceLine::Piece& piece : line.pieces) piece.words = short_words(piece.words, size);
}

// Counts from the start of a program, at `start`, to the next start on its node.
size_t hidden_log_count(const std::vector<TraceLine>& lines, const std::vector<bool>& is_shown,
                        size_t start) {
  size_t count = 0;
  for (size_t i = start + 1; i < lines.size(); ++i) {
    if (lines[i].who != lines[start].who) continue;
    if (is_program_start(lines[i])) break;
    if (lines[i].is_log() && !is_shown[i]) ++count;
  }
  return count;
}

}  // namespace

bool is_program_start(const TraceLine& line) {
  return !line.notes.empty() && line.notes.front() != NoteKind::became_leader;
}

std::vector<TraceLine> short_lines(const std::vector<TraceLine>& lines,
                                   const std::vector<bool>& is_shown) {
  std::vector<TraceLine> story;
  std::map<Who, std::string> last_starts;
  for (size_t i = 0; i < lines.size(); ++i) {
    TraceLine line = lines[i];
    if (line.kind == TraceLine::kStep && !line.notes.empty()) {
      // What has woken a real program says nothing about why it acts.
      line.words = line.effects_text();
      line.kind = TraceLine::kPlain;
      line.effects.clear();
    }
    if (is_program_start(line)) {
      const std::string last = std::exchange(last_starts[line.who], line.words);
      if (!last.empty()) line.words = last == line.words ? "restarts" : "restarts, " + line.words;
      if (const size_t count = hidden_log_count(lines, is_shown, i))
        line.words += fmt::format(" ({} hidden)", counted(count, "log line"));
    }
    if (!is_shown[i]) continue;
    if (line.is_log()) shorten_log(line);
    story.push_back(std::move(line));
  }
  return story;
}

void join_requests(const std::vector<RequestRecord>& requests, std::vector<TraceLine>& lines) {
  for (size_t i = 0; i + 1 < lines.size(); ++i) {
    const TraceLine& question = lines[i];
    const TraceLine& answer = lines[i + 1];
    const auto spans_both = [&](const RequestRecord& one) {
      return question.who == Who::client(one.client) &&
             one.invoke_ns == question.at.time_since_epoch().count() &&
             one.return_ns == answer.at.time_since_epoch().count();
    };
    // A client with several connections can send two requests in one instant.
    if (is_request_line(question) && is_request_line(answer) && question.who == answer.who &&
        answer.words.starts_with(question.words.substr(question.words.find(' ') + 1)) &&
        std::ranges::any_of(requests, spans_both)) {
      lines.erase(lines.begin() + static_cast<ptrdiff_t>(i));
    }
  }
}

}  // namespace tally::sim
