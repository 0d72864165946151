// Refusals knows what programs were refused although Linux mostly has it, such as io_uring. Some
// real machines refuse it too, so most programs do without. A refusal becomes a lack only if the
// program fails right after it.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace tally::sim::os {

struct Kernel;

class Refusals {
 public:
  explicit Refusals(Kernel& kernel) : kernel_(kernel) {}

  // Notes that the current call is refused, and returns its result.
  int add(const std::string& what, int error);
  // The same for a name or an address that is not in the simulated network.
  void add_host(const std::string& host);
  // The program has learnt of a full or failing disk, which then explains its failure better.
  void note_disk_trouble() { ++disk_trouble_count_; }
  // The program has failed. What it was first refused just before now counts as a lack.
  void blame_recent();
  // A new start is not to blame for what an earlier one was refused just before its end.
  void forget_recent();
  // Call this when the monotonic clock is set.
  void shift_times(int64_t by_ns);

  // The class Machine explains these four.
  const std::map<std::string, uint64_t>& counts() const { return counts_; }
  std::vector<std::string> quoted_in(std::string_view text) const;
  bool does_without(const std::string& what) const;
  uint64_t disk_trouble_count() const { return disk_trouble_count_; }

 private:
  struct Moment {
    uint64_t call_count;
    int64_t ns;
    uint64_t disk_trouble_count;
  };

  bool is_recent(const Moment& when) const;

  Kernel& kernel_;
  std::map<std::string, Moment> firsts_;
  std::map<std::pair<int, std::string>, uint64_t> counts_by_command_;
  std::map<std::string, uint64_t> counts_;    // the highest of each in `counts_by_command_`
  std::map<std::string, int> errors_;         // that the program has got, and not a command
  std::map<std::string, std::string> hosts_;  // by their keys in `counts_`
  uint64_t disk_trouble_count_ = 0;
};

}  // namespace tally::sim::os
