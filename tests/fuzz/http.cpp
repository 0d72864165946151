// Fuzz target for the HTTP interface through which clients read and write records. The input is
// what a client sends on one connection. `./dev fuzz http` builds and runs the target.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

#include "core/check.h"
#include "core/records/records.h"
#include "net/http/parser.h"
#include "net/records/body.h"
#include "net/records/call.h"
#include "tests/fuzz/slow_inputs.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  tally::fuzz_with_time_limit(data, size, [](std::string_view bytes) {
    using Status = tally::HttpParser::Status;
    // Few changes of a request keep its length right, so try the input as a body too.
    tally::read_record_body(bytes, {.id = "a"});
    tally::Records records;
    tally::HttpParser parser;
    while (parser.parse(bytes) == Status::kComplete) {
      const auto translated = tally::to_record_call(parser.take_request());
      const auto* call = std::get_if<tally::RecordCall>(&translated);
      if (call == nullptr) continue;
      const std::string text = call->text();
      std::string reply;
      if (call->reads()) {
        records.read(text, reply);
      } else {
        // Check that no HTTP request, however malformed, gets translated into an invalid command.
        CHECK(records.command_error(text).empty(), "{}", text);
        records.apply(tally::LogTime(1), text, reply);
      }
      tally::judge_preconditions(*call, tally::record_version_in(reply));
      tally::record_reply_json(reply, tally::LogIndex(1));
    }
  });
  return 0;
}
