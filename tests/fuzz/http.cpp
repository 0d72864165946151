// Fuzz target for the HTTP interface through which clients read and write records. The input is
// what a client sends on one connection. `./dev fuzz http` builds and runs the target.
#include "net/http/http.h"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/check.h"
#include "core/records/records.h"
#include "net/records/records_server.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::string_view bytes(reinterpret_cast<const char*>(data), size);
  tally::Records records;
  tally::HttpRequest http;
  size_t request_bytes = 0;
  bool keep_alive = true;
  while (tally::parse_http_request(bytes, http, request_bytes, keep_alive) == 200) {
    CHECK(request_bytes > 0 && request_bytes <= bytes.size());
    std::string text;
    std::string reply;
    if (tally::to_record_request(http, text) == 200) {
      if (http.method == "GET") {
        records.read(text, reply);
      } else {
        // Check that no HTTP request, however malformed, gets translated into an invalid command.
        CHECK(records.command_error(text).empty(), "{}", text);
        records.apply(tally::LogTime(1), text, reply);
      }
      tally::record_reply_json(reply, tally::LogIndex(1));
    }
    bytes.remove_prefix(request_bytes);
  }
  return 0;
}
