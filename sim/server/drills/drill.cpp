#include "sim/server/drills/drill.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/counter/operations.h"
#include "core/draw.h"
#include "sim/plan/params.h"
#include "sim/plan/streams.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"
#include "sim/world/narrator.h"

namespace tally::sim {

namespace {

constexpr Duration kStepTimeMax = ms(8000);
// Only a command that never returns takes this long.
constexpr Duration kDrillTimeMax = ms(300'000);

Params drill_params(Params params, int64_t computers_min) {
  params.set_nodes(std::max(computers_min, params.nodes()));
  *params.mutable_network() = calm_params().network();
  // With less, former members can elect a leader before a refusal has reached them.
  params.mutable_tcp()->set_buffer_bytes(std::max<int64_t>(4096, params.tcp().buffer_bytes()));
  return params;
}

}  // namespace

Drill::Drill(ClientMachine& machine, uint64_t number, int64_t computers_min)
    : machine_(machine),
      seed_(draw(machine.env().seed, static_cast<uint64_t>(Stream::kDrill), number)),
      params_(drill_params(machine.env().params, computers_min)),
      network_(seed_, params_.network(), /*steady_ms=*/0, static_cast<uint32_t>(params_.nodes()),
               /*client_count=*/1, {.cluster_id = 1, .group_id = 1}, queue_),
      tcp_(seed_, params_, queue_, network_) {
  const HostEnv env{seed_, params_, queue_, network_, machine.env().workload, &tcp_};
  for (uint32_t host = 0; host < params_.nodes(); ++host) {
    computers_.push_back(
        std::make_unique<DrillComputer>(env, host, [this](std::string_view text) { trace(text); }));
    tcp_.route(kMovedIps + host, host);
  }
}

Drill::~Drill() {
  machine_.env().queue.push(machine_.now(), EventKind::kClientWake, machine_.client(), hash_);
}

uint64_t Drill::pick(uint64_t count) { return scale(draw(seed_, ++pick_count_), count); }

void Drill::trace(std::string_view text) const {
  if (!machine_.is_traced()) return;
  machine_.trace(
      fmt::format("drill, at {} ms: {}", ms_text(queue_.now().time_since_epoch().count()), text));
}

bool Drill::violate(Oracle oracle, std::string_view clause, std::string message) const {
  machine_.oracles().violate(oracle, clause, std::move(message));
  return false;
}

std::vector<PeerAddress> Drill::peers_on(const std::vector<uint32_t>& computers) const {
  std::vector<PeerAddress> peers;
  for (const uint32_t number : computers) {
    peers.push_back({NodeId(number + 1), peer_address(params_, number)});
  }
  return peers;
}

bool Drill::advance(VirtualTime until, const std::function<bool()>& is_done) {
  until = std::min(until, queue_.now() + kStepTimeMax);
  CHECK(until < VirtualTime(kDrillTimeMax), "a step of a drill does not end");
  queue_.push(std::max(until, queue_.now()), EventKind::kPhase, 0);
  while (!is_done()) {
    const Event event = queue_.pop();
    hash_ = draw(hash_, static_cast<uint64_t>(event.at.time_since_epoch().count()),
                 static_cast<uint64_t>(event.kind));
    if (event.kind == EventKind::kPhase) {
      if (event.at >= until) return false;
    } else if (event.kind != EventKind::kSegment || tcp_.on_segment(event)) {
      if (event.who < computers_.size()) computers_[event.who]->on_event(event);
    }
  }
  return true;
}

bool Drill::run_until(const std::function<bool()>& is_done) {
  return advance(VirtualTime::max(), is_done);
}

bool Drill::expect(std::string_view what, const std::function<bool()>& is_done) {
  if (run_until(is_done)) return !has_failed();
  std::string ends;
  for (const auto& computer : computers_) {
    if (computer->failure().empty()) continue;
    ends += fmt::format("; n{} has ended: {}", computer->id().value(), computer->failure());
  }
  return violate(Oracle::kDrill, "a step of the manual fails",
                 fmt::format("the operator waits in vain until {}{}", what, ends));
}

bool Drill::expect_agreement(const std::vector<uint32_t>& computers) {
  const auto has_all_of = [&](uint32_t number, const Node& leader) {
    const Node* node = computer(number).node();
    return node != nullptr && node->state().applied_index() == leader.raft().log().last_index() &&
           node->state().state_hash() == leader.state().state_hash();
  };
  return expect("the nodes have a leader and the same state", [&] {
    return std::ranges::any_of(computers, [&](uint32_t number) {
      const Node* leader = computer(number).node();
      return leader != nullptr && leader->raft().is_leader() &&
             std::ranges::all_of(computers, [&](uint32_t one) { return has_all_of(one, *leader); });
    });
  });
}

Drill::Said Drill::tallyctl(std::string_view words, const std::vector<uint32_t>& peers,
                            const Tallyctl::Command& command, DrillComputer* local) {
  std::optional<SimPlatform> platform;
  SimPlatform::Config config =
      local != nullptr
          ? local->platform_config()
          : SimPlatform::Config{.tcp = tcp_,
                                .machine = static_cast<uint32_t>(computers_.size()),
                                .seed = pick(UINT64_MAX),
                                .clock = [this] { return Time(queue_.now().time_since_epoch()); },
                                .failed_lookup_percent = 0};
  config.wait = [&](Time until) {
    until = std::min(until, platform->deadline(Poll::kAll));
    advance(VirtualTime(until.time_since_epoch()),
            [&] { return platform->has_pending_events(Poll::kAll); });
  };
  platform.emplace(std::move(config));
  Said said;
  tools::ClusterFlags flags;
  flags.cluster = cluster_name(params_);
  said.exit = run_tallyctl(*platform, peers_on(peers), command, said.text, std::nullopt, flags);
  if (local != nullptr) local->disk().detach_client();
  trace(fmt::format("'tallyctl {}' exits with {}: {}", words, said.exit,
                    said.text.substr(0, said.text.find('\n'))));
  return said;
}

bool Drill::expect_tallyctl(std::string_view words, const std::vector<uint32_t>& peers,
                            const Tallyctl::Command& command, std::string_view part) {
  const Said said = tallyctl(words, peers, command);
  if (said.exit == tools::kExitDone && said.text.find(part) != std::string::npos) {
    return !has_failed();
  }
  return violate(Oracle::kDrill, "a step of the manual fails",
                 fmt::format("'tallyctl {}' should exit with 0{}, but exits with {}: {}", words,
                             part.empty() ? "" : fmt::format(" and print '{}'", part), said.exit,
                             complaint_in(said.text)));
}

bool Drill::expect_increment(const std::vector<uint32_t>& peers) {
  return expect_tallyctl("inc drill", peers, [](const auto& flags, const auto& cluster) {
    tools::OperationRunner runner(flags, cluster);
    const Client::Done done =
        runner.run(Client::Execute{increment_command({.name = "drill", .delta = 1})});
    if (done.outcome == Outcome::kOk) return tools::kExitDone;
    flags.console.print("{}", tools::describe_failure(runner.client(), done.reason));
    return tools::kExitNotApplied;
  });
}

}  // namespace tally::sim
