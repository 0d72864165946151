// Names the wrong answers of registers, maps and sets. A state is a base, which a write replaces,
// and the items that were added to it since. A register has no items, and a set has only one base.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "core/user_text.h"
#include "sim/programs/models/order.h"

namespace tally::sim {
namespace {

// What an answer shows of the state.
struct View {
  size_t call;
  std::string base;
  bool is_other = false;  // the base is anything else, as a false cas shows
  std::vector<std::string> items = {};

  bool allows(const std::string& value) const { return (value == base) != is_other; }
  bool contradicts(const View& other) const {
    return other.is_other ? !is_other && base == other.base : !allows(other.base);
  }
};

class ValueNamer {
 public:
  ValueNamer(const SequentialModel& model, const std::vector<size_t>& key,
             const std::set<size_t>& refuted, CallHistory& calls, Instances& found)
      : is_set_(&model == &set_model()),
        first_base_(model.initial_state()),
        key_(key),
        refuted_(refuted),
        calls_(calls),
        found_(found) {}

  void run() {
    for (const size_t index : key_) add_write(index);
    std::vector<size_t> answered = key_;
    std::erase_if(answered, [&](size_t index) { return !calls_[index].is_answered(); });
    if (!std::ranges::all_of(key_, [&](size_t index) { return add_view(index); })) return;
    std::ranges::stable_sort(answered, {}, [&](size_t index) { return end_of(index); });
    for (const size_t index : answered) take_answer(index);
    for (const auto& [index, newer] : outdated_) name_outdated(views_.at(index), newer);
    take_out_what_is_named();
  }

 private:
  // The writes of one base or item.
  struct Written {
    std::vector<size_t> senders;
    int64_t last_shown_at = INT64_MIN;  // when the last read that shows it began
    // The rest is only for items.
    std::optional<size_t> known_by;
    std::optional<std::string> base;
    bool is_named = false;
  };

  int64_t begin_of(size_t call) const { return calls_[call].invoke_time; }
  int64_t end_of(size_t call) const { return calls_[call].return_time.value_or(INT64_MAX); }
  static bool adds(const Call& call) { return call.function == "add" || call.function == "append"; }
  static bool may_write(const Call& call) {
    return !call.arguments.empty() && call.status != Call::Status::kFailed &&
           call.result != "false";
  }
  static bool has_written(const ClientCall& call) {
    return may_write(call) && call.is_answered() && (call.function != "cas" || call.result);
  }

  // ---- Reading the calls

  void add_write(size_t index) {
    const ClientCall& call = calls_[index];
    if (!may_write(call) || (adds(call) && call.arguments.back().empty())) return;
    (adds(call) ? items_ : bases_)[call.arguments.back()].senders.push_back(index);
    lengths_.insert(call.arguments.back().size());
    done_at_[index] = call.is_answered() ? end_of(index) : INT64_MAX;
    if (!adds(call)) first_put_at_ = std::min(first_put_at_, done_at_[index]);
  }

  // Returns false if the values do not tell which writes have made them.
  bool add_view(size_t index) {
    const ClientCall& call = calls_[index];
    const bool compares = call.function == "cas";
    if (compares && !items_.empty()) return false;
    if (!call.is_answered() || !call.result || (!compares && !call.arguments.empty())) return true;
    View view{index, compares ? call.arguments[0] : call.answer(),
              compares && call.result == "false"};
    if (is_set_) view.items = words_in(std::exchange(view.base, {}));
    if (!is_set_ && !items_.empty() && !split(view)) return false;
    const auto show = [&](std::map<std::string, Written>& all, const std::string& value) {
      if (all.contains(value))
        all[value].last_shown_at = std::max(all[value].last_shown_at, begin_of(index));
    };
    for (const std::string& item : view.items) show(items_, item);
    if (!view.is_other) show(bases_, view.base);
    if (!view.is_other && (!last_read_ || begin_of(index) >= begin_of(*last_read_)))
      last_read_ = index;
    views_.emplace(index, std::move(view));
    return true;
  }

  // Takes the appended texts off the end of the base. Returns false if there are several ways.
  bool split(View& view) const {
    const std::string text = view.base;
    std::vector<int> ways(text.size() + 1);
    std::vector<size_t> item_before(text.size() + 1);  // its length, or 0 behind a base
    ways[0] = 1;
    for (size_t at = 0; at < text.size(); ++at) {
      for (const size_t length : lengths_) {
        if (ways[at] == 0 || length == 0 || at + length > text.size()) continue;
        const std::string part = text.substr(at, length);
        // A text may be both put and appended. But after a put, no append comes first any more.
        const bool is_item = items_.contains(part);
        const bool is_base = at == 0 && bases_.contains(part) &&
                             (!is_item || !senders_before(bases_.at(part), view.call).empty());
        if (is_base) ++ways[length];
        if (!is_item || (is_base && first_put_at_ < begin_of(view.call))) continue;
        ways[at + length] = std::min(2, ways[at + length] + ways[at]);
        item_before[at + length] = length;
      }
    }
    while (const size_t length = item_before[view.base.size()]) {
      view.items.push_back(view.base.substr(view.base.size() - length));
      view.base.resize(view.base.size() - length);
    }
    std::ranges::reverse(view.items);
    return ways.back() <= 1;
  }

  // ---- Comparing each answer with those before it

  void take_answer(size_t index) {
    const ClientCall& call = calls_[index];
    if (views_.contains(index)) check_view(views_.at(index));
    if (!done_at_.contains(index) || !has_written(call)) return;
    if (!adds(call)) return states_.push_back({index, call.arguments.back()});
    std::optional<size_t>& known_by = items_[call.arguments.back()].known_by;
    known_by = known_by.value_or(index);
  }

  std::vector<size_t> senders_before(const Written& written, size_t call) const {
    std::vector<size_t> senders = written.senders;
    std::erase_if(senders, [&](size_t one) { return one == call || begin_of(one) > end_of(call); });
    return senders;
  }

  void check_view(const View& view) {
    std::vector<size_t> sources;
    for (const auto& [value, written] : bases_) {
      if (!view.allows(value)) continue;
      for (const size_t sender : senders_before(written, view.call)) sources.push_back(sender);
    }
    const auto is_open = [&](size_t source) { return done_at_[source] == INT64_MAX; };
    if (refuted_.contains(view.call) &&
        (view.allows(first_base_) || !std::ranges::all_of(sources, is_open)))
      std::erase_if(sources, is_open);
    const size_t source_count = sources.size() + (view.allows(first_base_) ? 1 : 0);
    if (source_count == 0) {
      if (view.is_other) return;
      wrong_.insert(view.call);
      return name_unwritten(view.base, view.call);
    }
    check_items(view);
    int64_t based_at = INT64_MIN;  // at the latest
    for (const size_t source : sources) based_at = std::max(based_at, done_at_[source]);
    if (const View* newer = newest_against(view);
        newer != nullptr && based_at < begin_of(newer->call)) {
      wrong_.insert(view.call);
      outdated_.emplace(view.call, *newer);
      return;
    }
    if (!bases_.empty()) states_.push_back({view.call, view.base, view.is_other});
    if (source_count == 1 && !sources.empty()) {
      for (const std::string& item : view.items) {
        const std::vector<size_t>& senders = items_[item].senders;
        if (senders.size() == 1 && !items_[item].is_named)
          based_at = std::min(based_at, done_at_[senders[0]]);
      }
      done_at_[sources[0]] = based_at = std::min(based_at, end_of(view.call));
    }
    check_for_missing(view, based_at);
  }

  // Of the answers that had shown another base when the call began, the one that was asked last.
  const View* newest_against(const View& view) const {
    const View* newest = nullptr;
    for (auto one = states_.rbegin(); one != states_.rend(); ++one) {
      if (newest != nullptr && end_of(one->call) < begin_of(newest->call)) break;
      if (end_of(one->call) >= begin_of(view.call) || !view.contradicts(*one)) continue;
      if (newest == nullptr || begin_of(one->call) > begin_of(newest->call)) newest = &*one;
    }
    return newest;
  }

  void check_items(const View& view) {
    std::map<std::string, size_t> counts;
    for (const std::string& item : view.items) {
      Written& written = items_[item];
      const std::vector<size_t> senders = senders_before(written, view.call);
      if (senders.empty()) {
        written.is_named = true;
        name_unwritten(item, view.call);
      } else if (++counts[item] > (is_set_ ? 1 : senders.size())) {
        written.is_named = true;
        found_.add(wrong_answer(Harm::kAppliedTwice, name_, "has " + excerpt(item) + " twice",
                                {view.call}, senders[0]));
      } else {
        written.known_by = written.known_by.value_or(view.call);
        if (!written.base) written.base = view.base;
      }
    }
  }

  void check_for_missing(const View& view, int64_t based_at) {
    const std::set<std::string> shown(view.items.begin(), view.items.end());
    for (auto& [item, written] : items_) {
      if (!written.known_by || end_of(*written.known_by) >= begin_of(view.call) ||
          shown.contains(item))
        continue;
      const std::optional<size_t> proof = proof_of_presence(written, view, based_at);
      if (!proof) continue;
      written.is_named = true;
      const bool lasts =
          views_.at(*last_read_).base == view.base && written.last_shown_at < begin_of(*last_read_);
      name_missing(item, written, *proof, view.call, lasts);
    }
  }

  // Returns an earlier answer which shows that a known item was added to the base of `view`.
  std::optional<size_t> proof_of_presence(const Written& item, const View& view,
                                          int64_t based_at) const {
    const auto follows_base = [&](size_t sender) { return based_at < begin_of(sender); };
    if (std::ranges::all_of(item.senders, follows_base) ||
        (item.base == view.base && item.senders.size() == 1 && is_unique_base(view.base)))
      return item.known_by;
    for (const size_t sender : item.senders) {
      if (follows_base(sender) && calls_[sender].is_answered_before(calls_[view.call]))
        return sender;
    }
    return std::nullopt;
  }

  bool is_unique_base(const std::string& base) const {
    return (bases_.contains(base) ? bases_.at(base).senders.size() : 0) +
               (base == first_base_ ? 1 : 0) ==
           1;
  }

  // ---- Names

  void name_unwritten(const std::string& value, size_t read) {
    std::vector<size_t> involved;
    for (const size_t index : key_) {
      const std::vector<std::string>& arguments = calls_[index].arguments;
      if (involved.empty() && !arguments.empty() && arguments.back() == value)
        involved.push_back(index);
    }
    involved.push_back(read);
    found_.add(wrong_answer(Harm::kNeverWritten, name_,
                            "shows " + excerpt(value) + ", which no write before explains",
                            involved));
  }

  void name_outdated(const View& view, const View& newer) {
    const bool lasts =
        last_read_ && outdated_.contains(*last_read_) && view.allows(views_.at(*last_read_).base);
    name_missing(newer.is_other ? std::nullopt : std::optional(newer.base),
                 newer.is_other ? Written() : bases_[newer.base], newer.call, view.call, lasts);
  }

  // `read` lacks a write that the answer `known_by` had shown. With `lasts`, so does the last read.
  void name_missing(const std::optional<std::string>& value, const Written& written,
                    size_t known_by, size_t read, bool lasts) {
    const bool shows_again = written.last_shown_at > end_of(read);
    const bool is_sure = shows_again ? written.senders.size() == 1 : lasts;
    // If it is overwritten before the history tells, only a node that had it can be said to lose
    // it.
    const bool is_lost =
        is_sure ? !shows_again : calls_[read].node && calls_[read].node == calls_[known_by].node;
    std::optional<size_t> write;
    if (written.senders.size() == 1) write = written.senders[0];
    if (done_at_.contains(known_by)) write = known_by;
    const std::string text =
        fmt::format("lacks {}, which was {} before, {}", value ? excerpt(*value) : "a value",
                    write == known_by ? "acknowledged" : "read",
                    !is_sure  ? "and is then overwritten"
                    : is_lost ? "and never comes back"
                              : "but comes back");
    Finding finding = wrong_answer(is_lost ? Harm::kLostWrite : Harm::kStaleRead, name_, text,
                                   {known_by, read}, write);
    if (!is_sure) finding.rival = is_lost ? Harm::kStaleRead : Harm::kLostWrite;
    found_.add(std::move(finding));
  }

  void take_out_what_is_named() {
    for (const size_t index : key_) {
      ClientCall& call = calls_[index];
      // A cas without an answer may have seen a wrong value too.
      const bool is_wrong =
          wrong_.contains(index) || (!wrong_.empty() && call.function == "cas" && !call.result);
      if (is_wrong && may_write(call)) {
        call.function = first_base_.empty() ? "put" : "write";
        call.arguments.erase(call.arguments.begin());
        if (!call.result) call.status = Call::Status::kUnknown;
        call.result.reset();
      } else if (is_wrong || (adds(call) && items_[call.arguments.back()].is_named)) {
        call.status = Call::Status::kFailed;
        call.result.reset();
      } else if (views_.contains(index) && call.arguments.empty()) {
        View& view = views_.at(index);
        std::erase_if(view.items, [&](const std::string& item) { return items_[item].is_named; });
        call.result = fmt::format("{}{}", view.base, fmt::join(view.items, is_set_ ? " " : ""));
      }
    }
  }

  const bool is_set_;
  const std::string first_base_;
  const std::vector<size_t>& key_;
  const std::set<size_t>& refuted_;
  CallHistory& calls_;
  Instances& found_;
  const std::string name_ = calls_[key_.front()].key;

  std::map<std::string, Written> bases_;
  std::map<std::string, Written> items_;
  std::set<size_t> lengths_;           // of all these
  std::map<size_t, int64_t> done_at_;  // for each write, a time after which it cannot take effect
  std::map<size_t, View> views_;
  std::optional<size_t> last_read_;
  int64_t first_put_at_ = INT64_MAX;
  std::vector<View> states_;         // what the right answers show, in the order of their ends
  std::map<size_t, View> outdated_;  // for a call that has seen an old base, a newer one
  std::set<size_t> wrong_;           // those calls, and the ones whose base nobody has written
};

}  // namespace

void name_wrong_values(const SequentialModel& model, const std::vector<size_t>& key,
                       const std::set<size_t>& refuted, CallHistory& calls, Instances& found) {
  ValueNamer(model, key, refuted, calls, found).run();
}

}  // namespace tally::sim
