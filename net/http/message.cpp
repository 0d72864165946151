#include "net/http/message.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "core/json.h"
#include "core/text.h"

namespace tally {
namespace {

std::string_view reason_phrase(int code) {
  switch (code) {
    case 200: return "OK";
    case 201: return "Created";
    case 204: return "No Content";
    case 304: return "Not Modified";
    case 400: return "Bad Request";
    case 403: return "Forbidden";
    case 404: return "Not Found";
    case 405: return "Method Not Allowed";
    case 409: return "Conflict";
    case 412: return "Precondition Failed";
    case 413: return "Content Too Large";
    case 414: return "URI Too Long";
    case 415: return "Unsupported Media Type";
    case 417: return "Expectation Failed";
    case 431: return "Request Header Fields Too Large";
    case 501: return "Not Implemented";
    case 503: return "Service Unavailable";
    case 504: return "Gateway Timeout";
    case 505: return "HTTP Version Not Supported";
    default: return "Error";
  }
}

// RFC 9110 §5.6.7, such as "Sun, 06 Nov 1994 08:49:37 GMT".
std::string date_text(std::chrono::seconds unix_time) {
  constexpr std::array kDays{"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};
  constexpr std::array kMonths{"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                               "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
  const auto days = std::chrono::floor<std::chrono::days>(unix_time);
  const std::chrono::year_month_day date{std::chrono::sys_days(days)};
  const std::chrono::hh_mm_ss time_of_day(unix_time - days);
  return fmt::format("{}, {:02} {} {} {:02}:{:02}:{:02} GMT",
                     kDays.at(std::chrono::weekday(std::chrono::sys_days(days)).c_encoding()),
                     unsigned{date.day()}, kMonths.at(unsigned{date.month()} - 1), int{date.year()},
                     time_of_day.hours().count(), time_of_day.minutes().count(),
                     time_of_day.seconds().count());
}

void skip(std::string_view& text, std::string_view characters) {
  text.remove_prefix(std::min(text.find_first_not_of(characters), text.size()));
}

bool matches(const EntityTags& wanted, std::string_view tag, bool accepts_weak) {
  return wanted.is_any ||
         std::any_of(wanted.tags.begin(), wanted.tags.end(), [&](const EntityTags::Tag& each) {
           return !tag.empty() && each.text == tag && (accepts_weak || !each.is_weak);
         });
}

}  // namespace

std::optional<EntityTags> EntityTags::parse(std::string_view value) {
  if (value == "*") return EntityTags{.is_any = true};
  EntityTags list;
  for (skip(value, " \t,"); !value.empty(); skip(value, " \t,")) {
    const bool is_weak = value.starts_with("W/");
    if (is_weak) value.remove_prefix(2);
    const size_t end = value.find('"', 1);
    if (!value.starts_with('"') || end == std::string_view::npos) return {};
    list.tags.push_back({std::string(value.substr(1, end - 1)), is_weak});
    value.remove_prefix(end + 1);
    skip(value, " \t");
    if (!value.empty() && value.front() != ',') return {};
  }
  // An empty value probably comes from a bug in the client, which relies on a condition.
  if (list.tags.empty()) return {};
  return list;
}

Preconditions::Verdict Preconditions::judge(bool exists, std::string_view tag) const {
  if (if_match && !(exists && matches(*if_match, tag, /*accepts_weak=*/false))) {
    return Verdict::kIfMatchFails;
  }
  if (if_none_match && exists && matches(*if_none_match, tag, /*accepts_weak=*/true)) {
    return Verdict::kIfNoneMatchFails;
  }
  return Verdict::kHolds;
}

HttpResponse http_error(int code, std::string_view error) {
  return {.code = code, .body = Json::object({{"error", error}}).text()};
}

std::string encode_response(const HttpResponse& response, const HttpFraming& framing,
                            std::chrono::seconds unix_time) {
  std::string out = fmt::format("HTTP/1.1 {} {}\r\nDate: {}\r\n", response.code,
                                reason_phrase(response.code), date_text(unix_time));
  if (!response.tag.empty()) out += fmt::format("ETag: \"{}\"\r\n", response.tag);
  if (!response.allow.empty()) out += fmt::format("Allow: {}\r\n", response.allow);
  if (response.code == 415) out += "Accept-Encoding: identity\r\n";
  if (response.code == 503) out += "Retry-After: 1\r\n";
  // Every answer describes one moment, so a cache must ask again before it uses one.
  out += "Cache-Control: no-cache\r\n";
  if (!framing.keeps_alive) {
    out += "Connection: close\r\n";
  } else if (framing.is_version_1_0) {
    out += "Connection: keep-alive\r\n";
  }
  if (response.code == 204 || response.code == 304) return out + "\r\n";
  out += fmt::format("Content-Type: {}\r\nContent-Length: {}\r\n\r\n", response.type,
                     response.body.size());
  if (!framing.omits_body) out += response.body;
  return out;
}

}  // namespace tally
