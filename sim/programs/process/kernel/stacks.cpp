// Finds the callers of a thread. It only reads, so it changes no run.
#include "sim/programs/process/elf/go_table.h"
#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {
namespace {

class Unwinder {
 public:
  Unwinder(const Kernel& kernel, const Tracee& task)
      : task_(task), modules_(modules_of(kernel, task)) {}

  std::vector<StackFrame> frames() {
    if (!unwind_go()) unwind_with_libdw();
    return frames_;
  }

 private:
  // Returns false if the stack cannot go on.
  bool add(uint64_t address, bool is_return) {
    constexpr size_t kFramesMax = 128;
    const Module* module = module_at(modules_, address);
    if (module == nullptr) {
      if (address != 0 || !is_return)
        frames_.push_back({.place = fmt::format("{:#x}", address), .is_library = true});
      return !is_return;
    }
    if (module->binary->ends_handler(address - module->bias)) return is_interrupted_ = true;
    for (StackFrame frame :
         module->binary->frames_at(address - module->bias - (is_return ? 1 : 0))) {
      frame.is_interrupted = std::exchange(is_interrupted_, false);
      frames_.push_back(std::move(frame));
    }
    if (frames_.size() < kFramesMax) return true;
    frames_.push_back({.function = "... and its callers", .is_library = true});
    return false;
  }

  bool unwind_go() {
    uint64_t address = task_.registers.rip;
    uint64_t top = task_.registers.rsp;
    for (const Module* module = nullptr; (module = module_at(modules_, address)) != nullptr;) {
      const GoTable* table = module->binary->go();
      if (table == nullptr || table->name_at(address - module->bias).empty()) break;
      const std::optional<uint64_t> bytes = table->frame_bytes(address - module->bias);
      if (!add(address, !frames_.empty()) || !bytes) break;
      top += *bytes + 8;
      address = task_.peek(top - 8).value_or(0);
    }
    return !frames_.empty();
  }

  void unwind_with_libdw() {
    // A call through a bad pointer has pushed its return address, and nothing else.
    if (const uint64_t caller = task_.peek(first_.rsp).value_or(0);
        module_at(modules_, first_.rip) == nullptr && module_at(modules_, caller) != nullptr) {
      add(std::exchange(first_.rip, caller - 1), false);
      first_.rsp += 8;
    }
    static constexpr Dwfl_Thread_Callbacks kCallbacks{
        [](Dwfl*, void* self, void** thread) {
          return std::exchange(*thread, self) == nullptr ? 1 : 0;
        },
        nullptr,
        [](Dwfl*, Dwarf_Addr address, Dwarf_Word* out, void* self) {
          const std::optional<uint64_t> word = static_cast<Unwinder*>(self)->task_.peek(address);
          *out = word.value_or(0);
          return word.has_value();
        },
        [](Dwfl_Thread* thread, void* self) {
          const Registers& r = static_cast<Unwinder*>(self)->first_;
          const Dwarf_Word all[] = {r.rax, r.rdx, r.rcx, r.rbx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8,
                                    r.r9,  r.r10, r.r11, r.r12, r.r13, r.r14, r.r15, r.rip};
          return dwfl_thread_state_registers(thread, 0, std::size(all), all);
        },
        nullptr,
        nullptr};
    const auto on_frame = [](Dwfl_Frame* frame, void* self) -> int {
      Dwarf_Addr address = 0;
      bool is_exact = false;
      const bool goes_on = dwfl_frame_pc(frame, &address, &is_exact) &&
                           static_cast<Unwinder*>(self)->add(address, !is_exact);
      return goes_on ? DWARF_CB_OK : DWARF_CB_ABORT;
    };
    const DwflPtr dwfl = make_dwfl(false);
    for (const Module& one : modules_) {
      const char* path = one.binary->path().c_str();
      dwfl_report_elf(dwfl.get(), path, path, -1, one.bias, true);
    }
    dwfl_report_end(dwfl.get(), nullptr, nullptr);
    if (dwfl_attach_state(dwfl.get(), nullptr, 1, &kCallbacks, this))
      dwfl_getthread_frames(dwfl.get(), 1, on_frame, this);
    if (frames_.empty()) frames_.push_back({.place = fmt::format("{:#x}", first_.rip)});
  }

  const Tracee& task_;
  const std::vector<Module> modules_;
  Registers first_ = task_.registers;
  std::vector<StackFrame> frames_;
  bool is_interrupted_ = false;  // the next frame
};

}  // namespace

std::string thread_text(const Thread& thread) {
  return fmt::format("thread {} ({})", thread.tid, thread.name);
}

std::string state_text(const Thread& thread) {
  return thread.wait ? fmt::format("waiting in {}", call_name(thread.call_number)) : "running";
}

Stack stack_of(const Kernel& kernel, const Thread& thread) {
  const bool is_held = thread.place.goes_first &&
                       std::max(thread.parked_until_ns, thread.busy_until_ns) > kernel.now_ns();
  return {thread_text(thread), is_held ? "delayed" : state_text(thread),
          Unwinder(kernel, *thread.task).frames()};
}

}  // namespace tally::sim::os
