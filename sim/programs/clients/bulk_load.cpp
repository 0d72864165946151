#include "sim/programs/clients/bulk_load.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "core/integers.h"
#include "sim/programs/machines/program.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

// Apart from the keys and values of the test, and of the final requests.
constexpr int64_t kFirstKey = 10'000;
constexpr int64_t kFirstValue = 500'000'000;
// A client may sit at a node that takes no writes.
constexpr int kFailureCountMax = 28;
// If all machines need more system calls for each write, the load ends after about five CPU
// seconds.
constexpr int64_t kCallsPerWriteMax = 300;
constexpr int64_t kCostlyCallsMax = 150'000;
// Padding makes a value about a quarter as large as it may be, so a load has up to 16 MB.
constexpr int64_t kValueBytesMax = int64_t{64} << 20;

}  // namespace

BulkLoad::BulkLoad(const Programs& programs)
    : programs_(programs),
      writers_(static_cast<size_t>(programs.env.params.workload().clients())),
      active_count_(writers_.size()) {}

uint64_t BulkLoad::call_count() const {
  uint64_t count = 0;
  for (const Program* program : programs_.all) count += program->machine().call_count();
  return count;
}

bool BulkLoad::is_stuck() const {
  return std::ranges::all_of(
      writers_, [](const Writer& one) { return one.failure_count >= kFailureCountMax / 2; });
}

// Two neighbours read each part, because one of them may have a boot of its own.
std::vector<BulkLoad::Acknowledged> BulkLoad::share_of(uint64_t seed) const {
  if (!has_stages(programs_.env.params)) return kept_;
  std::vector<Acknowledged> share;
  for (size_t i = 0; i < kept_.size(); ++i) {
    if ((seed - i) % kSeedsPerBoot < 2) share.push_back(kept_[i]);
  }
  return share;
}

bool BulkLoad::has_its_key(const std::string& request) {
  const size_t key = request.rfind(" k");
  return key != request.npos && whole_integer<int64_t>(request.substr(key + 2)) >= kFirstKey;
}

void BulkLoad::end_writer(const char* reason) {
  if (--active_count_ > 0) return;
  programs_.say(Who{Who::kPhase}, fmt::format("the bulk load ends after {} writes", good_count_),
                TraceLine::kBulkLoad);
  if (good_count_ < goal_)
    programs_.findings.remark(std::string("a bulk load ends early, because ") + reason);
}

std::optional<BulkLoad::Write> BulkLoad::next(uint32_t client, bool has_failed) {
  Writer& writer = writers_[client];
  writer.failure_count = has_failed ? writer.failure_count + 1 : 0;
  if (has_failed && writer.is_writing) --good_count_;
  const bool is_costly = std::cmp_greater(
      call_count() - first_call_count_, std::max(kCostlyCallsMax, kCallsPerWriteMax * good_count_));
  if (good_count_ >= goal_ || is_costly || writer.failure_count >= kFailureCountMax) {
    end_writer(is_costly ? "its writes need many system calls" : "its writes fail");
    return std::nullopt;
  }
  const bool opens = !requests_.opening.empty() &&
                     (!std::exchange(writer.has_begun, true) || (has_failed && !writer.is_writing));
  writer.is_writing = !opens;
  const int64_t number = opens ? 0 : sent_count_++;
  if (!opens) ++good_count_;
  const int64_t key = requests_.key_count > 0 ? number % requests_.key_count : number;
  Write write;
  write.operation.set_request(fill_placeholders(opens ? requests_.opening : requests_.write,
                                                {{"key", fmt::format("k{}", kFirstKey + key)},
                                                 {"small", "1"},
                                                 {"unique", std::to_string(kFirstValue + number)}})
                                  .text);
  if (opens) write.operation.set_get(true);
  // A client that asks the nodes in turn fails at the absent one.
  write.pause = writer.failure_count > 1 ? programs_.setup.election_timeout / 4 : kLeastPause;
  // The early ones are for loads that end early.
  write.is_recorded = requests_.key_count > 0 || number % (1 + goal_ / 8) == 0 ||
                      (number >= 32 && std::has_single_bit(static_cast<uint64_t>(number)));
  if (!write.is_recorded) {
    write.value_bytes_max =
        static_cast<size_t>(std::min(programs_.setup.value_bytes_max, kValueBytesMax / goal_));
  }
  return write;
}

}  // namespace tally::sim
