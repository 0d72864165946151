#include "sim/process/runtime.h"

#include <elf.h>

#include <cstddef>
#include <string_view>

#include "sim/process/tracee.h"

// This code is copied to kGateAddress, so ClockPage lies 0x800 bytes behind its beginning. It is
// assembly because no option of the compiler may change it.
asm(R"(
  .pushsection .rodata
  .globl tally_gate, tally_gettime, tally_gettimeofday, tally_time, tally_gate_end
  .hidden tally_gate, tally_gettime, tally_gettimeofday, tally_time, tally_gate_end
tally_gate:
1:syscall
  int3

  # Gives seconds in rax and nanoseconds in rdx, of the wall clock if rcx is -1. If no reading is
  # left, it makes the call in eax instead, and returns to the caller of its caller.
2:lea 1b+0x800(%rip), %r8
  decq 16(%r8)
  js 3f
  addq $50, (%r8)
  mov 8(%r8), %rax
  and %rcx, %rax
  add (%r8), %rax
  xor %edx, %edx
  mov $1000000000, %ecx
  div %rcx
  ret
3:pop %rcx
4:syscall
  ret

tally_gettime:
  mov $228, %eax
  cmp $7, %edi
  ja 4b
  mov $0x0c, %ecx  # the clocks of processor time
  bt %edi, %ecx
  jc 4b
  mov $0x21, %ecx  # the wall clocks
  bt %edi, %ecx
  sbb %rcx, %rcx
  call 2b
  mov %rax, (%rsi)
  mov %rdx, 8(%rsi)
  xor %eax, %eax
  ret

tally_gettimeofday:
  mov $96, %eax
  test %rsi, %rsi
  jnz 4b
  test %rdi, %rdi
  jz 4b
  or $-1, %rcx
  call 2b
  mov %rax, (%rdi)
  mov %edx, %eax
  xor %edx, %edx
  mov $1000, %ecx
  div %ecx
  mov %rax, 8(%rdi)
  xor %eax, %eax
  ret

tally_time:
  mov $201, %eax
  or $-1, %rcx
  call 2b
  test %rdi, %rdi
  jz 5f
  mov %rax, (%rdi)
5:ret
tally_gate_end:
  .popsection
)");
extern "C" const char tally_gate[], tally_gettime[], tally_gettimeofday[], tally_time[],
    tally_gate_end[];

namespace tally::sim::os {
namespace {

constexpr uint64_t kGateOffset = kGateAddress - kRuntimeAddress;
static_assert(kClockAddress - kGateAddress == 0x800);

// The least shared library that glibc, musl and Go accept.
struct Vdso {
  Elf64_Ehdr header;
  Elf64_Phdr segments[2];
  Elf64_Dyn dynamic[10];
  Elf64_Sym symbols[4];
  Elf64_Versym symbol_versions[4];
  Elf64_Verdef version;
  Elf64_Verdaux version_name;
  Elf32_Word hash[7];
};

std::string make_runtime_code() {
  std::string names(1, '\0');
  const auto name = [&](std::string_view text) {
    const auto offset = static_cast<Elf64_Word>(names.size());
    names.append(text).push_back('\0');
    return offset;
  };
  const auto offset_of = [](const char* label) {
    return kGateOffset + reinterpret_cast<uintptr_t>(label) -
           reinterpret_cast<uintptr_t>(tally_gate);
  };
  const auto function = [&](std::string_view text, const char* label) {
    return Elf64_Sym{name(text), ELF64_ST_INFO(STB_GLOBAL, STT_FUNC), 0, 1, offset_of(label), 0};
  };
  constexpr uint64_t kDynamic = offsetof(Vdso, dynamic);
  constexpr uint64_t kDynamicBytes = sizeof(Vdso::dynamic);
  Vdso vdso{.header = {.e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB, 1},
                       .e_type = ET_DYN,
                       .e_machine = EM_X86_64,
                       .e_version = EV_CURRENT,
                       .e_entry = 0,
                       .e_phoff = offsetof(Vdso, segments),
                       .e_shoff = 0,
                       .e_flags = 0,
                       .e_ehsize = sizeof(Elf64_Ehdr),
                       .e_phentsize = sizeof(Elf64_Phdr),
                       .e_phnum = 2,
                       .e_shentsize = sizeof(Elf64_Shdr),
                       .e_shnum = 0,
                       .e_shstrndx = 0},
            .segments = {{PT_LOAD, PF_R | PF_X, 0, 0, 0, kPageBytes, kPageBytes, kPageBytes},
                         {PT_DYNAMIC, PF_R, kDynamic, kDynamic, kDynamic, kDynamicBytes,
                          kDynamicBytes, 8}},
            .dynamic = {{DT_SONAME, {name("linux-vdso.so.1")}},
                        {DT_HASH, {offsetof(Vdso, hash)}},
                        {DT_SYMTAB, {offsetof(Vdso, symbols)}},
                        {DT_SYMENT, {sizeof(Elf64_Sym)}},
                        {DT_STRTAB, {sizeof(Vdso)}},
                        {DT_STRSZ, {kGateOffset - sizeof(Vdso)}},
                        {DT_VERSYM, {offsetof(Vdso, symbol_versions)}},
                        {DT_VERDEF, {offsetof(Vdso, version)}},
                        {DT_VERDEFNUM, {1}},
                        {DT_NULL, {0}}},
            .symbols = {{},
                        function("__vdso_clock_gettime", tally_gettime),
                        function("__vdso_gettimeofday", tally_gettimeofday),
                        function("__vdso_time", tally_time)},
            .symbol_versions = {0, 2, 2, 2},
            .version = {VER_DEF_CURRENT, 0, 2, 1, /*hash of the name*/ 0x3ae75f6,
                        sizeof(Elf64_Verdef), 0},
            .version_name = {name("LINUX_2.6"), 0},
            .hash = {1, 4, 1, 0, 2, 3, 0}};  // one bucket, whose chain has all symbols
  std::string page = std::string(bytes_of(vdso)) + names;
  page.resize(kGateOffset);
  return page.append(tally_gate, offset_of(tally_gate_end) - kGateOffset);
}

}  // namespace

const std::string& runtime_code() {
  static const std::string code = make_runtime_code();
  return code;
}

}  // namespace tally::sim::os
