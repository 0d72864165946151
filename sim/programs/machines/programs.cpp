#include "sim/programs/machines/programs.h"

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/explain/program_log.h"

namespace tally::sim {
namespace {

std::string log_words(std::string text) {
  std::ranges::replace(text, '\t', ' ');
  return printable(text);
}

// A program without a buffer makes a write for each word, so the writes of one millisecond are one
// piece. Spaces and colour codes alone are none.
std::vector<TraceLine::Piece> pieces_of(std::string_view line, const OutputWrites& writes) {
  std::vector<TraceLine::Piece> pieces;
  VirtualTime piece_began_at{};
  size_t taken = 0;
  size_t written = 0;
  for (const OutputWrite& write : writes) {
    const size_t begin = std::exchange(written, std::min(write.end, line.size()));
    if (trimmed(without_colours(line.substr(begin, written - begin))).empty()) continue;
    if (pieces.empty() || write.place.at - piece_began_at >= ms(1)) {
      pieces.emplace_back();
      piece_began_at = write.place.at;
    }
    pieces.back().place = write.place;
    pieces.back().words += line.substr(taken, written - taken);
    taken = written;
  }
  return pieces;
}

}  // namespace

Who Programs::who(uint32_t number) const {
  return number < node_count() ? Who::node(number + 1) : Who::client(number - node_count());
}

NodeNames Programs::node_names() const {
  NodeNames names;
  for (uint32_t number = 0; number < node_count(); ++number)
    names.push_back(printable(setup.host_name(number)));
  return names;
}

std::string Programs::name_of(Who who) const {
  if (who.kind != Who::kNode || !setup.has_project()) return to_string(who);
  return fmt::format("{} ({})", printable(setup.host_name(who.number - 1)), to_string(who));
}

void Programs::say(Who who, std::string_view text, TraceLine::Kind kind) const {
  if (narrator == nullptr) return;
  narrator->write_line(
      {.at = now(), .who = who, .words = printable(text), .kind = kind, .ordinal = ++last_ordinal});
}

void Programs::write_log(uint32_t number, std::string_view label, std::string_view line,
                         const OutputWrites& writes) const {
  if (narrator == nullptr) return;
  line = line.substr(0, line.find_last_not_of(" \t\r") + 1);
  TraceLine log{now(), who(number), log_words(std::string(label).append(line)), TraceLine::kLog};
  log.pieces = pieces_of(line, writes);
  log.ordinal = ++last_ordinal;
  if (log.pieces.size() == 1 && log.pieces[0].place.event == story->event_count()) {
    log.ordinal = log.pieces[0].place.ordinal;
    log.pieces.clear();
  }
  if (!log.pieces.empty()) log.pieces[0].words.insert(0, label);
  for (TraceLine::Piece& piece : log.pieces) piece.words = log_words(std::move(piece.words));
  narrator->write_line(std::move(log));
}

}  // namespace tally::sim
