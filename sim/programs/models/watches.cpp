#include "sim/programs/models/watches.h"

#include <algorithm>
#include <utility>

#include "core/integers.h"

namespace tally::sim {
namespace {

constexpr int64_t kRevisionMax = INT64_MAX / 2;

bool is_log(Streams streams) { return streams == Streams::kLogs; }

std::optional<int64_t> revision_in(const std::string& word, int64_t least) {
  const std::optional<int64_t> number = whole_integer<int64_t>(word);
  return number >= least && number <= kRevisionMax ? number : std::nullopt;
}

// Reads "newest", "newest-3" and "newest+3".
std::optional<int64_t> offset_in(const std::string& word) {
  if (word == "newest") return 0;
  if (!word.starts_with("newest-") && !word.starts_with("newest+")) return std::nullopt;
  const std::optional<int64_t> size = revision_in(word.substr(7), 0);
  return size && word[6] == '-' ? -*size : size;
}

// Reads "5:k0=v7", or "5=7" in a log.
std::optional<WatchEvent> event_in(Streams streams, const Call& call, const std::string& word) {
  const size_t equals = word.find('=');
  const size_t end = is_log(streams) ? equals : word.find(':');
  const std::optional<int64_t> revision = revision_in(word.substr(0, end), is_log(streams) ? 0 : 1);
  if (equals == word.npos || end > equals || !revision) return std::nullopt;
  return WatchEvent{*revision, is_log(streams) ? call.key : word.substr(end + 1, equals - end - 1),
                    word.substr(equals + 1)};
}

}  // namespace

std::string stream_of(Streams streams, const Call& call) { return is_log(streams) ? call.key : ""; }

std::string watch_request(const std::string& stream, const std::string& revision) {
  return "watch " + stream + (stream.empty() ? "" : " ") + revision;
}

std::optional<Call> watch_call_in(Streams streams, const std::string& line) {
  const std::vector<std::string> words = words_in(line);
  if (words.empty() || line.find_first_of("=%") != line.npos) return std::nullopt;
  Call call{.function = words[0]};
  const auto is = [&](const char* function, size_t size) {
    return call.function == function && words.size() == size;
  };
  if (is("poll", 1)) return call;
  const std::string& last = words.back();
  if (is_log(streams) ? is("watch", 3) : is("watch", 2) || is("compact", 2)) {
    if (last != "next" && last != "oldest" && !offset_in(last) && !revision_in(last, 0))
      return std::nullopt;
    if (is_log(streams)) call.key = words[1];
    call.arguments = {last};
    return call;
  }
  const bool is_plain = is_log(streams)
                            ? is("read", 2) || is("append", 3)
                            : is("get", 2) || is("delete", 2) || (is("put", 3) && last != "nil");
  if (!is_plain) return std::nullopt;
  call.key = words[1];
  call.arguments = {words.begin() + 2, words.end()};
  return call;
}

std::optional<WatchAnswer> watch_answer_in(Streams streams, const Call& call,
                                           const std::string& answer) {
  WatchAnswer read;
  if (call.function == "get" || (call.function == "delete" && answer == "nil")) return read;
  if (call.function == "compact") {
    read.is_compacted = answer == "compacted";
    return read.is_compacted || answer == "ok" ? std::optional(read) : std::nullopt;
  }
  if (!is_of_watch(call) && call.function != "read") {
    const std::optional<int64_t> revision = revision_in(answer, is_log(streams) ? 0 : 1);
    if (!revision) return std::nullopt;
    read.events = {{*revision, call.key, call.arguments.empty() ? "nil" : call.arguments[0]}};
    return read;
  }
  if (is_of_watch(call) && answer == "ok") return read;
  std::vector<std::string> words = words_in(answer);
  read.is_compacted = is_of_watch(call) && !words.empty() && words.back() == "compacted";
  if (read.is_compacted) words.pop_back();
  for (const std::string& word : words) {
    std::optional<WatchEvent> event = event_in(streams, call, word);
    if (!event) return std::nullopt;
    read.events.push_back(std::move(*event));
  }
  return read;
}

WatchAnswer answer_of(Streams streams, const ClientCall& call) {
  if (!call.is_answered()) return {};
  return watch_answer_in(streams, call, call.answer()).value_or(WatchAnswer());
}

std::string watch_answer_form(Streams streams, const Call& call) {
  if (call.function == "append") return "the position of the item";
  if (is_log(streams)) return "words such as 1=5, or an empty line";
  if (is_of_watch(call))
    return "events such as 5:k0=v7 and 6:k0=nil, which 'compacted' may follow, or an empty line";
  if (call.function == "compact") return "'ok' or 'compacted'";
  return call.function == "put" ? "the revision, from 1" : "the revision, from 1, or 'nil'";
}

std::vector<RequestTemplate> watch_templates(Streams streams, const ModelRow& row,
                                             const std::set<std::string>& operations) {
  std::vector<RequestTemplate> all = {{row.plain_command, 18},
                                      {row.reader + " {key}", 8, /*is_read=*/true}};
  if (operations.contains("delete")) all.push_back({"delete {key}", 8});
  if (operations.contains("compact"))
    all.insert(all.end(), {{"compact newest", 2}, {"compact newest-{small}", 1}});
  const auto add = [&](std::string text, int64_t weight) {
    all.push_back(
        {.text = std::move(text), .weight = weight, .is_read = true, .is_of_watch = true});
  };
  add("poll", 14);
  for (const char* revision : {"next", "next", "oldest", "newest-{small}"})
    add(watch_request(is_log(streams) ? "{key}" : "", revision), 1);
  if (is_log(streams)) return all;
  add("watch {small}", 1);
  add("watch newest+{small}", 1);
  return all;
}

int64_t Watches::revision_for(const std::string& word, const Watcher& watcher,
                              const std::string& stream) const {
  if (word == "next" && watcher.next.contains(stream)) return watcher.next.at(stream);
  if (const std::optional<int64_t> offset = offset_in(word))
    return std::clamp((newest_.contains(stream) ? newest_.at(stream) : 0) + *offset, least_,
                      kRevisionMax);
  return std::max(least_, whole_integer<int64_t>(word).value_or(oldest_));
}

bool Watches::is_streamed(const WatchEvent& event, const Watcher& watcher) const {
  const auto write = last_writes_.find({event.key, event.value});
  // All deletes of a key look alike, so the revision must be new too.
  return write != last_writes_.end() && write->second > watcher.old_write_count &&
         event.revision > watcher.old_revision;
}

void Watches::prepare(size_t watcher, uint64_t end_count, ClientCall& call) {
  if (call.function == "put" || call.function == "delete" || call.function == "append")
    last_writes_[{call.key, call.arguments.empty() ? "nil" : call.arguments[0]}] = ++write_count_;
  Watcher& one = watchers_[watcher];
  if (std::exchange(one.end_count, end_count) != end_count) one.opened_by.reset();
  if (call.function == "poll") {
    call.key = one.stream.empty() && is_log(streams_) ? "k0" : one.stream;
    call.watch = one.opened_by;
    if (call.watch) return;
    call.function = "watch";
    call.arguments = {"next"};
  }
  if (call.function != "watch" && call.function != "compact") return;
  std::string& revision = call.arguments[0];
  revision = std::to_string(revision_for(revision, one, call.key));
  call.request =
      call.function == "watch" ? watch_request(call.key, revision) : "compact " + revision;
}

void Watches::on_end(size_t watcher, size_t index, const ClientCall& call) {
  Watcher& one = watchers_[watcher];
  const int64_t asked =
      call.arguments.empty() ? 0 : whole_integer<int64_t>(call.arguments[0]).value_or(0);
  if (call.function == "compact" && call.status != Call::Status::kFailed)
    oldest_ = std::max(oldest_, asked);
  const WatchAnswer answer = answer_of(streams_, call);
  if (!call.is_answered()) {
    if (is_of_watch(call)) one.opened_by.reset();
    return;
  }
  const std::string stream = stream_of(streams_, call);
  if (call.function == "watch") {
    one.opened_by = index;
    one.stream = stream;
    one.next[stream] = asked;
    one.old_write_count = write_count_;
    one.old_revision = newest_.contains(stream) ? newest_.at(stream) : -1;
  }
  for (const WatchEvent& event : answer.events) {
    if (call.function == "poll" && is_streamed(event, one)) ++streamed_count_;
    newest_[stream] = std::max(newest_[stream], event.revision);
    if (is_of_watch(call)) one.next[stream] = std::max(one.next[stream], event.revision + 1);
  }
  if (!is_of_watch(call) || !answer.is_compacted) return;
  one.opened_by.reset();
  one.next[stream] = std::max(one.next[stream], oldest_);
}

}  // namespace tally::sim
