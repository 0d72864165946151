#include "sim/checker/jepsen.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/checker/formats/jepsen_guess.h"
#include "sim/checker/formats/transaction_files.h"

namespace tally::sim {
namespace checker {
namespace {

// Turns the operations of a file into those of a model.
class JepsenConverter {
 public:
  JepsenConverter(JepsenOps& read, const ReadOptions& options, JepsenHistory& history)
      : read_(read), options_(options), history_(history) {
    for (const JepsenOp& op : read.ops) {
      // The :ok of an add usually repeats the amount. If one has another number, all give the new
      // value.
      adds_return_values_ |= op.function == "add" && op.returns_other_number();
      has_only_string_keys_ &= !op.key || op.key->kind == Datum::Kind::kString;
    }
  }

  // `kind` is nullopt for a user's model.
  void run(std::optional<ModelKind> kind, std::string_view file_name) {
    if (kind == ModelKind::kCounter) history_.counters.reserve(read_.ops.size());
    if (kind != ModelKind::kCounter) history_.calls.reserve(read_.ops.size());
    for (size_t i = 0; i < read_.ops.size() && read_.error.empty(); ++i) {
      JepsenOp& op = read_.ops[i];
      const size_t first = history_.calls.size();
      kind ? add(op, *kind) : add_users_call(op);
      for (size_t call = first; call < history_.calls.size(); ++call) {
        const std::optional<std::string> error = call_error(history_.calls[call], *history_.model);
        if (error) read_.fail(op.invoked.line, *error);
      }
      history_.source.lines.resize(history_.calls.size() + history_.counters.size(),
                                   {op.invoked.line, op.completed.value_or(op.invoked).line});
    }
    if (kind == ModelKind::kUnorderedQueue && read_.error.empty()) add_losses();
    history_.time_unit = read_.unit;
    history_.format = read_.format;
    history_.passed_over = std::move(read_.passed_over);
    history_.source.client_names = std::move(read_.process_names);
    if (kind) state_assumptions(*kind);
    if (read_.error.empty()) return;
    history_.error = fmt::format("{}:{}: {}", file_name, read_.error_line, read_.error);
  }

 private:
  using Outcome = JepsenOp::Outcome;

  // An unordered queue. The maps are by Call::key, and have only calls with an answer.
  struct Queue {
    std::map<std::string, std::vector<int64_t>> enqueue_times;
    std::map<std::string, int64_t> dequeue_counts;
    uint64_t unseen_count = 0;  // of elements that calls without an answer can have taken
    const JepsenOp* last_drain = nullptr;
  };

  void add(JepsenOp& op, ModelKind kind) {
    switch (kind) {
      case ModelKind::kCounter: return add_counter_op(op);
      case ModelKind::kRegister:
      case ModelKind::kKv: return add_cell_call(op, kind == ModelKind::kKv);
      case ModelKind::kMutex: return add_mutex_call(op);
      case ModelKind::kSet: return add_set_call(op);
      case ModelKind::kQueue: return add_queue_calls(op);
      case ModelKind::kUnorderedQueue: return add_unordered_calls(op);
      case ModelKind::kListAppend: return;
    }
  }

  void refuse(const JepsenOp& op, const Datum& value, std::string_view rule) {
    read_.fail(&value == &op.output ? op.completed->line : op.invoked.line,
               fmt::format("{}, not {}", rule, excerpt(value.canonical())));
  }

  // Strings lose their quotes, unless "1" could then be taken for 1.
  std::string key_of(const JepsenOp& op) const {
    return !op.key ? "" : has_only_string_keys_ ? op.key->text : op.key->canonical();
  }

  // Fills in what does not depend on the model.
  Call& add_call(const JepsenOp& op) {
    Call call{.client = op.process,
              .key = key_of(op),
              .function = op.function,
              .status = op.status(),
              .invoke_time = op.invoked.time};
    if (op.completed) call.return_time = op.completed->time;
    return history_.calls.emplace_back(std::move(call));
  }

  // Some clients record the database's reply in place of the value.
  static bool is_receipt(const Datum& value) {
    if (value.is_name()) return value.text == "ok" || value.text == "OK";
    return value.is_atom("true") || value.is_atom("false");
  }

  // Returns what a change has written. A client may choose that after the invocation, so the :ok
  // counts, as in Knossos. The value of an :info is often its error, such as :timed-out.
  Datum& argument_of(JepsenOp& op) {
    if (op.output.is_nil()) return op.input;
    if (!op.is_ok()) {
      return op.input.is_nil() && op.output.kind != Datum::Kind::kKeyword ? op.output : op.input;
    }
    if (op.output == op.input) return op.output;
    if (is_receipt(op.output) && !op.input.is_nil() && !is_receipt(op.input) &&
        op.function != "cas") {
      if (op.output.is_atom("false")) refuse(op, op.output, "what did not happen is a :fail");
      ++receipt_count_;
      return op.input;
    }
    ++completed_value_count_;
    return op.output;
  }

  void add_users_call(const JepsenOp& op) {
    Call& call = add_call(op);
    if (op.input.kind == Datum::Kind::kList) {
      for (const Datum& item : op.input.items) call.arguments.push_back(item.canonical());
    } else if (!op.input.is_nil()) {
      call.arguments.push_back(op.input.canonical());
    }
    if (op.is_ok()) call.result = op.output.canonical();
  }

  static std::string cell_text(Datum& value, bool is_map) {
    const bool is_text = value.is_nil() || value.kind == Datum::Kind::kString;
    return is_map && is_text ? std::move(value.text) : value.canonical();
  }

  void add_cell_call(JepsenOp& op, bool is_map) {
    Call& call = add_call(op);
    if (op.function == "cas") return fill_cas(op, is_map, call);
    if (!op.is_read()) {
      Datum& value = argument_of(op);
      if (op.function == "append" && is_map && value.kind != Datum::Kind::kString) {
        return refuse(op, value, "the :value of an append is a string");
      }
      call.arguments.push_back(cell_text(value, is_map));
    } else if (op.is_ok() && op.output.is_nil() && options_.ignores_nil_reads) {
      call.status = Call::Status::kUnknown;
      ++ignored_read_count_;
    } else if (op.is_ok()) {
      has_nil_reads_ |= op.output.is_nil();
      call.result = cell_text(op.output, is_map);
    }
  }

  void fill_cas(JepsenOp& op, bool is_map, Call& call) {
    if (op.is_ok()) call.result = "true";
    if (op.outcome == Outcome::kFail) {
      const bool is_stated = op.reason == JepsenOp::Reason::kPrecondition;
      const bool is_bare = op.reason == JepsenOp::Reason::kNone;
      const bool is_false = (is_stated && options_.failed_cas != FailedCas::kNothing) ||
                            (is_bare && options_.failed_cas == FailedCas::kMismatch);
      if (is_false && op.output == op.input) call.result = "false";
      ++(call.result ? false_cas_count_ : void_cas_count_);
    }
    if (call.result) call.status = Call::Status::kOk;
    Datum& pair = op.output.is_atom("true") ? op.input : argument_of(op);
    if (call.status == Call::Status::kFailed && pair.is_nil()) {
      call.arguments = {"nil", "nil"};
    } else if (!pair.is_pair()) {
      refuse(op, pair,
             op.output.is_atom("false")
                 ? "a cas that did not happen is a :fail; the :value of its :ok is [old new]"
                 : "the :value of a cas is [old new]");
    }
    for (Datum& item : pair.items) call.arguments.push_back(cell_text(item, is_map));
  }

  void add_mutex_call(const JepsenOp& op) {
    Call& call = add_call(op);
    if (!op.input.is_nil()) ++ignored_value_count_;
    if (op.function == "lock") call.function = "acquire";
    if (op.function == "unlock") call.function = "release";
    if (!op.is_ok()) return;
    call.result = "true";
    if (op.output.is_atom("false")) refuse(op, op.output, "what did not happen is a :fail");
  }

  // The elements of sets and queues are words.
  static std::string word_of(const Datum& element) {
    std::string word;
    for (const char c : element.canonical()) {
      c == ' ' ? word += ',' : c == ',' ? word += "\\," : word += c;
    }
    return word;
  }

  void add_set_call(JepsenOp& op) {
    Call& call = add_call(op);
    if (op.function == "write" || op.function == "put" || op.function == "append")
      call.function = "add";
    if (!op.is_read()) return call.arguments.push_back(word_of(argument_of(op)));
    call.function = "read";
    if (!op.is_ok()) return;
    if (!op.output.is_collection() && !op.output.is_nil()) {
      return refuse(op, op.output, "a read of a set gives a set or a list");
    }
    std::set<std::string> words;
    for (const Datum& element : op.output.items) words.insert(word_of(element));
    call.result = fmt::to_string(fmt::join(words, " "));
    op.output = {};
  }

  void add_queue_calls(JepsenOp& op) {
    if (op.function == "drain" && op.outcome != Outcome::kFail) return add_drain(op);
    Call& call = add_call(op);
    if (op.function == "drain") call.function = "dequeue";
    if (op.function != "enqueue") {
      if (op.is_ok()) call.result = word_of(op.output);
      return;
    }
    const Datum& element = argument_of(op);
    const bool is_unchosen = element.is_nil() && op.outcome == Outcome::kFail;
    call.arguments.push_back(is_unchosen ? "?" : word_of(element));
  }

  // A drain dequeues until it finds the queue empty.
  void add_drain(JepsenOp& op) {
    if (!op.is_ok()) {
      return read_.fail(op.invoked.line,
                        "a drain without an answer may have taken any number of "
                        "elements; give --model unordered-queue");
    }
    if (op.output.kind != Datum::Kind::kList && !op.output.is_nil()) {
      return refuse(op, op.output, "a drain gives a list");
    }
    op.output.items.emplace_back();
    for (const Datum& element : op.output.items) {
      Call& call = add_call(op);
      call.function = "dequeue";
      call.result = word_of(element);
      call.is_continuation = &element != op.output.items.data();
    }
  }

  // Each element gets a queue of its own, so a dequeue that names none says nothing.
  void add_unordered_calls(JepsenOp& op) {
    Queue& queue = queues_[key_of(op)];
    if (op.function != "enqueue" && op.status() == Call::Status::kUnknown)
      queue.unseen_count += op.function == "drain" ? read_.ops.size() : 1;
    if (op.function == "drain" && op.is_ok()) queue.last_drain = &op;
    if (op.function == "drain" && !op.is_ok()) op.outcome = Outcome::kFail;
    if (op.function == "drain" && op.output.is_collection()) op.output.kind = Datum::Kind::kList;
    const size_t first = history_.calls.size();
    add_queue_calls(op);
    for (Call& call : std::span(history_.calls).subspan(first)) {
      if (call.arguments.empty() && call.result.value_or("nil") == "nil") {
        call.status = Call::Status::kFailed;
        call.result.reset();
        continue;
      }
      call.key += (op.key ? " " : "") + (call.result ? *call.result : call.arguments[0]);
      if (call.status != Call::Status::kOk) continue;
      if (call.result) {
        ++queue.dequeue_counts[call.key];
      } else {
        queue.enqueue_times[call.key].push_back(*call.return_time);
      }
    }
  }

  // The last drain has found the queues of all elements empty. This matters only for those that
  // nobody has got, and proves a loss only if the unanswered dequeues cannot have taken them all.
  void add_losses() {
    for (auto& [name, queue] : queues_) {
      if (queue.last_drain == nullptr) continue;
      const JepsenOp& drain = *queue.last_drain;
      std::vector<std::string> keys;
      uint64_t missing_count = 0;
      for (const auto& [key, times] : queue.enqueue_times) {
        const auto is_earlier = [&](int64_t time) { return time <= drain.invoked.time; };
        const int64_t count = std::ranges::count_if(times, is_earlier) - queue.dequeue_counts[key];
        if (count <= 0) continue;
        keys.push_back(key);
        missing_count += static_cast<uint64_t>(count);
      }
      if (missing_count <= queue.unseen_count) continue;
      for (const std::string& key : keys) {
        Call& call = add_call(drain);
        call.key = key;
        call.function = "dequeue";
        call.result = "nil";
        history_.source.lines.push_back({drain.invoked.line, drain.completed->line});
      }
    }
  }

  void add_counter_op(JepsenOp& op) {
    if (op.function != "add" && !op.is_read()) {
      return read_.fail(op.invoked.line,
                        fmt::format("a counter has add and read, but no {}", excerpt(op.function)));
    }
    Operation& added = history_.counters.emplace_back();
    added.client = op.process;
    added.sequence = static_cast<uint64_t>(op.invoked.event);
    added.counter = op.key ? key_of(op) : "counter";
    added.status = op.is_ok()                     ? Operation::Status::kOk
                   : op.outcome == Outcome::kFail ? Operation::Status::kFailed
                                                  : Operation::Status::kUnknown;
    added.invoke_ns = op.invoked.time;
    if (op.completed) added.return_ns = op.completed->time;
    constexpr std::string_view kRule = "a counter holds integers of 64 bits";
    if (op.is_read()) {
      added.kind = Operation::Kind::kGet;
    } else {
      const Datum& amount = op.input.is_nil() ? argument_of(op) : op.input;
      if (!amount.integer() && op.outcome != Outcome::kFail) return refuse(op, amount, kRule);
      added.delta = amount.integer().value_or(0);
    }
    if (!op.is_ok()) return;
    // A database answers nil for a counter that it has not created yet.
    const bool is_number = op.output.is_nil() || op.output.integer();
    if (op.is_read() ? !is_number : op.output.is_atom("false")) return refuse(op, op.output, kRule);
    added.has_value =
        op.is_read() || (adds_return_values_ && op.input.integer() && op.output.integer());
    if (added.has_value) added.value = op.output.integer().value_or(0);
  }

  ReadOptions& offer(std::string advice) {
    history_.other_readings.push_back({.options = options_, .advice = std::move(advice)});
    return history_.other_readings.back().options;
  }

  void state_assumptions(ModelKind kind) {
    const auto state = [&](uint64_t count, std::string_view noun, std::string_view meaning) {
      if (count > 0)
        history_.meanings.push_back(fmt::format("{} {}", counted(count, noun), meaning));
    };
    state(completed_value_count_, "change", "wrote the value of the :ok, not that of the :invoke");
    state(ignored_value_count_, "operation",
          "had a :value that was ignored; a lock's name goes in :key");
    state(receipt_count_, "change", "wrote the value of the :invoke, which the :ok only confirms");
    state(ignored_read_count_, "read", "of nil counted as unanswered (--ignore-nil-reads)");
    state(void_cas_count_, "failed cas operation", "said nothing about the value (--failed-cas)");
    state(false_cas_count_, "failed cas operation", "found another value (--failed-cas)");
    if (kind == ModelKind::kCounter && adds_return_values_) {
      history_.meanings.emplace_back("the :ok of an add has the new value, not the amount");
    }
    if (kind == ModelKind::kUnorderedQueue) {
      history_.key_origin = "the elements";
      history_.meanings.emplace_back(
          "a dequeue may miss elements, so only a drain can show that one is lost");
    }
    if (false_cas_count_ > 0) {
      offer("With --failed-cas nothing, the history is ok. Knossos reads it that way.").failed_cas =
          FailedCas::kNothing;
    }
    if (has_nil_reads_ && kind == ModelKind::kRegister) {
      offer("Only reads of nil are wrong. Knossos ignores them, and so does --ignore-nil-reads.")
          .ignores_nil_reads = true;
    }
    if (kind == ModelKind::kQueue) {
      offer(
          "No element is invented, delivered twice or missed by the last drain. If the queue "
          "promises no more, give --model unordered-queue.")
          .kind = ModelKind::kUnorderedQueue;
    }
  }

  JepsenOps& read_;
  const ReadOptions options_;
  JepsenHistory& history_;
  std::map<std::string, Queue> queues_;
  bool adds_return_values_ = false;
  bool has_only_string_keys_ = true;
  bool has_nil_reads_ = false;
  uint64_t completed_value_count_ = 0;
  uint64_t ignored_value_count_ = 0;
  uint64_t receipt_count_ = 0;
  uint64_t ignored_read_count_ = 0;
  uint64_t void_cas_count_ = 0;
  uint64_t false_cas_count_ = 0;
};

const SequentialModel* model_of_kind(ModelKind kind) {
  switch (kind) {
    case ModelKind::kCounter:
    case ModelKind::kListAppend: return nullptr;
    case ModelKind::kRegister: return &register_model();
    case ModelKind::kKv: return &kv_model();
    case ModelKind::kMutex: return &mutex_model();
    case ModelKind::kSet: return &set_model();
    case ModelKind::kQueue:
    case ModelKind::kUnorderedQueue: return &queue_model();
  }
  return nullptr;
}

}  // namespace
}  // namespace checker

std::optional<ModelKind> model_named(std::string_view name) {
  const auto found = std::ranges::find(kModelNames, name);
  if (found == kModelNames.end()) return std::nullopt;
  return static_cast<ModelKind>(found - kModelNames.begin());
}

JepsenHistory read_jepsen(std::string_view text, std::string_view file_name,
                          const ReadOptions& options, const JepsenProgress& on_progress) {
  if (options.kind == ModelKind::kListAppend)
    return read_transactions(text, file_name, on_progress);
  checker::JepsenOps read = checker::read_jepsen_ops(text, on_progress);
  if (read.transaction_line != 0) {
    read.error_line = read.transaction_line;
    read.error =
        "this is a transaction. If it appends to lists, give --model list-append; otherwise use "
        "Elle "
        "(elle-cli also checks banks)";
  }
  JepsenHistory history;
  separate_keys(read, options, history);
  history.kind = options.kind ? *options.kind : guess_model(read, options);
  history.model = checker::model_of_kind(history.kind);
  checker::JepsenConverter(read, options, history).run(history.kind, file_name);
  return history;
}

JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           std::optional<ModelKind> kind, const JepsenProgress& on_progress) {
  return read_jepsen(text, file_name, {.kind = kind}, on_progress);
}

JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           const SequentialModel& model) {
  checker::JepsenOps read = checker::read_jepsen_ops(text, {});
  JepsenHistory history;
  history.model = &model;
  checker::JepsenConverter(read, {}, history).run(std::nullopt, file_name);
  return history;
}

}  // namespace tally::sim
