#include "sim/programs/nodes/process_host.h"

#include "core/check.h"
#include "core/text.h"
#include "sim/explain/story_text.h"
#include "sim/programs/search/delay_plans.h"

namespace tally::sim {

ProcessHost::ProcessHost(Programs& programs, NodeRecords& records, uint32_t number)
    : Host(programs.env, number),
      programs_(programs),
      records_(records),
      program_(programs, number, &disk_, [this](int /*descriptor*/, std::string_view line) {
        failures_.on_line(line);
        read_log(line);
        return true;
      }) {
  program_.on_step([this](const NodeStep& step) {
    if (programs_.setup.is_spared(this->number())) return false;
    std::optional<uint64_t> state;
    if (!program_.machine().hides_changes())
      state = program_.machine().last_change() + program_.recorder().output();
    return steps_.on_program_step(programs_.now(), step, state);
  });
  program_.on_hold([this](const Hold& hold, const HeldThread& held) {
    delays_.on_hold(hold, held, to_virtual_time(held.at));
  });
  program_.on_last_turn([this](int tid, Time at, bool has_ended) {
    delays_.on_last_turn(tid, to_virtual_time(at), has_ended);
  });
}

void ProcessHost::narrate_name() const {
  const std::string given_name = programs_.setup.host_name(number());
  if (programs_.narrator != nullptr && given_name != to_string(programs_.who(number())))
    programs_.narrator->write_line(node_name_line(programs_.now(), number(), given_name));
}

void ProcessHost::launch(const ProgramStart& start) {
  CHECK(!has_node(), "a node has one program at a time");
  launched_ = start.arguments[0];
  notes_ = {{NoteKind::recovered, kNoNode, 0, 0}};
  if (!program_.start(start)) refusal_ = "its program cannot be loaded";
}

void ProcessHost::destroy_node() {
  program_.machine().kill();
  CHECK(!has_node());
  failures_.report();
  if (program_.machine().has_synced_in_root())
    programs_.findings.remark_once(
        "a server syncs files outside its volumes, which each start loses");
}

void ProcessHost::finish() {
  // After a failure, scripts have a good reason to try in vain.
  if (!programs_.findings.failure()) program_.reconsider_short_commands();
  failures_.finish();
}

void ProcessHost::run_soon() {
  if (has_process()) set_deadline(now());
}

Time ProcessHost::on_own_clock(VirtualTime at) {
  return at == VirtualTime::max() ? kNever : now() + (at - programs_.now());
}

Time ProcessHost::continue_watching() {
  const std::optional<Duration> left = failures_.time_left();
  if (left > Duration(0)) return now() + *left;
  if (left) failures_.report();
  return kNever;
}

Effects ProcessHost::step_effects() const {
  if (notes_.empty()) return {};
  if (notes_.back().kind == NoteKind::became_leader) return {{"says that it leads"}};
  return {{"runs " + printable(launched_)}};
}

void ProcessHost::jump_clock(Duration by) {
  program_.machine().jump_wall_clock(by);
  run_soon();
}

void ProcessHost::set_seed(uint64_t seed) {
  Host::set_seed(seed);
  program_.machine().set_seed(machine_seed(seed, number()));
}

void ProcessHost::write_back() {
  program_.machine().sync();
  program_.machine().set_harsh_disk(env_.params.disk().harsh());
}

bool ProcessHost::begin_fault(const Fault& fault) {
  if (is_delay(fault.kind())) return delays_.begin(fault);
  if (!has_node()) return has_finished();  // it then counts as a fault that nobody has felt
  run_soon();
  if (fault.kind() != STALL_THREADS) return false;
  program_.machine().stall_thread(static_cast<uint64_t>(fault.place()));
  return true;
}

void ProcessHost::end_fault(const Fault& fault) {
  if (is_delay(fault.kind()) && delays_.end(fault)) run_soon();
  if (fault.kind() != STALL_THREADS) return;
  program_.machine().release_threads();
  run_soon();
}

}  // namespace tally::sim
