// The run-time switches of `./dev mutants --raft`. Only the rewritten copy of the sources includes
// this file (see mutants_draw.py).
//
// TALLY_MUTANT=NAME switches one mutant on. If TALLY_MUTANT_COUNTS names a folder with a file NAME,
// this mutant counts in that file, whether it is on or not.
#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <type_traits>

namespace tally::mutant {

// A mutant changes one operand of a chain of && or of ||. The operand may be the whole condition.
struct Counts {
  uint64_t reached = 0;  // the operand was evaluated
  uint64_t differs = 0;  // the mutant gives it the other value, or would if it were on
  uint64_t changed = 0;  // the mutant was on, and the chain's result followed that other value
};

inline bool is_name_known = false;

class Switch {
 public:
  explicit Switch(const char* name) noexcept {
    const char* chosen = std::getenv("TALLY_MUTANT");
    is_on_ = chosen != nullptr && std::strcmp(chosen, name) == 0;
    is_name_known = is_name_known || is_on_;
    const char* folder = std::getenv("TALLY_MUTANT_COUNTS");
    const int file = folder ? open((std::string(folder) + "/" + name).c_str(), O_RDWR) : -1;
    if (file < 0) return;
    // The file is shared, so it also gets the counts of worker processes that crash.
    void* memory = mmap(nullptr, sizeof(Counts), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (memory == MAP_FAILED) std::abort();
    counts_ = static_cast<Counts*>(memory);
    close(file);
  }

  constexpr bool force(bool forced, bool original) {
    if (std::is_constant_evaluated()) return original;
    ++counts_->reached;
    if (forced == original) return original;
    ++counts_->differs;
    if (!is_on_) return original;
    has_forced_ = true;
    forced_ = forced;
    return forced;
  }

  constexpr bool negate(bool original) { return force(!original, original); }

  constexpr bool deletes() { return chain(force(true, false)); }

  // Turns < into <=, <= into <, and likewise for >.
  template <class Compare, class Left, class Right>
  constexpr bool move_boundary(Compare compare, const Left& left, const Right& right) {
    return force(!compare(right, left), compare(left, right));
  }

  constexpr bool chain(bool result) {
    if (std::is_constant_evaluated() || !has_forced_) return result;
    has_forced_ = false;
    if (result == forced_) ++counts_->changed;
    return result;
  }

 private:
  bool is_on_ = false;
  bool has_forced_ = false;  // in the chain that is being evaluated
  bool forced_ = false;
  Counts unread_counts_;
  Counts* counts_ = &unread_counts_;
};

// Runs after the constructors of all switches, because these have an init_priority.
inline const bool kIsNameChecked = []() noexcept {
  const char* chosen = std::getenv("TALLY_MUTANT");
  if (chosen == nullptr || *chosen == '\0' || is_name_known) return true;
  static_cast<void>(std::fprintf(stderr, "TALLY_MUTANT: this program has no mutant %s\n", chosen));
  _exit(2);
}();

}  // namespace tally::mutant
