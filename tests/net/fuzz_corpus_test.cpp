// Runs each fuzz target on its stored inputs. This test does not need libFuzzer, so it runs in
// every build.
#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>

#include "tests/support/surroundings.h"

#define LLVMFuzzerTestOneInput fuzz_frame
#include "tests/fuzz/frame.cpp"
#undef LLVMFuzzerTestOneInput
#define LLVMFuzzerTestOneInput fuzz_config
#include "tests/fuzz/config.cpp"
#undef LLVMFuzzerTestOneInput
#define LLVMFuzzerTestOneInput fuzz_resp
#include "tests/fuzz/resp.cpp"
#undef LLVMFuzzerTestOneInput
#define LLVMFuzzerTestOneInput fuzz_http
#include "tests/fuzz/http.cpp"
#undef LLVMFuzzerTestOneInput
#define LLVMFuzzerTestOneInput fuzz_peer
#include "tests/fuzz/peer.cpp"
#undef LLVMFuzzerTestOneInput

#include "core/draw.h"
#include "tests/support/effort.h"

namespace tally {
namespace {

// Runs all stored inputs of one fuzz target and returns how many there were. Also runs
// `stretched_count` long variants of each (see tests/fuzz/slow_inputs.h).
int run_corpus(const std::string& what, int (*fuzz)(const uint8_t*, size_t),
               uint64_t stretched_count = 0) {
  int count = 0;
  for (const auto& file :
       std::filesystem::directory_iterator(source_path("tests/data/fuzz/") + what)) {
    SCOPED_TRACE(file.path());
    std::ifstream in(file.path(), std::ios::binary);
    const std::string bytes{std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
    // Run the fuzz target on this file. A bug shows up as a crash (a failed CHECK or a sanitizer
    // report), not in the return value.
    EXPECT_EQ(fuzz(reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()), 0);
    for (uint64_t choice = 0; choice < stretched_count && !bytes.empty(); ++choice) {
      const std::string longer = stretched(bytes, choice);
      EXPECT_EQ(fuzz(reinterpret_cast<const uint8_t*>(longer.data()), longer.size()), 0);
    }
    ++count;
  }
  return count;
}

// Regression tests: run each fuzzer on its saved inputs. (For the fuzzer that damages data
// directories, see recovery_fuzz_test.cpp.)
TEST(FuzzCorpus, Frames) { EXPECT_GE(run_corpus("frame", fuzz_frame, 8), 5); }
TEST(FuzzCorpus, ConfigurationFiles) { EXPECT_GE(run_corpus("config", fuzz_config, 8), 2); }
TEST(FuzzCorpus, RedisCommands) { EXPECT_GE(run_corpus("resp", fuzz_resp, 8), 5); }
TEST(FuzzCorpus, HttpRequests) { EXPECT_GE(run_corpus("http", fuzz_http, 8), 3); }
TEST(FuzzCorpus, ForgedMessages) { EXPECT_GE(run_corpus("peer", fuzz_peer), 1); }

TEST(FuzzCorpus, RandomForgedMessages) {
  for (uint64_t seed = 1; seed <= effort(200); ++seed) {
    SCOPED_TRACE(seed);
    std::string input;
    for (uint64_t i = 0; i < 400; ++i) input += static_cast<char>(draw(seed, i) >> 56);
    EXPECT_EQ(fuzz_peer(reinterpret_cast<const uint8_t*>(input.data()), input.size()), 0);
  }
}

}  // namespace
}  // namespace tally
