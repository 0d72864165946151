#include "tools/tallyctl/counters.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <fstream>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/counter/change.h"
#include "core/counter/operations.h"
#include "core/integers.h"
#include "core/json.h"
#include "core/text.h"
#include "core/user_text.h"
#include "net/posix/posix_platform.h"

namespace tally::tools {
namespace {

struct Counter {
  std::string name;
  int64_t value = 0;

  friend auto operator<=>(const Counter&, const Counter&) = default;
};

// Begins the third column, which only counters with a lifetime have.
constexpr std::string_view kExpiresIn = "\texpires in ";

// This is enough for ten million counters with names of usual length.
constexpr size_t kListBytesMax = size_t{256} << 20;

// Returns the line that `tallyctl counters` prints for a counter. Control characters in the name
// become codes such as \x0a. A backslash becomes \x5c, so that parse_line() does not mistake it for
// the start of such a code.
std::string to_line(std::string_view name, int64_t value, std::optional<uint64_t> left_ms) {
  std::string text;
  for (const char c : name) text += c == '\\' ? std::string("\\x5c") : std::string(1, c);
  if (!left_ms) return fmt::format("{}\t{}\n", value, printable(text));
  return fmt::format("{}\t{}{}{}s\n", value, printable(text), kExpiresIn, (*left_ms + 999) / 1000);
}

// Reads a line that to_line() has created, without the line break. Returns what is wrong with it,
// or an empty string. Spaces around the name belong to the name.
std::string parse_line(std::string_view line, Counter& counter) {
  const size_t tab = line.find('\t');
  if (tab == std::string_view::npos) return fmt::format("{} has no tab", excerpt(line));
  const CleanText value = plain_number("", line.substr(0, tab));
  if (!value.ok()) return value.error;
  if (!read_integer(value.text, counter.value)) {
    return fmt::format("{} does not fit in 64 bits", excerpt(value.text));
  }
  line = line.substr(0, line.find(kExpiresIn, tab + 1));
  if (line.find('\t', tab + 1) != std::string_view::npos) return "it has more than two columns";
  counter.name.clear();
  for (size_t i = tab + 1; i < line.size(); ++i) {
    if (line[i] != '\\') {
      counter.name += line[i];
      continue;
    }
    // The backslash begins a code with two hexadecimal digits, such as \x0a.
    const std::string_view code = line.substr(i, 4);

    unsigned byte = 0;
    if (code.size() < 4 || code[1] != 'x' || !read_integer(code.substr(2), byte, 16)) {
      return "write a backslash in a name as \\x5c";
    }
    counter.name += static_cast<char>(byte);
    i += 3;
  }
  return counter_name_error(counter.name);
}

// Reads the counters page by page, and prints, counts or removes them.
class CounterWalk {
 public:
  CounterWalk(const ClusterFlags& flags, const Cluster& cluster, const CountersFlags& counters)
      : flags_(flags),
        counters_(counters),
        platform_(*cluster.platform),
        client_(cluster, config_of(flags, cluster),
                [this](const Client::Done& done, Time /*now*/) { on_done(done); }) {}

  // Reads the counters from the file CountersFlags::file, instead of asking the cluster for them.
  // Returns an empty string on success, and otherwise an error message.
  std::string read_file();
  // Returns the exit code of tallyctl.
  int run();

 private:
  // The list of counters is fetched one page at a time. This operation id is reserved for those
  // fetches.
  static constexpr uint64_t kPageOperationId = 0;

  static ClientConfig config_of(const ClusterFlags& flags, const Cluster& cluster);
  void start_next();
  void remove(Counter&& counter);
  void on_done(const Client::Done& done);
  void on_page(const std::string& reply);
  void on_removed(const Client::Done& done);
  int print_failure();
  void print_removed_count(bool failed) const;

  const ClusterFlags& flags_;
  const CountersFlags& counters_;
  Platform& platform_;
  CtlClient client_;

  std::string after_;         // the name of the last counter that was read
  bool is_complete_ = false;  // all pages were read
  // False once a node has refused to list lifetimes. No counter has one while it is a member.
  bool lists_lifetimes_ = true;
  // The counters for which we have yet to send a removal request.
  std::vector<Counter> to_remove_;
  // The removals that are in progress: operation id -> counter name.
  std::map<uint64_t, std::string> removing_;
  uint64_t last_id_ = kPageOperationId;
  uint64_t found_count_ = 0;
  uint64_t removed_count_ = 0;
  std::string changed_name_;  // one of the counters that did not have the expected value
  // The first operation that has failed. No more operations are started afterwards.
  std::optional<Client::Done> failure_;
};

ClientConfig CounterWalk::config_of(const ClusterFlags& flags, const Cluster& cluster) {
  ClientConfig config = client_config(flags, cluster, random_word());
  config.operations_max = kSessionWindow;  // remove as many counters at once as possible
  return config;
}

std::string CounterWalk::read_file() {
  const std::string path = printable(counters_.file);
  const CleanText file = read_clean_text(std::ifstream(counters_.file), kListBytesMax);
  if (!file.ok()) return fmt::format("--file: {} cannot be read: {}", path, file.error);
  std::string_view text = file.text;
  std::set<Counter> listed;  // lists that were joined may have a line twice
  for (size_t number = 1; !text.empty(); ++number) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(text.size(), line.size() + 1));
    if (trimmed(line).empty()) continue;
    Counter counter;
    if (const std::string error = parse_line(line, counter); !error.empty()) {
      return fmt::format(
          "--file: line {} of {}: {}. Each line must contain a counter's value, a tab, and its "
          "name, as 'tallyctl counters' prints them",
          number, path, error);
    }
    listed.insert(listed.end(), std::move(counter));
  }
  found_count_ = listed.size();
  while (counters_.confirmed && !listed.empty()) {
    to_remove_.push_back(std::move(listed.extract(listed.begin()).value()));
  }
  is_complete_ = true;
  return {};
}

int CounterWalk::run() {
  start_next();
  for (client_.process_pending(); client_.open_count() > 0; client_.process_pending()) {
    if (client_.is_refused_by_all()) break;
    if (const std::string error = client_.peers_error(flags_.has_peers); !error.empty()) {
      fmt::print(stderr, "tallyctl: {}\n", error);
      return kExitUsage;
    }
    platform_.poll(client_.next_wake_at(), Poll::kAll);
  }
  const bool failed = failure_ || client_.open_count() > 0;
  client_.close_session();
  if (counters_.remove) print_removed_count(failed);
  if (failed) return print_failure();
  const bool left_some = counters_.confirmed && removed_count_ < found_count_;
  return left_some ? kExitNotApplied : kExitDone;
}

// Sends remove requests for the counters in `to_remove_`, as many as the client has room for. When
// all have been answered, fetches more counters from the cluster.
void CounterWalk::start_next() {
  if (failure_) return;
  while (!to_remove_.empty() && client_.has_room()) {
    Counter counter = std::move(to_remove_.back());
    to_remove_.pop_back();
    remove(std::move(counter));
  }
  // Fetch more counters only after all requests for the previous ones have finished, and only if
  // there are more to fetch.
  if (client_.open_count() > 0 || is_complete_) return;
  client_.start(monotonic_now(), kPageOperationId,
                Client::Query{lists_lifetimes_ ? lifetimes_query(counters_.prefix, after_)
                                               : list_query(counters_.prefix, after_)});
}

// Removes a counter by subtracting its value and removing its lifetime (see Change).
void CounterWalk::remove(Counter&& counter) {
  // Normally we add -value to bring the counter to 0. For the lowest int64_t, -value would
  // overflow. So we add the highest int64_t instead, and a second request adds the remaining 1.
  const bool is_lowest = counter.value == std::numeric_limits<int64_t>::min();
  const int64_t delta = is_lowest ? std::numeric_limits<int64_t>::max() : -counter.value;
  const int64_t rest = counter.value + delta;
  // Change the counter only if it still has the value that we read. Otherwise, we could wipe out
  // another client's update. `lower` and `upper` enforce this.
  std::string command;
  append_change({.kind = Change::Kind::kAdd,
                 .name = counter.name,
                 .amount = delta,
                 .lower = rest,
                 .upper = rest,
                 .lifetime = Change::Lifetime::kRemove},
                command);
  // Below feature level 2, an increment is enough.
  const Increment increment{.name = counter.name, .delta = delta, .lower = rest, .upper = rest};
  client_.start(
      monotonic_now(), ++last_id_,
      Client::Execute{.command = Bytes(command), .fallback = increment_command(increment)});
  removing_.emplace(last_id_, std::move(counter.name));
}

void CounterWalk::on_done(const Client::Done& done) {
  if (done.operation_id != kPageOperationId) {
    on_removed(done);
  } else if (done.outcome == Outcome::kOk) {
    on_page(done.reply);
  } else if (lists_lifetimes_ && done.is_refused_query()) {
    lists_lifetimes_ = false;
  } else {
    failure_ = done;
  }
  start_next();
}

void CounterWalk::on_page(const std::string& reply) {
  const uint64_t found_before = found_count_;
  std::string text;
  std::string_view rest = reply;
  for (ListedCounter counter; take_counter(rest, counter); ++found_count_) {
    after_ = counter.name;
    // Without lifetimes, there is nothing to take.
    std::string_view nothing;
    const std::optional<uint64_t> left_ms = take_left_ms(lists_lifetimes_ ? rest : nothing);
    if (counters_.remove) {
      if (counters_.confirmed) {
        to_remove_.push_back({std::string(counter.name), counter.value});
      }
    } else if (flags_.json) {
      Json one = Json::object({{"name", counter.name}, {"value", counter.value}});
      text += (left_ms ? one.add("ttl_ms", *left_ms) : one).line();
    } else {
      text += to_line(counter.name, counter.value, left_ms);
    }
  }
  std::fwrite(text.data(), 1, text.size(), stdout);
  // An empty page means that all counters have been read. Also stop if stdout cannot be written,
  // because further pages could not be printed. main() reports the write error.
  is_complete_ = found_count_ == found_before || std::ferror(stdout) != 0;
}

void CounterWalk::on_removed(const Client::Done& done) {
  std::string name = std::move(removing_.extract(done.operation_id).mapped());
  if (done.outcome == Outcome::kOk) {
    const int64_t value = first_answer(done.reply).value;
    if (value == 0) {
      ++removed_count_;
    } else {
      to_remove_.push_back({std::move(name), value});
    }
    return;
  }
  // We remove a counter by subtracting the value that we have read. If another client has changed
  // the counter in the meantime, the cluster refuses the subtraction (kRefused). If another client
  // has deleted the counter, the subtraction would create it anew, and so can fail with
  // kRecordsFull. In both cases, we just skip the counter.
  const bool has_changed = done.reason == Reason::kRefused || done.reason == Reason::kRecordsFull;
  if (has_changed) changed_name_ = std::move(name);
  if (!has_changed && !failure_) failure_ = done;
}

// Prints why the command could not be completed, and returns the exit code.
int CounterWalk::print_failure() {
  const Reason reason = failure_ ? client_.reason_of(*failure_) : Reason::kNone;
  std::string error;
  if (client_.is_refused_by_most()) {
    error = "no node accepts this client: " + client_.node_errors();
  } else if (reason == Reason::kBadRequest) {
    error = client_.node_errors();  // for example, this client has no permission to count
  }
  if (!error.empty()) {
    fmt::print(stderr, "tallyctl: {}\n", error);
    return kExitUsage;
  }
  fmt::print(stderr, "tallyctl: not all counters were {} {}. Run the command again\n",
             counters_.remove ? "removed" : "listed", describe_failure(client_, reason));
  return kExitNotApplied;
}

// Prints how many counters were found and removed. `failed` is true if the command could not be
// completed. The reason for the failure is printed separately, by print_failure().
void CounterWalk::print_removed_count(bool failed) const {
  if (flags_.json) {
    flags_.console.print_json({{"found", found_count_}, {"removed", removed_count_}});
    return;
  }
  if (failed && removed_count_ == 0) return;
  const bool has_file = !counters_.file.empty();
  const bool is_one = found_count_ == 1;
  const std::string_view noun = is_one ? "counter" : "counters";
  const std::string which =
      has_file
          ? fmt::format("{} in the file '{}'", is_one ? "is" : "are", printable(counters_.file))
          : fmt::format("{} with '{}'", is_one ? "begins" : "begin", printable(counters_.prefix));
  if (!counters_.confirmed) {
    fmt::print("{} {} {}. Nothing was changed. To remove {}, add --yes\n",
               with_commas(found_count_), noun, which, is_one ? "it" : "them");
    return;
  }
  fmt::print("removed {} of {} {} that {}\n", with_commas(removed_count_),
             with_commas(found_count_), noun, which);
  if (failed || removed_count_ == found_count_) return;
  fmt::print(
      "The others have changed {}, so somebody may still be using them. To remove them anyway, "
      "{}\n",
      has_file ? "since they were listed" : "while the command was running",
      has_file ? "list them again" : "run the command again");
  // This reveals a name that an editor has changed, for example by adding a space.
  fmt::print("For example, the counter '{}' does not have the value that was listed\n",
             printable(changed_name_));
}

}  // namespace

int counters_command(const ClusterFlags& flags, const Cluster& cluster,
                     const CountersFlags& counters) {
  CounterWalk walk(flags, cluster, counters);
  const std::string error = counters.file.empty() ? std::string() : walk.read_file();
  if (error.empty()) return walk.run();
  fmt::print(stderr, "tallyctl: {}\n", error);
  return kExitUsage;
}

}  // namespace tally::tools
