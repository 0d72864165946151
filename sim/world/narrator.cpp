#include "sim/world/narrator.h"

#include <string_view>
#include <utility>

namespace tally::sim {

void add_to_list(std::string& list, std::string_view between, std::string_view item) {
  if (item.empty()) return;
  if (!list.empty()) list += between;
  list += item;
}

void add_effect(Effects& effects, std::string text, Effect::Kind kind) {
  if (!text.empty()) effects.push_back({std::move(text), kind});
}

Narrator::Pending& Narrator::pending(size_t number) {
  if (pending_.size() <= number) pending_.resize(number + 1);
  return pending_[number];
}

void Narrator::add_cause(const Host& host, std::string text) {
  Pending& node = pending(host.number());
  if (std::exchange(node.has_vague_cause, false)) node.causes.clear();
  add_to_list(node.causes, " + ", text);
  running_host_ = host.number();
}

void Narrator::add_wake_cause(const Host& host) {
  running_host_ = host.number();
  if (pending(host.number()).causes.empty()) add_cause(host, "wakes up");
}

void Narrator::add_sockets_cause(const Host& host) {
  running_host_ = host.number();
  if (!pending(host.number()).causes.empty()) return;
  add_cause(host, "its sockets are ready");
  pending(host.number()).has_vague_cause = true;
}

void Narrator::forget_causes(const Host& host) {
  Pending collected = std::exchange(pending(host.number()), Pending());
  for (TraceLine& line : collected.later_lines) write_line(std::move(line));
}

void Narrator::step(VirtualTime at, const Host& host, Effects effects,
                    const std::vector<Note>& notes, bool always) {
  Pending collected = std::exchange(pending(host.number()), Pending());
  effects.insert(effects.end(), collected.effects.begin(), collected.effects.end());
  if (always) effects.insert(effects.end(), collected.sent.begin(), collected.sent.end());
  if (effects.empty() && !collected.has_news && !always) return;
  TraceLine line{at, Who::node(host.id().value()), std::move(collected.causes), TraceLine::kStep,
                 std::move(effects)};
  for (const Note& note : notes) line.notes.push_back(note.kind);
  line.is_noise = collected.noise;
  write_line(std::move(line));
  for (TraceLine& later : collected.later_lines) write_line(std::move(later));
}

void Narrator::on_check_failed(VirtualTime at, const std::string& why) {
  if (running_host_ == kNoHost) return write_line({at, {Who::kWorld}, why});
  Pending collected = std::exchange(pending(running_host_), Pending());
  add_effect(collected.effects, why);
  write_line({at,
              Who::node(running_host_ + 1),
              collected.causes,
              TraceLine::kStep,
              collected.effects,
              {},
              collected.noise});
}

void Narrator::write_line(TraceLine line) {
  if (reader_ != nullptr) reader_(line);
  if (story_ != nullptr) story_->add_line(std::move(line));
}

void Narrator::write_main_line(VirtualTime at, Who who, std::string words,
                               Chronicle::Line::Kind kind) {
  if (chronicle_ != nullptr) chronicle_->record_line(at, who, words, kind);
  write_line({at, who, std::move(words)});
}

}  // namespace tally::sim
