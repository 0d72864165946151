#include "sim/programs/process/tracer/runtime.h"

#include <elf.h>
#include <sys/mman.h>

#include <cstddef>
#include <cstring>
#include <initializer_list>
#include <string_view>

#include "core/check.h"
#include "sim/programs/process/tracer/tracee.h"

// This code is copied to kGateAddress, so ClockPage lies 0x800 bytes behind its beginning. It is
// assembly because no option of the compiler may change it.
asm(R"(
  .pushsection .rodata
  .globl tally_gate, tally_gettime, tally_gettimeofday, tally_time, tally_gate_end
  .hidden tally_gate, tally_gettime, tally_gettimeofday, tally_time, tally_gate_end
tally_gate:
1:syscall
  test %rax, %rax
  js 6f
  dec %rbx
  jz 6f
  .irp name, rax, rdi, rsi, rdx, r10, r8, r9
  pop %\name
  .endr
  jmp 1b
6:int3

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

  .globl tally_sdk_message, tally_sdk_random, tally_sdk_nothing, tally_sdk_end
  .hidden tally_sdk_message, tally_sdk_random, tally_sdk_nothing, tally_sdk_end
  .globl tally_sdk_byte, tally_sdk_coin, tally_sdk_bytes, tally_sdk_exit
  .hidden tally_sdk_byte, tally_sdk_coin, tally_sdk_bytes, tally_sdk_exit
tally_sdk_message:
  mov %rsi, %rdx
  mov %rdi, %rsi
  mov $0x54414c59, %edi
  mov $157, %eax  # prctl
  syscall
  ret

tally_sdk_random:
  push %rax
  mov %rsp, %rdi
  mov $8, %esi
  xor %edx, %edx
  mov $318, %eax  # getrandom
  syscall
  pop %rax
  ret

tally_sdk_byte:
  call tally_sdk_random
  movzbl %al, %eax
  ret

tally_sdk_coin:
  call tally_sdk_random
  and $1, %eax
  ret

tally_sdk_bytes:
  xor %edx, %edx
  mov $318, %eax  # getrandom
  syscall
  ret

tally_sdk_exit:
  mov $231, %eax  # exit_group
  syscall

tally_sdk_nothing:
  xor %eax, %eax
  ret
tally_sdk_end:
  .popsection
)");
extern "C" const char tally_gate[], tally_gettime[], tally_gettimeofday[], tally_time[],
    tally_gate_end[], tally_sdk_message[], tally_sdk_random[], tally_sdk_nothing[], tally_sdk_end[],
    tally_sdk_byte[], tally_sdk_coin[], tally_sdk_bytes[], tally_sdk_exit[];

namespace tally::sim::os {
namespace {

constexpr uint64_t kGateOffset = kGateAddress - kRuntimeAddress;
static_assert(kClockAddress - kGateAddress == 0x800);
constexpr size_t kFunctionsMax = 19;

// The least shared library that glibc, musl and Go accept.
struct Library {
  Elf64_Ehdr header;
  Elf64_Phdr segments[3];
  Elf64_Dyn dynamic[10];
  Elf64_Sym symbols[1 + kFunctionsMax];
  Elf64_Versym symbol_versions[1 + kFunctionsMax];
  Elf64_Verdef version;
  Elf64_Verdaux version_name;
  Elf32_Word hash[4 + kFunctionsMax];
};

struct Function {
  std::string_view name;
  const char* label;
};

// Returns a page with the code from `begin` to `end` at kGateOffset.
std::string make_library(std::string_view soname, const char* begin, const char* end,
                         std::initializer_list<Function> functions) {
  CHECK(functions.size() <= kFunctionsMax);
  std::string names(1, '\0');
  const auto name = [&](std::string_view text) {
    const auto offset = static_cast<Elf64_Word>(names.size());
    names.append(text).push_back('\0');
    return offset;
  };
  const auto offset_of = [&](const char* label) {
    return reinterpret_cast<uintptr_t>(label) - reinterpret_cast<uintptr_t>(begin);
  };
  constexpr uint64_t kDynamic = offsetof(Library, dynamic);
  constexpr uint64_t kDynamicBytes = sizeof(Library::dynamic);
  Library head{
      .header = {.e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB, 1},
                 .e_type = ET_DYN,
                 .e_machine = EM_X86_64,
                 .e_version = EV_CURRENT,
                 .e_entry = 0,
                 .e_phoff = offsetof(Library, segments),
                 .e_shoff = 0,
                 .e_flags = 0,
                 .e_ehsize = sizeof(Elf64_Ehdr),
                 .e_phentsize = sizeof(Elf64_Phdr),
                 .e_phnum = 3,
                 .e_shentsize = sizeof(Elf64_Shdr),
                 .e_shnum = 0,
                 .e_shstrndx = 0},
      .segments = {{PT_LOAD, PF_R | PF_W | PF_X, 0, 0, 0, kPageBytes, kPageBytes, kPageBytes},
                   {PT_DYNAMIC, PF_R, kDynamic, kDynamic, kDynamic, kDynamicBytes, kDynamicBytes,
                    8},
                   {PT_GNU_STACK, PF_R | PF_W, 0, 0, 0, 0, 0, 16}},
      .dynamic = {{DT_SONAME, {name(soname)}},
                  {DT_HASH, {offsetof(Library, hash)}},
                  {DT_SYMTAB, {offsetof(Library, symbols)}},
                  {DT_SYMENT, {sizeof(Elf64_Sym)}},
                  {DT_STRTAB, {sizeof(Library)}},
                  {DT_STRSZ, {kGateOffset - sizeof(Library)}},
                  {DT_VERSYM, {offsetof(Library, symbol_versions)}},
                  {DT_VERDEF, {offsetof(Library, version)}},
                  {DT_VERDEFNUM, {1}},
                  {DT_NULL, {0}}},
      .symbols = {},
      .symbol_versions = {},
      .version = {VER_DEF_CURRENT, 0, 2, 1, /*hash of the name*/ 0x3ae75f6, sizeof(Elf64_Verdef),
                  0},
      .version_name = {name("LINUX_2.6"), 0},
      .hash = {1, static_cast<Elf32_Word>(functions.size() + 1)}};
  // The hash table has one bucket, whose chain has all symbols.
  for (Elf32_Word index = 1; const Function& function : functions) {
    head.symbols[index] = {name(function.name),
                           ELF64_ST_INFO(STB_GLOBAL, STT_FUNC),
                           0,
                           1,
                           kGateOffset + offset_of(function.label),
                           0};
    head.symbol_versions[index] = 2;
    head.hash[index == 1 ? 2 : 2 + index] = index;
    ++index;
  }
  std::string page = std::string(bytes_of(head)) + names;
  CHECK(page.size() <= kGateOffset);
  page.resize(kGateOffset);
  page.append(begin, offset_of(end)).resize(kPageBytes);
  return page;
}

}  // namespace

const std::string& runtime_code() {
  static const std::string code = make_library("linux-vdso.so.1", tally_gate, tally_gate_end,
                                               {{"__vdso_clock_gettime", tally_gettime},
                                                {"__vdso_gettimeofday", tally_gettimeofday},
                                                {"__vdso_time", tally_time}});
  return code;
}

const RealFd& runtime_program() {
  static const RealFd program = [] {
    constexpr unsigned kMayExecute = 0x10;  // MFD_EXEC, which older kernels refuse
    constexpr Elf64_Phdr kSegments[] = {
        {PT_LOAD, PF_R | PF_X, kPageBytes, kRuntimeAddress, 0, kPageBytes, kPageBytes, kPageBytes},
        {PT_LOAD, PF_R | PF_W, 0, kClockAddress, 0, 0, kRuntimeEnd - kClockAddress, kPageBytes},
        {PT_GNU_STACK, PF_R | PF_W, 0, 0, 0, 0, 0, 16}};
    Elf64_Ehdr header;
    std::memcpy(&header, runtime_code().data(), sizeof header);
    header.e_type = ET_EXEC;
    header.e_entry = kGateAddress;
    header.e_phnum = std::size(kSegments);
    int number = memfd_create("simulated", MFD_CLOEXEC | kMayExecute);
    if (number < 0) number = memfd_create("simulated", MFD_CLOEXEC);
    RealFd file(must(number, "make a file in memory"));
    file.write(0, std::string(bytes_of(header)).append(bytes_of(kSegments)));
    file.write(kPageBytes, runtime_code());
    return file;
  }();
  return program;
}

const std::string& voidstar_library() {
  static const std::string code =
      make_library("libvoidstar.so", tally_sdk_message, tally_sdk_end,
                   {{"fuzz_json_data", tally_sdk_message},
                    {"fuzz_get_random", tally_sdk_random},
                    {"fuzz_getchar", tally_sdk_byte},
                    {"fuzz_coin_flip", tally_sdk_coin},
                    {"fuzz_getblob", tally_sdk_bytes},
                    {"fuzz_exit", tally_sdk_exit},
                    {"fuzz_flush", tally_sdk_nothing},
                    {"fuzz_set_source_name", tally_sdk_nothing},
                    {"fuzz_info_message", tally_sdk_nothing},
                    {"fuzz_info_data", tally_sdk_nothing},
                    {"fuzz_error_message", tally_sdk_nothing},
                    {"fuzz_error_data", tally_sdk_nothing},
                    {"fuzz_png", tally_sdk_nothing},
                    {"fuzz_bytes", tally_sdk_nothing},
                    {"fuzz_kv32_pairs", tally_sdk_nothing},
                    {"__sanitizer_cov_trace_pc_guard_init", tally_sdk_nothing},
                    {"__sanitizer_cov_trace_pc_guard", tally_sdk_nothing},

                    {"init_coverage_module", tally_sdk_nothing},
                    {"notify_coverage", tally_sdk_nothing}});
  return code;
}

}  // namespace tally::sim::os
