// Long tests do less work in sanitizer builds, because sanitizers make tests about twenty times
// slower. A small part of the work is enough to find the errors that sanitizers can find. Release
// builds do all of the work.
#pragma once

#include <cstdint>

namespace tally {

#if defined(TALLY_SANITIZED)
inline constexpr bool kSanitized = true;
#else
inline constexpr bool kSanitized = false;
#endif

// Returns `whole`, the amount of work in a release build. In a sanitizer build, returns about a
// tenth of it, but at least 1.
constexpr uint64_t effort(uint64_t whole) { return kSanitized ? (whole + 9) / 10 : whole; }

}  // namespace tally
