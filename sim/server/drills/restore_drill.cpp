#include "sim/server/drills/restore_drill.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "net/backup/backup_file.h"
#include "sim/server/drills/growth_drill.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"

namespace tally::sim {

namespace {

constexpr const char* kPath = "/tally.backup";

class RestoreDrill {
 public:
  // For each group: the last entry in the file, and the state after it.
  using Saved = std::vector<std::pair<LogIndex, SavedState>>;

  RestoreDrill(Drill& drill, const std::string& file, Saved saved)
      : drill_(drill), file_(file), saved_(std::move(saved)) {}

  void run() {
    if (drill_.pick(2) == 0) founders_ = {0, 1, 2};
    if (drill_.pick(4) == 0 && !start_with_damaged_file()) return;
    // The power fails at a random disk call, which is usually one of the restore.
    DrillComputer& first = drill_.computer(0);
    first.on_disk_point = [left = drill_.pick(150)]() mutable { return left-- == 0; };
    const bool is_last_late = founders_.size() == 3 && drill_.pick(2) == 0;
    for (const uint32_t number : founders_) {
      if (number < 2 || !is_last_late) start(number);
    }
    drill_.run_until([&] { return !first.has_process() || first.node() != nullptr; });
    first.on_disk_point = nullptr;
    if (!first.has_process() && first.failure().empty()) start(0);
    if (is_last_late && !start_last_without_file()) return;
    if (!drill_.expect_agreement(founders_) || !drill_.expect_increment(founders_)) return;
    if (saved_.size() > 1 && drill_.pick(2) == 0 && !restore_last_group_again()) return;
    if (founders_.size() == 1 && drill_.pick(4) == 0) run_growth_drill(drill_, 0);
  }

 private:
  void start(uint32_t number) { start(number, file_); }
  void start(uint32_t number, const std::string& file) {
    DrillComputer& computer = drill_.computer(number);
    computer.files[kPath] = file;
    computer.on_node_start = [this, number](size_t group, const Node& node) {
      if (group >= first_restored_group_) check_start(number, group, node);
    };
    computer.start(drill_.peers_on(founders_), {{"bootstrap", "true"}, {"restore", kPath}});
  }

  void check_start(uint32_t number, size_t group, const Node& node) const {
    const auto& [index, saved] = saved_[group];
    const ReplicatedState& state = node.state();
    if (state.applied_index() == index && SavedState(state) == saved) return;
    drill_.violate(
        Oracle::kBackup, "a restored node has another state than the backup",
        fmt::format("n{} begins group {} after entry {}, and not with the state that the "
                    "old cluster had after entry {}",
                    number + 1, group + 1, state.applied_index().value(), index.value()));
  }

  bool expect_refusal(uint32_t number, std::string_view what) {
    DrillComputer& computer = drill_.computer(number);
    drill_.run_until([&] { return !computer.has_process() || computer.node() != nullptr; });
    if (contains(computer.failure(), "--restore")) return true;
    return drill_.violate(
        Oracle::kBackup, "a server accepts a wrong backup",
        fmt::format("n{} gets {}, and should name --restore in its error, but {}", number + 1, what,
                    computer.has_process() ? "runs" : computer.failure()));
  }

  bool start_with_damaged_file() {
    std::string damaged = file_;
    const size_t offset = drill_.pick(damaged.size());
    const bool is_cut = drill_.pick(2) == 0;
    is_cut ? damaged.resize(offset) : void(damaged[offset] ^= 4);
    start(0, damaged);
    return expect_refusal(
        0, fmt::format("a backup that is {} at offset {}", is_cut ? "cut" : "damaged", offset));
  }

  bool restore_last_group_again() {
    first_restored_group_ = saved_.size() - 1;
    for (const uint32_t number : founders_) {
      drill_.computer(number).lose_power();
      drill_.computer(number).empty_group(first_restored_group_);
    }
    for (const uint32_t number : founders_) start(number);
    return drill_.expect_agreement(founders_);
  }

  bool start_last_without_file() {
    // Until it has restored each of its groups, a founder cannot know that the newcomer is wrong.
    drill_.run_until([] { return false; });
    drill_.computer(2).start(drill_.peers_on(founders_), {{"bootstrap", "true"}});
    if (!expect_refusal(2, "no backup, unlike the other founders")) return false;
    start(2);
    return true;
  }

  Drill& drill_;
  const std::string& file_;
  const Saved saved_;
  std::vector<uint32_t> founders_{0};
  size_t first_restored_group_ = 0;  // those before it keep their data
};

}  // namespace

void run_restore_drill(Drill& drill, const std::string& file,
                       const std::vector<GroupStates>& groups) {
  const Backup backup = read_backup(file);
  RestoreDrill::Saved saved;
  for (const GroupStates& states : groups) {
    const std::string name = group_name(saved.size());
    const auto group = std::ranges::find(backup.groups, name, &BackupGroup::name);
    const LogIndex index = group == backup.groups.end() ? LogIndex(0) : group->last.index;
    const auto state = states.after.find(index);
    if (group != backup.groups.end() && index >= states.committed && state != states.after.end()) {
      saved.emplace_back(*state);
      continue;
    }
    drill.violate(
        Oracle::kBackup, "a backup lacks committed entries",
        fmt::format(
            "entry {} of the group '{}' was committed when the backup began, but the file {}",
            states.committed.value(), name,
            backup.error.empty() ? fmt::format("ends at entry {}", index.value())
                                 : "is not valid: " + backup.error));
    return;
  }
  RestoreDrill(drill, file, std::move(saved)).run();
}

}  // namespace tally::sim
