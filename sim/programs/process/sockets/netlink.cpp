// Answers the questions of rtnetlink(7) about interfaces, addresses and routes. Missing bytes
// count as zeros, because old programs send only the first field of a header.
#include <arpa/inet.h>
#include <linux/rtnetlink.h>
#include <net/if.h>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/sockets/interfaces.h"
#include "sim/programs/process/sockets/socket_layer.h"

namespace tally::sim::os {
namespace {

// Returns the value of an attribute behind the header `Head`, or "".
template <class Head>
std::string_view route_attribute_in(std::string_view body, uint16_t type) {
  for (size_t at = sizeof(Head); at + sizeof(rtattr) <= body.size();) {
    const auto head = number_at<rtattr>(body, at);
    if (head.rta_len < sizeof head) break;
    if (head.rta_type == type) return body.substr(at + sizeof head, head.rta_len - sizeof head);
    at += RTA_ALIGN(head.rta_len);
  }
  return {};
}

std::string route_attribute(uint16_t type, std::string_view value) {
  std::string bytes(bytes_of(rtattr{static_cast<uint16_t>(sizeof(rtattr) + value.size()), type}));
  return bytes.append(value).append(-value.size() % 4, '\0');
}

std::string ip_attribute(uint16_t type, uint32_t ip) {
  return route_attribute(type, bytes_of(htonl(ip)));
}

std::string link_message(const Interface& one) {
  const uint8_t state = (one.flags & IFF_LOOPBACK) != 0 ? 0 : 6;  // IF_OPER_UNKNOWN, IF_OPER_UP
  return std::string(bytes_of(ifinfomsg{AF_UNSPEC, 0, one.hardware, one.index, one.flags, 0})) +
         route_attribute(IFLA_IFNAME, one.name + '\0') +
         route_attribute(IFLA_TXQLEN, bytes_of(kTransmitQueueLength)) +
         route_attribute(IFLA_OPERSTATE, bytes_of(state)) +
         route_attribute(IFLA_MTU, bytes_of(one.mtu)) + route_attribute(IFLA_ADDRESS, one.mac);
}

std::string address_message(const Interface& one) {
  ifaddrmsg head{AF_INET, one.subnet.bits, IFA_F_PERMANENT, RT_SCOPE_UNIVERSE, one.index};
  if (one.flags & IFF_LOOPBACK) head.ifa_scope = RT_SCOPE_HOST;
  return std::string(bytes_of(head)) + ip_attribute(IFA_ADDRESS, one.ip) +
         ip_attribute(IFA_LOCAL, one.ip) + route_attribute(IFA_LABEL, one.name + '\0');
}

std::string ipv6_address_message(const Interface& lo) {
  return std::string(bytes_of(ifaddrmsg{AF_INET6, 128, IFA_F_PERMANENT, RT_SCOPE_HOST, lo.index})) +
         route_attribute(IFA_ADDRESS, bytes_of(in6addr_loopback));
}

// Addresses that are 0 are left out of its message.
struct NetlinkRoute {
  std::string message() const {
    std::string bytes(
        bytes_of(rtmsg{AF_INET, target_bits, static_cast<uint8_t>(source != 0 ? 32 : 0), 0,
                       RT_TABLE_MAIN, protocol, scope, type, flags}));
    bytes += route_attribute(RTA_TABLE, bytes_of(uint32_t{RT_TABLE_MAIN}));
    if (target_bits != 0) bytes += ip_attribute(RTA_DST, target);
    if (source != 0) bytes += ip_attribute(RTA_SRC, source);
    bytes += route_attribute(RTA_OIF, bytes_of(interface));
    if (preferred_source != 0) bytes += ip_attribute(RTA_PREFSRC, preferred_source);
    if (gateway != 0) bytes += ip_attribute(RTA_GATEWAY, gateway);
    return bytes;
  }

  uint32_t interface;
  uint32_t target = 0;
  uint8_t target_bits = 0;
  uint32_t source = 0;
  uint32_t preferred_source = 0;
  uint32_t gateway = 0;
  uint8_t protocol = RTPROT_UNSPEC;
  uint8_t scope = RT_SCOPE_UNIVERSE;
  uint8_t type = RTN_UNICAST;
  uint32_t flags = 0;
};

// All other lists, such as that of neighbours, are empty.
std::vector<std::string> netlink_list(const SocketLayer& kernel, uint16_t type, uint8_t family) {
  const std::vector<Interface> interfaces = interfaces_of(kernel);
  const bool lists_routes = type == RTM_GETROUTE && family != AF_INET6;
  std::vector<std::string> all;
  if (lists_routes) {
    all.push_back(NetlinkRoute{.interface = interfaces[1].index,
                               .gateway = interfaces[1].subnet.gateway,
                               .protocol = RTPROT_BOOT}
                      .message());
  }
  for (const Interface& one : interfaces) {
    if (type == RTM_GETLINK) all.push_back(link_message(one));
    if (type == RTM_GETADDR && family != AF_INET6) all.push_back(address_message(one));
    if (!lists_routes || (one.flags & IFF_LOOPBACK) != 0) continue;
    all.push_back(NetlinkRoute{.interface = one.index,
                               .target = one.ip & one.subnet.mask(),
                               .target_bits = one.subnet.bits,
                               .preferred_source = one.ip,
                               .protocol = RTPROT_KERNEL,
                               .scope = RT_SCOPE_LINK}
                      .message());
  }
  if (type == RTM_GETADDR && family != AF_INET) all.push_back(ipv6_address_message(interfaces[0]));
  return all;
}

std::string look_up_link(const SocketLayer& kernel, std::string_view body) {
  const int index = number_at<ifinfomsg>(body, 0).ifi_index;
  const std::string_view name = route_attribute_in<ifinfomsg>(body, IFLA_IFNAME);
  require(index > 0 || !name.empty(), EINVAL);
  for (const Interface& one : interfaces_of(kernel)) {
    if (index > 0 ? index == one.index : name.substr(0, name.find('\0')) == one.name)
      return link_message(one);
  }
  throw Errno{ENODEV};
}

std::string look_up_route(SocketLayer& kernel, std::string_view body) {
  const uint8_t family = number_at<rtmsg>(body, 0).rtm_family;
  if (family == AF_INET6) throw Errno{-kernel.refuse("routes of IPv6", EOPNOTSUPP)};
  require(family == AF_INET, EOPNOTSUPP);
  const auto given_ip = [&](uint16_t type) {
    return ntohl(number_at<uint32_t>(route_attribute_in<rtmsg>(body, type), 0));
  };
  const std::vector<Interface> all = interfaces_of(kernel);
  const auto near = std::find_if(all.begin() + 1, all.end(), [&](const Interface& one) {
    return one.subnet.contains(given_ip(RTA_DST));
  });
  const Interface& lo = all[0];
  const Interface& way_out = near != all.end() ? *near : all[1];
  NetlinkRoute route{.interface = way_out.index,
                     .target = given_ip(RTA_DST),
                     .target_bits = 32,
                     .source = given_ip(RTA_SRC),
                     .flags = RTM_F_CLONED};
  const bool is_loopback = route.target == 0 || kernel.options.addresses.is_loopback(route.target);
  require(route.source == 0 || kernel.options.addresses.is_own(route.source) ||
              kernel.options.addresses.is_loopback(route.source),
          ENETUNREACH);
  if (route.source == 0) route.preferred_source = is_loopback ? lo.ip : way_out.ip;
  if (is_loopback || route.target == way_out.ip) {
    route.interface = lo.index;
    route.type = RTN_LOCAL;
    route.flags |= 0x8000'0000;  // RTCF_LOCAL
  } else {
    require(!kernel.options.addresses.is_loopback(route.source), EINVAL);
    if (near == all.end()) route.gateway = way_out.subnet.gateway;
  }
  // Scripts count the words of `ip route get` from either end, so the user must be among them.
  return route.message() + route_attribute(RTA_UID, bytes_of(kernel.caller().user.uid.real));
}

std::string netlink_look_up(SocketLayer& kernel, uint16_t type, std::string_view body) {
  if (type == RTM_GETLINK) return look_up_link(kernel, body);
  if (type == RTM_GETROUTE) return look_up_route(kernel, body);
  kernel.lack("netlink, except for lists", EOPNOTSUPP);
}

}  // namespace

std::vector<std::string> answer_netlink(SocketLayer& kernel, std::string_view request,
                                        uint32_t port) {
  const auto asked = number_at<nlmsghdr>(request, 0);
  require(request.size() > sizeof asked, EINVAL);
  const std::string_view body = request.substr(sizeof asked, asked.nlmsg_len - sizeof asked);
  std::vector<std::string> answers;
  const auto answer = [&](int type, uint16_t flags, std::string_view bytes) {
    const nlmsghdr head{static_cast<uint32_t>(sizeof asked + bytes.size()),
                        static_cast<uint16_t>(type), flags, asked.nlmsg_seq, port};
    answers.emplace_back(bytes_of(head)).append(bytes);
  };
  // Types come in fours: NEW, DEL, GET and SET. A message of the type NEW answers a GET.
  constexpr int kGet = RTM_GETLINK - RTM_NEWLINK;
  try {
    if (asked.nlmsg_type % 4 != kGet) throw Errno{-kernel.refuse("changes to the network", EPERM)};
    if (asked.nlmsg_flags & NLM_F_DUMP) {
      for (const std::string& one :
           netlink_list(kernel, asked.nlmsg_type, number_at<uint8_t>(body, 0)))
        answer(asked.nlmsg_type - kGet, NLM_F_MULTI, one);
      answer(NLMSG_DONE, NLM_F_MULTI, bytes_of(0));
      return answers;
    }
    answer(asked.nlmsg_type - kGet, 0, netlink_look_up(kernel, asked.nlmsg_type, body));
    if (asked.nlmsg_flags & NLM_F_ACK)
      answer(NLMSG_ERROR, NLM_F_CAPPED, bytes_of(nlmsgerr{0, asked}));
  } catch (const Errno& error) {
    answer(NLMSG_ERROR, 0, std::string(bytes_of(nlmsgerr{-error.value, asked})).append(body));
  }
  return answers;
}

}  // namespace tally::sim::os
