#include "sim/world/output_pieces.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace tally::sim {
namespace {

using Pieces = std::vector<TraceLine::Piece>;

std::pair<uint64_t, uint64_t> order_of(const TraceLine& line) { return {line.event, line.ordinal}; }

// Removes the lines that have pieces, and returns them.
std::vector<TraceLine> take_lines_with_pieces(std::vector<TraceLine>& lines) {
  const auto has_pieces = [](const TraceLine& line) { return !line.pieces.empty(); };
  std::vector<TraceLine> taken;
  std::ranges::copy_if(lines, std::back_inserter(taken), has_pieces);
  std::erase_if(lines, has_pieces);
  return taken;
}

void fold_middle_pieces(Pieces& pieces) {
  constexpr size_t kBytesEnough = 100;
  if (pieces.size() <= 3) return;
  const size_t count = pieces.size() - 2;
  std::string& words = pieces[1].words;
  size_t next = 2;
  while (next <= count && words.size() < kBytesEnough) words += pieces[next++].words;
  if (next <= count) words += "...";
  words += fmt::format(" ({} pieces, until {} ms)", count,
                       ms_text(pieces[count].place.at.time_since_epoch().count()));
  pieces.erase(pieces.begin() + 2, pieces.end() - 1);
}

}  // namespace

void insert_lines(std::vector<TraceLine> others, std::vector<TraceLine>& lines) {
  if (others.empty()) return;
  std::ranges::stable_sort(others, {}, order_of);
  // This is no std::merge, because some of `lines` have no ordinal.
  std::vector<TraceLine> all;
  auto other = others.begin();
  for (TraceLine& line : lines) {
    while (other != others.end() && order_of(*other) < order_of(line))
      all.push_back(std::move(*other++));
    all.push_back(std::move(line));
  }
  std::move(other, others.end(), std::back_inserter(all));
  lines = std::move(all);
}

void move_to_last_pieces(VirtualTime end, std::vector<TraceLine>& lines) {
  std::vector<TraceLine> moved = take_lines_with_pieces(lines);
  for (TraceLine& line : moved) {
    std::erase_if(line.pieces, [&](const TraceLine::Piece& one) { return one.place.at > end; });
    if (!line.pieces.empty()) line.move_to(line.pieces.back().place);
  }
  insert_lines(std::move(moved), lines);
}

void split_into_pieces(bool folds, std::vector<TraceLine>& lines) {
  std::vector<TraceLine> parts;
  for (TraceLine& line : take_lines_with_pieces(lines)) {
    if (folds) fold_middle_pieces(line.pieces);
    for (const TraceLine::Piece& piece : line.pieces) {
      const char* mark = &piece == &line.pieces.front() ? "" : "(continued) ";
      parts.push_back({.who = line.who, .words = mark + piece.words, .kind = line.kind});
      parts.back().words.erase(parts.back().words.find_last_not_of(' ') + 1);
      parts.back().move_to(piece.place);
    }
  }
  insert_lines(std::move(parts), lines);
}

}  // namespace tally::sim
