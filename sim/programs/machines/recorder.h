// Recorder counts what the programs of one machine do. In a traced run, it also keeps the details
// that stories and reports need.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/programs/process/base/machine_observer.h"
#include "sim/world/run.h"

namespace tally::sim {

struct Programs;

class Recorder final : public MachineObserver {
 public:
  Recorder(const Programs& programs, uint32_t number) : programs_(programs), number_(number) {}

  // Appends to RunResult::activity and programs, unless the machine is a client's.
  void add_to(RunResult& result) const;
  // Connecting and sending count as attempts to reach a machine.
  struct Contact {
    uint64_t attempt_count = 0;
    VirtualTime last_at{};
    uint64_t read_count = 0;  // of bytes from there
  };
  Contact contact_with(uint32_t machine) const {
    return contacts_.contains(machine) ? contacts_.at(machine) : Contact();
  }
  uint64_t bytes_sent_to(uint32_t node) const {
    return sent_bytes_.contains(node) ? sent_bytes_.at(node) : 0;
  }
  // How often it has sent bytes to other nodes.
  uint64_t send_count() const { return send_count_; }
  // It grows with each send, also to a client.
  uint64_t output() const { return send_count_ + counts_.answer_bytes(); }
  // When it has last answered a client.
  std::optional<VirtualTime> answered_at() const { return answered_at_; }
  // When it has last accepted a connection from another machine.
  std::optional<VirtualTime> accepted_at() const { return accepted_at_; }

 private:
  void on_connect(uint32_t to) override;
  void on_accept() override;
  void on_sent(uint32_t to, uint64_t bytes) override;
  void on_received(uint32_t from) override;
  void on_synced(uint64_t bytes) override;
  void on_opened(const std::string& path) override;
  void on_lost(const std::vector<std::string>& paths, const std::string& text) override;
  void on_file_change(const FileChange& change) override;
  void on_output(size_t size, OutputWrites& writes) override;
  void on_refused(const std::string& call) override { ++refused_[call]; }

  const Programs& programs_;
  const uint32_t number_;
  std::map<uint32_t, Contact> contacts_;
  std::optional<VirtualTime> answered_at_;
  std::optional<VirtualTime> accepted_at_;
  uint64_t send_count_ = 0;
  std::set<uint32_t> waiting_;  // the machines that have sent something, and got nothing since
  std::map<uint32_t, uint64_t> sent_bytes_;  // by the receiving node
  std::map<std::string, uint64_t> refused_;
  VirtualTime opened_at_{};
  std::set<std::string> changed_paths_;  // those in ProgramRecord::file_changes
  NodeActivity counts_;
  ProgramRecord record_;
};

}  // namespace tally::sim
