// The style of all commands: failures first, then labelled rows, and the verdict last.
#pragma once

#include <string>
#include <string_view>

#include "sim/world/run.h"

namespace tally::tools {

// If stdout is a terminal, `word` becomes green, red or yellow, as fits the exit code.
std::string badge(std::string_view word, int exit_code);

// All these return whole lines.

// Such as "tested: 12 requests". Empty if `text` is.
std::string labelled(std::string_view label, std::string_view text);
// The same, but in one piece however long it is.
std::string labelled_command(std::string_view label, std::string_view command);
// Begins with a badge.
std::string headline(std::string_view word, int exit_code, std::string_view text);
// Begins with PASSED or FAILED.
std::string verdict_line(int exit_code, std::string_view text);
std::string verdict_line(const sim::RunResult& result);
// The name of a failure, the seed that shows it, and its message.
std::string failure_text(sim::RunResult::Verdict verdict, std::string_view fingerprint,
                         uint64_t seed, const sim::FailureText& message);

}  // namespace tally::tools
