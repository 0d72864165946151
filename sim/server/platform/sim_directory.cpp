#include "sim/server/platform/sim_directory.h"

#include <set>

#include "core/check.h"

namespace tally::sim {

class SimDirectories::Directory final : public DataDirectory {
 public:
  Directory(SimDirectories& all, std::string prefix)
      : all_(all), disk_(*all.disk_), prefix_(std::move(prefix)) {}
  ~Directory() override { forget_calls(); }
  using DataDirectory::report;

  std::vector<std::string> list() override {
    std::vector<std::string> names;
    for (const std::string& name : disk_.list()) {
      const bool is_here =
          name.starts_with(prefix_) && name.find('/', prefix_.size()) == std::string::npos;
      if (is_here) names.push_back(name.substr(prefix_.size()));
    }
    return names;
  }
  std::optional<uint64_t> size(std::string_view file) override { return disk_.size(path(file)); }
  DiskStatus read(std::string_view file, uint64_t offset, size_t length,
                  std::string& out) override {
    return disk_.read(path(file), offset, length, out);
  }
  bool lock() override { return std::exchange(all_.is_locked_, true) || disk_.lock(); }
  void start_read(std::string_view file, uint64_t offset, size_t length, std::string* out,
                  DiskToken token) override {
    disk_.start_read(path(file), offset, length, out, begin(token));
  }
  void create(std::string_view file, DiskToken token) override {
    disk_.create(path(file), begin(token));
  }
  void write(std::string_view file, uint64_t offset, std::span<const std::byte> data,
             DiskToken token) override {
    disk_.write(path(file), offset, data, begin(token));
  }
  void truncate(std::string_view file, uint64_t size, DiskToken token) override {
    disk_.truncate(path(file), size, begin(token));
  }
  void sync(std::string_view file, DiskToken token) override {
    ++sync_count_;
    disk_.sync(path(file), begin(token));
  }
  void rename(std::string_view from, std::string_view to, DiskToken token) override {
    disk_.rename(path(from), path(to), begin(token));
  }
  void remove(std::string_view file, DiskToken token) override {
    disk_.remove(path(file), begin(token));
  }
  void sync_directory(DiskToken token) override {
    ++sync_count_;
    disk_.sync_directory(begin(token));
  }
  uint64_t free_bytes() override { return disk_.free_bytes(); }

  LockFailure lock_failure() const override { return {false, "Input/output error"}; }
  std::string find_lost_file() override { return {}; }
  void stop() override { forget_calls(); }
  uint64_t sync_count() const override { return sync_count_; }

 private:
  std::string path(std::string_view file) const { return prefix_ + std::string(file); }
  // Returns the token for the disk, which the tokens of other directories cannot collide with.
  DiskToken begin(DiskToken token) {
    all_.calls_[++all_.call_count_] = {this, token};
    return all_.call_count_;
  }
  void forget_calls() {
    std::erase_if(all_.calls_, [&](const auto& call) { return call.second.directory == this; });
  }

  SimDirectories& all_;
  SimDisk& disk_;
  const std::string prefix_;
  uint64_t sync_count_ = 0;
};

SimDirectories::SimDirectories(SimDisk* disk, std::string main_directory)
    : disk_(disk), main_directory_(std::move(main_directory)) {
  if (disk_ != nullptr) disk_->set_client(this);
}

std::string SimDirectories::prefix_of(const std::string& path) const {
  CHECK(disk_ != nullptr && path.starts_with('/'));
  return path == main_directory_ ? "" : path + "/";
}

std::unique_ptr<DataDirectory> SimDirectories::open(const std::string& path) {
  return std::make_unique<Directory>(*this, prefix_of(path));
}

FileContent SimDirectories::read_file(const std::string& path) {
  const size_t slash = path.rfind('/');
  if (slash == 0) return {FileContent::Status::kFailed, {}, "Is a directory"};
  const std::string name = prefix_of(path.substr(0, slash)) + path.substr(slash + 1);
  const std::optional<uint64_t> size = disk_->size(name);
  if (!size) return {FileContent::Status::kNotFound, {}, "No such file or directory"};
  FileContent content;
  if (disk_->read(name, 0, *size, content.bytes) == DiskStatus::kOk) return content;
  return {FileContent::Status::kFailed, {}, "Input/output error"};
}

std::vector<std::string> SimDirectories::list(const std::string& path) {
  std::set<std::string> names;
  for (const std::string& file : disk_->list()) {
    const std::string whole = is_in_main_directory(file) ? main_directory_ + "/" + file : file;
    const size_t begin = path.size() + 1;
    const size_t end = whole.find('/', begin);
    if (whole.starts_with(path + "/") && end != std::string::npos) {
      names.insert(whole.substr(begin, end - begin));
    }
  }
  return {names.begin(), names.end()};
}

void SimDirectories::on_disk_done(DiskToken token, DiskStatus status) {
  met_ |= uint32_t{1} << static_cast<int>(status);
  results_.emplace_back(token, status);
}

bool SimDirectories::report_results() {
  const bool has_any = has_results();
  for (const auto& [token, status] : std::exchange(results_, {})) {
    if (const auto call = calls_.extract(token)) {
      call.mapped().directory->report(call.mapped().token, status);
    }
  }
  return has_any;
}

}  // namespace tally::sim
