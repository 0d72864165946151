#include <fmt/format.h>

#include <utility>
#include <vector>

#include "core/user_text.h"
#include "sim/programs/clients/client_alarm.h"
#include "sim/programs/clients/driver.h"

namespace tally::sim {
namespace {

// The program starts in the boot or with its first request, and again after it has ended or hung.
class LineDriver final : public Driver {
 public:
  LineDriver(Programs& programs, uint32_t client, std::optional<size_t> reader,
             bool& has_any_printed)
      : programs_(programs),
        has_any_printed_(has_any_printed),
        client_(client),
        node_(programs.setup.node_of_client(reader.value_or(client))),
        program_(programs, programs.node_count() + client,
                 (reader ? programs.setup.readers[*reader] : programs.setup.clients)[client],
                 nullptr, [this](int descriptor, std::string_view line) {
                   if (descriptor == 1) on_output(line);
                   return descriptor != 1;
                 }) {}

  void boot() override { program_.start(); }
  // Any other stays, because its session may hold a lock.
  void make_way() override {
    if (program_.machine().has_fixed_port()) kill();
  }
  // A program may send a request wherever it likes, so only its bytes tell.
  std::optional<uint32_t> node() const override {
    std::vector<uint32_t> reached;
    for (uint32_t node = 0; node < earlier_.size(); ++node) {
      if (program_.recorder().bytes_sent_to(node) > earlier_[node].sent_bytes)
        reached.push_back(node);
    }
    if (reached.size() == 1 && !is_own_read_) return reached.front();
    const bool has_own_node = !programs_.setup.readers.empty();
    return has_own_node && (reached.empty() || is_own_read_) ? std::optional(node_) : std::nullopt;
  }
  uint64_t end_count() const override { return exit_count_ + kill_count_; }
  VirtualTime ready_at() const override { return ready_at_; }

  void send(const ClientCall& call) override {
    is_waiting_ = true;
    const ClusterModel& model = *programs_.setup.model;
    is_own_read_ = model.traits().reads_at_own_node && model.only_reads(call);
    earlier_.clear();
    const Recorder& recorder = program_.recorder();
    for (uint32_t node = 0; node < programs_.node_count(); ++node) {
      earlier_.push_back({recorder.bytes_sent_to(node), recorder.contact_with(node).read_count});
    }
    if (!program_.machine().is_running() && !program_.start()) return;
    program_.machine().write_input(call.request + "\n");
  }

  Step step() override {
    if (!program_.machine().is_running()) return {};
    const VirtualTime next = run_client(program_, programs_.now());
    if (!program_.machine().is_running()) {
      check_if_broken();
      // Starts are costly, and a client may die of every request while a node is down.
      ready_at_ = programs_.now() + programs_.setup.election_timeout / 2;
      programs_.findings.remark(
          fmt::format("a client {}, and is started again", program_.exit_text()));
      if (std::exchange(is_waiting_, false)) {
        answer_ = {Call::Status::kUnknown,
                   "the client " + program_.exit_text() + program_.last_words().text()};
      }
    }
    return {std::exchange(answer_, std::nullopt), next};
  }

  Answer abandon() override {
    is_waiting_ = false;
    kill();
    programs_.findings.remark("a client does not answer in time, and is killed and started again");
    return {Call::Status::kUnknown,
            fmt::format("the client prints no answer in time, and is killed{}{}",
                        has_any_printed_ ? "" : " (does it flush its output after each line?)",
                        program_.last_words().text())};
  }

 private:
  struct Traffic {
    uint64_t sent_bytes;
    uint64_t read_count;
  };

  void kill() {
    ++kill_count_;
    is_being_killed_ = true;
    program_.machine().kill();
    is_being_killed_ = false;
  }

  // While the servers start, even a working client may die of a refused connection.
  void check_if_broken() {
    if (++exit_count_ < 3 || has_any_printed_ || programs_.now() < programs_.calm_until()) {
      return;
    }
    programs_.findings.report({Oracle::kClient,
                               kClientFails,
                               fmt::format("no client has ever answered, and client {} again {}",
                                           client_, program_.exit_text()) +
                                   program_.last_words() + program_.advice_if_starting(),
                               {},
                               program_.parting_symptom()});
  }

  void on_output(std::string_view line) {
    if (is_being_killed_) return;  // half a line
    has_any_printed_ = true;
    if (!std::exchange(is_waiting_, false)) {
      return programs_.findings.report(
          {Oracle::kClient, "a client prints something that is no answer",
           fmt::format("client {} prints {}, although no request is open. Print one line for each "
                       "request, and all else to stderr; or give the clients `free: true`",
                       client_, excerpt(line))});
    }
    const std::string_view word = line.substr(0, line.find_first_of(" :"));
    if (word != "failed" && word != "unknown") {
      answer_ = {Call::Status::kOk, std::string(trimmed(line))};
      return;
    }
    answer_ = {word == "failed" ? Call::Status::kFailed : Call::Status::kUnknown,
               std::string(trimmed(line.substr(std::min(line.size(), word.size() + 1), 300)))};
    const std::optional<uint32_t> asked = node();
    answer_->is_turned_away =
        word == "failed" && asked &&
        program_.recorder().contact_with(*asked).read_count > earlier_[*asked].read_count;
  }

  Programs& programs_;
  bool& has_any_printed_;
  const uint32_t client_;
  const uint32_t node_;
  VirtualTime ready_at_{};
  std::vector<Traffic> earlier_;  // with each node, before the last request
  bool is_own_read_ = false;      // that request must go to the client's own node
  bool is_waiting_ = false;
  bool is_being_killed_ = false;
  uint64_t exit_count_ = 0;
  uint64_t kill_count_ = 0;
  std::optional<Answer> answer_;
  Program program_;
};

}  // namespace

std::unique_ptr<Driver> make_line_driver(Programs& programs, uint32_t client,
                                         std::optional<size_t> reader, bool& has_any_printed) {
  return std::make_unique<LineDriver>(programs, client, reader, has_any_printed);
}

}  // namespace tally::sim
