// Decides which mounts of a service are on its own disk, and which ones are shared trees.
#include <fmt/format.h>

#include <filesystem>  // allow(os-header): a project is read before any run

#include "core/text.h"
#include "sim/programs/config/compose_project.h"
#include "sim/programs/config/containers.h"
#include "sim/programs/config/real_files.h"
#include "sim/programs/config/test_command.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;

// Each boot copies all that a disk begins with.
bool fits_on_disk(const std::string& folder) {
  constexpr uint64_t kEntryCountMax = 500;
  constexpr uint64_t kBytesMax = 16 << 20;
  std::error_code error;
  if (!fs::is_directory(folder, error)) return !fs::exists(folder, error);
  uint64_t count = 0;
  uint64_t bytes = 0;
  for (fs::recursive_directory_iterator at(folder, error), end; !error && at != end;
       at.increment(error)) {
    if (is_hidden_from_test(folder, at->path())) {
      at.disable_recursion_pending();
      continue;
    }
    if (fs::is_regular_file(at->symlink_status(error))) bytes += at->file_size(error);
    if (++count > kEntryCountMax || bytes > kBytesMax) return false;
  }
  return !error;
}

struct VolumeUse {
  std::string outermost;  // of the sources that have this one in them
  int64_t mount_count = 0;
};

VolumeUse use_of(const Project& project, const ServiceMount& mount) {
  VolumeUse use{mount.source};
  for (const Service& service : project.services) {
    for (const auto& [path, other] : service.mounts) {
      if (other.source.empty() || mount.source.empty()) continue;
      if (lies_within(use.outermost, other.source)) use.outermost = other.source;
      if (lies_within(mount.source, other.source) || lies_within(other.source, mount.source))
        use.mount_count += service.count;
    }
  }
  return use;
}

ContainerMount container_mount(const Project& project, const ServiceMount& mount,
                               const std::string& own_name, std::set<std::string>& warnings) {
  if (mount.kind == ServiceMount::Kind::kTemporary) return {ContainerMount::Kind::kTemporary};
  const bool is_bind = mount.kind == ServiceMount::Kind::kBind;
  const auto [outermost, mount_count] = use_of(project, mount);
  if (mount.is_in_memory && mount_count <= 1) return {ContainerMount::Kind::kTemporary};
  const std::string name = printable(is_bind && lies_within(mount.source, project.folder)
                                         ? "." + mount.source.substr(project.folder.size())
                                         : mount.source);
  ContainerMount made{.real_path = is_bind ? outermost : "", .copies_image = mount.copies_image};
  if (std::error_code ignored; is_bind && !fs::exists(mount.source, ignored))
    warnings.insert(name + " does not exist, so it is mounted as an empty directory");
  if (mount_count <= 1 && !mount.is_read_only && (!is_bind || fits_on_disk(mount.source)))
    return made;
  made.kind = ContainerMount::Kind::kShared;
  made.volume = outermost.empty() ? own_name : outermost;
  made.subpath = mount.subpath + mount.source.substr(outermost.size());
  made.is_read_only = mount.is_read_only;
  if (std::error_code ignored;
      !mount.is_read_only && !(is_bind && fs::is_regular_file(mount.source, ignored))) {
    warnings.insert(fmt::format("the volume {} is {}, so it meets no faults of the disk", name,
                                mount_count > 1 ? "shared" : "large"));
  }
  return made;
}

}  // namespace

void add_mounts(const Project& project, const Replica& replica, Launch& launch,
                ClusterSetup& setup) {
  const Image& image = *launch.start.image;
  std::map<std::string, ContainerMount>& mounts = launch.service->container.mounts;
  for (const auto& [path, mount] : replica.service->mounts) {
    const std::string resolved = image.top.resolve(path);
    if (resolved.empty() || lies_within(resolved, "/proc") || lies_within(resolved, kSdkDirectory))
      refuse_service(*replica.service, fmt::format("`volumes` cannot replace {}", path));
    mounts[resolved] = container_mount(project, mount, replica.name() + resolved, setup.warnings);
  }
  for (const std::string& path : image.config.volumes) {
    if (Volumes unused; add_volume(image, path, unused).empty())
      mounts.try_emplace(image.top.resolve(path), ContainerMount{.copies_image = true});
  }
  launch.volumes.clear();
  for (const auto& [path, mount] : mounts) {
    if (mount.kind == ContainerMount::Kind::kDisk) launch.volumes[path];
  }
  if (!launch.volumes.empty()) return;
  launch.volumes[std::string(kUnusedDisk)];
  if (setup.faults.contains(CRASH) || setup.faults.contains(CRASH_ALL))
    setup.warnings.insert(
        "a power loss takes nothing from a service that has no volume of its own");
}

}  // namespace tally::sim
