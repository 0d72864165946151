#include "sim/checker/orders/order_search.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "sim/checker/orders/order_point.h"

namespace tally::sim::checker {
namespace {

// How many returns a narrow search goes back, and how many ways to one point it keeps.
constexpr uint64_t kNarrowReach = 48;
constexpr size_t kNarrowWays = 3;

// A best-first search over Points.
class OrderSearch {
 public:
  using State = Machine::State;

  OrderSearch(Machine& machine, const Problem& problem, const SearchStyle& style, Budget& budget)
      : machine_(machine),
        initial_(problem.initial),
        style_(style),
        budget_(budget),
        timeline_(problem.answered),
        spent_(machine, problem.unanswered, budget),
        chains_(timeline_, problem.unanswered),
        ceiling_(machine, timeline_),
        point_(machine, timeline_, chains_),
        width_(point_.words.size()) {}
  OrderSearch(const OrderSearch&) = delete;
  OrderSearch& operator=(const OrderSearch&) = delete;
  ~OrderSearch() {
    budget_.free(nodes_);
    budget_.free(words_);
    budget_.free(buckets_);
    budget_.free(queue_);
  }

  SearchResult run() {
    point_.start(initial_);
    keep({.parent = kNothing});
    uint64_t advanced_at = budget_.spent_count();
    while (!queue_.empty() && !is_over()) {
      if (budget_.spent_count() - advanced_at > style_.patience) break;
      std::pop_heap(queue_.begin(), queue_.end());
      const Entry entry = queue_.back();
      queue_.pop_back();
      const uint32_t furthest = furthest_;
      if (style_.is_narrow && (words_of(entry.node)[0] >> 1) + kNarrowReach < furthest) continue;
      expand(entry);
      // A step of the budget stands for about as much work as one move with few clients.
      if (!budget_.spend(1 + work_ / 16)) is_at_limit_ = true;
      work_ %= 16;
      if (furthest_ > furthest) advanced_at = budget_.spent_count();
      if (style_.reports_progress) budget_.set_finished_op_count(furthest_);
    }
    if (goal_ && !machine_.is_full) return {.answer = Answer::kOk, .order = replay(*goal_)};
    const bool is_at_limit =
        is_at_limit_ || machine_.is_full || (style_.is_narrow && queue_.empty());
    return {.answer = queue_.empty() && !is_at_limit ? Answer::kViolation : Answer::kUndecided,
            .order = {},
            .stuck = timeline_.at(furthest_),
            .foreseen = timeline_.at(std::max(furthest_, foreseen_)),
            .last_spent = spent_.last_ops(furthest_spent_),
            .is_at_limit = is_at_limit};
  }

 private:
  // A point that the search has reached. Its words are in words_.
  struct Node {
    uint32_t parent = 0;
    Move move = {};
    uint32_t spent = 0;           // a set of spent_
    uint32_t spending_count = 0;  // at how many returns the way here has spent something
    bool is_spending = false;     // whether it has at the current return
    uint32_t next_in_bucket = kNothing;
  };
  // The moves from a node are tried in three stages, because the first is usually enough.
  enum class Stage : uint8_t { kReturning, kInProgress, kUnanswered };
  struct Entry {
    int64_t priority;
    uint32_t spent_count;
    uint32_t node;
    Stage stage;

    bool operator<(const Entry& other) const {
      if (priority != other.priority) return priority < other.priority;
      if (spent_count != other.spent_count) return spent_count > other.spent_count;
      return node < other.node;
    }
  };

  bool is_over() const { return goal_ || is_at_limit_ || machine_.is_full; }
  const uint64_t* words_of(uint32_t node) const { return words_.data() + size_t{node} * width_; }

  void go_to(uint32_t node) {
    std::copy_n(words_of(node), width_, point_.words.begin());
    work_ += timeline_.seek(point_.position()) + timeline_.slots().size();
  }

  void enqueue(uint32_t number, Stage stage) {
    if (!budget_.make_room(queue_, 1)) {
      is_at_limit_ = true;
      return;
    }
    const Node& node = nodes_[number];
    const bool spends = stage == Stage::kUnanswered;
    const int64_t spendings = node.spending_count + (spends && !node.is_spending ? 1 : 0);
    const auto position = static_cast<int64_t>(words_of(number)[0] >> 1);
    const uint32_t spent_count = spent_.size_of(node.spent) + (spends ? 1 : 0);
    queue_.push_back(
        {.priority = position - style_.thrift * (style_.is_narrow ? spent_count : spendings),
         .spent_count = style_.thrift > 0 ? spent_count : 0,
         .node = number,
         .stage = stage});
    std::push_heap(queue_.begin(), queue_.end());
  }

  void expand(const Entry& entry) {
    go_to(entry.node);
    switch (entry.stage) {
      case Stage::kReturning:
        if (machine_.has_safe_moves && try_safe(entry.node)) return;
        enqueue(entry.node, Stage::kInProgress);
        return try_returning(entry.node);
      case Stage::kInProgress:
        if (!spent_.pools().empty()) enqueue(entry.node, Stage::kUnanswered);
        return try_in_progress(entry.node);
      case Stage::kUnanswered: return try_unanswered(entry.node);
    }
  }

  bool try_safe(uint32_t node) {
    list_waiting();
    for (const uint32_t op : timeline_.slots()) {
      if (!point_.is_ready(op) || point_.traits(op).is_read) continue;
      const Move move{Move::Type::kAnswered, op};
      const std::optional<State> next = state_after(move, op_of(move));
      if (!next || !machine_.is_safe(*next, op_of(move), waiting_)) continue;
      try_move(node, move);
      return true;
    }
    return false;
  }

  void try_returning(uint32_t node) {
    const uint32_t op = point_.position();
    if (!point_.is_ready(op)) return;
    if (point_.is_early() && machine_.commutes && point_.traits(op).is_blind) return;
    if (!point_.traits(op).is_read) try_move(node, {Move::Type::kAnswered, op});
    if (point_.is_hidden(op) && !point_.is_early()) try_move(node, {Move::Type::kSkip, op});
  }

  void try_in_progress(uint32_t node) {
    candidates_.clear();
    for (const uint32_t op : timeline_.slots()) {
      if (point_.is_ready(op) && !point_.traits(op).is_read) {
        candidates_.push_back(op);
      }
    }
    std::sort(candidates_.begin(), candidates_.end());
    // The node that is added last is visited first, so end with the operation that returns first.
    for (size_t i = candidates_.size(); i-- > 0 && candidates_[i] != point_.position();) {
      const uint32_t op = candidates_[i];
      const Machine::Traits& traits = point_.traits(op);
      const auto is_twin = [&](uint32_t other) {
        const Machine::Traits& others = point_.traits(other);
        return others.kind == traits.kind && others.is_blind == traits.is_blind &&
               others.state_after == traits.state_after &&
               point_.is_hidden(other) == point_.is_hidden(op) &&
               !chains_.is_awaited(op, timeline_.at(other).ret);
      };
      work_ += i;
      if ((traits.is_blind || traits.state_after) &&
          std::any_of(candidates_.data(), candidates_.data() + i, is_twin)) {
        continue;
      }
      try_move(node, {Move::Type::kAnswered, op});
      if (point_.is_hidden(op) && !point_.is_early() && chains_.is_awaited(op, point_.now())) {
        try_move(node, {Move::Type::kSkip, op});
      }
    }
  }

  // Counts the unanswered operations of a kind that have been invoked, but wait for their client.
  size_t count_held_back(uint32_t kind) const {
    size_t count = 0;
    if (chains_.followers().empty()) return count;
    for (const uint32_t op : timeline_.slots()) {
      if (point_.is_past(op) || !chains_.is_awaited(op, point_.now())) continue;
      for (auto [next, end] = chains_.followers().equal_range(op); next != end; ++next) {
        const Machine::Traits& traits = machine_.traits[next->second.op];
        if (!traits.is_read && traits.kind == kind && next->second.invoke <= point_.now()) ++count;
      }
    }
    return count;
  }

  void try_unanswered(uint32_t node) {
    const std::vector<uint32_t>& counts = spent_.counts(nodes_[node].spent, work_);
    spent_.find_useful(point_.now(), candidates_);
    for (const uint32_t pool : candidates_) {
      const SpentSets::Pool& ops = spent_.pools()[pool];
      ++work_;
      const size_t last = counts[pool] + count_held_back(machine_.traits[ops.front().op].kind);
      if (last >= ops.size() || ops[last].invoke > point_.now()) continue;
      try_move(node, {Move::Type::kUnanswered, pool}, ops[counts[pool]].op);
    }
  }

  uint32_t op_of(Move answered) const { return timeline_.at(answered.op).op; }
  std::optional<State> state_after(Move move, uint32_t op) {
    if (move.type == Move::Type::kSkip) return point_.state();
    machine_.now = point_.now();
    return machine_.step(point_.state(), op, move.type == Move::Type::kAnswered);
  }

  // REQUIRES: point_ is at the node `from`. It is there again afterwards.
  void try_move(uint32_t from, Move answered) { try_move(from, answered, op_of(answered)); }
  void try_move(uint32_t from, Move move, uint32_t op) {
    const uint32_t pool = move.type == Move::Type::kUnanswered ? move.op : kNothing;
    const bool overwrites = machine_.traits[op].overwrites;
    if (is_over() || (point_.is_early() && overwrites)) return;
    const std::optional<State> next = state_after(move, op);
    if (!next || (pool != kNothing && !overwrites && *next == point_.state())) return;
    const uint32_t position = point_.position();
    point_.make(move, op, *next);
    if (is_worth_keeping()) {
      Node node = nodes_[from];
      node.parent = from;
      node.move = move;
      if (pool != kNothing) {
        node.spent = spent_.add(node.spent, pool);
        if (!std::exchange(node.is_spending, true)) ++node.spending_count;
      }
      if (point_.position() != position) node.is_spending = false;
      if (node.spent == kNothing) {
        is_at_limit_ = true;
      } else if (!keep(node) && pool != kNothing) {
        spent_.drop_last();
      }
    }
    go_to(from);
  }

  void list_waiting() {
    waiting_.clear();
    for (const uint32_t op : timeline_.slots()) {
      if (op == kNothing || point_.is_done(op) || point_.traits(op).is_blind) continue;
      waiting_.push_back(timeline_.at(op).op);
    }
  }

  // Returns an operation whose answer the state has passed or must pass, or kNothing.
  uint32_t find_obstacle() {
    done_.clear();
    for (const uint32_t op : timeline_.slots()) {
      if (op == kNothing) continue;
      if (!point_.is_done(op) && ceiling_.has_passed(point_.state(), op)) return op;
      if (point_.is_done(op) && !point_.traits(op).is_read) done_.push_back(op);
    }
    std::sort(done_.begin(), done_.end());
    return ceiling_.find_obstacle(point_.state(), point_.position(), done_);
  }

  bool is_worth_keeping() {
    const uint32_t obstacle = machine_.direction == 0 ? kNothing : find_obstacle();
    if (obstacle != kNothing) {
      foreseen_ = std::max(foreseen_, obstacle);
      return false;
    }
    if (!point_.is_early()) return true;
    list_waiting();
    return machine_.is_worth_reaching(point_.state(), waiting_);
  }

  uint32_t& bucket_of(const uint64_t* words) {
    uint64_t hash = 0;
    for (size_t i = 0; i < width_; ++i) hash = draw(hash, words[i]);
    return buckets_[hash & (buckets_.size() - 1)];
  }

  bool make_room_for_node() {
    if (nodes_.size() == buckets_.size()) {
      const size_t size = std::max<size_t>(64, 2 * buckets_.size());
      budget_.free(buckets_);
      if (!budget_.make_room(buckets_, size)) return false;
      buckets_.assign(size, kNothing);
      for (uint32_t node = 0; node < nodes_.size(); ++node) {
        nodes_[node].next_in_bucket = std::exchange(bucket_of(words_of(node)), node);
      }
    }
    return budget_.make_room(nodes_, 1) && budget_.make_room(words_, width_);
  }

  // Stores point_ as a node and returns true, unless the search already has one that is as good.
  bool keep(Node node) {
    if (point_.position() == timeline_.size()) {
      goal_ = node;
      return true;
    }
    const bool is_furthest = point_.position() > furthest_;
    furthest_ = std::max(furthest_, point_.position());
    if (!make_room_for_node()) {
      is_at_limit_ = true;
      return false;
    }
    uint32_t& bucket = bucket_of(point_.words.data());
    size_t way_count = 0;
    for (uint32_t other = bucket; other != kNothing; other = nodes_[other].next_in_bucket) {
      ++work_;
      if (!std::equal(point_.words.begin(), point_.words.end(), words_of(other))) continue;
      if (spent_.is_subset(nodes_[other].spent, node.spent, work_)) return false;
      if (spent_.size_of(nodes_[other].spent) <= spent_.size_of(node.spent)) ++way_count;
      if (style_.is_narrow && way_count == kNarrowWays) return false;
    }
    const auto number = static_cast<uint32_t>(nodes_.size());
    node.next_in_bucket = std::exchange(bucket, number);
    nodes_.push_back(node);
    if (is_furthest) furthest_spent_ = node.spent;
    words_.insert(words_.end(), point_.words.begin(), point_.words.end());
    enqueue(number, Stage::kReturning);
    return true;
  }

  // Makes the moves that lead to `goal` again, and returns the operations that take effect.
  std::vector<uint32_t> replay(const Node& goal) {
    std::vector<Move> moves;
    for (const Node* node = &goal; node->parent != kNothing; node = &nodes_[node->parent]) {
      moves.push_back(node->move);
    }
    point_.record();
    point_.start(initial_);
    std::vector<SpentSets::Pool> unspent = spent_.pools();
    for (SpentSets::Pool& pool : unspent) std::reverse(pool.begin(), pool.end());
    const auto spend = [&](SpentSets::Pool& pool) {
      const auto first = std::find_if(pool.rbegin(), pool.rend(), [&](const Timed& timed) {
        return point_.is_past(chains_.before(timed));
      });
      const uint32_t op = first->op;
      pool.erase(first.base() - 1);
      return op;
    };
    for (auto move = moves.rbegin(); move != moves.rend(); ++move) {
      const uint32_t op =
          move->type == Move::Type::kUnanswered ? spend(unspent[move->op]) : op_of(*move);
      const std::optional<State> next = state_after(*move, op);
      CHECK(next.has_value(), "the model gives different results for the same state and call");
      point_.make(*move, op, *next);
    }
    return point_.recorded_order();
  }

  Machine& machine_;
  const State initial_;
  const SearchStyle style_;
  Budget& budget_;
  Timeline timeline_;
  SpentSets spent_;
  const Chains chains_;
  const Ceiling ceiling_;
  Point point_;
  const size_t width_;  // the number of words of a point
  std::vector<Node> nodes_;
  std::vector<uint64_t> words_;
  std::vector<uint32_t> buckets_;  // a hash table of the nodes, by their words
  std::vector<Entry> queue_;       // a heap
  std::vector<uint32_t> candidates_;
  std::vector<uint32_t> waiting_;
  std::vector<uint32_t> done_;
  uint32_t furthest_ = 0;        // the latest return that the search has reached
  uint32_t furthest_spent_ = 0;  // the set of spent_ with which it first got there
  uint32_t foreseen_ = 0;
  uint64_t work_ = 0;  // small steps that the budget has not been charged for yet
  bool is_at_limit_ = false;
  std::optional<Node> goal_;
};

}  // namespace

SearchResult search_order(Machine& machine, const Problem& problem, const SearchStyle& style,
                          Budget& budget) {
  if (problem.answered.empty()) return {.answer = Answer::kOk, .order = {}};
  return OrderSearch(machine, problem, style, budget).run();
}

}  // namespace tally::sim::checker
