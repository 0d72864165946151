// Tells the machine's owner what the program is doing, and stops at a step if it says so.
#include "sim/plan/risks.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim::os {
namespace {

std::string found_path(const Found& at) { return at.directory->path() + "/" + at.name; }

void offer_step(Kernel& kernel, StepType type, const std::string& name, TcpSocket socket = {}) {
  kernel.scheduler.forbid_step();
  if (kernel.options.on_step({.type = type, .name = name, .socket = socket}))
    throw StepStop{kernel.current->tid, true};
}

}  // namespace

void Kernel::before_change(StepType type, std::string_view verb, const Inode& file) {
  if (!scheduler.may_take_step() || !files.outlasts_programs(file)) return;
  offer_step(*this, type, disk_step_name(verb, file.path()));
}

void Kernel::before_change(StepType type, std::string_view verb, const Found& at, const Found* to) {
  if (!scheduler.may_take_step() || !files.outlasts_programs(*at.directory)) return;
  offer_step(*this, type,
             disk_step_name(verb, found_path(at), to != nullptr ? found_path(*to) : ""));
}

void Kernel::before_transfer(std::string_view verb, TcpSocket socket, int& count) {
  constexpr int kHandshakeCalls = 6;
  const SimTcp& tcp = *options.tcp;
  if (!scheduler.may_take_step() || tcp.remote_address(socket).ip >= tcp.host_count()) return;
  count = std::min(count + 1, kHandshakeCalls);
  const bool has_opened = SimTcp::has_opened(socket);
  offer_step(
      *this, StepType::kSocket,
      fmt::format("{} {}{} as {} of port {}", verb, count, count == kHandshakeCalls ? "+" : "",
                  has_opened ? "client" : "server",
                  (has_opened ? tcp.remote_address(socket) : tcp.local_address(socket)).port),
      socket);
}

void Kernel::tell_use(TextUse::Kind kind, const Process& process, const InodePtr& file, int number,
                      std::string_view bytes) const {
  if (!options.on_text || process.command != 0) return;
  TextUse use{kind, process.pid, process.program, {}, bytes};
  use.is_printed = number == 1 || number == 2;
  use.tid = current != nullptr ? current->tid : process.pid;
  if (kind == TextUse::Kind::kPrint) {
    use.is_discarded = file && file->path() == "/dev/null";
  } else {
    if (!file || !file->is_regular() || file->place == Inode::Place::kReadOnly ||
        is_sdk_output(*this, *file))
      return;
    const auto errors = process.descriptors.find(2);
    use.path = file->path();
    use.is_stderr = errors != process.descriptors.end() && errors->second.file->inode == file;
  }
  options.on_text(use);
}

void Kernel::after_line(std::string_view line) {
  if (scheduler.may_take_step() && options.on_step({.name = line})) scheduler.stop_after_call();
}

// The thread need not wait: the risk lies in what it does next.
void Kernel::after_failed_sync() {
  refusals.note_disk_trouble();
  if (options.on_step) options.on_step({StepType::kRisk, kFailedSync});
}

void Kernel::after_rename(const Inode& inode, bool replaces) {
  if (!options.on_step || !volume.name_can_overtake(inode, replaces) ||
      current->process->command != 0)
    return;
  if (options.on_step({StepType::kRisk, kUnsyncedRename})) scheduler.stop_after_call();
}

}  // namespace tally::sim::os
