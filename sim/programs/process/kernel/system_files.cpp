// /dev, /proc, /sys, and the files of /etc that describe a machine. None comes from the real one.
#include <sys/sysmacros.h>

#include "sim/programs/process/files/inotify.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/kernel/terminal.h"
#include "sim/programs/process/sockets/interfaces.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {
namespace {

// Left out are the files that runtimes look for at each start and do without, such as
// /proc/cgroups.
constexpr std::pair<std::string_view, std::string_view> kLackedNames[] = {
    {"/dev", " full "},
    {"/proc",
     " 1 buddyinfo cmdline crypto devices diskstats interrupts iomem kallsyms locks misc modules "
     "partitions softirqs swaps sysvipc vmstat zoneinfo "},
    {"/proc/net",
     " arp dev_mcast fib_trie igmp igmp6 netlink netstat protocols raw raw6 snmp snmp6 sockstat "
     "sockstat6 unix "},
    {"/proc/sys/fs", "*"},
    {"/proc/sys/kernel", "*"},
    {"/proc/sys/kernel/random", "*"},
    {"/proc/sys/net/core", "*"},
    {"/proc/sys/net/ipv4", "*"},
    {"/proc/sys/vm", "*"},
    {"/sys", " block class "},
};

constexpr std::pair<std::string_view, const char*> kMadeUpFiles[] = {
    {"/proc/cpuinfo", "the model of the processor"},
    {"/proc/loadavg", kLoad},
    {"/proc/meminfo", kUseOfMemory},
    {"/proc/net/dev", kNetworkStatistics},
    {"/proc/stat", kProcessorTimes},
};

// Gives what `source` makes, and swallows what it gets.
class Device final : public OpenFile {
 public:
  using Source = std::function<std::string(size_t)>;
  Device(int open_flags, const InodePtr& file, Source source)
      : OpenFile(open_flags, file), source_(std::move(source)) {}
  int64_t read(size_t count_max, std::string& out) override {
    return std::ssize(out = source_(count_max));
  }
  int64_t write(std::string_view bytes) override { return std::ssize(bytes); }

 private:
  const Source source_;
};

void add_devices(Kernel& kernel) {
  FileTree& files = kernel.files;
  const auto add = [&](const char* path, uint32_t minor_number, const Device::Source& source) {
    const InodePtr inode = files.add(path, S_IFCHR | 0666);
    inode->device = makedev(1, minor_number);
    inode->open = [source, own = std::weak_ptr(inode)](int flags) {
      return std::make_shared<Device>(flags, own.lock(), source);
    };
  };
  add("/dev/null", 3, [](size_t) { return ""; });
  add("/dev/zero", 5, [](size_t count) { return std::string(count, '\0'); });
  for (const auto& [path, number] : {std::pair("/dev/random", 8U), {"/dev/urandom", 9U}}) {
    add(path, number, [&kernel](size_t count) { return kernel.random_bytes(count); });
  }
  for (const auto& [path, target] : {std::pair("/dev/fd", "/proc/self/fd"),
                                     {"/dev/stdin", "fd/0"},
                                     {"/dev/stdout", "fd/1"},
                                     {"/dev/stderr", "fd/2"}}) {
    files.add(path, S_IFLNK | 0777)->target = target;
  }
}

std::string passwd_text(const std::string& home) {
  return fmt::format("root:x:0:0::/:/bin/sh\nuser:x:1000:1000::{}:/bin/sh\n", home);
}

std::map<std::string, std::string> fixed_texts(const Kernel& kernel) {
  const MachineOptions& options = kernel.options;
  std::string hosts = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n";
  for (uint32_t number = 0; number < options.host_names.size(); ++number) {
    if (options.host_names[number].empty()) continue;
    for (const auto& [subnet, ip] : options.addresses.attachments_of(number)) {
      if (number == options.number || ip == options.addresses.ip_of(number))
        hosts += fmt::format("{} {}\n", ip_text(ip), options.host_names[number]);
    }
  }
  if (options.container) hosts += options.container->extra_hosts;
  std::string processors;
  std::string statistics = "cpu  0 0 0 0 0 0 0 0 0 0\n";
  for (uint32_t number = 0; number < options.processor_count; ++number) {
    processors +=
        fmt::format("processor\t: {}\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\n\n", number);
    statistics += fmt::format("cpu{} 0 0 0 0 0 0 0 0 0 0\n", number);
  }
  const std::string online = fmt::format("0-{}\n", options.processor_count - 1);
  // A file of the format TZif without any transition.
  const std::string utc =
      "TZif" + std::string(35, '\0') + std::string("\1\0\0\0\4\0\0\0\0\0\0UTC\0", 15);
  return {
      {"/etc/hosts", hosts},
      {"/etc/hostname", kernel.host_name() + "\n"},
      // localhost has both addresses. IPv4 comes first, for clients that try only one.
      {"/etc/host.conf", "multi on\n"},
      {"/etc/gai.conf", "precedence ::ffff:0:0/96 100\n"},
      {"/etc/resolv.conf",
       options.names ? "nameserver 127.0.0.11\noptions ndots:0\n" : "nameserver 127.0.0.1\n"},
      // Without `dns`, Go ignores even the name servers that a test has made itself.
      {"/etc/nsswitch.conf",
       fmt::format("passwd: files\ngroup: files\nhosts: files{}\n",
                   options.policies.has_workstation_defaults || options.names ? " dns" : "")},
      {"/etc/passwd", passwd_text("/data")},
      {"/etc/group", "root:x:0:\nuser:x:1000:\n"},
      {"/etc/machine-id", fmt::format("{:032x}\n", options.number + 1)},
      {"/etc/localtime", utc},
      {"/etc/timezone", "Etc/UTC\n"},
      {"/proc/cpuinfo", processors},
      {"/proc/stat",
       fmt::format("{}btime {}\n", statistics, kernel.clock->wall_offset_ns / kSecondNs)},
      {"/proc/loadavg", "0.00 0.00 0.00 1/1 1\n"},
      {"/proc/filesystems", "nodev\tproc\nnodev\ttmpfs\n\text4\n"},
      {"/proc/sys/kernel/ngroups_max", "65536\n"},
      {"/proc/sys/kernel/pid_max", "4194304\n"},
      {"/proc/sys/fs/pipe-max-size", "1048576\n"},
      {"/proc/sys/net/ipv4/ip_local_port_range", "32768\t60999\n"},
      {"/proc/sys/net/ipv4/ip_unprivileged_port_start",
       fmt::format("{}\n", kernel.first_unprivileged_port())},
      {"/proc/net/dev", interface_table(kernel)},
      {"/proc/net/if_inet6", "00000000000000000000000000000001 01 80 10 80       lo\n"},
      {"/proc/sys/net/ipv6/bindv6only", "0\n"},
      {"/proc/sys/net/ipv6/conf/all/disable_ipv6", "0\n"},
      {"/proc/sys/net/ipv6/conf/lo/disable_ipv6", "0\n"},
      {"/proc/net/route", route_table(kernel)},
      {"/proc/meminfo",
       fmt::format("MemTotal: {0} kB\nMemFree: {1} kB\nMemAvailable: {1} kB\nBuffers: 0 kB\n"
                   "Cached: 0 kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\n",
                   options.memory_bytes / 1024, options.memory_bytes / 4096 * 3)},
      {"/proc/version", fmt::format("Linux version {}\n", kKernelRelease)},
      {"/proc/sys/kernel/osrelease", fmt::format("{}\n", kKernelRelease)},
      {"/proc/sys/kernel/hostname", kernel.host_name() + "\n"},
      {"/proc/sys/kernel/cap_last_cap", "40\n"},
      {"/proc/sys/net/core/somaxconn", "4096\n"},
      {"/proc/sys/fs/aio-max-nr", "65536\n"},
      {"/proc/sys/fs/aio-nr", "0\n"},
      {"/proc/sys/fs/inotify/max_queued_events", fmt::format("{}\n", kInotifyEventsMax)},
      {"/proc/sys/fs/inotify/max_user_instances", "8192\n"},
      {"/proc/sys/fs/inotify/max_user_watches", "1048576\n"},
      {"/proc/sys/vm/overcommit_memory", "1\n"},
      {"/proc/sys/vm/max_map_count", "65530\n"},
      {"/sys/devices/system/cpu/online", online},
      {"/sys/devices/system/cpu/possible", online},
      {"/sys/devices/system/cpu/present", online},
  };
}

}  // namespace

std::function<std::string()> made_up_text(Kernel& kernel, const char* what, std::string text) {
  return [&kernel, what, copy = std::move(text)] {
    kernel.make_up(what);
    return copy;
  };
}

void set_home_directory(Kernel& kernel, const std::string& path) {
  const InodePtr file = kernel.files.add("/etc/passwd", S_IFREG | 0444);
  file->text = [path] { return passwd_text(path); };
  file->size = file->text().size();
}

void add_system_files(Kernel& kernel) {
  FileTree& files = kernel.files;
  files.add("/dev", S_IFDIR | 0755);
  files.add("/sys", S_IFDIR | 0555);
  const InodePtr proc = files.add("/proc", S_IFDIR | 0555);
  add_devices(kernel);
  add_terminal_files(kernel);
  std::map<std::string, std::string> texts = fixed_texts(kernel);
  texts["/proc/sys/kernel/random/boot_id"] = kernel.boot_id;
  for (const auto& [path, text] : texts) {
    // Of an image's /etc, a container replaces only these, which stay writable.
    const bool is_in_image = files.image() != nullptr && path.starts_with("/etc/");
    if (is_in_image && path != "/etc/hosts" && path != "/etc/hostname" &&
        path != "/etc/resolv.conf")
      continue;
    const InodePtr file = files.add(path, S_IFREG | (is_in_image ? 0644 : 0444));
    if (is_in_image) file->place = Inode::Place::kMemory;
    file->size = text.size();
    file->text = [copy = text] { return copy; };
  }
  for (const auto& [path, what] : kMadeUpFiles) {
    files.existing(files.root(), path)->text = made_up_text(kernel, what, texts[std::string(path)]);
  }
  files.add("/proc/sys/kernel/random/uuid", S_IFREG | 0444)->text = [&kernel] {
    return random_uuid(kernel);
  };
  for (const std::string name : {"tcp", "tcp6", "udp", "udp6"}) {
    files.add("/proc/net/" + name, S_IFREG | 0444)->text = [&kernel, name] {
      return kernel.sockets->table(name.starts_with("tcp") ? SOCK_STREAM : SOCK_DGRAM,
                                   name.ends_with('6'));
    };
  }
  files.add("/proc/uptime", S_IFREG | 0444)->text = [&kernel] {
    return fmt::format("{}.00 0.00\n", kernel.now_ns() / kSecondNs);
  };
  files.add("/proc/mounts", S_IFLNK | 0777)->target = "self/mounts";
  for (const auto& [path, names] : kLackedNames)
    files.existing(files.root(), path)->lacked_names = names;
  proc->refresh = [&kernel](const InodePtr& directory, std::string_view) {
    refresh_proc(kernel, directory);
  };
}

}  // namespace tally::sim::os
