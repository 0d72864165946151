#include "sim/programs/process/sockets/name_server.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>

#include <cstring>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/process/sockets/socket_layer.h"

namespace tally::sim::os {
namespace {

constexpr uint32_t kTimeToLiveS = 600;  // as in Docker

struct Question {
  std::string name;
  uint16_t type = 0;
  std::string_view bytes;
};

std::string two_bytes(size_t value) {
  return std::string(bytes_of(htons(static_cast<uint16_t>(value))));
}

std::optional<Question> question_in(std::string_view query) {
  if (query.size() < NS_HFIXEDSZ || (query[2] & 0xf8) != 0 || query.substr(4, 2) != two_bytes(1))
    return std::nullopt;
  query.remove_prefix(NS_HFIXEDSZ);
  std::string name;
  size_t at = 0;
  while (at < query.size() && query[at] != 0) {
    const auto length = static_cast<uint8_t>(query[at]);
    if (length > NS_MAXLABEL || at > NS_MAXCDNAME) return std::nullopt;
    if (!name.empty()) name += '.';
    name += lower_case(query.substr(at + 1, length));
    at += 1 + length;
  }
  if (at + 1 + NS_QFIXEDSZ > query.size()) return std::nullopt;
  uint16_t type = 0;
  std::memcpy(&type, query.data() + at + 1, sizeof type);
  return Question{name, ntohs(type), query.substr(0, at + 1 + NS_QFIXEDSZ)};
}

// Each of these returns the data of the records, or nullopt if there is no such name.

std::optional<std::vector<std::string>> names_for(const SocketLayer& kernel,
                                                  const std::string& name) {
  constexpr std::string_view kEnding = ".in-addr.arpa";
  in_addr backwards{};
  if (!name.ends_with(kEnding) ||
      inet_pton(AF_INET, name.substr(0, name.size() - kEnding.size()).c_str(), &backwards) != 1)
    return std::nullopt;
  const std::string found = kernel.options.names->name_of(
      kernel.options.addresses.machine_at(__builtin_bswap32(ntohl(backwards.s_addr))));
  if (found.empty()) return std::nullopt;
  std::string labels;
  for (std::string_view label : parts_of(found, '.')) {
    label = label.substr(0, NS_MAXLABEL);
    labels.append(1, static_cast<char>(label.size())).append(label);
  }
  return std::vector{labels + '\0'};
}

std::optional<std::vector<std::string>> addresses_for(SocketLayer& kernel,
                                                      const Question& question) {
  const auto machines = kernel.options.names->machines_of(question.name);
  // A name without a dot is more likely a service that the project lacks.
  if (!machines && question.name.find('.') != std::string::npos)
    kernel.refuse_host(printable(question.name));
  if (!machines || machines->empty()) return std::nullopt;
  std::vector<std::string> all;
  if (question.type != ns_t_a) return all;
  // Replicas take turns.
  const size_t turn = kernel.sockets->lookup_counts[question.name]++ + kernel.options.number;
  for (size_t i = 0; i < machines->size(); ++i)
    all.emplace_back(bytes_of(
        htonl(kernel.options.addresses.ip_of((*machines)[(turn + i) % machines->size()]))));
  return all;
}

}  // namespace

bool is_name_server(const SocketLayer& kernel, const SocketName& name) {
  return kernel.options.names && name.ip == kNameServerIp && name.port == NS_DEFAULTPORT;
}

std::optional<std::string> answer_query(SocketLayer& kernel, std::string_view query) {
  const std::optional<Question> question = question_in(query);
  if (!question) return std::nullopt;
  const auto found = question->type == ns_t_ptr ? names_for(kernel, question->name)
                                                : addresses_for(kernel, *question);
  std::string records;
  size_t count = 0;
  for (const std::string& data : found.value_or(std::vector<std::string>())) {
    // The name is a pointer to that of the question.
    const std::string record = two_bytes(0xc000 | NS_HFIXEDSZ) + two_bytes(question->type) +
                               two_bytes(ns_c_in) + std::string(bytes_of(htonl(kTimeToLiveS))) +
                               two_bytes(data.size()) + data;
    if (NS_HFIXEDSZ + question->bytes.size() + records.size() + record.size() > NS_PACKETSZ) break;
    records += record;
    ++count;
  }
  // It is a response, of a server that offers recursion, which the question may have desired.
  const auto flags =
      static_cast<size_t>(0x8080 | (query[2] & 1) << 8 | (found ? ns_r_noerror : ns_r_nxdomain));
  return std::string(query.substr(0, 2)) + two_bytes(flags) + two_bytes(1) + two_bytes(count) +
         two_bytes(0) + two_bytes(0) + std::string(question->bytes) + records;
}

}  // namespace tally::sim::os
