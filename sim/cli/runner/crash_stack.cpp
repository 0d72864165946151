#include "sim/cli/runner/crash_stack.h"

#include <dlfcn.h>
#include <fmt/format.h>
#include <link.h>
#include <unistd.h>
#include <unwind.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/cli/terminal.h"
#include "core/text.h"

namespace tally::tools {
namespace {

constexpr size_t kRememberedFramesMax = 48;
constexpr size_t kShownFramesMax = 12;

// Needs no memory of the heap, which may be damaged.
struct CrashStack {
  uintptr_t first = 0;
  std::array<uintptr_t, kRememberedFramesMax> addresses{};
  size_t count = 0;
} crash_stack;

_Unwind_Reason_Code add_frame(_Unwind_Context* context, void* /*unused*/) {
  int is_exact = 0;
  const uintptr_t address = _Unwind_GetIPInfo(context, &is_exact);
  if (crash_stack.count == 0 && address != crash_stack.first) return _URC_NO_REASON;
  // A return address lies behind its call, and so perhaps in the next line.
  crash_stack.addresses[crash_stack.count++] = is_exact != 0 ? address : address - 1;
  return crash_stack.count == kRememberedFramesMax ? _URC_END_OF_STACK : _URC_NO_REASON;
}

// Returns a line with the function and one with the place for each frame, also for inlined ones.
std::string frame_lines() {
  std::string script;
  const link_map* last = nullptr;
  for (size_t i = 0; i < crash_stack.count; ++i) {
    Dl_info unused;
    link_map* object = nullptr;
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the unwinder gives numbers
    const auto* address = reinterpret_cast<const void*>(crash_stack.addresses[i]);
    if (dladdr1(address, &unused, reinterpret_cast<void**>(&object), RTLD_DL_LINKMAP) == 0)
      continue;
    const std::string path =
        *object->l_name != '\0' ? object->l_name : fmt::format("/proc/{}/exe", getpid());
    const auto is_in = [&](const char* library) { return path.find(library) != path.npos; };
    if (is_in("/libc.so") || is_in("/libstdc++.so") || is_in("/libgcc_s.so")) continue;
    if (std::exchange(last, object) != object)
      script += "\naddr2line 2>/dev/null -Cfi -e " + shell_word(path);
    script += fmt::format(" {:x}", crash_stack.addresses[i] - object->l_addr);
  }
  std::string lines;
  std::FILE* output = script.empty() ? nullptr : popen(script.c_str(), "r");
  if (output == nullptr) return lines;
  for (int c = 0; (c = std::fgetc(output)) != EOF;) lines.push_back(static_cast<char>(c));
  pclose(output);
  return lines;
}

// Leaves out the return type, the parameters and the arguments of templates.
std::string plain_name(std::string function) {
  constexpr std::string_view kUnnamed = "(anonymous namespace)::";
  for (size_t at = 0; (at = function.find(kUnnamed)) != function.npos;)
    function.erase(at, kUnnamed.size());
  std::string name;
  int depth = 0;
  for (const char c : function) {
    if (c == '(' && depth == 0) break;
    if (c == '<') ++depth;
    if (depth == 0) name.push_back(c);
    if (c == '>' && depth > 0) --depth;
  }
  return name.substr(name.rfind(' ') + 1);
}

}  // namespace

void remember_crash_stack(const void* first) {
  crash_stack = {.first = reinterpret_cast<uintptr_t>(first)};
  _Unwind_Backtrace(add_frame, nullptr);
}

sim::FailureText crash_stack_text() {
  std::vector<std::string> shown;
  bool has_own_frame = false;
  std::istringstream lines(frame_lines());
  for (std::string function, place; std::getline(lines, function) && std::getline(lines, place);) {
    const std::string name = plain_name(function);
    if (name.starts_with("std::") || name.starts_with("__") || place.starts_with("/usr/include/"))
      continue;
    const bool is_tallys = name.starts_with("tally::");
    if ((is_tallys && has_own_frame) || shown.size() == kShownFramesMax) break;
    has_own_frame |= !is_tallys;
    place.resize(std::min(place.size(), place.find(" (discriminator")));
    const bool has_line = !place.ends_with(":?") && !place.ends_with(":0");
    shown.push_back(printable(has_line ? fmt::format("{}() at {}", name, place)
                                       : name + "(), which was compiled without -g"));
  }
  sim::FailureText text;
  for (const std::string& line : shown)
    text += sim::FailureText::sentence((text.empty() ? "in " : "from ") + line,
                                       text.empty() ? ":" : "");
  return text;
}

// Even `noexcept` lets the frames below it be unwound. But a frame without a return address ends
// the search for a handler, and std::terminate() is then called at the throw.
[[gnu::noinline]] sim::RunResult run_without_unwinding(sim::World& world) {
#if defined(__x86_64__)
  asm volatile(".cfi_undefined rip" ::: "memory");
#elif defined(__aarch64__)
  asm volatile(".cfi_undefined x30" ::: "memory");
#endif
  sim::RunResult result = world.run();
  asm volatile("" ::: "memory");  // prevents a tail call
  return result;
}

}  // namespace tally::tools
