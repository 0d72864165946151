#include "sim/replay/capsule.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/integers.h"
#include "core/text.h"
#include "core/user_text.h"
#include "sim/plan/failure_id.h"
#include "sim/replay/lost_expectation.h"

namespace tally::sim {
namespace {

// The maximum number of checkpoints that are saved with a failing run. Each checkpoint is a hash of
// the run up to a certain event.
constexpr uint64_t kCheckpointCountMax = 128;

bool parse_digest(const std::string& text, uint64_t& digest) {
  return text.size() == 16 && read_integer(text, digest, 16);
}

constexpr size_t kMarkDigits = 4;
constexpr size_t kMarksPerLine = Digest::kCheckpointInterval;

bool parse_marks(std::string_view text, std::vector<uint16_t>& marks) {
  if (text.size() % kMarkDigits != 0 || text.size() > kMarksPerLine * kMarkDigits) return false;
  for (; !text.empty(); text.remove_prefix(kMarkDigits)) {
    if (!read_integer(text.substr(0, kMarkDigits), marks.emplace_back(), 16)) return false;
  }
  return true;
}

// Writes the 16-bit hashes in `marks` to `capsule` as text: four hex digits per hash, and
// kMarksPerLine hashes per line.
void print_marks(const std::vector<uint16_t>& marks, Capsule& capsule) {
  for (size_t i = 0; i < marks.size(); ++i) {
    if (i % kMarksPerLine == 0) capsule.add_marks();
    *capsule.mutable_marks(capsule.marks_size() - 1) += fmt::format("{:04x}", marks[i]);
  }
}

std::string digests_error(const Capsule& capsule, const FieldLocations& locations) {
  uint64_t digest = 0;
  if (capsule.has_digest() && !parse_digest(capsule.digest(), digest)) {
    return fmt::format("{}digest '{}' is not 16 hexadecimal digits", locations.of("digest"),
                       capsule.digest());
  }
  for (int i = 0; i < capsule.checkpoint_size(); ++i) {
    if (parse_digest(capsule.checkpoint(i), digest)) continue;
    return fmt::format("{}checkpoint '{}' is not 16 hexadecimal digits",
                       locations.of("checkpoint", i), capsule.checkpoint(i));
  }
  for (int i = 0; i < capsule.marks_size(); ++i) {
    std::vector<uint16_t> marks;
    const bool has_valid_length =
        i + 1 == capsule.marks_size() || capsule.marks(i).size() == kMarksPerLine * kMarkDigits;
    if (has_valid_length && parse_marks(capsule.marks(i), marks)) continue;
    return fmt::format(
        "{}marks '{}' must consist of {} hashes of {} hexadecimal digits each (the last line may "
        "have fewer hashes)",
        locations.of("marks", i), capsule.marks(i), kMarksPerLine, kMarkDigits);
  }
  constexpr int64_t kStep = Digest::kCheckpointInterval;
  if (capsule.checkpoint_size() > 0 &&
      (capsule.checkpoint_interval() < kStep || capsule.checkpoint_interval() % kStep != 0)) {
    return fmt::format("{}checkpoint_interval is {}, but must be a positive multiple of {}",
                       locations.of("checkpoint_interval"), capsule.checkpoint_interval(), kStep);
  }
  return {};
}

bool lacks_its_expectation(const Capsule& capsule) {
  return oracle_named(capsule.oracle()) == Oracle::kExpectation &&
         capsule.scenario().expect().empty();
}

}  // namespace

bool looks_like_capsule(std::string_view text) {
  while (!text.empty()) {
    std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(text.size(), line.size() + 1));
    line = trimmed(line);
    if (line.empty() || line[0] == '#') continue;
    const std::string first(trimmed(line.substr(0, line.find_first_of(": {\t"))));
    return Capsule::descriptor()->FindFieldByName(first) != nullptr &&
           Scenario::descriptor()->FindFieldByName(first) == nullptr;
  }
  return false;
}

std::string parse_capsule(std::string_view text, std::string_view name, Capsule& capsule,
                          FieldLocations* scenario_locations) {
  FieldLocations locations;
  const std::string error = parse_text(text, name, UnknownFields::kAccepted, capsule, &locations);
  // Check the version before reporting a parse error. A file from a newer version of this program
  // may not parse, and it is then more helpful to say that the file is too new.
  if (capsule.format_version() > kCapsuleVersion) {
    return fmt::format(
        "{}format_version is {}, but this program can only read versions up to {}; use the program "
        "that wrote the capsule, or a newer one",
        locations.of("format_version"), capsule.format_version(), kCapsuleVersion);
  }
  if (!error.empty()) return error;
  if (!capsule.has_format_version()) {
    return fmt::format("{}:1:1: the capsule has no format_version", name);
  }
  if (capsule.format_version() < 1) {
    return fmt::format("{}format_version is {}, but must be at least 1",
                       locations.of("format_version"), capsule.format_version());
  }
  if (!capsule.has_scenario()) return fmt::format("{}: the capsule has no scenario", name);
  if (!capsule.has_verdict()) return fmt::format("{}: the capsule has no verdict", name);
  if (capsule.has_clause()) capsule.set_clause(current_clause(capsule.oracle(), capsule.clause()));
  if (lacks_its_expectation(capsule)) {
    if (const auto lost = lost_expectation(capsule))
      *capsule.mutable_scenario()->add_expect() = *lost;
  }
  if (scenario_locations != nullptr) *scenario_locations = locations.inside("scenario");
  return digests_error(capsule, locations);
}

Capsule make_capsule(const RunSpec& spec, const RunResult& result, std::string_view commit,
                     const Scenario& origin) {
  Capsule capsule;
  capsule.set_format_version(kCapsuleVersion);
  capsule.set_commit(std::string(commit));
  capsule.set_verdict(to_string(result.verdict));
  if (result.violation) {
    capsule.set_oracle(std::string(name_of(result.violation->oracle)));
    capsule.set_clause(result.violation->clause);
    capsule.set_message(result.violation->message.text());
    capsule.set_violation_event(static_cast<int64_t>(result.violation->event));
  } else {
    capsule.set_reason(result.reason);
  }
  capsule.set_events(static_cast<int64_t>(result.event_count));
  capsule.set_sim_ns(result.sim_time.count());
  capsule.set_first_fault_event(static_cast<int64_t>(result.first_fault_event));
  Scenario& scenario = *capsule.mutable_scenario();
  scenario = explicit_scenario(spec);
  if (result.violates(Oracle::kExpectation)) *scenario.mutable_expect() = origin.expect();
  scenario.set_name(fmt::format("seed-{}", spec.seed));
  scenario.set_story(fmt::format("Seed {}: {}", spec.seed, fingerprint(capsule)));
  for (const auto& [name, hash] : result.inputs) {
    RunInput& input = *capsule.add_input();
    input.set_name(name);
    input.set_hash(hash);
  }
  if (result.digest == 0) return capsule;
  capsule.set_digest(fmt::format("{:016x}", result.digest));
  print_marks(result.marks, capsule);
  const uint64_t count = result.checkpoints.size();
  if (count == 0) return capsule;
  // We save every Nth checkpoint, where N is `stride`. Saving all checkpoints of a long run would
  // make the file too large.
  uint64_t stride = 1;
  // The stride is a power of two, so that two runs with different strides, such as 2 and 4, still
  // have checkpoints in common.
  while (count / stride > kCheckpointCountMax) stride *= 2;
  capsule.set_checkpoint_interval(static_cast<int64_t>(stride * Digest::kCheckpointInterval));
  for (uint64_t i = stride; i <= count; i += stride) {
    capsule.add_checkpoint(fmt::format("{:016x}", result.checkpoints[i - 1]));
  }
  return capsule;
}

std::string capsule_text(const Capsule& capsule) {
  return "# A failing run. `tallysim replay FILE` repeats it, `tallysim shrink FILE --out "
         "SCENARIO`\n"
         "# simplifies it, and `tallysim explain FILE` shows what led to the failure.\n" +
         print_text(capsule);
}

std::string fingerprint(const Capsule& capsule) {
  if (verdict_named(capsule.verdict()) != RunResult::Verdict::kViolation) return capsule.verdict();
  return printable(capsule.oracle() + ": " + capsule.clause());
}

std::vector<std::string> changed_inputs(const RunInputs& before, const RunInputs& now) {
  RunInputs hashes = before;
  std::vector<std::string> changed;
  std::vector<std::string> others;
  // An input without a hash is named after its content.
  const auto list_for = [&](uint64_t hash) -> auto& {
    return hash == 0 && !before.empty() && !now.empty() ? changed : others;
  };
  for (const auto& [name, hash] : now) {
    const auto old = hashes.extract(name);
    if (old.empty()) {
      list_for(hash).push_back(printable(name) + " was not used before");
    } else if (old.mapped() != hash) {
      changed.push_back(printable(name) + " has changed");
    }
  }
  for (const auto& [name, hash] : hashes)
    list_for(hash).push_back(printable(name) + " is missing, or no longer used");
  // A changed program reads other files, which are then no cause.
  return changed.empty() && !before.empty() && !now.empty() ? others : changed;
}

RunInputs inputs_of(const Capsule& capsule) {
  RunInputs inputs;
  for (const RunInput& input : capsule.input()) inputs[input.name()] = input.hash();
  return inputs;
}

DigestTrail trail_of(const Capsule& capsule) {
  DigestTrail trail;
  trail.interval = static_cast<uint64_t>(capsule.checkpoint_interval());
  for (const std::string& text : capsule.checkpoint()) {
    uint64_t digest = 0;
    parse_digest(text, digest);
    trail.checkpoints.push_back(digest);
  }
  trail.event_count = static_cast<uint64_t>(capsule.events());
  parse_digest(capsule.digest(), trail.final_digest);
  for (const std::string& line : capsule.marks()) parse_marks(line, trail.marks);
  return trail;
}

DigestTrail trail_of(const RunResult& result) {
  return {Digest::kCheckpointInterval, result.checkpoints, result.event_count, result.digest,
          result.marks};
}

Divergence find_divergence(const DigestTrail& a, const DigestTrail& b) {
  // Compare the checkpoints at the longer of the two intervals. If one run has a checkpoint every
  // 64 events and the other every 256, both have one every 256 events.
  const uint64_t interval = std::max(a.interval, b.interval);
  const auto at = [interval](const DigestTrail& trail, uint64_t number) {
    return trail.checkpoints[number * (interval / trail.interval) - 1];
  };
  uint64_t comparable = 0;
  // Run `a` saves a hash every `a.interval` events, and run `b` every `b.interval` events. To
  // compare hashes taken at the same event, we need one interval to be a multiple of the other.
  if (a.interval > 0 && b.interval > 0 && interval % a.interval == 0 &&
      interval % b.interval == 0) {
    comparable = std::min(a.checkpoints.size() / (interval / a.interval),
                          b.checkpoints.size() / (interval / b.interval));
  }
  // Each checkpoint is a hash of everything that has happened in the run up to that point. So once
  // the checkpoints of two runs differ, all later ones differ too, and a binary search can find the
  // first difference.
  uint64_t same = 0;
  uint64_t different = comparable + 1;
  while (same + 1 < different) {
    const uint64_t middle = same + (different - same) / 2;
    (at(a, middle) == at(b, middle) ? same : different) = middle;
  }
  if (different > comparable && a.event_count == b.event_count &&
      a.final_digest == b.final_digest) {
    return {};
  }
  const uint64_t first = same * interval + 1;
  const uint64_t common = std::min(a.marks.size(), b.marks.size());
  for (uint64_t event = first; event <= common; ++event) {
    if (a.marks[event - 1] != b.marks[event - 1]) return {false, event, event};
  }
  if (different <= comparable) return {false, first, different * interval};
  const uint64_t end = std::min(a.event_count, b.event_count) + 1;
  return {false, std::max(first, std::min(common + 1, end)), end};
}

ReplayOutcome judge_replay(const Capsule& capsule, const RunResult& result,
                           Divergence& divergence) {
  divergence = Divergence{};
  if (capsule.has_digest()) divergence = find_divergence(trail_of(capsule), trail_of(result));
  if (ends_as(result, fingerprint(capsule))) {
    return ReplayOutcome::kReproduced;
  }
  // The replay did not repeat the recorded failure, but it did not pass either. It found a
  // different failure, or it ended without a clear verdict.
  if (!result.is_ok()) return ReplayOutcome::kDiverged;
  if (lacks_its_expectation(capsule)) return ReplayOutcome::kDiverged;  // nothing was checked
  // A flaky test passes in most other runs, whether it is fixed or not.
  if (oracle_named(capsule.oracle()) == Oracle::kTest) return ReplayOutcome::kDiverged;
  // With the same programs and files, only the simulator has changed, and that fixes none of them.
  if (!result.inputs.empty() && changed_inputs(inputs_of(capsule), result.inputs).empty() &&
      !divergence.same && std::cmp_less_equal(divergence.first, capsule.events()))
    return ReplayOutcome::kDiverged;
  // The event at which the first fault, such as a crash, began in the original run. 0 if that run
  // had no faults.
  const auto first_fault = static_cast<uint64_t>(capsule.first_fault_event());
  // A passing replay shows that the bug is fixed only if it matched the original run up to the
  // first fault. If it differed earlier, it tested something else. If the original run had no
  // faults, there is nothing to match, so every passing replay counts as a fix.
  const bool diverged_before_fault = !divergence.same && divergence.first <= first_fault;
  return diverged_before_fault ? ReplayOutcome::kDiverged : ReplayOutcome::kGone;
}

}  // namespace tally::sim
