// Reads Redis's runtest, which prints "[err]: NAME in FILE" and then one line of reason. With
// --quiet, it has no opening, and does not name the tests that pass.
#include "sim/programs/runners/places.h"
#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {
namespace {

class RedisReader : public RunnerReader {
 public:
  void read(std::string_view line, size_t /*indent*/, Results& results) override {
    if (!test_.empty() && !line.starts_with('[')) {
      FailedTest& test = results.fail(test_);
      extend(test.reason, line);
      // An assertion adds "(context: type source line 7 file /a.tcl cmd ...)".
      const std::string_view context = after(line, "(context: type source line ");
      test.place = place_of(before(after(context, " file "), " cmd "), context);
    }
    test_.clear();
    if (consume(line, "[err]: ")) {
      test_ = line.ends_with(".tcl") ? line.substr(0, line.rfind(" in ")) : line;
      results.fail(test_);
      appear(Stage::kResting);
    } else if (line.starts_with("Starting test server at port ")) {
      has_server_ = true;  // Many programs could print this line alone.
    } else if (has_server_ && line.starts_with("[ready]: ")) {
      stage_ = Stage::kOpen;
    } else if (stage_ != Stage::kOpen) {
      return;
    } else if (line.starts_with("[ok]: ")) {
      ++results.passed_count;
    } else if (line.starts_with("[skip]: ") || line.starts_with("[ignore]: ")) {
      ++results.skipped_count;
    } else if (line == "\\o/ All tests passed without errors!" ||
               line == "!!! WARNING The following tests failed:") {
      results.note_run(results.passed_count == 0);
      stage_ = Stage::kDone;
    }
  }

 private:
  bool has_server_ = false;
  std::string test_;  // named by the previous line, or ""
};

}  // namespace

std::unique_ptr<RunnerReader> redis_reader() { return std::make_unique<RedisReader>(); }

}  // namespace tally::sim::runners
