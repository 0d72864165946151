// The requests and responses of HTTP (RFC 9110), apart from any connection.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "net/system/permission.h"

namespace tally {

// The value of the header If-Match or If-None-Match (RFC 9110 §13.1).
struct EntityTags {
  struct Tag {
    std::string text;  // without its quotes
    bool is_weak = false;
  };
  bool is_any = false;  // the value is "*"
  std::vector<Tag> tags = {};

  // Returns nullopt if `value` is neither "*" nor a list of tags in quotes.
  static std::optional<EntityTags> parse(std::string_view value);
};

// What a client demands of a resource before its request is executed.
struct Preconditions {
  std::optional<EntityTags> if_match = {};
  std::optional<EntityTags> if_none_match = {};

  enum class Verdict : uint8_t { kHolds, kIfMatchFails, kIfNoneMatchFails };
  bool empty() const { return !if_match && !if_none_match; }
  // Judges a resource (RFC 9110 §13.2.2). `tag` is its entity tag without quotes, or empty if it
  // has none.
  Verdict judge(bool exists, std::string_view tag) const;
};

struct HttpRequest {
  std::string method = {};  // such as "GET"
  std::string path = {};    // such as "/metrics", as the client has sent it
  std::string query = {};   // the part of the address that follows '?'
  std::string body = {};    // without the framing of chunks
  Preconditions preconditions = {};
  // The headers Host and Origin. Empty if they are absent.
  std::string host = {};
  std::string origin = {};
  // With TLS, the client's certificate determines its permission. Without TLS, there is no
  // certificate, and the client may do everything.
  Permission permission = Permission::kAdminister;

  bool only_reads() const { return method == "GET" || method == "HEAD"; }
};

struct HttpResponse {
  int code = 200;
  std::string body = {};
  std::string_view type = "application/json";
  std::string tag = {};         // the entity tag, without quotes; empty: there is none
  std::string_view allow = {};  // the methods of the resource, for OPTIONS and for the code 405
};

// Returns a response with the body {"error":"..."}.
HttpResponse http_error(int code, std::string_view error);

// What the form of a response depends on, besides its content.
struct HttpFraming {
  bool omits_body = false;  // the request was HEAD
  bool keeps_alive = false;
  bool is_version_1_0 = false;
};

// Returns the bytes of a response. `unix_time` is the time since 1970, for the header Date.
std::string encode_response(const HttpResponse& response, const HttpFraming& framing,
                            std::chrono::seconds unix_time);

// Tells a client that has sent "Expect: 100-continue" to send its body.
inline constexpr std::string_view kHttpContinue = "HTTP/1.1 100 Continue\r\n\r\n";

}  // namespace tally
