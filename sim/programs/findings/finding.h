// One thing that is wrong in a run of real programs. The failure of a program is named by who has
// failed, how (`rule` and `symptom`) and where. names.h makes the fingerprint from all three.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/page/cycle.h"
#include "sim/plan/failure_text.h"
#include "sim/plan/oracle_list.h"
#include "sim/workload/calls/call_history.h"
#include "sim/world/scene.h"

namespace tally::sim {

// What can go wrong with data in any model. docs/checkers/anomalies.md defines these.
enum class Harm : uint8_t { kOther, kLostWrite, kStaleRead, kNeverWritten, kAppliedTwice };

inline constexpr std::array<std::string_view, 5> kHarmNames = {
    "", "lost write", "stale read", "value never written", "applied twice"};

inline std::string name_of(Harm harm) { return std::string(kHarmNames[static_cast<size_t>(harm)]); }

// Rules that say nothing of the cause.
inline constexpr const char* kNoOrder = "no order explains what clients saw";
inline constexpr const char* kValidHistory = "the history is valid";
inline constexpr const char* kNoValidHistory = "the clients print no valid history";
inline constexpr const char* kCheckFails = "the check program fails";
inline constexpr const char* kClientFails = "a client fails";
inline constexpr const char* kClientHangs = "a client does not finish";
inline constexpr const char* kNoService = "the healed nodes do not execute commands";

inline constexpr const char* kTestHangs = "does not end";
// No `known` line applies to it.
inline constexpr const char* kUnreadFailures = "reports failures without a name";

struct Finding {
  // How the verdict lists `calls` behind the message.
  enum class Quotes : uint8_t { kPlain, kWithNodes, kNone };

  Oracle oracle;
  // A clause of the oracle, the user's name for a rule or an assertion, or what a test does.
  std::string rule = {};
  FailureText message = {};
  std::vector<size_t> calls = {};  // that show it, as positions in the history
  // What tells breaches of one rule apart, in words that other runs share.
  std::string symptom = {};
  std::string where = {};  // the place in the program's code, unless `symptom` has it
  std::string who = {};    // a test's name, or Launch::title; "" if no single program is at fault
  // The name of its case in a JUnit report, unless that is `rule` and `symptom`.
  std::string case_name = {};
  // False if other failures may get the same name, so that a `known` line would hide them too.
  bool is_offered = true;
  Quotes quotes = Quotes::kPlain;
  Harm anomaly = Harm::kOther;
  Harm rival = Harm::kOther;         // that explains the history just as well
  std::optional<size_t> write = {};  // the call that has come to harm
  // The rule is broken when this call has ended. By default, it is the last of `calls`.
  std::optional<size_t> shown_by = {};
  Cycle cycle = {};
  std::optional<Scene> scene = {};
};

}  // namespace tally::sim
