#include "sim/programs/machines/recorder.h"

#include <algorithm>

#include "core/text.h"
#include "sim/programs/machines/program.h"

namespace tally::sim {

void Recorder::on_connect(uint32_t to) {
  ++contacts_[to].attempt_count;
  contacts_[to].last_at = programs_.now();
}

void Recorder::on_accept() { accepted_at_ = programs_.now(); }

void Recorder::on_received(uint32_t from) {
  waiting_.insert(from);
  ++contacts_[from].read_count;
}

void Recorder::on_sent(uint32_t to, uint64_t bytes) {
  on_connect(to);
  if (to >= programs_.node_count()) {
    if (waiting_.contains(to)) answered_at_ = programs_.now();
    counts_.set_answers(counts_.answers() + waiting_.erase(to));
    counts_.set_answer_bytes(counts_.answer_bytes() + bytes);
    return;
  }
  sent_bytes_[to] += bytes;
  ++send_count_;
  if (programs_.narrator == nullptr) return;
  std::vector<ProgramRecord::Traffic>& traffic = record_.traffic;
  for (auto one = traffic.rbegin(); one != traffic.rend(); ++one) {
    if (programs_.now() - one->at >= ms(1)) break;
    if (one->to != to) continue;
    one->bytes += bytes;
    return;
  }
  traffic.push_back({programs_.now(), to, bytes});
}

void Recorder::on_synced(uint64_t bytes) {
  counts_.set_syncs(counts_.syncs() + 1);
  counts_.set_synced_bytes(counts_.synced_bytes() + bytes);
}

void Recorder::on_opened(const std::string& path) {
  // The calls of one event share its time, but stories need their order.
  opened_at_ = std::max(programs_.now(), opened_at_ + Duration(1));
  for (ProgramRecord::Loss& loss : record_.losses) {
    if (std::ranges::count(loss.paths, path) > 0) loss.read_at = opened_at_;
  }
}

void Recorder::on_lost(const std::vector<std::string>& paths, const std::string& text) {
  if (programs_.narrator == nullptr) return;
  programs_.say(number_, text, TraceLine::kFileLoss);
  record_.losses.push_back({programs_.now(), paths, printable(text)});
}

void Recorder::on_file_change(const FileChange& change) {
  if (programs_.story == nullptr) return;
  if (change.kind == FileChange::kCreate && !changed_paths_.contains(change.path)) return;
  changed_paths_.insert(change.path);
  for (const std::string& below : change.contents) changed_paths_.insert(change.path + below);
  record_.file_changes.emplace_back(change).place = programs_.next_place();
}

void Recorder::on_output(size_t size, OutputWrites& writes) {
  if (programs_.story == nullptr || size == (writes.empty() ? 0 : writes.back().end)) return;
  writes.push_back({programs_.next_place(), size});
}

void Recorder::add_to(RunResult& result) const {
  if (number_ >= programs_.node_count()) return;
  result.programs.resize(programs_.node_count());
  result.programs[number_] = record_;
  result.activity.resize(programs_.node_count());
  NodeActivity& activity = result.activity[number_] = counts_;
  activity.mutable_sent_bytes()->Resize(static_cast<int>(programs_.node_count()), 0);
  for (const auto& [to, bytes] : sent_bytes_) activity.set_sent_bytes(static_cast<int>(to), bytes);
  for (const auto& [call, count] : refused_) {
    NodeActivity::Refusal& refusal = *activity.add_refused();
    refusal.set_call(call);
    refusal.set_count(count);
  }
}

}  // namespace tally::sim
