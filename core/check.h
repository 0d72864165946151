// CHECK stops the program if an invariant is broken, even in a release build.
//
// A failed CHECK always means that Tally has a bug. Wrong input must never make a CHECK fail.
#pragma once

#include <fmt/format.h>

#include <string>
#include <string_view>
#include <utility>

namespace tally {

// A function that is called when a CHECK fails. It must not return. `message` has the form
// "file:line: CHECK(condition) failed: message".
using CheckHandler = void (*)(const std::string& message);

// Replaces the handler for the whole process, and returns the previous one.
//
// The default handler prints the message and aborts. The simulator's handler ends the simulated run
// and reports a bug.
CheckHandler set_check_handler(CheckHandler handler);

// The macro CHECK calls these functions when its condition is false. Other code should use the
// macro.
[[noreturn, gnu::cold]] void check_failed(const char* file, int line, const char* condition,
                                          std::string_view message = {});

// The message is formatted here and not in the macro. This keeps functions with a CHECK small, so
// that the compiler can inline them.
template <class First, class... Others>
[[noreturn, gnu::cold, gnu::noinline]] void check_failed(
    const char* file, int line, const char* condition, fmt::format_string<First, Others...> format,
    First first, Others... others) {
  check_failed(file, line, condition, fmt::format(format, std::move(first), std::move(others)...));
}

}  // namespace tally

// Use this as CHECK(condition) or as CHECK(condition, "format {}", arguments...). The arguments are
// evaluated only if the condition is false.
#define CHECK(condition, ...)                                                           \
  do {                                                                                  \
    if (!(condition)) [[unlikely]] {                                                    \
      ::tally::check_failed(__FILE__, __LINE__, #condition __VA_OPT__(, ) __VA_ARGS__); \
    }                                                                                   \
  } while (false)
