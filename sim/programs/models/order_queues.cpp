// Names the wrong answers of a queue.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/user_text.h"
#include "sim/programs/models/order.h"

namespace tally::sim {
namespace {

class QueueNamer {
 public:
  QueueNamer(const std::vector<size_t>& key, CallHistory& calls, Instances& found)
      : calls_(calls), found_(found), name_(calls[key.front()].key) {
    for (const size_t index : key) {
      const ClientCall& call = calls[index];
      if (call.status == Call::Status::kFailed) continue;
      if (call.function == "enqueue") {
        items_[call.arguments[0]].senders.push_back(index);
      } else {
        (call.result ? answers_ : blind_takers_).push_back(index);
      }
    }
    std::ranges::stable_sort(answers_, {}, [&](size_t index) { return calls[index].return_time; });
  }

  void run() {
    for (const size_t index : answers_) {
      if (calls_[index].answer() != "nil") take(index);
    }
    for (const size_t index : answers_) find_passed_over(index);
    // Where items are lost, nobody can tell which of two equal ones has stayed.
    for (const auto& [value, item] : items_) {
      if (!taken_out_.empty() && item.senders.size() > 1) take_out(item);
    }
    for (const auto& [index, status] : taken_out_) {
      calls_[index].status = status;
      calls_[index].result.reset();
    }
  }

 private:
  struct Item {
    std::vector<size_t> senders;
    std::vector<size_t> takers;
    bool is_missing = false;
  };

  size_t count_before(const std::vector<size_t>& some, size_t call) const {
    return static_cast<size_t>(std::ranges::count_if(
        some, [&](size_t one) { return calls_[one].can_affect(calls_[call]); }));
  }

  void take_out(const Item& item) {
    for (const size_t index : item.senders) taken_out_[index] = Call::Status::kFailed;
    for (const size_t index : item.takers) taken_out_[index] = Call::Status::kFailed;
  }

  void take(size_t dequeue) {
    const std::string text = "gives " + excerpt(calls_[dequeue].answer());
    Item& item = items_[calls_[dequeue].answer()];
    const size_t sender_count = count_before(item.senders, dequeue);
    if (sender_count == 0) {
      // It may have taken a real item, and changed it.
      blind_takers_.push_back(dequeue);
      taken_out_[dequeue] = Call::Status::kUnknown;
      return found_.add(wrong_answer(Harm::kNeverWritten, name_,
                                     text + ", which no write before explains", {dequeue}));
    }
    item.takers.push_back(dequeue);
    if (item.takers.size() <= sender_count) return;
    take_out(item);
    found_.add(wrong_answer(Harm::kAppliedTwice, name_, text + " twice", {item.takers[0], dequeue},
                            item.senders[0]));
  }

  // Looks for items that should have come out before this answer.
  void find_passed_over(size_t dequeue) {
    const ClientCall& call = calls_[dequeue];
    if (taken_out_.contains(dequeue)) return;
    const std::vector<size_t>& later = items_[call.answer()].senders;
    const size_t blind_count = count_before(blind_takers_, dequeue);
    for (auto& [value, item] : items_) {
      if (item.is_missing || item.senders.size() != 1) continue;
      const size_t sender = item.senders[0];
      const auto is_behind = [&](size_t one) {
        return calls_[sender].is_answered_before(calls_[one]);
      };
      if (!is_behind(dequeue) || !std::ranges::all_of(later, is_behind)) continue;
      const auto name = [&, shown = &value](Harm anomaly, const char* fate) {
        found_.add(wrong_answer(
            anomaly, name_,
            fmt::format("lacks {}, which was acknowledged before, {}", excerpt(*shown), fate),
            {dequeue}, sender));
      };
      if (item.takers.empty()) {
        item.is_missing = true;
        take_out(item);
        if (blindly_taken_count_ < blind_count) {
          ++blindly_taken_count_;
        } else {
          name(Harm::kLostWrite, blind_count == 0
                                     ? "and never comes back"
                                     : "and more are gone than unanswered requests can have taken");
        }
      } else if (later.empty() && count_before(item.takers, dequeue) == 0) {
        taken_out_[dequeue] = Call::Status::kFailed;
        name(Harm::kStaleRead, "but comes back");
      }
    }
  }

  CallHistory& calls_;
  Instances& found_;
  const std::string name_;
  std::map<std::string, Item> items_;
  std::vector<size_t> answers_;       // the dequeues, in the order of their ends
  std::vector<size_t> blind_takers_;  // those that may have taken any item
  size_t blindly_taken_count_ = 0;
  std::map<size_t, Call::Status> taken_out_;
};

}  // namespace

void name_wrong_items(const std::vector<size_t>& key, CallHistory& calls, Instances& found) {
  QueueNamer(key, calls, found).run();
}

}  // namespace tally::sim
