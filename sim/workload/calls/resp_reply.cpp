#include "sim/workload/calls/resp_reply.h"

#include <fmt/format.h>

#include "core/integers.h"
#include "sim/world/narrator.h"

namespace tally::sim {

std::optional<int64_t> RespReply::number() const { return whole_integer<int64_t>(text); }

bool RespReply::is_not_applied() const {
  return type == '-' &&
         (text.find("NOT_APPLIED") != std::string::npos || text.starts_with("MOVED") ||
          text.starts_with("ERR max number of clients"));
}

std::string RespReply::describe() const {
  if (type == '_') return "(nil)";
  if (type != '*') return text.substr(0, std::min<size_t>(100, text.find_first_of("\r.")));
  std::string list;
  for (const RespReply& item : items) add_to_list(list, ", ", item.describe());
  return "[" + list + "]";
}

std::string RespReply::notation() const {
  if (type == '_') return "nil";
  if (type == '-') {
    const std::string code = text.substr(0, text.find(' '));
    return "-" + code + (text.starts_with(code + " NOT_APPLIED") ? " NOT_APPLIED" : "");
  }
  if (type != '*') return type + text;
  std::string list;
  for (const RespReply& item : items) add_to_list(list, ", ", item.notation());
  return "[" + list + "]";
}

std::optional<RespReply> take_reply(std::string_view& bytes) {
  const size_t end = bytes.find("\r\n");
  if (end == std::string_view::npos) return std::nullopt;
  std::string_view rest = bytes.substr(end + 2);
  RespReply reply;
  if (end > 0 && std::string_view("+-:$*%>_").find(bytes[0]) != std::string_view::npos) {
    reply = {bytes[0], std::string(bytes.substr(1, end - 1)), {}};
  }
  const bool is_map = reply.type == '%';
  if (is_map || reply.type == '>') reply.type = '*';
  if (reply.type == '$' || reply.type == '*') {
    const int64_t count = reply.number().value_or(-2) * (is_map ? 2 : 1);
    if (count < 0) reply.type = count == -1 ? '_' : '?';
    if (const auto size = static_cast<size_t>(count); reply.type == '$') {
      if (rest.size() < size + 2) return std::nullopt;
      reply.text = rest.substr(0, size);
      if (rest.substr(size, 2) != "\r\n") reply.type = '?';
      rest.remove_prefix(size + 2);
    }
    while (reply.type == '*' && std::ssize(reply.items) < count) {
      std::optional<RespReply> item = take_reply(rest);
      if (!item) return std::nullopt;
      reply.items.push_back(std::move(*item));
    }
  }
  bytes = rest;
  return reply;
}

std::string resp_command(const std::vector<std::string>& words) {
  std::string bytes = fmt::format("*{}\r\n", words.size());
  for (const std::string& word : words) bytes += fmt::format("${}\r\n{}\r\n", word.size(), word);
  return bytes;
}

}  // namespace tally::sim
