#include "sim/programs/story/lost_files.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <span>
#include <tuple>

#include "core/text.h"
#include "sim/explain/program_log.h"
#include "sim/programs/story/file_mentions.h"

namespace tally::sim {
namespace {

using FileLoss = ProgramRecord::Loss;

bool names_file(std::string_view text, std::string_view path) {
  return !std::ranges::all_of(mentions_of(path, text), &FileMention::has_slash);
}

bool lies_in(const FileLoss& loss, const FileLoss& directory) {
  return directory.paths.size() == 1 && loss.paths.back().starts_with(directory.paths[0] + "/");
}

// Names the files below `directory` that the power loss has hit too, or returns "".
std::string contents_text(const FileLoss& directory, std::span<const FileLoss> losses) {
  constexpr size_t kNamedMax = 5;
  std::vector<std::string> names;
  for (const FileLoss& loss : losses) {
    if (!lies_in(loss, directory) ||
        std::ranges::any_of(losses, [&](const FileLoss& other) { return lies_in(other, loss); }))
      continue;
    std::string name = printable(loss.paths.back().substr(directory.paths[0].size() + 1));
    if (std::ranges::count(names, name) == 0) names.push_back(std::move(name));
  }
  if (names.empty()) return {};
  std::ranges::stable_sort(names, {},
                           [](const std::string& name) { return std::ranges::count(name, '/'); });
  const size_t more = names.size() - std::min(names.size(), kNamedMax);
  names.resize(names.size() - more);
  return fmt::format(", with {}{}", fmt::join(names, ", "),
                     more > 0 ? " and " + counted(more, "more file") : "");
}

// The trace goes on after the path, with an offset and the lost bytes.
std::string without_offset(const FileLoss& loss) {
  const size_t at = loss.text.find(loss.paths.back() + ", ");
  return at == loss.text.npos ? loss.text : loss.text.substr(0, at + loss.paths.back().size());
}

// Returns the texts for one power loss. `errors` are those that the node has printed afterwards.
std::vector<std::string> loss_texts(std::span<const FileLoss> losses,
                                    const std::vector<std::string_view>& errors) {
  constexpr size_t kShownMin = 3;
  constexpr size_t kShownMax = 6;
  struct Ranked {
    const FileLoss* loss;
    size_t error;          // the first that names it, or errors.size()
    std::string contents;  // if it is a directory
  };
  std::vector<Ranked> ranked;
  for (const FileLoss& loss : losses) {
    const auto complains = [&](std::string_view error) {
      return std::ranges::any_of(loss.paths, [&](auto& path) { return names_file(error, path); });
    };
    const auto error =
        static_cast<size_t>(std::ranges::find_if(errors, complains) - errors.begin());
    const auto holds_it = [&](const FileLoss& other) { return lies_in(loss, other); };
    if (error == errors.size() && std::ranges::any_of(losses, holds_it)) continue;
    ranked.push_back({&loss, error, contents_text(loss, losses)});
  }
  // Nothing opens the files of a lost directory. And a program that gives up has read the damaged
  // file last.
  std::ranges::stable_sort(ranked, [](const Ranked& a, const Ranked& b) {
    return std::tuple(a.error, a.contents.empty(), b.loss->read_at) <
           std::tuple(b.error, b.contents.empty(), a.loss->read_at);
  });
  std::vector<std::string> texts;
  size_t other_count = 0;
  std::set<std::string> other_files;
  std::set<std::string> read_files;
  for (const auto& [loss, error, contents] : ranked) {
    const std::string_view use = error < errors.size() ? " (a later error names this file)"
                                 : loss->read_at       ? " (read after the restart)"
                                                       : "";
    std::string text = fmt::format("{}{}{}", without_offset(*loss), contents, use);
    if (std::ranges::count(texts, text) > 0) continue;
    if (texts.size() < (use.empty() && contents.empty() ? kShownMin : kShownMax)) {
      texts.push_back(std::move(text));
      continue;
    }
    ++other_count;
    other_files.insert(loss->paths.back());
    if (loss->read_at) read_files.insert(loss->paths.back());
  }
  if (other_files.empty()) return texts;
  texts.push_back(fmt::format("the power loss takes {} of {}, {} of them read after the restart",
                              counted(other_count, "more change"),
                              counted(other_files.size(), "file"), read_files.size()));
  return texts;
}

void fold_power_loss(Who who, std::span<const FileLoss> losses, std::vector<TraceLine>& lines) {
  const auto is_loss = [&](const TraceLine& line) {
    return line.kind == TraceLine::kFileLoss && line.at == losses.front().at && line.who == who;
  };
  const auto first = std::ranges::find_if(lines, is_loss);
  if (first == lines.end()) return;
  std::vector<std::string_view> errors;
  for (const TraceLine& line : std::span(first, lines.end())) {
    if (line.who == who && is_error(line)) errors.push_back(line.words);
  }
  std::vector<TraceLine> folded;
  for (std::string& text : loss_texts(losses, errors)) {
    folded.emplace_back(*first).words = std::move(text);
  }
  const auto place = first - lines.begin();
  std::erase_if(lines, is_loss);
  lines.insert(lines.begin() + place, folded.begin(), folded.end());
}

}  // namespace

void fold_lost_files(const std::vector<ProgramRecord>& programs, std::vector<TraceLine>& lines) {
  for (size_t node = 0; node < programs.size(); ++node) {
    const std::vector<FileLoss>& losses = programs[node].losses;
    for (auto begin = losses.begin(); begin != losses.end();) {
      const auto end = std::ranges::upper_bound(losses, begin->at, {}, &FileLoss::at);
      fold_power_loss(Who::node(node + 1), {begin, end}, lines);
      begin = end;
    }
  }
}

}  // namespace tally::sim
