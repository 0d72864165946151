#include "sim/cli/runner/packing.h"

#include <type_traits>
#include <utility>

#include "core/check.h"
#include "core/packed.h"
#include "sim/explain/explain.h"

namespace tally::tools {
namespace {

// `each` is a Packer or an Unpacker, so one list serves both directions.
void list_fields(auto& each, RunOrder& order) {
  sim::RunSpec& spec = order.spec;
  each(order.stage, spec.seed, spec.params, spec.plan, spec.healed, spec.noise, spec.operations,
       spec.redraw, spec.second_hold, spec.spins, spec.record, spec.lists_passes, spec.takes_stacks,
       spec.waits_for_recovery, spec.sought_clause, spec.strategies, spec.moves);
}
void list_fields(auto& each, sim::RunResult& run) {
  each(run.verdict, run.reason, run.violation, run.seed, run.digest, run.checkpoints, run.marks,
       run.event_count, run.sim_time, run.test_begin, run.ops, run.notes, run.faults_fired,
       run.faults_coincided, run.excuses, run.answers, run.reached, run.remarks, run.inputs,
       run.activity, run.work.requests, run.work.actions, run.work.commands, run.work.faults,
       run.work.checks, run.work.steps, run.work.places, run.scene, run.properties,
       run.frames_corrupted, run.member_changes, run.disk_losses, run.first_fault_event, run.record,
       run.cpu_ns, run.sharing_problem, run.also, run.test, run.longest_without_service,
       run.work.longest_delay_us, run.sides, run.warnings, run.raft_run_count, run.raft_cpu_ns);
}

void list_fields(auto& each, sim::TestRun& test) {
  each(test.node, test.length, test.call_count, test.has_long_solo, test.uses_loopback,
       test.is_cut_short, test.failed, test.lacks, test.logged, test.skipped_count,
       test.passes.points, test.passes.all, test.passes.generated, test.spins);
}
void list_fields(auto& each, sim::Passes::Point& point) {
  sim::HoldPoint& where = point.where;
  each(where.site.file, where.site.address, where.call, where.tid, point.is_likely);
}
void list_fields(auto& each, sim::RaceSide& side) {
  each(side.is_held, side.thread, side.where, side.call, side.at, side.length, side.callers,
       side.is_in_own_code);
}
void list_fields(auto& each, sim::Scene& scene) { each(scene.at); }
void list_fields(auto& each, sim::StepRow& row) { each(row.count, row.faults); }
void list_fields(auto& each, sim::Violation& found) {
  each(found.oracle, found.clause, found.message, found.event, found.requests, found.entry,
       found.aliases, found.short_clause, found.known_as, found.offered_text);
}
void list_fields(auto& each, sim::FailureText& text) { each(text.headline, text.evidence); }
void list_fields(auto& each, sim::FailureText::Line& line) {
  each(line.mark, line.words, line.quote);
}
void list_fields(auto& each, sim::InvolvedRequest& request) {
  each(request.client, request.invoke_ns, request.return_ns, request.words);
}

template <class T>
constexpr bool kIsProto = std::is_base_of_v<google::protobuf::MessageLite, T>;
template <class T>
constexpr bool kIsOptional = requires(T value) {
  value.has_value();
};
template <class T>
constexpr bool kIsContainer = requires(T value) {
  value.begin();
};
// Such as a string, or a vector of numbers.
template <class T>
constexpr bool kIsPlainArray = requires(T value) {
  requires std::is_arithmetic_v<std::remove_pointer_t<decltype(value.data())>>;
};

struct Packer {
  void operator()(auto&... values) { (put(values), ...); }

  template <class T>
  void put(T& value) {
    if constexpr (kIsProto<T>) {
      put_text(value.SerializeAsString(), bytes);
    } else if constexpr (kIsOptional<T>) {
      put_number(value ? 1 : 0, bytes);
      if (value) put(*value);
    } else if constexpr (kIsPlainArray<T>) {
      put_text({reinterpret_cast<const char*>(value.data()), value.size() * sizeof value[0]},
               bytes);
    } else if constexpr (kIsContainer<T>) {
      put_number(value.size(), bytes);
      for (auto& item : value) put(item);
    } else if constexpr (std::is_trivially_copyable_v<T>) {
      put_text({reinterpret_cast<const char*>(&value), sizeof value}, bytes);
    } else if constexpr (requires { value.second; }) {
      (*this)(value.first, value.second);
    } else {
      list_fields(*this, value);
    }
  }

  std::string bytes;
};

struct Unpacker {
  void operator()(auto&... values) { (take(values), ...); }

  template <class T>
  void take(T& value) {
    if constexpr (kIsProto<T>) {
      CHECK(value.ParseFromString(std::string(reader.text())));
    } else if constexpr (kIsOptional<T>) {
      if (reader.number() != 0) take(value.emplace(typename T::value_type()));
    } else if constexpr (kIsPlainArray<T>) {
      const std::string_view bytes = reader.text();
      value.resize(bytes.size() / sizeof value[0]);
      bytes.copy(reinterpret_cast<char*>(value.data()), bytes.size());
    } else if constexpr (requires { typename T::mapped_type; }) {
      take_items<std::pair<typename T::key_type, typename T::mapped_type>>(value);
    } else if constexpr (kIsContainer<T>) {
      take_items<typename T::value_type>(value);
    } else if constexpr (std::is_trivially_copyable_v<T>) {
      reader.text().copy(reinterpret_cast<char*>(&value), sizeof value);
    } else if constexpr (requires { value.second; }) {
      (*this)(value.first, value.second);
    } else {
      list_fields(*this, value);
    }
  }

  template <class Item>
  void take_items(auto& container) {
    for (uint64_t left = reader.number(); left > 0; --left) {
      Item item{};
      take(item);
      container.insert(container.end(), std::move(item));
    }
  }

  PackedReader reader;
};

template <class T>
T unpacked(std::string_view bytes) {
  T value;
  Unpacker unpacker{PackedReader(bytes)};
  unpacker(value);
  CHECK(unpacker.reader.ok() && unpacker.reader.rest().empty());
  return value;
}

}  // namespace

std::string packed(RunOrder order) {
  Packer packer;
  packer(order);
  return std::move(packer.bytes);
}

RunOrder unpack_order(std::string_view bytes, const sim::Subject& subject) {
  RunOrder order = unpacked<RunOrder>(bytes);
  order.spec.subject = subject;
  return order;
}

std::string packed(sim::RunResult result) {
  if (result.violation) result.violation->requests = involved_requests(result);
  Packer packer;
  packer(result);
  return std::move(packer.bytes);
}

sim::RunResult unpack_result(std::string_view bytes) { return unpacked<sim::RunResult>(bytes); }

}  // namespace tally::tools
