#include "sim/process/sockets/interfaces.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <sys/ioctl.h>

#include <cstring>

#include "sim/process/sockets/socket_layer.h"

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

std::array<Interface, 2> interfaces_of(const SocketLayer& kernel) {
  const uint32_t ip = kernel.own_ip();
  return {{{1, "lo", INADDR_LOOPBACK, IFF_UP | IFF_RUNNING | IFF_LOOPBACK, ARPHRD_LOOPBACK,
            std::string(6, '\0'), 65536},
           {2, "eth0", ip, IFF_UP | IFF_RUNNING, ARPHRD_ETHER,
            "\2\1" + std::string(bytes_of(htonl(ip))), kMtu}}};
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
  return fmt::format(
      "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
      "eth0\t00000000\t{:08X}\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
      "eth0\t{:08X}\t00000000\t0001\t0\t0\t0\t{:08X}\t0\t0\t0\n",
      htonl(gateway_of(kernel.own_ip())), htonl(kernel.own_ip() & kSubnetMask), htonl(kSubnetMask));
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
      case SIOCGIFNETMASK: set_request_address(asked, kSubnetMask); break;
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
