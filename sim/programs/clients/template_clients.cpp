// Runs the commands of a test template by the rules of Antithesis (docs/reference/compose.md).
#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "core/text.h"
#include "sim/plan/failure_id.h"
#include "sim/programs/clients/client_alarm.h"
#include "sim/programs/clients/program_clients.h"
#include "sim/programs/config/templates.h"
#include "sim/programs/findings/names.h"
#include "sim/programs/nodes/nodes.h"
#include "sim/world/client_schedule.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {
namespace {

class TemplateClients final : public ProgramClients {
 public:
  TemplateClients(Programs& programs, ClientSchedule& clients, const Nodes& nodes)
      : programs_(programs), clients_(clients), nodes_(nodes) {}

  void prepare() override {
    choice_ = {programs_.setup, programs_.spec.seed, programs_.spec.operations};
    stage_ = Stage::kDrivers;
    enqueue(choice_.first, nullptr);
  }
  bool is_prepared() const override { return stage_ != Stage::kBoot && is_idle(); }

  // The first commands begin in the first stage, so that the later ones can wait for them.
  void start() override {
    first_contact_count_ = contact_count();
    first_send_count_ = send_count();
    clients_.start(programs_.setup.election_timeout * 2 / 5);
  }
  bool is_warming_up() const override {
    return nodes_.all.size() > 1 && has_running_driver() &&
           contact_count() == first_contact_count_ &&
           programs_.plan_delay < programs_.setup.recovers_within;
  }

  void on_operation(uint32_t client, uint64_t number) override {
    const uint64_t id = client * kLanesPerClient + number + 1;
    ClientSchedule::Lane& lane = lanes_[id];
    lane.id.lane = id;
    if (programs_.spec.operations.empty() && choice_.candidates(id, lane.id.sequence + 1).empty())
      return;
    if (!clients_.take_turn(lane)) return;
    clients_.begin_next(lane);
    enqueue(command_named(programs_.setup, lane.operation.request()), &lane);
  }

  void on_healed() override {
    healed_at_ = programs_.now();
    healed_send_count_ = send_count();
    waiting_.clear();
    has_met_faults_ |= programs_.faults.has_begun() && !running_.empty();
  }

  void probe() override {
    stage_ = Stage::kEnding;
    // A singleton is often a whole test suite.
    const bool is_long = std::ranges::count(running_, Kind::kSingleton, &TemplateCommand::kind) > 0;
    const bool kills = choice_.last != nullptr && choice_.last == choice_.eventually;
    kills_at_ = programs_.now() + programs_.setup.recovers_within * (kills ? 0 : is_long ? 4 : 1);
    wake_at(programs_.now());
    wake_at(kills_at_);
  }
  bool is_done() const override { return stage_ == Stage::kLast && is_idle(); }

  void wake(uint32_t /*client*/) override {
    if (stage_ == Stage::kEnding && (running_.empty() || programs_.now() >= kills_at_))
      end_drivers();
    // Drivers keep their order, so that parallel ones cannot starve a serial one.
    bool is_blocked = false;
    for (const Start& one : std::exchange(waiting_, {})) {
      const bool is_driver = one.command->is_driver();
      if (!(is_driver && is_blocked) && may_begin(*one.command)) {
        begin(one);
        continue;
      }
      is_blocked |= is_driver;
      waiting_.push_back(one);
    }
  }

  void judge(RunResult& result, Story* /*story*/) override {
    result.work.commands = counts_;
    for (const TemplateCommand* command : running_)
      ++result.work.commands[command->name].unfinished;
    for (const TestTemplate& commands : programs_.setup.templates) {
      for (const TemplateCommand& command : commands) result.work.commands[command.name];
    }
    if (programs_.faults.has_begun() && !programs_.findings.failure() && has_driven_)
      result.work.checks["test commands"].good = has_met_faults_ ? 1 : 0;
  }

 private:
  using Kind = TemplateCommand::Kind;
  enum class Stage : uint8_t { kBoot, kDrivers, kEnding, kLast };
  struct Start {
    const TemplateCommand* command;
    ClientSchedule::Lane* lane;  // null for the first and the last command
  };

  bool is_idle() const { return running_.empty() && waiting_.empty(); }
  bool has_running_driver() const {
    return std::ranges::any_of(running_, &TemplateCommand::is_driver);
  }
  void wake_at(VirtualTime at) { programs_.env.queue.push(at, EventKind::kClientWake, 0); }

  uint64_t contact_count() const {
    uint64_t count = 0;
    for (const auto& node : nodes_.all) {
      if (programs_.setup.is_spared(node->number())) count += node->program().contact_count();
    }
    return count;
  }

  uint64_t send_count() const {
    uint64_t count = 0;
    for (const auto& node : nodes_.all) {
      if (programs_.setup.makes_work(node->number()))
        count += node->program().recorder().send_count();
    }
    return count;
  }

  void enqueue(const TemplateCommand* command, ClientSchedule::Lane* lane) {
    if (command == nullptr) return;
    waiting_.push_back({command, lane});
    wake_at(programs_.now());
  }

  bool may_begin(const TemplateCommand& command) {
    if (nodes_.all[command.node]->state() != Host::State::kUp) {
      restart_alarm_.set(programs_.env.queue, 0,
                         programs_.now() + nodes_.all[command.node]->restart_delay());
      return false;
    }
    return !command.is_driver() ||
           std::ranges::none_of(running_, [&](const TemplateCommand* other) {
             return other->is_driver() &&
                    (command.kind != Kind::kParallel || other->kind != Kind::kParallel);
           });
  }

  // A driver may run for ever, but the run waits for its first and its last command.
  void begin(const Start& start) {
    const Duration limit =
        start.lane != nullptr ? std::chrono::hours(48) : 10 * programs_.setup.recovers_within;
    ServiceRole& node = *nodes_.services.at(start.command->node);
    running_.push_back(start.command);
    has_driven_ |= start.lane != nullptr && (start.command->is_driver() || !needs_driver());
    node.begin_command(*start.command, limit,
                       [this, start](const Errand& errand) { on_end(start, errand); });
    node.run_soon();
  }

  void on_end(const Start& start, const Errand& errand) {
    const TemplateCommand& command = *start.command;
    running_.erase(std::ranges::find(running_, &command));
    wake_at(programs_.now());
    Attempts& counts = counts_[command.name];
    ++(errand.has_succeeded() ? counts.good : errand.is_over() ? counts.bad : counts.unfinished);
    if (start.lane != nullptr) {
      has_met_faults_ |= programs_.faults.has_begun();
      clients_.end_unrecorded(*start.lane, errand.has_succeeded() ? Operation::Status::kOk
                                                                  : Operation::Status::kUnknown);
    }
    if (errand.has_succeeded()) return;
    if (errand.is_over()) return report_failure(command, errand);
    has_killed_ = true;
    programs_.say(command.node, command.name + " is killed");
    if (start.lane == nullptr)
      programs_.findings.doubt(command.name + " is killed, because its service ends");
  }

  // A known failure of one test must not hide that of another, so the new ones come first.
  void report_failure(const TemplateCommand& command, const Errand& errand) {
    const Finding whole{
        .oracle = Oracle::kClient,
        .rule = "a test command fails",
        .message = fmt::format("on {}, ", programs_.name_of(programs_.who(command.node))) +
                   errand.failure_text(),
        .symptom = errand.is_too_slow() ? command.name + ": has not ended" : errand.symptom(),
        .who = programs_.setup.nodes[command.node].title};
    std::vector<Finding> all;
    for (const std::string& cause : errand.causes()) {
      Finding& one = all.emplace_back(whole);
      one.case_name = short_clause_of(whole);
      one.symptom = with_symptom(printable(command.name), cause);
    }
    std::ranges::stable_sort(all, {},
                             [&](const Finding& one) { return programs_.findings.is_known(one); });
    programs_.findings.report(all.empty() ? whole : all.front());
  }

  bool needs_driver() const { return choice_.singleton != nullptr || !choice_.drivers.empty(); }

  void end_drivers() {
    stage_ = Stage::kLast;
    if (programs_.faults.has_begun() &&
        send_count() - healed_send_count_ > 4 * (healed_send_count_ - first_send_count_ + 1))
      programs_.findings.remark(
          "the drivers do most of their work after healing; --set duration_ms=N lets faults go on");
    for (const TemplateCommand* command : std::vector(running_)) {
      // Only an `eventually_` command can tell whether the system works after all.
      if (choice_.eventually == nullptr) {
        programs_.findings.doubt(fmt::format(
            "{} still runs {} ms after healing, so it or the system may hang. A test command must "
            "exit; recovers_within_ms in a cluster file gives it more time",
            command->name, (programs_.now() - healed_at_) / ms(1)));
      } else if (choice_.last != choice_.eventually) {
        programs_.findings.remark_once(
            command->name + " still runs long after healing (recovers_within_ms), and is killed");
      }
      nodes_.services.at(command->node)->kill_commands();
      nodes_.all[command->node]->run_soon();
    }
    if (needs_driver() && !has_driven_)
      return programs_.findings.call_vacuous("no driver has started");
    const TemplateCommand* last = has_killed_ ? choice_.eventually : choice_.last;
    if (last != choice_.last) ++counts_[choice_.last->name].unfinished;
    if (last == nullptr && choice_.last != nullptr)
      programs_.findings.doubt(choice_.last->name +
                               " cannot run, because another command has ended with its service");
    enqueue(last, nullptr);
  }

  Programs& programs_;
  ClientSchedule& clients_;
  const Nodes& nodes_;
  TemplateChoice choice_{programs_.setup, 0};
  Stage stage_ = Stage::kBoot;
  std::map<uint64_t, ClientSchedule::Lane> lanes_;
  std::deque<Start> waiting_;
  std::vector<const TemplateCommand*> running_;
  ClientAlarm restart_alarm_;
  VirtualTime healed_at_{};
  VirtualTime kills_at_{};
  uint64_t first_contact_count_ = 0;
  uint64_t first_send_count_ = 0;
  uint64_t healed_send_count_ = 0;
  bool has_driven_ = false;
  bool has_killed_ = false;
  bool has_met_faults_ = false;
  AttemptsByName counts_;
};

}  // namespace

std::unique_ptr<ProgramClients> make_template_clients(Programs& programs, ClientSchedule& clients,
                                                      const Nodes& nodes) {
  return std::make_unique<TemplateClients>(programs, clients, nodes);
}

}  // namespace tally::sim
