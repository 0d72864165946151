// SharedDisk lets several groups use one simulated disk. Each group sees only its own files, whose
// real names begin with a prefix such as "g2.". A slow, full or failing disk affects all groups.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/env.h"

namespace tally::sim {

class SharedDisk final : private DiskClient {
 public:
  // Locks `disk`, which must outlive this object.
  explicit SharedDisk(Disk& disk) : disk_(disk), is_locked_(disk.lock()) { disk_.set_client(this); }

  // Returns a view of the shared disk that shows only the files whose names begin with `prefix`. In
  // the view, the names appear without the prefix.
  Disk& add_part(std::string prefix) { return parts_.emplace_back(*this, std::move(prefix)); }

 private:
  class Part final : public Disk {
   public:
    Part(SharedDisk& shared, std::string prefix)
        : shared_(shared), disk_(shared.disk_), prefix_(std::move(prefix)) {}

    void set_client(DiskClient* client) override { client_ = client; }
    std::vector<std::string> list() override {
      std::vector<std::string> names;
      for (const std::string& name : disk_.list()) {
        if (name.starts_with(prefix_)) names.push_back(name.substr(prefix_.size()));
      }
      return names;
    }
    std::optional<uint64_t> size(std::string_view file) override { return disk_.size(path(file)); }
    DiskStatus read(std::string_view file, uint64_t offset, size_t length,
                    std::string& out) override {
      return disk_.read(path(file), offset, length, out);
    }
    bool lock() override { return shared_.is_locked_; }
    void start_read(std::string_view file, uint64_t offset, size_t length, std::string* out,
                    DiskToken token) override {
      disk_.start_read(path(file), offset, length, out, register_call(token));
    }
    void create(std::string_view file, DiskToken token) override {
      disk_.create(path(file), register_call(token));
    }
    void write(std::string_view file, uint64_t offset, std::span<const std::byte> data,
               DiskToken token) override {
      disk_.write(path(file), offset, data, register_call(token));
    }
    void truncate(std::string_view file, uint64_t size, DiskToken token) override {
      disk_.truncate(path(file), size, register_call(token));
    }
    void sync(std::string_view file, DiskToken token) override {
      disk_.sync(path(file), register_call(token));
    }
    void rename(std::string_view from, std::string_view to, DiskToken token) override {
      disk_.rename(path(from), path(to), register_call(token));
    }
    void remove(std::string_view file, DiskToken token) override {
      disk_.remove(path(file), register_call(token));
    }
    void sync_directory(DiskToken token) override { disk_.sync_directory(register_call(token)); }
    uint64_t free_bytes() override { return disk_.free_bytes(); }

   private:
    std::string path(std::string_view file) const { return prefix_ + std::string(file); }
    // The caller of a disk operation picks a number (a token), and gets it back when the operation
    // completes. Several Raft groups share this disk, so their tokens could collide. This function
    // remembers `token` and returns a unique replacement.
    DiskToken register_call(DiskToken token) {
      // Store the caller (`client_`) along with its token, so that we know whom to notify when the
      // operation completes.
      shared_.calls_[++shared_.call_count_] = {client_, token};
      return shared_.call_count_;
    }

    SharedDisk& shared_;
    Disk& disk_;
    const std::string prefix_;
    DiskClient* client_ = nullptr;
  };
  struct Call {
    DiskClient* client;
    DiskToken token;
  };

  void on_disk_done(DiskToken token, DiskStatus status) override {
    const Call call = calls_.at(token);
    calls_.erase(token);
    call.client->on_disk_done(call.token, status);
  }

  Disk& disk_;
  const bool is_locked_;
  std::deque<Part> parts_;
  std::map<DiskToken, Call> calls_;  // the calls that are not complete yet
  uint64_t call_count_ = 0;
};

}  // namespace tally::sim
