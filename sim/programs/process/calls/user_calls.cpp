// The calls that tell and change who a process is. Linux does that for one thread, and libraries
// repeat the call in all others, where it changes nothing more here.
#include <linux/capability.h>
#include <unistd.h>

#include "sim/programs/process/calls/calls.h"

namespace tally::sim::os {
namespace {

template <Ids User::*kIds>
int set_three_ids(const Call& call, uint32_t real, uint32_t effective, uint32_t saved) {
  Ids& ids = call.process.user.*kIds;
  for (const uint32_t id : {real, effective, saved})
    require(id == kSameId || ids.has(id) || call.process.user.is_privileged(), EPERM);
  if (real != kSameId) ids.real = real;
  if (effective != kSameId) ids.effective = effective;
  if (saved != kSameId) ids.saved = saved;
  return 0;
}

template <Ids User::*kIds>
void add_id_calls(CallTable& table, const std::string& kind) {
  table.add("get" + kind, [](const Call& call) { return (call.process.user.*kIds).real; });
  table.add(fmt::format("gete{0} setfs{0}", kind),
            [](const Call& call) { return (call.process.user.*kIds).effective; });
  table.add("getres" + kind, [](const Call& call, Address real, Address effective, Address saved) {
    const Ids& ids = call.process.user.*kIds;
    call.give(real, ids.real);
    call.give(effective, ids.effective);
    return call.give(saved, ids.saved);
  });
  table.add("set" + kind, [](const Call& call, uint32_t id) {
    const uint32_t others = call.process.user.is_privileged() ? id : kSameId;
    return set_three_ids<kIds>(call, others, id, others);
  });
  table.add("setre" + kind, [](const Call& call, uint32_t real, uint32_t effective) {
    const Ids& ids = call.process.user.*kIds;
    const bool saves = real != kSameId || (effective != kSameId && effective != ids.real);
    if (effective == kSameId) effective = ids.effective;
    return set_three_ids<kIds>(call, real, effective, saves ? effective : kSameId);
  });
  table.add("setres" + kind, set_three_ids<kIds>);
}

int64_t sys_getgroups(const Call& call, int room, Address out) {
  const std::vector<uint32_t>& groups = call.process.user.groups;
  require(room == 0 || room >= std::ssize(groups), EINVAL);
  for (size_t i = 0; room > 0 && i < groups.size(); ++i) call.task.put(out + 4 * i, groups[i]);
  return std::ssize(groups);
}

int sys_setgroups(const Call& call, uint32_t count, Address list) {
  if (!call.process.user.is_privileged()) return refuse_call<EPERM>(call);
  require(count <= NGROUPS_MAX, EINVAL);
  std::vector<uint32_t> groups(count);
  call.task.read(list, groups.data(), 4 * groups.size());
  std::ranges::sort(groups);
  call.process.user.groups = groups;
  return 0;
}

using Capabilities = std::array<uint32_t, 6>;  // effective, permitted and inheritable, twice

int sys_capget(const Call& call, Address header, Address out) {
  if (call.task.get<uint32_t>(header) != _LINUX_CAPABILITY_VERSION_3) {
    call.give<uint32_t>(header, _LINUX_CAPABILITY_VERSION_3);
    return out == 0 ? 0 : -EINVAL;
  }
  const uint32_t held = call.process.user.is_privileged() ? kContainerCapabilities : 0;
  call.give(out, Capabilities{held, held});
  return 0;
}

int sys_capset(const Call& call, Address, Address wanted) {
  const bool drops_all = wanted != 0 && call.task.get<Capabilities>(wanted) == Capabilities{};
  if (drops_all) call.process.user.keeps_capabilities = false;
  if (call.process.user.is_privileged()) call.kernel.make_up(kCapabilities);
  return drops_all || call.process.user.is_privileged() ? 0 : refuse_call<EPERM>(call);
}

int sys_chroot(const Call& call, Address path) {
  User& user = call.process.user;
  if (!user.is_privileged()) return refuse_call<EPERM>(call);
  const InodePtr top = call.existing(AT_FDCWD, call.task.read_text(path), 0);
  require(top->is_directory(), ENOTDIR);
  user.root = top == call.kernel.files.root() ? nullptr : top;
  return 0;
}

}  // namespace

void add_user_calls(CallTable& table) {
  add_id_calls<&User::uid>(table, "uid");
  add_id_calls<&User::gid>(table, "gid");
  table.add("getgroups", sys_getgroups);
  table.add("setgroups", sys_setgroups);
  table.add("capget", sys_capget);
  table.add("capset", sys_capset);
  table.add("chroot", sys_chroot);
}

}  // namespace tally::sim::os
