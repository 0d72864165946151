#include "net/http/parser.h"

#include <fmt/format.h>
#include <http_parser.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "core/check.h"
#include "core/text.h"

namespace tally {
namespace {

constexpr std::string_view kSpace = " \t";
// So many of a request's first bytes are kept, to tell an unknown method from another protocol.
constexpr size_t kBeginningBytes = 32;

std::string_view trimmed(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(kSpace), text.size()));
  return text.substr(0, text.find_last_not_of(kSpace) + 1);
}

// Returns true for the headers that change the meaning of a request here. Others are not stored.
bool is_understood(std::string_view name) {
  return name == "host" || name == "origin" || name == "expect" || name == "if-match" ||
         name == "if-none-match" || name == "transfer-encoding" || name == "content-encoding" ||
         name == "content-range";
}

}  // namespace

// Reads one request.
class HttpParser::Reader {
 public:
  Reader() {
    http_parser_init(&parser_, HTTP_REQUEST);
    parser_.data = this;
  }

  Status parse(std::string_view& bytes) {
    CHECK(!is_complete_ && !error_);
    while (!bytes.empty() && !is_complete_ && !error_) {
      const size_t limit = has_head_ ? kHttpRequestBytesMax : kHttpHeadBytesMax;
      if (byte_count_ == limit) {
        fail(has_head_ ? 413 : 431,
             fmt::format("the {} longer than {} bytes",
                         has_head_ ? "request with its chunks is" : "headers are", limit));
        break;
      }
      const std::string_view part = bytes.substr(0, limit - byte_count_);
      beginning_ += part.substr(0, kBeginningBytes - beginning_.size());
      checked_until_ = part.data();
      const size_t used = http_parser_execute(&parser_, &kSettings, part.data(), part.size());
      check_line_ends(part.data() + used);
      byte_count_ += used;
      bytes.remove_prefix(used);
      if (!is_complete_ && !error_ && parser_.http_errno != HPE_OK) explain_syntax_error();
    }
    if (error_) return Status::kFailed;
    if (is_complete_) return Status::kComplete;
    return std::exchange(expects_continue_, false) ? Status::kExpectsContinue : Status::kIncomplete;
  }

 private:
  friend class HttpParser;

  // The functions on_*() return 0 to go on, and -1 after an error.
  template <int (Reader::*kHandle)()>
  static int call(http_parser* parser) {
    return (static_cast<Reader*>(parser->data)->*kHandle)();
  }
  template <int (Reader::*kHandle)(std::string_view)>
  static int call_with_bytes(http_parser* parser, const char* data, size_t size) {
    return (static_cast<Reader*>(parser->data)->*kHandle)({data, size});
  }

  int fail(int code, std::string_view text) {
    if (!error_) error_ = http_error(code, text);
    return -1;
  }

  // The library skips any byte where a line feed, or the CRLF after a chunk, must stand. A proxy
  // might not, and would then disagree about where the request ends. So this function checks all
  // bytes outside the body, up to `end`.
  void check_line_ends(const char* end) {
    for (; checked_until_ < end; ++checked_until_) {
      const char c = *checked_until_;
      if (expected_.empty()) {
        if (c == '\r') expected_ = "\n";
      } else if (c == expected_.front()) {
        expected_.remove_prefix(1);
      } else {
        fail(400, "a line or a chunk does not end in CRLF");
      }
    }
  }

  // The library's own texts could change with its version, and with them the digests of runs.
  static std::string_view syntax_error_text(http_errno code) {
    switch (code) {
      case HPE_INVALID_METHOD: return "it does not begin with a method";
      case HPE_INVALID_URL: return "its target is malformed";
      case HPE_INVALID_CONSTANT:
      case HPE_INVALID_VERSION: return "its first line does not end with a version of HTTP";
      case HPE_LF_EXPECTED: return "a carriage return has no line feed after it";
      case HPE_INVALID_HEADER_TOKEN: return "a header has a forbidden character";
      case HPE_INVALID_CONTENT_LENGTH: return "Content-Length is not a valid number";
      case HPE_UNEXPECTED_CONTENT_LENGTH: return "it gives its length twice";
      case HPE_INVALID_CHUNK_SIZE: return "the size of a chunk is not a hexadecimal number";
      case HPE_INVALID_TRANSFER_ENCODING: return "Transfer-Encoding does not end with 'chunked'";
      default: return "its syntax is wrong";
    }
  }

  void explain_syntax_error() {
    const auto code = static_cast<http_errno>(parser_.http_errno);
    const size_t word_end = beginning_.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ-_");
    if (code == HPE_INVALID_METHOD &&
        (word_end == std::string::npos || (word_end > 0 && beginning_[word_end] == ' '))) {
      fail(501, "the method is not known");
    } else if (code == HPE_HEADER_OVERFLOW) {
      fail(413, "the extensions or trailers of the chunks are too long");
    } else {
      fail(400, fmt::format("this is not a valid HTTP request: {}", syntax_error_text(code)));
    }
  }

  int on_target(std::string_view part) {
    framing_.omits_body = parser_.method == HTTP_HEAD;
    target_ += part;
    if (target_.size() <= kHttpTargetBytesMax) return 0;
    return fail(414, fmt::format("the address is longer than {} bytes", kHttpTargetBytesMax));
  }

  // Trailers, which follow the last chunk, must not count as headers (RFC 9110 §6.5.1).
  int on_name(std::string_view part) {
    if (has_head_) return 0;
    end_header();
    name_ += part;
    // A proxy might read such a name differently, and then disagree about where the request ends.
    if (part.find_first_of(kSpace) == std::string_view::npos) return 0;
    return fail(400, "the name of a header contains a space");
  }

  int on_value(std::string_view part) {
    if (has_head_) return 0;
    if (!value_) value_.emplace();
    *value_ += part;
    return 0;
  }

  void end_header() {
    if (!value_) return;
    const std::string name = lower_case(name_);
    host_count_ += name == "host";
    if (is_understood(name)) {
      // Several lines with the same name mean one list (RFC 9110 §5.3).
      const auto [header, is_new] = headers_.try_emplace(name);
      header->second.append(is_new ? "" : ",").append(trimmed(*value_));
    }
    name_.clear();
    value_.reset();
  }

  std::optional<std::string> lower_case_header(const std::string& name) const {
    const auto found = headers_.find(name);
    if (found == headers_.end()) return {};
    return lower_case(found->second);
  }

  int on_head() {
    end_header();
    has_head_ = true;
    request_.method = http_method_str(static_cast<http_method>(parser_.method));
    if (parser_.http_major == 0)
      return fail(400, "the request must end its first line in HTTP/1.1");
    if (parser_.http_major != 1) return fail(505, "only HTTP/1.1 and HTTP/1.0 are supported");
    framing_.is_version_1_0 = parser_.http_minor == 0;
    if (parser_.method == HTTP_CONNECT) return fail(501, "this server is not a proxy");
    // RFC 9112 §3.2.
    if (host_count_ > 1 || (host_count_ == 0 && !framing_.is_version_1_0) ||
        lower_case_header("host").value_or("").find_first_of(" \t/@") != std::string::npos) {
      return fail(400, "the request must have one header Host, with a host and perhaps a port");
    }
    request_.host = lower_case_header("host").value_or("");
    request_.origin = lower_case_header("origin").value_or("");
    const bool is_valid = read_target() == 0 && check_body_headers() == 0 &&
                          read_tags("if-match", request_.preconditions.if_match) == 0 &&
                          read_tags("if-none-match", request_.preconditions.if_none_match) == 0;
    if (!is_valid) return -1;
    // RFC 9110 §10.1.1.
    const std::optional<std::string> expectation = lower_case_header("expect");
    if (!expectation || framing_.is_version_1_0) return 0;
    expects_continue_ = true;
    return *expectation == "100-continue" ? 0 : fail(417, "only Expect: 100-continue is supported");
  }

  // The target is a path, or a whole address such as http://host/path (RFC 9112 §3.2).
  int read_target() {
    http_parser_url url{};
    if (http_parser_parse_url(target_.data(), target_.size(), /*is_connect=*/0, &url) != 0) {
      return fail(400, "the address of the request is not valid");
    }
    const auto field = [&](http_parser_url_fields which) {
      return target_.substr(url.field_data[which].off, url.field_data[which].len);
    };
    // To ignore the rest of a selector after '#' would select more records than the client meant.
    if (target_.find('#') != std::string::npos) {
      return fail(400, "the address contains '#'. Write it as %23");
    }
    request_.path = url.field_data[UF_PATH].len == 0 ? "/" : field(UF_PATH);
    request_.query = field(UF_QUERY);
    return 0;
  }

  int check_body_headers() {
    // RFC 9112 §6.1 and §6.3.
    if (const auto codings = lower_case_header("transfer-encoding")) {
      const bool is_framed = !framing_.is_version_1_0 && (parser_.flags & F_CONTENTLENGTH) == 0 &&
                             (parser_.flags & F_CHUNKED) != 0;
      if (!is_framed) {
        return fail(400,
                    "Transfer-Encoding must end in chunked, needs HTTP/1.1, and must not come "
                    "together with Content-Length");
      }
      if (*codings != "chunked") return fail(501, "only Transfer-Encoding: chunked is supported");
    }
    if (lower_case_header("content-encoding").value_or("identity") != "identity") {
      return fail(415, "Content-Encoding is not supported: send the body without compression");
    }
    // RFC 9110 §14.5: a part must not be stored as if it were the whole.
    if (headers_.contains("content-range") && parser_.method == HTTP_PUT) {
      return fail(400, "Content-Range is not supported: send the whole body");
    }
    const bool has_length = (parser_.flags & F_CONTENTLENGTH) != 0;
    return has_length && parser_.content_length > kHttpBodyBytesMax ? refuse_long_body() : 0;
  }

  int read_tags(const std::string& name, std::optional<EntityTags>& tags) {
    const auto found = headers_.find(name);
    if (found == headers_.end()) return 0;
    tags = EntityTags::parse(found->second);
    if (tags) return 0;
    return fail(400,
                fmt::format(R"(the header {} must be * or tags in quotes, such as "7")", name));
  }

  int refuse_long_body() {
    return fail(413, fmt::format("the body is longer than {} bytes", kHttpBodyBytesMax));
  }

  int on_body(std::string_view part) {
    if (request_.body.size() + part.size() > kHttpBodyBytesMax) return refuse_long_body();
    request_.body += part;
    check_line_ends(part.data());
    checked_until_ = part.data() + part.size();
    const bool ends_chunk = (parser_.flags & F_CHUNKED) != 0 && parser_.content_length == 0;
    if (ends_chunk) expected_ = "\r\n";
    return 0;
  }

  int on_end() {
    is_complete_ = true;
    framing_.keeps_alive = http_should_keep_alive(&parser_) != 0;
    http_parser_pause(&parser_, 1);
    return 0;
  }

  static constexpr http_parser_settings kSettings{
      .on_message_begin = nullptr,
      .on_url = call_with_bytes<&Reader::on_target>,
      .on_status = nullptr,
      .on_header_field = call_with_bytes<&Reader::on_name>,
      .on_header_value = call_with_bytes<&Reader::on_value>,
      .on_headers_complete = call<&Reader::on_head>,
      .on_body = call_with_bytes<&Reader::on_body>,
      .on_message_complete = call<&Reader::on_end>,
      .on_chunk_header = nullptr,
      .on_chunk_complete = nullptr};

  http_parser parser_{};
  size_t byte_count_ = 0;
  // For check_line_ends(): a position in the current bytes, and what must follow there.
  const char* checked_until_ = nullptr;
  std::string_view expected_;
  std::string beginning_;
  std::string target_;
  // The header that is being read. It has no value until the colon was seen.
  std::string name_;
  std::optional<std::string> value_;
  std::map<std::string, std::string> headers_;  // by their names in lower case
  size_t host_count_ = 0;
  bool has_head_ = false;
  bool expects_continue_ = false;
  bool is_complete_ = false;
  HttpRequest request_;
  HttpFraming framing_;
  std::optional<HttpResponse> error_;
};

HttpParser::HttpParser() : reader_(std::make_unique<Reader>()) {}
HttpParser::~HttpParser() = default;

HttpParser::Status HttpParser::parse(std::string_view& bytes) { return reader_->parse(bytes); }

HttpFraming HttpParser::framing() const { return reader_->framing_; }

HttpRequest HttpParser::take_request() {
  CHECK(reader_->is_complete_);
  return std::move(std::exchange(reader_, std::make_unique<Reader>())->request_);
}

const HttpResponse& HttpParser::error() const {
  CHECK(reader_->error_.has_value());
  return *reader_->error_;
}

bool HttpParser::has_begun() const { return !reader_->target_.empty(); }

}  // namespace tally
