#include "sim/programs/models/request_templates.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <numeric>
#include <utility>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/world/client_schedule.h"

namespace tally::sim {
namespace {

// A shrunken scenario lists its numbers, and those of the last requests must not repeat them.
constexpr uint64_t kFirstLateUnique = 1'000'000'000;
constexpr uint64_t kSmallMax = 5;

class TemplateWorkload final : public Workload {
 public:
  TemplateWorkload(std::vector<RequestTemplate> templates, TemplateStyle style)
      : templates_(std::move(templates)), style_(style) {
    for (const RequestTemplate& one : templates_) {
      uint64_t count = 0;
      fill_placeholders(one.text, request_placeholders(), [&](const std::string& name) {
        count += name == "unique" ? 1U : 0U;
        return name;
      });
      uniques_per_request_ = std::max(uniques_per_request_, count);
    }
  }

  void redraw(uint64_t seed, const Params& params) override {
    seed_ = seed;
    params_ = params.workload();
  }
  bool needs_overlaps() const override { return style_.needs_overlaps; }
  void draw_command(const OperationId& id, ClientOperation& operation) const override {
    if (client_of_lane(id.lane) == params_.clients()) return choose_probe(operation);
    const auto lane_count = static_cast<uint64_t>(params_.pipeline());
    const uint64_t lane = client_of_lane(id.lane) * lane_count + (id.lane - 1) % kLanesPerClient;
    const uint64_t ordinal =
        (id.sequence - 1) * static_cast<uint64_t>(params_.clients()) * lane_count + lane;
    choose(draw(seed_, static_cast<uint64_t>(Stream::kWorkload), id.lane, id.sequence),
           wanted_for(id), 1 + ordinal * uniques_per_request_, operation);
  }
  void draw_query(uint64_t random, ClientOperation& operation) const override {
    choose(random, Wanted::kRead, 2 * kFirstLateUnique + (random >> 16), operation);
  }
  // An attempt may have happened without an answer, so each one is a new request.
  void choose_probe(ClientOperation& operation) const override {
    ++probe_count_;
    choose(draw(seed_, probe_count_), Wanted::kCommand,
           kFirstLateUnique + probe_count_ * uniques_per_request_, operation);
  }

  // The clients of programs keep the history themselves.
  Operation::Status record(const OperationId& /*id*/, const ClientOperation& /*operation*/,
                           OperationResult result) override {
    return result.status;
  }
  void judge(const StateMachine* /*final_state*/, Oracles& /*oracles*/,
             RunResult& /*result*/) override {}
  std::unique_ptr<StateMachine> make_machine() const override { return nullptr; }
  std::string request(const OperationId& /*id*/, const ClientOperation& operation) const override {
    return operation.request();
  }
  std::string forged_command(const ClientOperation& /*operation*/) const override { return {}; }
  std::string command_text(std::string_view command) const override { return std::string(command); }
  std::string query_text(std::string_view query) const override { return std::string(query); }
  std::string reply_text(std::string_view reply) const override { return std::string(reply); }

 private:
  enum class Wanted : uint8_t { kAny, kRead, kCommand, kWatch, kNoWatch };

  Wanted wanted_for(const OperationId& id) const {
    if (params_.get_percent() > 0) return Wanted::kCommand;
    if (id.sequence % 500 == 1) return Wanted::kWatch;
    const bool is_slow_reader =
        draw(seed_, static_cast<uint64_t>(Stream::kWorkload), id.lane) % 4 == 0;
    return is_slow_reader ? Wanted::kNoWatch : Wanted::kAny;
  }

  const RequestTemplate& choose_template(uint64_t random, Wanted wanted) const {
    const auto weight_of = [&](const RequestTemplate& one) {
      const bool fits = wanted == Wanted::kAny ||
                        wanted == (one.is_read ? Wanted::kRead : Wanted::kCommand) ||
                        wanted == (one.is_of_watch ? Wanted::kWatch : Wanted::kNoWatch);
      return fits && (!one.is_long || params_.slow_request_us() > 0)
                 ? static_cast<uint64_t>(one.weight)
                 : 0;
    };
    uint64_t total = 0;
    for (const RequestTemplate& one : templates_) total += weight_of(one);
    if (total == 0) return choose_template(random, Wanted::kAny);
    auto chosen = templates_.begin();
    for (uint64_t left = scale(random, total); left >= weight_of(*chosen); ++chosen) {
      left -= weight_of(*chosen);
    }
    return *chosen;
  }

  void choose(uint64_t random, Wanted wanted, uint64_t unique, ClientOperation& operation) const {
    const RequestTemplate& chosen = choose_template(random, wanted);
    std::vector<int64_t>
        unused_keys;  // the keys of one request differ, as long as there are enough
    const auto value_of = [&](const std::string& name) {
      random = draw(random, 1);
      if (name == "unique") return std::to_string(unique++);
      if (name == "small") return std::to_string(1 + scale(random, kSmallMax));
      if (unused_keys.empty()) {
        unused_keys.resize(static_cast<size_t>(params_.names()));
        std::iota(unused_keys.begin(), unused_keys.end(), 0);
      }
      const int64_t key = unused_keys[scale(random, unused_keys.size())];
      if (!style_.repeats_keys) std::erase(unused_keys, key);
      return fmt::format("k{}", key);
    };
    operation.set_request(fill_placeholders(chosen.text, request_placeholders(), value_of).text);
    if (chosen.is_read) operation.set_get(true);
  }

  const std::vector<RequestTemplate> templates_;
  const TemplateStyle style_;

  uint64_t uniques_per_request_ = 1;
  uint64_t seed_ = 0;
  Params::Workload params_;
  mutable uint64_t probe_count_ = 0;
};

}  // namespace

const Placeholders& request_placeholders() {
  static const Placeholders kNames = {{"key", ""}, {"small", ""}, {"unique", ""}};
  return kNames;
}

CleanText final_request_from(const std::string& text, const std::string& key) {
  return fill_placeholders(
      text, {{"key", key}, {"small", "1"}, {"unique", std::to_string(kFirstLateUnique)}});
}

Requests template_requests(std::vector<RequestTemplate> templates, decltype(Requests::error) error,
                           TemplateStyle style) {
  const auto make = [all = std::move(templates), style](uint64_t seed, const Params& params) {
    auto made = std::make_unique<TemplateWorkload>(all, style);
    made->redraw(seed, params);
    return made;
  };
  return {.make_workload = make, .error = std::move(error)};
}

}  // namespace tally::sim
