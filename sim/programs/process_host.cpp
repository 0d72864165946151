#include "sim/programs/process_host.h"

#include <fmt/format.h>

#include <utility>

#include "core/text.h"

namespace tally::sim {

ProcessHost::ProcessHost(Programs& programs, uint32_t number)
    : Host(programs.env, number),
      programs_(programs),
      program_(programs, number, &disk_, [this](int /*descriptor*/, std::string_view line) {
        read_log(line);
        return true;
      }) {
  std::vector<Member> all;
  for (uint64_t node = 1; node <= programs.node_count(); ++node)
    all.push_back({.id = NodeId(node)});
  members_ = Members(std::move(all));
}

void ProcessHost::create_node() {
  life_ = {.started_at = programs_.now(), .earlier_disk_error_count = disk_.io_error_count()};
  notes_ = {{NoteKind::recovered, kNoNode, 0, 0}};
  if (!program_.start()) refusal_ = "its program cannot be loaded";
  run_soon();
}

void ProcessHost::run_soon() {
  if (has_node()) set_deadline(now());
}

void ProcessHost::run_node() {
  constexpr uint64_t kUnlimitedBytes = uint64_t{1} << 50;
  notes_.clear();
  life_.had_full_disk |= disk_.free_bytes() < kUnlimitedBytes;
  set_deadline(program_.run(now()));
  if (!has_node() && !is_crashing()) judge_exit();
}

void ProcessHost::read_log(std::string_view line) {
  const std::string& sign = program_.launch().leads_when;
  if (sign.empty() || line.find(sign) == std::string_view::npos) return;
  life_.election = ++programs_.election_count;
  notes_.push_back({NoteKind::became_leader, kNoNode, life_.election, 0});
}

void ProcessHost::judge_exit() {
  exit_text_ = program_.exit_text();
  if (life_.had_full_disk || disk_.io_error_count() > life_.earlier_disk_error_count) {
    exit_text_ += ", as it may after a full or failing disk";
    return;
  }
  if (life_.was_asked_to_stop || program_.launch().may_exit || !program_.machine().exit()) return;
  const Duration age = programs_.now() - life_.started_at;
  std::string_view clause = "a process ends without a cause";
  if (age < programs_.setup.starts_within) {
    clause = start_count() == 1 ? "a server does not start" : "a server does not start again";
  }
  programs_.oracles.violate(
      "process", clause,
      fmt::format("n{} {}, {} ms after its {}{}", id().value(), exit_text_, age / ms(1),
                  start_count() == 1 ? "start" : "restart", program_.last_words()));
}

NodeStatus ProcessHost::status() const {
  if (life_.election == 0 || life_.election != programs_.election_count) return {};
  return {.role = NodeStatus::Role::kLeader, .leader = id()};
}

std::string ProcessHost::step_text(const std::string& /*causes*/) const {
  if (notes_.empty()) return {};
  if (notes_.back().kind == NoteKind::became_leader) return "says that it leads";
  return "runs " + printable(program_.launch().start.arguments[0]);
}

void ProcessHost::jump_clock(Duration by) {
  program_.machine().jump_wall_clock(by);
  run_soon();
}

void ProcessHost::set_seed(uint64_t seed) {
  Host::set_seed(seed);
  program_.machine().set_seed(machine_seed(seed, number()));
}

bool ProcessHost::begin_fault(const Fault& fault) {
  constexpr int kSigterm = 15;
  if (!has_node()) return false;
  run_soon();
  switch (fault.kind()) {
    case STOP:
      life_.was_asked_to_stop = true;
      program_.machine().send_signal(kSigterm);
      return true;
    case STALL_THREADS:
      program_.machine().stall_thread(static_cast<uint64_t>(fault.place()));
      return true;
    case RESET_CLIENTS: {
      size_t count = 0;
      for (uint32_t from = programs_.node_count(); from < env_.tcp->machine_count(); ++from) {
        count += env_.tcp->reset_connections(from, number());
      }
      return count > 0;
    }
    default: return false;
  }
}

void ProcessHost::end_fault(const Fault& fault) {
  if (fault.kind() != STALL_THREADS) return;
  program_.machine().release_threads();
  run_soon();
}

}  // namespace tally::sim
