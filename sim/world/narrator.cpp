#include "sim/world/narrator.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "core/text.h"

namespace tally::sim {

void add_to_list(std::string& list, std::string_view between, std::string_view item) {
  if (item.empty()) return;
  if (!list.empty()) list += between;
  list += item;
}

std::string ms_text(int64_t ns) {
  return fmt::format("{}.{:03}", ns / 1'000'000, ns / 1000 % 1000);
}

std::string trace_line(VirtualTime at, std::string_view who, std::string_view text) {
  return fmt::format("{:>10} ms  {:<9} {}", ms_text(at.time_since_epoch().count()), who, text);
}

std::string endpoint_text(Endpoint endpoint) {
  if (is_client(endpoint)) {
    return fmt::format("client {}", endpoint.value() - kFirstClient.value());
  }
  return fmt::format("n{}", endpoint.value());
}

Narrator::Pending& Narrator::pending(size_t number) {
  if (pending_.size() <= number) pending_.resize(number + 1);
  return pending_[number];
}

void Narrator::add_cause(const Host& host, std::string text) {
  std::string& causes = pending(host.number()).causes;
  if (causes == kSocketsReadyText) causes.clear();
  add_to_list(causes, " + ", text);
  running_host_ = host.number();
}

void Narrator::add_wake_cause(const Host& host, std::string_view text) {
  if (pending(host.number()).causes.empty()) add_cause(host, std::string(text));
  running_host_ = host.number();
}

void Narrator::forget_causes(const Host& host) { pending(host.number()) = Pending(); }

void Narrator::step(VirtualTime at, const Host& host, std::string effects,
                    const std::vector<Note>& notes, bool always) {
  const Pending collected = std::exchange(pending(host.number()), Pending());
  add_to_list(effects, "; ", collected.effects);
  if (effects.empty() && always) effects = "nothing to report";
  if (effects.empty() && collected.has_news) effects = kIdleText;
  if (effects.empty()) return;
  std::vector<NoteKind> kinds;
  for (const Note& note : notes) kinds.push_back(note.kind);
  write_line(at, fmt::format("n{}", host.id().value()),
             fmt::format("{} -> {}", collected.causes, effects), collected.noise, std::move(kinds));
}

void Narrator::on_check_failed(VirtualTime at, const std::string& why) {
  if (running_host_ == kNoHost) {
    write_line(at, "world", why);
    return;
  }
  Pending collected = std::exchange(pending(running_host_), Pending());
  add_to_list(collected.effects, "; ", why);
  write_line(at, fmt::format("n{}", running_host_ + 1),
             fmt::format("{} -> {}", collected.causes, collected.effects), collected.noise);
}

void Narrator::write_line(VirtualTime at, std::string_view who, std::string_view text, bool noise,
                          std::vector<NoteKind> notes) {
  if (story_ != nullptr) {
    story_->add_line(at, who, text, noise || who == "fault", std::move(notes));
  }
  if (reader_ != nullptr) reader_(at, who, text);
}

void Narrator::write_log(VirtualTime at, std::string_view who, std::string_view line) {
  std::string text(line.substr(0, line.find_last_not_of(" \t\r") + 1));
  std::ranges::replace(text, '\t', ' ');
  if (!text.empty()) write_line(at, who, std::string(kLogMark) + printable(text));
}

}  // namespace tally::sim
