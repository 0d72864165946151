// Fuzz target for the readers of histories, and for the checker behind them. `./dev fuzz history`
// builds and runs it.
#include <cstddef>
#include <cstdint>
#include <string>

#include "core/check.h"
#include "sim/checker/check_text.h"
#include "sim/checker/formats/history_reader.h"
#include "sim/checker/jepsen.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace tally::sim;
  const std::string text(reinterpret_cast<const char*>(data), size);
  JepsenHistory history;
  if (is_jepsen_history(text)) {
    history = parse_jepsen(text, "fuzz");
  } else {
    parse_history(text, "fuzz", history.counters, history.error);
  }
  if (!history.ok()) return 0;
  CheckOptions options;
  options.budget = 10'000;
  check_history_text(text, "", options);
  if (history.model != nullptr) {
    const CheckResult result = check_calls(history.calls, *history.model, options);
    calls_html(history.calls, *history.model, result, options, "fuzz");
    return 0;
  }
  const std::string error = validate_history(history.counters);
  CHECK(error.empty(), "a reader has accepted an invalid history: {}", error);
  check_history(history.counters, options);
  return 0;
}
