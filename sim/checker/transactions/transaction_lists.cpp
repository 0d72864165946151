// Infers the dependencies between transactions, one list after the other.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <unordered_map>
#include <utility>

#include "sim/checker/transactions/transaction_graph.h"

namespace tally::sim::checker {
namespace {

class ListInference {
 public:
  ListInference(const TransactionHistory& history, const CheckOptions& options,
                IsolationResult& result)
      : history_(history), options_(options), result_(result) {}

  TransactionGraph run() {
    for (uint32_t node = 0; node < history_.all.size() && !result_.repeater; ++node) add(node);
    if (result_.repeater) return {};
    // Any list may show that a transaction without an answer has committed.
    for (List& list : lists_) find_order(list);
    const Isolation base = without_sessions(options_.isolation);
    for (const List& list : lists_) {
      if (base != Isolation::kReadCommitted) find_lost_update(list);
      if (list.has_order) add_dependencies(list);
    }
    if (base == Isolation::kStrictSerializable) add_order_of_clients(Dependency::kRealTime);
    if (base != options_.isolation) add_order_of_clients(Dependency::kSession);
    return std::move(graph_);
  }

 private:
  static constexpr uint32_t kNoAppend = UINT32_MAX;

  struct Append : Access {
    bool is_first = true;  // of its transaction in this list
    bool is_last = true;
    uint32_t seen_by = 0;  // the last call of appends_in() that has met it
  };
  struct Read : Access {
    bool follows_append = false;  // of its transaction to this list
    bool precedes_append = false;
  };
  struct List {
    std::string name;
    std::vector<Append> appends = {};
    std::vector<Read> reads = {};
    std::vector<uint32_t> order = {};  // the longest read, as positions in `appends`
    bool has_order = true;
  };

  const Transaction::Step& step_at(Access at) const { return history_.all[at.node].steps[at.step]; }
  std::string item_at(Access at) const { return history_.words.text_of(step_at(at).item); }
  bool has_failed(Access at) const { return history_.all[at.node].status == Call::Status::kFailed; }
  static uint64_t pair_of(uint32_t key, uint32_t item) { return uint64_t{key} << 32 | item; }
  uint32_t append_of(uint32_t key, uint32_t item) const {
    const auto found = append_numbers_.find(pair_of(key, item));
    return found == append_numbers_.end() ? kNoAppend : found->second;
  }

  // In `summary`, {0} is the name of the second transaction.
  template <class... Words>
  void find(const char* name, Access first, Access second, const char* summary,
            const Words&... words) {
    if (std::ranges::count(result_.anomalies, name, &Anomaly::name) > 0) return;
    const bool has_two = first.node != second.node;
    result_.anomalies.push_back(
        {name, fmt::format(fmt::runtime(summary), has_two ? "T2" : "T1", words...), {first.node}});
    if (has_two) result_.anomalies.back().transactions.push_back(second.node);
  }

  void add(uint32_t node) {
    const Transaction& one = history_.all[node];
    const int64_t error = options_.max_clock_error_ns;
    graph_.spans.push_back(
        {std::max(one.invoke_time, INT64_MIN + error) - error,
         one.is_ok() ? std::min(one.return_time, INT64_MAX - error) + error : INT64_MAX});
    is_committed_.push_back(one.is_ok());
    for (Access at{node, 0}; at.step < one.steps.size(); ++at.step) {
      const Transaction::Step& step = one.steps[at.step];
      const auto [number, is_new] = list_numbers_.try_emplace(step.key, lists_.size());
      if (is_new) lists_.push_back({history_.words.text_of(step.key)});
      List& list = lists_[number->second];
      if (step.is_append) add_append(list, at);
      if (!step.is_append && one.is_ok()) add_read(list, at);
    }
  }

  void add_append(List& list, Access at) {
    const auto number = static_cast<uint32_t>(list.appends.size());
    const auto [known, is_new] =
        append_numbers_.try_emplace(pair_of(step_at(at).key, step_at(at).item), number);
    // A client may try a failed transaction again.
    if (!is_new && !has_failed(at) &&
        !has_failed(list.appends[std::exchange(known->second, number)]))
      result_.repeater = at.node;
    const bool is_first = number == 0 || list.appends.back().node != at.node;
    if (!is_first) list.appends.back().is_last = false;
    list.appends.push_back({at, is_first});
    for (size_t i = list.reads.size(); is_first && i-- > 0 && list.reads[i].node == at.node;)
      list.reads[i].precedes_append = true;
  }

  void add_read(List& list, Access at) {
    const std::vector<uint32_t>& items = step_at(at).list;
    auto item = items.rbegin();
    for (size_t i = list.appends.size(); i-- > 0 && list.appends[i].node == at.node; ++item) {
      if (item != items.rend() && *item == step_at(list.appends[i]).item) continue;
      return find("internal", at, at,
                  "T1 appended {1} to the list {2}, and then read {3}, which does not end with its "
                  "appends",
                  item_at(list.appends[i]), list.name, history_.list_text(items));
    }
    list.reads.push_back({at, item != items.rbegin()});
  }

  // Checks that each item has been appended, once and after the earlier ones of its transaction.
  std::vector<uint32_t> appends_in(List& list, const Read& read) {
    std::vector<uint32_t> order;
    ++visit_count_;
    for (const uint32_t item : step_at(read).list) {
      const auto refute = [&](const char* name, Access other, const char* summary) {
        list.has_order = false;
        find(name, read, other, summary, history_.words.text_of(item), list.name);
      };
      const uint32_t number = order.emplace_back(append_of(step_at(read).key, item));
      if (number == kNoAppend) {
        refute("garbage read", read, "T1 read {1} in the list {2}, but nobody has appended that");
        continue;
      }
      Append& append = list.appends[number];
      if (has_failed(append)) {
        refute("G1a", append, "T1 read the {1} that {0} appended to the list {2}, but {0} failed");
        continue;
      }
      if (std::exchange(append.seen_by, visit_count_) == visit_count_) {
        refute("duplicate elements", append, "T1 read {0}'s {1} twice in the list {2}");
      } else if (!append.is_first && list.appends[number - 1].seen_by != visit_count_) {
        refute("incompatible order", append,
               "T1 read {0}'s {1} in the list {2}, but not behind what {0} had appended before");
      }
      if (!is_committed_[append.node]) ++result_.unknown_used_count;
      is_committed_[append.node] = true;
    }
    return order;
  }

  void find_order(List& list) {
    if (list.reads.empty()) return;
    const Read& longest = *std::ranges::max_element(
        list.reads, {}, [&](const Read& read) { return step_at(read).list.size(); });
    const std::vector<uint32_t>& all = step_at(longest).list;
    list.order = appends_in(list, longest);
    for (const Read& read : list.reads) {
      const std::vector<uint32_t>& items = step_at(read).list;
      const auto [own, other] = std::ranges::mismatch(items, all);
      if (own == items.end()) {
        check_writers(list, read, std::span(list.order).first(items.size()));
        continue;
      }
      check_writers(list, read, appends_in(list, read));
      list.has_order = false;
      find("incompatible order", read, longest,
           "the list {1} begins with {2} for T1, and with {3} for {0}", list.name,
           history_.list_text({items.begin(), own + 1}),
           history_.list_text({all.begin(), other + 1}));
    }
  }

  void check_writers(const List& list, const Read& read, std::span<const uint32_t> numbers) {
    for (const uint32_t& number : numbers) {
      if (number == kNoAppend) continue;
      const Append& append = list.appends[number];
      if (append.node == read.node && append.step > read.step) {
        find("future read", read, read, "T1 read {1} in the list {2} before it appended that",
             item_at(append), list.name);
      } else if (append.node != read.node && &number == &numbers.back() && !append.is_last) {
        find("G1b", read, append,
             "T1 read the list {1} up to {0}'s {2}, but {0} went on to append {3}", list.name,
             item_at(append), item_at(list.appends[number + 1]));
      }
    }
  }

  void find_lost_update(const List& list) {
    const auto is_less = [&](Access a, Access b) { return step_at(a).list < step_at(b).list; };
    std::set<Access, decltype(is_less)> updates(is_less);
    for (const Read& read : list.reads) {
      if (!read.precedes_append) continue;
      const Access first = *updates.insert(read).first;
      if (first.node == read.node) continue;
      return find("lost update", first, read,
                  "T1 and {0} both read the list {1} as {2}, and both appended to it", list.name,
                  history_.list_text(step_at(read).list));
    }
  }

  void depend(Dependency::Kind kind, Access from, Access to) {
    if (from.node != to.node) graph_.dependencies.push_back({kind, from, to});
  }

  // Committed appends that no read shows come after all others, in any order.
  std::vector<Access> unseen_appends_of(const List& list) {
    std::vector<Access> unseen;
    for (const Append& append : list.appends) {
      if (append.seen_by != 0 || !is_committed_[append.node]) continue;
      ++result_.unseen_append_count;
      if (unseen.empty() || unseen.back().node != append.node) unseen.push_back(append);
    }
    return unseen;
  }

  void add_dependencies(const List& list) {
    const auto append_at = [&](size_t place) { return list.appends[list.order[place]]; };
    const size_t size = list.order.size();
    for (size_t i = 1; i < size; ++i)
      depend(Dependency::kWriteWrite, append_at(i - 1), append_at(i));
    std::vector<Access> unseen = unseen_appends_of(list);
    if (unseen.size() > 1) graph_.unseen_appends.push_back(unseen);
    for (const Access append : unseen) {
      if (size > 0) depend(Dependency::kUnseenWrite, append_at(size - 1), append);
    }
    std::vector<Access> last_readers;
    std::vector<Access> last_updaters;
    for (const Read& read : list.reads) {
      // The order of the appends says all about it.
      if (read.follows_append) continue;
      const size_t seen = step_at(read).list.size();
      if (seen > 0) depend(Dependency::kWriteRead, append_at(seen - 1), read);
      // That is G1b, and needs no second name.
      if (seen > 0 && !append_at(seen - 1).is_last) continue;
      if (seen < size) depend(Dependency::kReadWrite, read, append_at(seen));
      if (seen == size) (read.precedes_append ? last_updaters : last_readers).push_back(read);
    }
    add_hub(last_readers, unseen);
    // Nobody comes before itself, and two of these are a lost update anyway.
    std::erase_if(unseen, [&](Access append) {
      return std::ranges::binary_search(last_updaters, append.node, {}, &Access::node);
    });
    add_hub(last_updaters, unseen);
  }

  void add_hub(const std::vector<Access>& reads, const std::vector<Access>& appends) {
    if (reads.empty() || appends.empty()) return;
    const Access hub{static_cast<uint32_t>(graph_.spans.size())};
    graph_.spans.emplace_back();
    for (const Access read : reads) depend(Dependency::kReadWrite, read, hub);
    for (const Access append : appends) depend(Dependency::kFromHub, hub, append);
  }

  // It holds even where the times are equal, or too inexact to show it. A transaction without an
  // answer may commit at any later time, so it comes before no other.
  void add_order_of_clients(Dependency::Kind kind) {
    std::map<uint64_t, uint32_t> last_nodes;
    for (uint32_t node = 0; node < history_.all.size(); ++node) {
      const Transaction& one = history_.all[node];
      const auto last = last_nodes.find(one.client);
      if (last != last_nodes.end() && (kind == Dependency::kSession ||
                                       graph_.spans[last->second].end >= graph_.spans[node].begin))
        depend(kind, {last->second}, {node});
      if (one.is_ok()) last_nodes[one.client] = node;
    }
  }

  const TransactionHistory& history_;
  const CheckOptions& options_;
  IsolationResult& result_;
  std::vector<List> lists_;
  std::unordered_map<uint32_t, size_t> list_numbers_;      // by key
  std::unordered_map<uint64_t, uint32_t> append_numbers_;  // in their lists, by key and item
  std::vector<bool> is_committed_;
  uint32_t visit_count_ = 0;
  TransactionGraph graph_;
};

}  // namespace

TransactionGraph infer_dependencies(const TransactionHistory& history, const CheckOptions& options,
                                    IsolationResult& result) {
  return ListInference(history, options, result).run();
}

}  // namespace tally::sim::checker
