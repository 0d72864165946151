#include "sim/checker/order_search.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "sim/checker/order_parts.h"

namespace tally::sim::checker {
namespace {

using State = Machine::State;

// How many returns a narrow search goes back, and how many ways to one point it keeps.
constexpr uint64_t kNarrowReach = 48;
constexpr size_t kNarrowWays = 3;

// One way to go on from a point of the search.
struct Move {
  enum class Type : uint8_t { kAnswered, kUnanswered, kSkip };
  Type type = Type::kSkip;
  uint32_t op = 0;  // kUnanswered: the machine's operation. Otherwise: a position on the timeline
};

// A point of the search, and the rules for moving it. All of it is in `words`, so that it can be
// stored and compared as a whole.
class Point {
 public:
  Point(Machine& machine, Timeline& timeline)
      : words(2 + 2 * ((timeline.slots().size() + 63) / 64)),
        machine_(machine),
        timeline_(timeline) {}

  uint32_t position() const { return static_cast<uint32_t>(words[0] >> 1); }
  // True if the last move was a blind operation that could have waited, and no read has seen it.
  bool is_early() const { return (words[0] & 1) != 0; }
  State state() const { return words[1]; }
  bool is_done(uint32_t op) const { return has(op, kDone); }
  bool is_hidden(uint32_t op) const { return has(op, kHidden); }
  const Machine::Traits& traits(uint32_t op) const { return machine_.traits[timeline_.at(op).op]; }

  void start(State initial) {
    std::fill(words.begin(), words.end(), 0);
    words[1] = initial;
    timeline_.seek(0);
    take_reads(timeline_.slots());
    advance();
  }

  // REQUIRES: the timeline is at position(), and `next` is the state after the move.
  void make(Move move, State next) {
    words[0] &= ~uint64_t{1};
    words[1] = next;
    if (move.type != Move::Type::kUnanswered) {
      set(move.op, kDone, true);
      set(move.op, kHidden, false);
    }
    if (move.type == Move::Type::kSkip) {
      if (recording_) skipped_.emplace_back(hidden_at_[move.op], timeline_.at(move.op).op);
      advance();
      return;
    }
    const bool is_answered = move.type == Move::Type::kAnswered;
    const uint32_t op = is_answered ? timeline_.at(move.op).op : move.op;
    if (machine_.traits[op].overwrites) hide_blind();
    if (recording_) order_.push_back(op);
    const bool is_seen = take_reads(timeline_.slots());
    const bool has_advanced = advance();
    if (!is_seen && !has_advanced && (!is_answered || machine_.traits[op].is_blind)) words[0] |= 1;
  }

  // From now on, remembers the operations that take effect.
  void record() {
    recording_ = true;
    hidden_at_.resize(timeline_.size());
  }
  std::vector<uint32_t> recorded_order() {
    std::sort(skipped_.begin(), skipped_.end());
    std::vector<uint32_t> all;
    auto skipped = skipped_.begin();
    for (uint32_t i = 0; i < order_.size(); ++i) {
      for (; skipped != skipped_.end() && skipped->first == i; ++skipped) {
        all.push_back(skipped->second);
      }
      all.push_back(order_[i]);
    }
    return all;
  }

  std::vector<uint64_t> words;

 private:
  enum Mark : uint8_t { kDone, kHidden };

  bool has(uint32_t op, Mark mark) const {
    const uint32_t slot = timeline_.slot_of(op);
    return (words[2 + slot / 64 * 2 + mark] >> (slot % 64) & 1) != 0;
  }
  void set(uint32_t op, Mark mark, bool value) {
    const uint32_t slot = timeline_.slot_of(op);
    uint64_t& word = words[2 + slot / 64 * 2 + mark];
    word = (word & ~(uint64_t{1} << (slot % 64))) | (uint64_t{value} << (slot % 64));
  }

  void hide_blind() {
    for (const uint32_t op : timeline_.slots()) {
      if (op == kNothing || !traits(op).is_blind || is_done(op)) continue;
      set(op, kHidden, true);
      if (recording_) hidden_at_[op] = static_cast<uint32_t>(order_.size());
    }
  }

  bool take_reads(std::span<const uint32_t> ops) {
    bool has_taken = false;
    for (const uint32_t op : ops) {
      if (op == kNothing || !traits(op).is_read || is_done(op)) continue;
      if (!machine_.step(state(), timeline_.at(op).op, true)) continue;
      set(op, kDone, true);
      if (recording_) order_.push_back(timeline_.at(op).op);
      has_taken = true;
    }
    return has_taken;
  }

  // Passes the returns of operations that have taken effect.
  bool advance() {
    const uint32_t before = position();
    while (position() < timeline_.size() && is_done(position())) {
      set(position(), kDone, false);
      words[0] += 2;
      timeline_.seek(position());
      take_reads(timeline_.opened_at(position()));
    }
    return position() != before;
  }

  Machine& machine_;
  Timeline& timeline_;
  bool recording_ = false;
  std::vector<uint32_t> order_;
  // For each hidden operation: the place in order_ of the overwrite that hides it.
  std::vector<uint32_t> hidden_at_;
  std::vector<std::pair<uint32_t, uint32_t>> skipped_;  // such a place, and the operation
};

// A best-first search over Points.
class OrderSearch {
 public:
  OrderSearch(Machine& machine, const Problem& problem, const SearchStyle& style, Budget& budget)
      : machine_(machine),
        initial_(problem.initial),
        style_(style),
        budget_(budget),
        timeline_(problem.answered),
        spent_(machine, problem.unanswered, budget),
        point_(machine, timeline_),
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
        enqueue(entry.node, Stage::kInProgress);
        return try_returning(entry.node);
      case Stage::kInProgress:
        if (!spent_.pools().empty()) enqueue(entry.node, Stage::kUnanswered);
        return try_in_progress(entry.node);
      case Stage::kUnanswered: return try_unanswered(entry.node);
    }
  }

  void try_returning(uint32_t node) {
    const uint32_t op = point_.position();
    if (point_.is_early() && machine_.commutes && point_.traits(op).is_blind) return;
    if (!point_.traits(op).is_read) try_move(node, {Move::Type::kAnswered, op});
    if (point_.is_hidden(op) && !point_.is_early()) try_move(node, {Move::Type::kSkip, op});
  }

  void try_in_progress(uint32_t node) {
    candidates_.clear();
    for (const uint32_t op : timeline_.slots()) {
      if (op != kNothing && !point_.is_done(op) && !point_.traits(op).is_read) {
        candidates_.push_back(op);
      }
    }
    std::sort(candidates_.begin(), candidates_.end());
    // The node that is added last is visited first, so end with the operation that returns first.
    for (size_t i = candidates_.size(); i-- > 0 && candidates_[i] != point_.position();) {
      const uint32_t op = candidates_[i];
      const auto is_twin = [&](uint32_t other) {
        return point_.traits(other).is_blind &&
               point_.traits(other).kind == point_.traits(op).kind &&
               point_.is_hidden(other) == point_.is_hidden(op);
      };
      work_ += i;
      if (point_.traits(op).is_blind &&
          std::any_of(candidates_.data(), candidates_.data() + i, is_twin)) {
        continue;
      }
      try_move(node, {Move::Type::kAnswered, op});
    }
  }

  void try_unanswered(uint32_t node) {
    const int64_t deadline = timeline_.at(point_.position()).ret;
    const std::vector<uint32_t>& counts = spent_.counts(nodes_[node].spent, work_);
    for (uint32_t pool = 0; pool < counts.size(); ++pool) {
      const SpentSets::Pool& ops = spent_.pools()[pool];
      if (ops.front().invoke > deadline) break;
      ++work_;
      if (counts[pool] == ops.size() || ops[counts[pool]].invoke > deadline) continue;
      try_move(node, {Move::Type::kUnanswered, ops[counts[pool]].op}, pool);
    }
  }

  uint32_t op_of(Move move) const {
    return move.type == Move::Type::kUnanswered ? move.op : timeline_.at(move.op).op;
  }
  std::optional<State> state_after(Move move) {
    if (move.type == Move::Type::kSkip) return point_.state();
    return machine_.step(point_.state(), op_of(move), move.type == Move::Type::kAnswered);
  }

  // REQUIRES: point_ is at the node `from`. It is there again afterwards.
  void try_move(uint32_t from, Move move, uint32_t pool = kNothing) {
    const bool overwrites = machine_.traits[op_of(move)].overwrites;
    if (is_over() || (point_.is_early() && overwrites)) return;
    const std::optional<State> next = state_after(move);
    if (!next || (pool != kNothing && !overwrites && *next == point_.state())) return;
    const uint32_t position = point_.position();
    point_.make(move, *next);
    if (!point_.is_early() || is_worth_keeping()) {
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

  bool is_worth_keeping() {
    waiting_.clear();
    for (const uint32_t op : timeline_.slots()) {
      if (op == kNothing || point_.is_done(op) || point_.traits(op).is_blind) continue;
      waiting_.push_back(timeline_.at(op).op);
    }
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
    for (auto move = moves.rbegin(); move != moves.rend(); ++move) {
      const std::optional<State> next = state_after(*move);
      CHECK(next.has_value(), "the model gives different results for the same state and call");
      point_.make(*move, *next);
    }
    return point_.recorded_order();
  }

  Machine& machine_;
  const State initial_;
  const SearchStyle style_;
  Budget& budget_;
  Timeline timeline_;
  SpentSets spent_;
  Point point_;
  const size_t width_;  // the number of words of a point
  std::vector<Node> nodes_;
  std::vector<uint64_t> words_;
  std::vector<uint32_t> buckets_;  // a hash table of the nodes, by their words
  std::vector<Entry> queue_;       // a heap
  std::vector<uint32_t> candidates_;
  std::vector<uint32_t> waiting_;
  uint32_t furthest_ = 0;  // the latest return that the search has reached
  uint64_t work_ = 0;      // small steps that the budget has not been charged for yet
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
