// Tells MachineOptions::on_step what the program is doing, and stops the machine if it says so.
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

void Kernel::after_line(std::string_view line) {
  if (may_take_step && options.on_step(StepType::kReport, line)) step_stop = {current->tid, false};
}

}  // namespace tally::sim::os
