// HttpParser reads the requests on one connection as RFC 9112 says. The library http-parser splits
// the bytes. This class adds the limits, and the rules that the library leaves to a server.
//
// It does no I/O, and looks at each byte once, however the bytes are divided among the calls.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "net/http/message.h"

namespace tally {

inline constexpr size_t kHttpTargetBytesMax = size_t{8} << 10;  // the path with the query
inline constexpr size_t kHttpHeadBytesMax = size_t{32} << 10;   // everything before the body
inline constexpr size_t kHttpBodyBytesMax = size_t{64} << 10;
// A whole request. This is enough for the longest body in chunks of one byte.
inline constexpr size_t kHttpRequestBytesMax = size_t{512} << 10;

class HttpParser {
 public:
  enum class Status : uint8_t {
    kIncomplete,  // all bytes were used, and more are needed
    // Like kIncomplete, but the client waits for kHttpContinue. Returned once for a request.
    kExpectsContinue,
    kComplete,  // take_request() returns the request
    // Send error(), and close the connection: the beginning of the next request is not known.
    kFailed,
  };

  HttpParser();
  ~HttpParser();

  // Removes bytes from the front of `bytes`, but none that follow the end of a request.
  // REQUIRES: take_request() was called after each kComplete, and kFailed was never returned.
  Status parse(std::string_view& bytes);
  // Returns how the response to the current request must be sent. Call it before take_request().
  HttpFraming framing() const;
  // Returns the complete request, and prepares for the next one.
  HttpRequest take_request();
  const HttpResponse& error() const;
  // Returns true if a part of a request has arrived.
  bool has_begun() const;

 private:
  class Reader;
  std::unique_ptr<Reader> reader_;
};

}  // namespace tally
