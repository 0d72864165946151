#include "net/admin/backup.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/json.h"
#include "net/admin/admin.h"
#include "net/backup/backup_file.h"

namespace tally::tools {
namespace {

// This many requests are under way, so that a distant node is not idle. Their answers together are
// well below what a client may leave unread.
constexpr size_t kOpenRequestCount = 8;
constexpr Duration kRetryDelay = std::chrono::milliseconds(100);
constexpr Duration kProgressInterval = std::chrono::milliseconds(100);

struct Failure {
  std::string text;
  int exit = kExitNotApplied;
};

// Fetches the parts of one copy from one node.
class Download final : private ClientNetworkOwner {
 public:
  Download(const Cluster& cluster, const PeerAddress& node, LogIndex at_least, Duration timeout)
      : platform_(*cluster.platform),
        node_(node.id),
        timeout_(timeout),
        network_(platform_, cluster.name, cluster.group, {node}, cluster.credentials.get(), *this) {
    network_.share_identity(cluster.identity());
    net::NetMessage message;
    message.mutable_backup_request()->set_begins(true);
    message.mutable_backup_request()->set_at_least(at_least.value());
    network_.send(node_, message);
  }

  // Waits for the next part. After an error or the last part, there is none.
  net::BackupPart next() {
    const Time until = platform_.now() + timeout_;
    for (network_.flush(); parts_.empty(); network_.flush()) {
      if (platform_.now() >= until) {
        parts_.emplace_back().set_error("no answer in time");
      } else {
        platform_.poll(until, Poll::kAll);
      }
    }
    net::BackupPart part = std::move(parts_.front());
    parts_.pop_front();
    net::NetMessage message;
    message.mutable_backup_request();
    const bool goes_on = part.error().empty() && !part.is_last();
    for (--open_count_; goes_on && open_count_ < kOpenRequestCount; ++open_count_) {
      network_.send(node_, message);
    }
    return part;
  }

 private:
  void on_response(NodeId /*from*/, const ClientResponse& /*response*/) override {}
  void on_node_broken(NodeId /*node*/, const std::string& why, bool /*maybe_arrived*/) override {
    parts_.emplace_back().set_error(why.empty() ? "the connection has broken" : why);
  }
  void on_node_message(NodeId /*from*/, const net::NetMessage& message) override {
    if (message.has_backup_part()) parts_.push_back(message.backup_part());
  }

  Platform& platform_;
  const NodeId node_;
  const Duration timeout_;
  ClientNetwork network_;
  std::deque<net::BackupPart> parts_;
  size_t open_count_ = 1;
};

class BackupRun {
 public:
  BackupRun(const ClusterFlags& flags, const Cluster& cluster, BackupOutput& file,
            const ShowProgress& progress)
      : flags_(flags),
        cluster_(cluster),
        platform_(*cluster.platform),
        file_(file),
        progress_(progress) {}

  std::optional<Failure> run(const std::vector<std::string>& only);
  void print_result() const;

 private:
  struct Saved {
    std::string name;
    net::BackupPart first;
  };

  std::optional<Failure> save_group(const Cluster& group);
  std::optional<Failure> copy(const Cluster& group, const NodeAnswer& node, LogIndex at_least);
  void show_progress(const std::string& group);

  const ClusterFlags& flags_;
  const Cluster& cluster_;
  Platform& platform_;
  BackupOutput& file_;
  const ShowProgress& progress_;
  BackupWriter writer_;
  std::set<std::string> names_;
  std::vector<Saved> saved_;
  Time progress_due_at_ = Time::min();
};

std::optional<Failure> BackupRun::run(const std::vector<std::string>& only) {
  if (!file_.error().empty()) return Failure{file_.error(), kExitUsage};
  const auto answers = ask_status(cluster_, std::min(timeout_of(flags_), kStatusTimeout));
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    const bool is_member = status.role() != "waiting" && status.role() != "removed";
    if (is_member) names_.insert(status.groups().begin(), status.groups().end());
  }
  if (names_.empty()) {
    const NoLeader why = why_no_leader(flags_, answers);
    return Failure{why.text, why.exit};
  }
  for (const std::string& name : only) {
    if (names_.contains(name)) continue;
    return Failure{fmt::format("--only: the nodes that answer host no group '{}', but only {}",
                               name, fmt::join(names_, ", ")),
                   kExitUsage};
  }
  if (!only.empty()) {
    names_ = {only.begin(), only.end()};
  } else if (flags_.has_group && names_.size() > 1) {
    flags_.console.print_error(
        "tallyctl: warning: a backup has all groups, whatever --group says. Choose with --only\n");
  }
  const auto seconds = platform_.wall_time() / std::chrono::seconds(1);
  file_.append(writer_.start(cluster_.name, static_cast<uint64_t>(seconds)));
  for (const std::string& name : names_) {
    if (!cluster_or_group_name_error("", name).empty()) return Failure{"a group has a bad name"};
    Cluster group = cluster_;
    group.group = name;
    show_progress(name);
    if (auto failure = save_group(with_current_members(std::move(group)))) {
      failure->text = fmt::format("group '{}': {}", name, failure->text);
      if (names_.size() > 1 && failure->exit != kExitUsage && file_.error().empty()) {
        std::set<std::string> rest = names_;
        rest.erase(name);
        failure->text += fmt::format(". To try without it, give --only {}", fmt::join(rest, ","));
      }
      return failure;
    }
  }
  file_.append(writer_.end());
  file_.commit();
  return file_.error().empty() ? std::nullopt : std::optional(Failure{file_.error()});
}

std::optional<Failure> BackupRun::save_group(const Cluster& group) {
  // A read tells which entry the copy must include to have all that was acknowledged. It does so
  // even if the state machine refuses the query.
  ClusterFlags patient = flags_;
  patient.is_impatient = false;
  OperationRunner runner(patient, group);
  const Client::Done read = runner.run(Client::Query{});
  if (read.outcome != Outcome::kOk && !read.is_refused_query()) {
    return Failure{"no answer " +
                   describe_failure(runner.client(), runner.client().reason_of(read))};
  }
  const uint64_t size = file_.size();
  const BackupWriter writer = writer_;
  std::optional<Failure> failure = Failure{"no node has the newest state"};
  // The time counts from the first failure, because a copy can take longer than the timeout.
  for (Time until = kNever; platform_.now() < until; sleep_for(platform_, kRetryDelay)) {
    const auto has_state = [&](const NodeAnswer& answer) {
      const net::Status& status = answer.message.status();
      return status.has_identity() && status.applied_index() >= read.index.value();
    };
    net::NetMessage question;
    question.mutable_status_request();
    const auto nodes =
        ask_nodes(group, question, std::min(timeout_of(flags_), kStatusTimeout), has_state);
    for (const NodeAnswer& node : nodes) {
      if (!has_state(node)) continue;
      file_.cut_at(size);
      writer_ = writer;
      failure = copy(group, node, read.index);
      if (!failure || failure->exit == kExitUsage || !file_.error().empty()) return failure;
    }

    until = std::min(until, platform_.now() + timeout_of(flags_));
  }
  return failure;
}

std::optional<Failure> BackupRun::copy(const Cluster& group, const NodeAnswer& node,
                                       LogIndex at_least) {
  Download download(group, {node.id, node.address}, at_least, timeout_of(flags_));
  const net::BackupPart first = download.next();
  const EntryMark last{LogIndex(first.index()), Term(first.term()), LogTime(first.log_time())};
  file_.append(writer_.group(
      {group.group, first.kind().substr(0, 1024), node.message.status().identity(), last}));
  for (net::BackupPart part = first; file_.error().empty(); part = download.next()) {
    if (!part.error().empty()) {
      return Failure{fmt::format("node {}: {}", node.id.value(), part.error()),
                     part.forbidden() ? kExitUsage : kExitNotApplied};
    }
    if (!part.data().empty()) file_.append(writer_.data(part.data()));
    show_progress(group.group);
    if (!part.is_last()) continue;
    saved_.push_back({group.group, first});
    return std::nullopt;
  }
  return Failure{file_.error()};
}

void BackupRun::show_progress(const std::string& group) {
  if (!progress_ || platform_.now() < progress_due_at_) return;
  progress_due_at_ = platform_.now() + kProgressInterval;
  progress_(fmt::format("group '{}' ({} of {}): {} bytes saved", printable(group),
                        saved_.size() + 1, names_.size(), with_commas(file_.size())));
}

void BackupRun::print_result() const {
  std::string groups;
  Json groups_json = Json::array();
  for (const auto& [name, first] : saved_) {
    if (flags_.json) {
      groups_json.push(Json::object({{"name", name},
                                     {"kind", first.kind()},
                                     {"index", first.index()},
                                     {"records", first.record_count()},
                                     {"keys", first.key_count()}}));
    } else {
      // A user's state machine need not count its records.
      const std::string count =
          first.record_count() == 0 ? "" : ": " + with_commas(first.record_count());
      groups += fmt::format("group '{}': {}{}, keys: {}, up to log entry {}\n", printable(name),
                            printable(first.kind()), count, with_commas(first.key_count()),
                            first.index());
    }
  }
  if (flags_.json) {
    flags_.console.print_json({{"outcome", "ok"},
                               {"file", file_.name()},
                               {"bytes", file_.size()},
                               {"groups", groups_json}});
  } else {
    flags_.console.print("{}saved {} in {}\n", groups, counted(file_.size(), "byte"),
                         printable(file_.name()));
  }
}

}  // namespace

int take_backup(const ClusterFlags& flags, const Cluster& cluster, BackupOutput& file,
                const ShowProgress& progress, const std::vector<std::string>& only) {
  BackupRun run(flags, cluster, file, progress);
  const std::optional<Failure> failure = run.run(only);
  if (progress) progress({});
  if (!failure) {
    run.print_result();
    return kExitDone;
  }
  if (flags.json) flags.console.print_json({{"outcome", "not_applied"}, {"reason", failure->text}});
  flags.console.print_error("tallyctl: no backup was saved: {}\n", printable(failure->text));
  return failure->exit;
}

}  // namespace tally::tools
