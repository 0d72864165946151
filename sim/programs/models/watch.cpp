// The model "watch", and logs with watches (docs/checkers/watches.md).
#include <fmt/format.h>

#include <deque>
#include <set>

#include "sim/programs/models/watch_judge.h"
#include "sim/programs/models/watches.h"

namespace tally::sim {
namespace {

class WatchModel final : public ClusterModel {
 public:
  WatchModel(const ModelOptions& chosen, Streams streams, std::vector<Oracle> oracles)
      : ClusterModel(
            chosen, {.oracles = std::move(oracles), .weighs_reads = true, .explains_stalls = true}),
        streams_(streams) {}

  FieldError error() const override {
    if (options().clients == ModelOptions::Clients::kFree) return free_clients_error();
    FieldError found = operations_error({row().reader, writer(), "watch"}, row().commands);
    if (!found.reason.empty() || options().clients != ModelOptions::Clients::kBuiltIn) return found;
    return {"model", "the built-in client has no watches; give `clients` a command in `run`"};
  }

  Requests requests() const override {
    return requests_from(watch_templates(streams_, row(), operations()));
  }

  // The watches are not polled, so they fall behind by the whole load.
  BulkRequests bulk_requests() const override {
    const bool has_logs = streams_ == Streams::kLogs;
    return {row().plain_command, watch_request(has_logs ? "{key}" : "", "next"), has_logs ? 1 : 16};
  }

  std::string request_error(const std::string& line) const override {
    if (watch_call_in(streams_, line)) return {};
    return fmt::format(
        "a request is {} or 'poll', where AT is a number, next, oldest, newest, newest-N or "
        "newest+N. No word has '=' or '%', and no value is nil",
        streams_ == Streams::kLogs
            ? "'read KEY', 'append KEY WORD', 'watch KEY AT'"
            : "'get KEY', 'put KEY WORD', 'delete KEY', 'compact AT', 'watch AT'");
  }

  ClientCall call_for(const ClientOperation& operation) const override {
    return {watch_call_in(streams_, operation.request()).value_or(Call()),
            {},
            operation.request(),
            operation.get()};
  }
  bool only_reads(const ClientCall& call) const override {
    return ClusterModel::only_reads(call) || is_of_watch(call);
  }
  void on_send(size_t session, uint64_t end_count, ClientCall& call) override {
    watches_.prepare(session, end_count, call);
  }
  void on_end(size_t session, size_t index, const ClientCall& call) override {
    watches_.on_end(session, index, call);
  }

  std::optional<std::string> expected_instead(const ClientCall& call, const std::string& answer,
                                              const std::string* letters) const override {
    if (!watch_answer_in(streams_, call, answer)) return watch_answer_form(streams_, call);
    if (call.function != "get" || letters == nullptr || answer == "nil") return std::nullopt;
    if (answer.empty() || !could_be_written(answer, *letters)) return "a value or 'nil'";
    return std::nullopt;
  }

  JepsenForm jepsen_form(const ClientCall& call) const override {
    JepsenForm form = ClusterModel::jepsen_form(call);
    if (call.is_answered() && call.answer() != "ok" &&
        (is_of_watch(call) || call.function == "read"))
      form.ended = list_in(call.answer());
    return form;
  }

  FinalParts final_requests(const Healed& healed) const override {
    // A new write may wake a watch that has missed the last. But one that is lost cannot come.
    const auto open_watches = [&] {
      const bool is_whole = judge_streams(streams_, healed.history).empty();
      return is_whole ? make_catching_up(healed, watches_, /*resumes=*/false) : nullptr;
    };
    // A delete need not make an event.
    return {[&] { return make_final_reads(*this, healed); }, open_watches,
            [&] { return make_final_command(healed, writer()); },
            [&] { return make_catching_up(healed, watches_, /*resumes=*/true); }};
  }

  std::deque<ClientOperation> final_reads(const CallHistory& history) const override {
    std::set<std::string> keys;
    for (const ClientCall& call : history) {
      // Watches read the log of a bulk load piece by piece. One request might take too long.
      if (call.is_extra && streams_ == Streams::kLogs) continue;
      if (!only_reads(call) && call.function != "compact") keys.insert(call.key);
    }
    std::deque<ClientOperation> reads;
    for (const std::string& key : keys) reads.push_back(read_operation(row().reader + " " + key));
    return reads;
  }

  Checked check(const CallHistory& history, const Circumstances& /*circumstances*/) const override {
    return {judge_streams(streams_, history)};
  }

  void count_checks(const ClientCall& call, AttemptsByName& checks) const override {
    ClusterModel::count_checks(call, checks);
    if (call.function == "poll")
      count_check(checks["polls with events"], !answer_of(streams_, call).events.empty());
    // Broken watches are seldom polled, so the row above may have too few attempts to be judged.
    // This row covers the whole run, and makes a sweep inconclusive if it stays empty.
    checks["new events from open watches"].good = watches_.streamed_count();
  }

 private:
  std::string writer() const { return first_word_of(row().plain_command); }

  const Streams streams_;
  Watches watches_{streams_};
};

}  // namespace

std::unique_ptr<ClusterModel> make_watch(const ModelOptions& options) {
  return std::make_unique<WatchModel>(options, Streams::kStore, std::vector{Oracle::kWatch});
}

std::unique_ptr<ClusterModel> make_followed_log(const ModelOptions& options) {
  return std::make_unique<WatchModel>(options, Streams::kLogs,
                                      std::vector{Oracle::kLog, Oracle::kWatch});
}

}  // namespace tally::sim
