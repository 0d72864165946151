// Tells the machine's owner what the program is doing, and stops at a step if it says so.
#include "sim/process/kernel.h"

namespace tally::sim::os {
namespace {

std::string found_path(const Found& at) { return at.directory->path() + "/" + at.name; }

void offer_step(Kernel& kernel, StepType type, const std::string& name) {
  kernel.may_take_step = false;
  if (kernel.options.on_step(type, name)) throw StepStop{kernel.current->tid, true};
}

}  // namespace

void Kernel::before_change(StepType type, std::string_view verb, const Inode& file) {
  if (!may_take_step || file.place != Inode::Place::kDisk) return;
  offer_step(*this, type, disk_step_name(verb, file.path()));
}

void Kernel::before_change(StepType type, std::string_view verb, const Found& at, const Found* to) {
  if (!may_take_step || at.directory->place != Inode::Place::kDisk) return;
  offer_step(*this, type,
             disk_step_name(verb, found_path(at), to != nullptr ? found_path(*to) : ""));
}

void Kernel::tell_use(TextUse::Kind kind, const Process& process, const InodePtr& file, int number,
                      std::string_view bytes) const {
  if (!options.on_text || process.command != 0) return;
  TextUse use{kind, process.pid, process.program, {}, bytes};
  use.is_printed = number == 1 || number == 2;
  if (kind != TextUse::Kind::kPrint) {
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
  if (may_take_step && options.on_step(StepType::kReport, line)) step_stop = {current->tid, false};
}

}  // namespace tally::sim::os
