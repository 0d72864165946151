// Tests Raft with random actions. The network loses, delays, duplicates and reorders messages,
// disks are slow, nodes crash, and clocks jump. The Raft invariants must hold all the time. When
// the network and the disks work again, the group must elect a leader and agree on its log.
//
// Every message that arrives was really sent by a node, but it may be very old, or its sender may
// have crashed since then. So the test covers everything that a network can do without forging
// messages. A paused node appears as a long gap between deliveries.
#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <numeric>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "core/draw.h"
#include "tests/core/raft_harness.h"
#include "tests/effort.h"

namespace tally {
namespace {

using namespace std::chrono_literals;

// The kinds of random actions on the group.
enum class Kind : uint8_t {
  kDeliverOldest,
  kDeliverAny,
  kDeliverTwice,
  kDeliverBatch,
  kReplay,
  kDrop,
  kDropMany,
  kAdvanceShort,
  kAdvanceLong,
  kTimeout,
  kSyncOne,
  kSyncAll,
  kSyncInBatch,
  kCrash,
  kStart,
  kPropose,
  kRead,
  kCut,
  kHeal,
  kRun,
  kCampaign,
  kTransfer,
  kChangeMembers,
};
// How often each kind of action is chosen, relative to the other kinds. The order is that of the
// enum Kind.
constexpr std::array<int, 23> kWeights = {30, 20, 4, 12, 4, 4, 1, 10, 2, 4, 14, 6,
                                          6,  3,  8, 10, 4, 1, 3, 3,  3, 2, 4};
// The kinds of actions that disturb the group. In each run, each kind is switched off with a
// probability of 1/2. So some runs are calm and make much progress, while others have many faults.
constexpr Kind kFaultKinds[] = {Kind::kDeliverAny, Kind::kDeliverTwice, Kind::kReplay,
                                Kind::kDrop,       Kind::kDropMany,     Kind::kAdvanceLong,
                                Kind::kTimeout,    Kind::kCrash,        Kind::kCut,
                                Kind::kTransfer,   Kind::kChangeMembers};

constexpr std::array<const char*, 23> kKindNames = {"deliver the oldest message",
                                                    "deliver any message",
                                                    "deliver a message twice",
                                                    "deliver several messages",
                                                    "an old message comes again",
                                                    "drop a message",
                                                    "drop all messages",
                                                    "time goes on a little",
                                                    "time goes on",
                                                    "time runs out",
                                                    "one write is synced",
                                                    "all writes are synced",
                                                    "some writes are synced in one step",
                                                    "crash",
                                                    "start",
                                                    "propose",
                                                    "read",
                                                    "cut",
                                                    "heal",
                                                    "run",
                                                    "campaign with everyone's attention",
                                                    "transfer",
                                                    "change the members"};

struct Action {
  Kind kind;
  uint64_t a;
  uint64_t b;
};

// A list of random actions. If it makes the test fail, the library rapidcheck shortens it by
// removing one part at a time.
struct Actions {
  std::vector<Action> list;
  size_t chunk = 0;  // how many actions the last attempt removed; 0 at the start
  // The index in `list` of the next action that we will try to remove, in order to simplify a
  // failing test.
  size_t at = 0;
};

// rapidcheck calls this function to print a failing list of actions. It prints only their kinds,
// because the test prints the details separately.
void showValue(const Actions& actions, std::ostream& out) {
  for (const Action& action : actions.list) {
    out << "\n  " << kKindNames[static_cast<size_t>(action.kind)];
  }
}

// Returns shorter versions of a failing list of actions, for rapidcheck to try. Each version leaves
// out one part: first a half, then a quarter, and so on down to a single action.
rc::Seq<Actions> shrink_actions(const Actions& actions) {
  std::vector<std::pair<size_t, size_t>> cuts;  // size and position of the part to remove
  const size_t size = actions.list.size();
  // Continue shortening the failing test at the position where we last removed actions from it. We
  // do this ourselves, because rapidcheck would start again at the front of the list each time,
  // which is too slow.
  size_t at = actions.at;
  for (size_t chunk = actions.chunk == 0 ? (size + 1) / 2 : actions.chunk; chunk > 0; chunk /= 2) {
    for (; at < size; at += chunk) cuts.emplace_back(chunk, at);
    at = 0;
  }
  return rc::seq::map(rc::seq::fromContainer(std::move(cuts)),
                      [list = actions.list](const std::pair<size_t, size_t>& cut) {
                        const auto [chunk, begin] = cut;
                        Actions shorter{{}, chunk, begin};
                        for (size_t i = 0; i < list.size(); ++i) {
                          if (i < begin || i >= begin + chunk) shorter.list.push_back(list[i]);
                        }
                        return shorter;
                      });
}

// Returns a random action, chosen by the random number `bits`. The run's `seed` decides which kinds
// of actions can occur at all.
Action action_of(uint64_t seed, uint64_t bits) {
  std::array<int, 23> weights = kWeights;
  for (Kind fault : kFaultKinds) {
    const auto i = static_cast<size_t>(fault);
    if (scale(draw(seed, 5, i), 2) == 0) weights[i] = 0;
  }
  const int total = std::accumulate(weights.begin(), weights.end(), 0);
  auto rest = static_cast<int>(scale(bits, static_cast<uint64_t>(total)));
  size_t kind = 0;
  while (rest >= weights[kind]) rest -= weights[kind++];
  return {static_cast<Kind>(kind), draw(bits, 1), draw(bits, 2)};
}

// Counts the commits, elections and other events of all runs together. The test checks these
// totals, because runs in which nothing happens would pass without proving anything.
struct Totals {
  uint64_t committed = 0;
  uint64_t elections = 0;
  uint64_t truncations = 0;
  uint64_t reads_confirmed = 0;
  uint64_t transfers = 0;
  uint64_t voter_changes = 0;
};

// A simulated Raft cluster that the test drives with random actions, such as delivering a message
// or crashing a node.
class RandomCluster {
 public:
  explicit RandomCluster(const RaftCluster::Options& options) : cluster_(options) {
    // From now on, disk writes stay pending until one of the test's random actions completes them.
    for (NodeNumber i = 1; i <= cluster_.node_count(); ++i) cluster_.hold_syncs(i);
  }

  // Carries out an action. Returns a description of what happened, line by line.
  std::vector<std::string> apply(const Action& action) {
    const NodeNumber node = action.a % cluster_.node_count() + 1;
    if (!run_network_action(action) && !run_time_action(action, node)) {
      run_node_action(action, node);
    }
    // If too many messages are in flight, drop the oldest ones. Otherwise, messages would pile up
    // whenever the random test happens not to deliver any for a long time.
    while (cluster_.pending_messages().size() > 200) cluster_.pending_messages().pop_front();
    return cluster_.take_narration();
  }

  // Ends all faults: restarts all nodes, restores all links, and makes the disks fast. Returns ""
  // if the group then elects a leader and agrees on its log. Otherwise returns a description of the
  // problem.
  std::string heal_and_check() {
    cluster_.heal();
    for (NodeNumber i = 1; i <= cluster_.node_count(); ++i) {
      cluster_.start(i);
      cluster_.sync_at_once(i);
    }
    // Give the group 24 s (at least twelve election timeouts) to settle on a leader. One election
    // may not be enough: the vote can split, or a late candidate can unseat the new leader.
    cluster_.run(24s);
    if (!cluster_.violation().empty()) return cluster_.violation();
    if (!is_all_committed()) return "no leader long after all is well again";
    // A leader that has given way earlier hands over to the first node that regains its priority.
    for (int waited = 0; does_a_node_stand_back(); ++waited) {
      if (waited == 60) return "a node stands back for ever";
      cluster_.run(1s);
    }
    const NodeNumber leader = cluster_.leader();
    const uint64_t term = cluster_.term(leader);
    const uint64_t read = cluster_.read(leader);
    cluster_.propose(leader, "last");
    cluster_.run(5s);
    if (!cluster_.violation().empty()) return cluster_.violation();
    if (cluster_.leader() != leader || cluster_.term(leader) != term) return "an unstable leader";
    if (cluster_.raft(leader).is_changing_members()) return "a change of the members never ends";
    for (const Member& member : cluster_.raft(leader).members().list()) {
      const NodeNumber i = member.id.value();
      if (cluster_.log_terms(i) != cluster_.log_terms(leader)) return "logs differ in the end";
      if (cluster_.commit_index(i) != cluster_.log_terms(i).size()) return "not all is committed";
    }
    return cluster_.read_ready(read).has_value() ? "" : "a read got no answer";
  }

  std::string violation() const { return cluster_.violation(); }
  void add_to(Totals& totals) const {
    totals.committed += cluster_.invariants().committed().size();
    totals.elections += cluster_.invariants().election_count();
    for (NodeNumber i = 1; i <= cluster_.node_count(); ++i) {
      totals.truncations += cluster_.note_count(i, NoteKind::log_truncated);
      totals.reads_confirmed += cluster_.note_count(i, NoteKind::read_confirmed);
      totals.transfers += cluster_.note_count(i, NoteKind::transfer_received);
      totals.voter_changes += cluster_.note_count(i, NoteKind::members_change_begun);
    }
  }

 private:
  // Returns true if there is a leader and all entries of its log are committed.
  bool is_all_committed() const {
    const NodeNumber leader = cluster_.leader();
    return leader != 0 && cluster_.commit_index(leader) == cluster_.log_terms(leader).size();
  }

  bool does_a_node_stand_back() const {
    for (NodeNumber i = 1; i <= cluster_.node_count(); ++i) {
      if (cluster_.raft(i).priority() == 0) return true;
    }
    return false;
  }

  // Handles the network actions, such as delivering or dropping a message. Returns false if
  // `action` is not one of them.
  bool run_network_action(const Action& action) {
    std::deque<InFlightMessage>& pending_messages = cluster_.pending_messages();
    if (action.kind > Kind::kDropMany) return false;
    if (action.kind == Kind::kReplay) {
      const auto& history = cluster_.history();
      if (!history.empty()) cluster_.inject(Envelope(history[action.a % history.size()]));
      return true;
    }
    if (pending_messages.empty()) return true;
    const size_t chosen =
        action.kind == Kind::kDeliverOldest ? 0 : action.a % pending_messages.size();
    const Envelope envelope = pending_messages[chosen].envelope;
    if (action.kind == Kind::kDeliverBatch) {
      deliver_batch(node_of(envelope.to), action.b % 8 + 1);
      return true;
    }
    if (action.kind == Kind::kDropMany) {
      pending_messages.clear();
      return true;
    }
    if (action.kind != Kind::kDeliverTwice) {
      pending_messages.erase(pending_messages.begin() + static_cast<ptrdiff_t>(chosen));
    }
    if (action.kind != Kind::kDrop) cluster_.inject(envelope);
    return true;
  }

  // Delivers several messages to a node in a single step. Sometimes the step also contains a
  // proposal and a read.
  void deliver_batch(NodeId to, size_t count) {
    std::deque<InFlightMessage>& pending_messages = cluster_.pending_messages();
    std::vector<Input> inputs;
    for (size_t i = 0; i < pending_messages.size() && inputs.size() < count;) {
      if (node_of(pending_messages[i].envelope.to) != to) {
        ++i;
        continue;
      }
      Envelope envelope = std::move(pending_messages[i].envelope);
      pending_messages.erase(pending_messages.begin() + static_cast<ptrdiff_t>(i));
      inputs.push_back(Received{node_of(envelope.from), std::move(envelope.message)});
    }
    if (!cluster_.is_up(to.value())) return;
    if (count % 2 == 0) {
      inputs.insert(inputs.begin() + 1, Propose{++last_request_id_, Bytes("batch")});
    }
    if (count % 3 == 0) {
      inputs.insert(inputs.begin(), ReadRequest{(uint64_t{1} << 40) + ++last_request_id_});
    }
    cluster_.step(to.value(), std::move(inputs));
  }

  // If `action` is one that advances the clock, performs it and returns true. Otherwise, returns
  // false.
  bool run_time_action(const Action& action, NodeNumber node) {
    if (action.kind == Kind::kAdvanceShort) {
      cluster_.advance(node, Duration(static_cast<int64_t>(action.b % 150'000'000)));
    } else if (action.kind == Kind::kAdvanceLong) {
      cluster_.advance(node, Duration(static_cast<int64_t>(action.b % 3'000'000'000)));
    } else if (action.kind == Kind::kTimeout) {
      cluster_.timeout(node);
    } else if (action.kind == Kind::kRun) {
      cluster_.run(Duration(static_cast<int64_t>(action.b % 1'000'000'000)));
    } else {
      return false;
    }
    return true;
  }

  void run_node_action(const Action& action, NodeNumber node) {
    const bool up = cluster_.is_up(node);
    if (action.kind == Kind::kSyncOne) {
      cluster_.sync(node, 1);
    } else if (action.kind == Kind::kSyncAll) {
      for (NodeNumber i = 1; i <= cluster_.node_count(); ++i) cluster_.sync(i);
    } else if (action.kind == Kind::kSyncInBatch) {
      cluster_.sync(node, action.b % 4);
    } else if (action.kind == Kind::kCrash) {
      cluster_.crash(node, action.b % (cluster_.pending_write_count(node) + 1));
    } else if (action.kind == Kind::kStart) {
      cluster_.start(node);
    } else if (action.kind == Kind::kPropose && up) {
      cluster_.propose(node, std::to_string(++last_request_id_));
    } else if (action.kind == Kind::kRead && up) {
      cluster_.read(node);
    } else if (action.kind == Kind::kCut) {
      action.b % 3 == 0 ? cluster_.isolate(node)
                        : cluster_.cut(node, action.b % cluster_.node_count() + 1);
    } else if (action.kind == Kind::kHeal) {
      cluster_.heal();
    } else if (action.kind == Kind::kCampaign) {
      campaign(node);
    } else if (action.kind == Kind::kTransfer && up) {
      // 0 means that the leader chooses the node
      const NodeId to(action.b % (cluster_.node_count() + 1));
      cluster_.step(node, {Transfer{to}});
    } else if (action.kind == Kind::kChangeMembers && up && cluster_.raft(node).is_leader()) {
      change_members(node, action.b);
    }
  }

  // Asks the leader to change the role of one or two nodes: each becomes a voter, a learner, or no
  // member at all.
  void change_members(NodeNumber leader, uint64_t bits) {
    std::vector<Member> members = cluster_.raft(leader).members().list();
    for (uint64_t i = 0; i <= bits % 2; ++i) {
      const NodeId id(draw(bits, i, 1) % cluster_.node_count() + 1);
      const uint64_t role = draw(bits, i, 2) % 3;
      std::erase_if(members, [&](const Member& member) { return member.id == id; });
      if (role != 0) members.push_back({.id = id, .votes = role == 1});
    }
    cluster_.change_members(leader, members);
  }

  // Runs a whole election with `node` as the candidate. Without this help, the random test would
  // rarely get a leader.
  void campaign(NodeNumber node) {
    for (NodeNumber i = 1; i <= cluster_.node_count(); ++i) {
      if (i != node) cluster_.expire_leader_contact(i);
    }
    cluster_.timeout(node);
    for (int round = 0; round < 4; ++round) {
      for (NodeNumber i = 1; i <= cluster_.node_count(); ++i) cluster_.sync(i);
      cluster_.deliver_all();
    }
  }

  RaftCluster cluster_;
  // Each proposal or read needs a unique id. cluster_ uses the low ids for its own requests, so
  // this class counts up from 1000.
  uint64_t last_request_id_ = 1000;
};

RaftCluster::Options options_from(uint64_t seed) {
  RaftCluster::Options options;
  options.seed = seed;
  const uint64_t sizes[] = {1, 2, 3, 3, 3, 4, 5, 5};
  options.node_count = sizes[scale(draw(seed, 1), std::size(sizes))];
  // In a quarter of the runs, some of the nodes do not belong to the group at the beginning.
  if (scale(draw(seed, 8), 4) == 0) {
    options.voter_count = 1 + scale(draw(seed, 9), options.node_count);
  }
  options.append_entry_count_max = 1 + scale(draw(seed, 2), 4);
  options.append_bytes_max = scale(draw(seed, 3), 2) == 0 ? 1 : 256 << 10;
  options.inflight_append_count_max = 1 + scale(draw(seed, 4), 4);
  options.deferral = std::chrono::milliseconds(scale(draw(seed, 5), 3) * 40);
  return options;
}

// Returns how many seeds to test. The environment variable TALLY_PROPERTY_SEEDS can ask for more
// seeds than a normal test run has time for.
uint64_t seed_count() {
  const char* text = std::getenv("TALLY_PROPERTY_SEEDS");
  return text == nullptr ? effort(300) : std::strtoull(text, nullptr, 10);
}

// Generates random lists of actions for the test, such as dropping a message or crashing a node.
// `seed` determines which kinds of actions can occur.
rc::Gen<Actions> actions_of(uint64_t seed) {
  const auto numbers =
      rc::gen::resize(effort(400), rc::gen::container<std::vector<uint32_t>>(
                                       rc::gen::resize(100, rc::gen::arbitrary<uint32_t>())));
  return rc::Gen<Actions>([seed, numbers](const rc::Random& random, int size) {
    Actions actions;
    for (const uint32_t number : numbers(random, size).value()) {
      actions.list.push_back(action_of(seed, draw(seed, 6, number)));
    }
    return rc::shrinkable::shrinkRecur(std::move(actions), &shrink_actions);
  });
}

// Runs random actions. If a run fails, rapidcheck shrinks the list of actions, and the test prints
// what happened in the shortest run that still fails.
RC_GTEST_PROP(RaftProperty, InvariantsHoldUnderRandomActions, ()) {
  const auto seed =
      *rc::gen::noShrink(rc::gen::resize(rc::kNominalSize, rc::gen::arbitrary<uint32_t>()));
  const Actions actions = *actions_of(seed);
  RandomCluster cluster(options_from(seed));
  std::vector<std::string> narration;
  const auto fail = [&](const std::string& what) {
    std::string text = what + ", after";
    for (const std::string& line : narration) text += "\n  " + line;
    RC_FAIL(text);
  };
  for (const Action& action : actions.list) {
    for (std::string& line : cluster.apply(action)) narration.push_back(std::move(line));
    if (!cluster.violation().empty()) fail(cluster.violation());
  }
  const std::string error = cluster.heal_and_check();
  if (!error.empty()) fail(error);
}

// Shrinking a failing list of 400 actions must take only a few attempts. Each attempt is a whole
// test run, and a developer is waiting for the result.
TEST(RaftProperty, ALongListOfActionsShrinksInFewRuns) {
  Actions actions;
  actions.list.assign(400, Action{Kind::kRun, 0, 0});
  for (const size_t at : {17u, 18u, 250u, 399u}) actions.list[at].kind = Kind::kCrash;
  const auto fails = [](const Actions& some) {
    return std::count_if(some.list.begin(), some.list.end(),
                         [](const Action& action) { return action.kind == Kind::kCrash; }) == 4;
  };
  int runs = 0;
  rc::Shrinkable<Actions> best = rc::shrinkable::shrinkRecur(actions, &shrink_actions);
  for (bool found = true; found;) {
    found = false;
    rc::Seq<rc::Shrinkable<Actions>> shrinks = best.shrinks();
    for (auto next = shrinks.next(); next && !found; next = shrinks.next()) {
      ++runs;
      found = fails(next->value());
      if (found) best = *next;
    }
  }
  EXPECT_EQ(best.value().list.size(), 4u);
  EXPECT_LT(runs, 100);
}

// Runs long sequences of random actions, and checks the invariants after each action. The seeds are
// fixed, so that a failure is easy to reproduce.
TEST(RaftProperty, NoInvariantBreaksOverFixedSeeds) {
  constexpr uint64_t kActions = 600;
  Totals totals;
  for (uint64_t seed = 1; seed <= seed_count(); ++seed) {
    RandomCluster cluster(options_from(seed));
    for (uint64_t i = 0; i < kActions; ++i) {
      cluster.apply(action_of(seed, draw(seed, 7, i)));
      ASSERT_EQ(cluster.violation(), "") << "seed " << seed << ", action " << i;
    }
    ASSERT_EQ(cluster.heal_and_check(), "") << "seed " << seed;
    cluster.add_to(totals);
  }
  // Check that the runs were not idle: entries were committed, leaders were elected, and so on.
  EXPECT_GT(totals.committed, effort(3000));
  EXPECT_GT(totals.elections, effort(1000));
  EXPECT_GT(totals.truncations, effort(30));
  EXPECT_GT(totals.reads_confirmed, effort(300));
  EXPECT_GT(totals.transfers, effort(30));
  EXPECT_GT(totals.voter_changes, effort(100));
}

}  // namespace
}  // namespace tally
