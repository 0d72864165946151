// The part of a kernel that files see. Its virtual functions are all that they know of processes.
#pragma once

#include "sim/programs/process/base/kernel_base.h"
#include "sim/programs/process/files/file_tree.h"
#include "sim/programs/process/files/user.h"
#include "sim/programs/process/files/volume.h"

namespace tally::sim::os {

// The process whose call is being answered. The references last until that call ends.
struct Caller {
  int pid;
  const User& user;
  const InodePtr& directory;
  mode_t umask;
  const std::string& program;
};

struct FileLayer : KernelBase {
  explicit FileLayer(MachineOptions given)
      : KernelBase(std::move(given)), volume(*this), files(*this) {}

  virtual bool has_caller() const = 0;
  // REQUIRES: has_caller()
  virtual Caller caller() const = 0;
  // The simulator itself makes the next changes, so they need no rights.
  virtual void forget_caller() = 0;
  // Returns RLIMIT_FSIZE of the calling process. Fails the call if that is below `needed`.
  virtual uint64_t file_size_max(uint64_t needed) = 0;
  // The current process learns that the disk is full or failing.
  virtual void note_disk_trouble() = 0;
  // A program that changes names or wakes threads does not poll, although it moves no bytes.
  virtual void note_work() = 0;

  // Call these before the current call has any effect: they may throw StepStop, and the call is
  // then answered anew. Only the first change of a call is a step.
  virtual void before_change(StepType type, std::string_view verb, const Inode& file) = 0;
  virtual void before_change(StepType type, std::string_view verb, const Found& at,
                             const Found* to = nullptr) = 0;
  virtual void after_rename(const Inode& inode, bool replaces) = 0;

  // Adds /dev, /proc, /sys, and the files of /etc that describe the machine (system_files.cpp).
  virtual void add_system_files() = 0;
  virtual void end_all_processes() = 0;
  virtual void forget_shared_segments() = 0;
  // Resets what a power loss takes besides processes and files.
  virtual void power_on(int64_t uptime_s) = 0;

  std::string boot_id;
  Volume volume;
  FileTree files;
};

// ---- sdk_files.cpp
void add_sdk_files(FileLayer& kernel);
bool is_sdk_output(const FileLayer& kernel, const Inode& file);

// ---- damage.cpp
std::string damage_file(FileLayer& kernel, const FileDamage& damage);

}  // namespace tally::sim::os
