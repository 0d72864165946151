// Tells programs which network interfaces and addresses their machine has.
#include <arpa/inet.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <sys/ioctl.h>

#include <cstring>

#include "sim/process/kernel.h"
#include "sim/process/socket.h"

namespace tally::sim::os {
namespace {

struct Interface {
  uint8_t index;
  std::string name;
  uint32_t ip;
  uint16_t flags;
  uint16_t hardware;
  std::string mac;
};

std::vector<Interface> interfaces_of(const Kernel& kernel) {
  const uint32_t ip = kFirstMachineIp + kernel.options.number;
  return {{1, "lo", INADDR_LOOPBACK, IFF_UP | IFF_RUNNING | IFF_LOOPBACK, ARPHRD_LOOPBACK,
           std::string(6, '\0')},
          {2, "eth0", ip, IFF_UP | IFF_RUNNING, ARPHRD_ETHER,
           "\2\1" + std::string(bytes_of(htonl(ip)))}};
}

std::string route_attribute(uint16_t type, std::string_view value) {
  std::string bytes(bytes_of(rtattr{static_cast<uint16_t>(sizeof(rtattr) + value.size()), type}));
  return bytes.append(value).append(-value.size() % 4, '\0');
}

void set_request_address(ifreq& request, uint32_t ip) {
  const sockaddr_in address{AF_INET, 0, {htonl(ip)}, {}};
  std::memcpy(&request.ifr_addr, &address, sizeof address);
}

int list_interfaces(const Kernel& kernel, const Tracee& task, uint64_t address) {
  auto list = task.get<ifconf>(address);
  std::string bytes;
  for (const Interface& interface : interfaces_of(kernel)) {
    if (list.ifc_buf != nullptr && std::ssize(bytes) + int{sizeof(ifreq)} > list.ifc_len) break;
    ifreq one;
    std::memset(&one, 0, sizeof one);
    interface.name.copy(one.ifr_name, IFNAMSIZ);
    set_request_address(one, interface.ip);
    bytes += bytes_of(one);
  }
  if (list.ifc_buf != nullptr) task.write(reinterpret_cast<uint64_t>(list.ifc_buf), bytes);
  task.put(address, static_cast<int>(bytes.size()));
  return 0;
}

}  // namespace

std::vector<std::string> answer_netlink(Kernel& kernel, std::string_view request, uint32_t port) {
  nlmsghdr asked{};
  require(request.size() > sizeof asked, EINVAL);
  std::memcpy(&asked, request.data(), sizeof asked);
  if ((asked.nlmsg_flags & NLM_F_DUMP) == 0) kernel.lack("netlink, except for lists", EOPNOTSUPP);
  std::vector<std::string> answers;
  const auto answer = [&](uint16_t type, std::string_view head, const std::string& attributes) {
    const auto size = static_cast<uint32_t>(sizeof asked + head.size() + attributes.size());
    answers.emplace_back(bytes_of(nlmsghdr{size, type, NLM_F_MULTI, asked.nlmsg_seq, port}));
    answers.back().append(head).append(attributes);
  };
  for (const Interface& one : interfaces_of(kernel)) {
    if (asked.nlmsg_type == RTM_GETLINK) {
      answer(RTM_NEWLINK, bytes_of(ifinfomsg{AF_UNSPEC, 0, one.hardware, one.index, one.flags, 0}),
             route_attribute(IFLA_IFNAME, one.name + '\0') +
                 route_attribute(IFLA_MTU, bytes_of(kMtu)) +
                 route_attribute(IFLA_ADDRESS, one.mac));
    } else if (asked.nlmsg_type == RTM_GETADDR && request[sizeof asked] != AF_INET6) {
      const uint32_t ip = htonl(one.ip);
      answer(RTM_NEWADDR, bytes_of(ifaddrmsg{AF_INET, 16, IFA_F_PERMANENT, 0, one.index}),
             route_attribute(IFA_ADDRESS, bytes_of(ip)) + route_attribute(IFA_LOCAL, bytes_of(ip)) +
                 route_attribute(IFA_LABEL, one.name + '\0'));
    }
  }
  answer(NLMSG_DONE, bytes_of(0), "");
  return answers;
}

std::optional<int> interface_ioctl(Kernel& kernel, const Tracee& task, uint32_t request,
                                   uint64_t address) {
  if (request == SIOCGIFCONF) return list_interfaces(kernel, task, address);
  if (request < SIOCGIFNAME || request > SIOCGIFINDEX) return std::nullopt;
  auto asked = task.get<ifreq>(address);
  for (const Interface& one : interfaces_of(kernel)) {
    const bool has_name = std::strncmp(asked.ifr_name, one.name.c_str(), IFNAMSIZ) == 0;
    if (request == SIOCGIFNAME ? asked.ifr_ifindex != one.index : !has_name) continue;
    switch (request) {
      case SIOCGIFNAME: (one.name + '\0').copy(asked.ifr_name, IFNAMSIZ); break;
      case SIOCGIFINDEX: asked.ifr_ifindex = one.index; break;
      case SIOCGIFFLAGS: asked.ifr_flags = static_cast<short>(one.flags); break;
      case SIOCGIFMTU: asked.ifr_mtu = kMtu; break;
      case SIOCGIFADDR: set_request_address(asked, one.ip); break;
      case SIOCGIFBRDADDR: set_request_address(asked, 0); break;
      case SIOCGIFNETMASK: set_request_address(asked, 0xffff'0000); break;
      case SIOCGIFHWADDR:
        asked.ifr_hwaddr.sa_family = one.hardware;
        one.mac.copy(asked.ifr_hwaddr.sa_data, one.mac.size());
        break;
      default: return std::nullopt;
    }
    task.put(address, asked);
    return 0;
  }
  return -ENODEV;
}

}  // namespace tally::sim::os
