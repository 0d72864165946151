#include "sim/programs/process/tracer/generated_code.h"

#include <sys/mman.h>
#include <sys/syscall.h>

#include <set>

#include "sim/programs/process/elf/patches.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

// True if the instruction at `rip` may have a byte in the page.
bool may_need(Range page, uint64_t rip) { return rip + 15 > page.begin && rip < page.end; }

void set_protection(const Tracee& task, Range range, uint64_t protection) {
  must_succeed(task.inject(SYS_mprotect, {range.begin, range.size(), PROT_READ | protection}),
               "protect generated code");
}

// Returns false if something in the page may still need a patch.
bool patch_page(const Tracee& task, Range page) {
  Breakpoints& breakpoints = task.space().breakpoints;
  const uint64_t rip = task.registers.rip;
  // An instruction can reach into the page from the one before it.
  const uint64_t begin = std::min(rip, page.begin);
  if (!task.peek(page.begin)) return true;  // it lies beyond the end of its file
  const std::string code = breakpoints.read(task, begin, page.end - begin);
  const ReachedCode reached = follow_jumps(code, rip - begin);
  for (const auto& [at, byte] : reached.patches) breakpoints.patch(task, begin + at, byte);
  return std::ranges::all_of(reached.doubts, [&](uint64_t at) {
    const std::string original = code.substr(at, 3);
    return task.read(begin + at, original.size()) != original;  // an earlier entry has led there
  });
}

}  // namespace

void GeneratedCode::guard(Tracee& task, Range range, uint64_t protection) {
  set_protection(task, range, protection & PROT_WRITE);
  guarded_.add(range);
  if ((protection & PROT_WRITE) != 0) writable_.add(range);
}

uint64_t GeneratedCode::release(Tracee& task, Range range) {
  uint64_t protection = 0;
  for (const Range part : guarded_.within(range)) {
    if (!writable_.has(part)) set_protection(task, part, protection = PROT_EXEC);
  }
  for (const Range part : writable_.within(range))
    set_protection(task, part, protection = PROT_WRITE | PROT_EXEC);
  forget(range);
  return protection;
}

void GeneratedCode::forget(Range range) {
  guarded_.remove(range);
  writable_.remove(range);
  if (!guarded_.has(stepped_)) stepped_ = {};
}

bool GeneratedCode::resolve_fault(Tracee& task) {
  const siginfo_t& fault = task.fault();
  const auto address = reinterpret_cast<uint64_t>(fault.si_addr);
  const std::optional<Range> whole = guarded_.around(address);
  if (fault.si_signo != SIGSEGV || fault.si_code != SEGV_ACCERR || !whole) return false;
  const Range page{page_down(address), page_down(address) + kPageBytes};
  const uint64_t rip = task.registers.rip;
  faults_left_ = std::max(faults_left_ - 1, 0);
  if (!may_need(page, rip)) return allow_write(task, page);
  const bool is_fetch = address == std::max(rip, page.begin);
  const bool is_writable = writable_.has(page);
  if (!is_fetch && !is_writable) return false;
  const bool is_clear = is_fetch && patch_page(task, page);
  if (faults_left_ == 0 || (is_clear && !is_writable)) {
    release(task, faults_left_ > 0 ? page : *whole);
    return true;
  }
  set_protection(task, page, is_fetch ? PROT_EXEC : PROT_EXEC | PROT_WRITE);
  if (!is_clear) begin_steps(page);
  return true;
}

void GeneratedCode::begin_steps(Range page) {
  stepped_ = page;
  steps_in_page_ = 0;
}

bool GeneratedCode::prepare_step(Tracee& task) {
  constexpr int kStepsInPageMax = 500;
  if (stepped_.size() == 0) return false;
  const uint64_t rip = task.registers.rip;
  const bool is_too_dear = steps_left_ == 0 || ++steps_in_page_ > kStepsInPageMax;
  if (is_too_dear || !may_need(stepped_, rip)) {
    if (!is_too_dear) set_protection(task, stepped_, writable_.has(stepped_) ? PROT_WRITE : 0);
    stepped_ = {};
    return false;
  }
  --steps_left_;
  Breakpoints& breakpoints = task.space().breakpoints;
  const uint64_t code = breakpoints.code_at(task, rip);
  for (const auto& [at, byte] : follow_jumps(bytes_of(code), 0).patches) {
    if (guarded_.around(rip + at)) breakpoints.patch(task, rip + at, byte);
  }
  return true;
}

bool GeneratedCode::allow_write(const Tracee& task, Range range) const {
  const std::vector<Range> parts = writable_.within({page_down(range.begin), page_up(range.end)});
  for (const Range part : parts) set_protection(task, part, PROT_WRITE);
  return !parts.empty();
}

void GeneratedCode::add_as_wanted(Mapping mapping, std::vector<Mapping>& all) const {
  std::set<uint64_t> ends = {mapping.end};
  for (const Ranges* ranges : {&guarded_, &writable_}) {
    for (const Range part : ranges->within({mapping.begin, mapping.end}))
      ends.insert({part.begin, part.end});
  }
  ends.erase(mapping.begin);
  for (const uint64_t end : ends) {
    Mapping& part = all.emplace_back(mapping);
    if (writable_.around(part.begin)) part.permissions[1] = 'w';
    if (guarded_.around(part.begin)) part.permissions[2] = 'x';
    mapping.begin = part.end = end;
    if (mapping.inode != 0) mapping.offset += part.end - part.begin;
  }
}

}  // namespace tally::sim::os
