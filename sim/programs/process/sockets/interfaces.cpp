#include "sim/programs/process/sockets/interfaces.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <sys/ioctl.h>

#include <cstring>
#include <span>

#include "sim/programs/process/sockets/socket_layer.h"

namespace tally::sim::os {
namespace {

void set_request_address(ifreq& request, uint32_t ip) {
  const sockaddr_in address{AF_INET, 0, {htonl(ip)}, {}};
  std::memcpy(&request.ifr_addr, &address, sizeof address);
}

int list_interfaces(const SocketLayer& kernel, const Tracee& task, uint64_t address) {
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

std::vector<Interface> interfaces_of(const SocketLayer& kernel) {
  const Addresses& addresses = kernel.options.addresses;
  // Other machines may have the rest of 127.0.0.0/8.
  const Subnet loopback{INADDR_LOOPBACK, static_cast<uint8_t>(addresses.table.empty() ? 16 : 8)};
  std::vector<Interface> all = {{1, "lo", INADDR_LOOPBACK, IFF_UP | IFF_RUNNING | IFF_LOOPBACK,
                                 ARPHRD_LOOPBACK, std::string(6, '\0'), 65536, loopback}};
  for (const auto& [subnet, ip] : addresses.attachments_of(kernel.options.number)) {
    all.push_back({static_cast<uint8_t>(all.size() + 1), fmt::format("eth{}", all.size() - 1), ip,
                   IFF_UP | IFF_RUNNING, ARPHRD_ETHER, "\2\1" + std::string(bytes_of(htonl(ip))),
                   kMtu, addresses.subnets[subnet]});
  }
  return all;
}

Interface interface_with(const SocketLayer& kernel, uint32_t ip) {
  const std::vector<Interface> all = interfaces_of(kernel);
  const auto found = std::ranges::find(all, ip, &Interface::ip);
  return found != all.end() ? *found : all.front();
}

std::string interface_table(const SocketLayer& kernel) {
  std::string text =
      "Inter-|   Receive                                                |  Transmit\n"
      " face |bytes    packets errs drop fifo frame compressed multicast"
      "|bytes    packets errs drop fifo colls carrier compressed\n";
  for (const Interface& one : interfaces_of(kernel))
    text += fmt::format("{:>6}: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n", one.name);
  return text;
}

std::string route_table(const SocketLayer& kernel) {
  const std::vector<Interface> all = interfaces_of(kernel);
  std::string text = fmt::format(
      "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
      "eth0\t00000000\t{:08X}\t0003\t0\t0\t0\t00000000\t0\t0\t0\n",
      htonl(all[1].subnet.gateway));
  for (const Interface& one : std::span(all).subspan(1)) {
    text += fmt::format("{}\t{:08X}\t00000000\t0001\t0\t0\t0\t{:08X}\t0\t0\t0\n", one.name,
                        htonl(one.ip & one.subnet.mask()), htonl(one.subnet.mask()));
  }
  return text;
}

std::optional<int> interface_ioctl(SocketLayer& kernel, const Tracee& task, uint32_t request,
                                   uint64_t address) {
  if (request == SIOCGIFCONF) return list_interfaces(kernel, task, address);
  const bool names_interface = (request >= SIOCGIFNAME && request <= SIOCGIFINDEX) ||
                               request == SIOCGIFTXQLEN || request == SIOCGIFMAP;
  if (!names_interface) return std::nullopt;
  auto asked = task.get<ifreq>(address);
  for (const Interface& one : interfaces_of(kernel)) {
    const bool has_name = std::strncmp(asked.ifr_name, one.name.c_str(), IFNAMSIZ) == 0;
    if (request == SIOCGIFNAME ? asked.ifr_ifindex != one.index : !has_name) continue;
    switch (request) {
      case SIOCGIFNAME: (one.name + '\0').copy(asked.ifr_name, IFNAMSIZ); break;
      case SIOCGIFINDEX: asked.ifr_ifindex = one.index; break;
      case SIOCGIFFLAGS: asked.ifr_flags = static_cast<short>(one.flags); break;
      case SIOCGIFMTU: asked.ifr_mtu = one.mtu; break;
      case SIOCGIFMETRIC: asked.ifr_metric = 0; break;
      case SIOCGIFTXQLEN: asked.ifr_qlen = kTransmitQueueLength; break;
      case SIOCGIFMAP: std::memset(&asked.ifr_map, 0, sizeof asked.ifr_map); break;
      case SIOCGIFDSTADDR:
      case SIOCGIFADDR: set_request_address(asked, one.ip); break;
      case SIOCGIFBRDADDR: set_request_address(asked, 0); break;
      case SIOCGIFNETMASK: set_request_address(asked, one.subnet.mask()); break;
      case SIOCGIFHWADDR:
        asked.ifr_hwaddr.sa_family = one.hardware;
        one.mac.copy(asked.ifr_hwaddr.sa_data, one.mac.size());
        break;
      case SIOCSIFFLAGS:
      case SIOCSIFADDR:
      case SIOCSIFNETMASK:
      case SIOCSIFMTU: return kernel.refuse("changes to the network", EPERM);
      default: return std::nullopt;
    }
    task.put(address, asked);
    return 0;
  }
  return -ENODEV;
}

}  // namespace tally::sim::os
