#include "sim/replay/corrections.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <functional>
#include <memory>
#include <optional>

#include "core/check.h"
#include "core/text.h"
#include "sim/plan/fault_kinds.h"

namespace tally::sim {
namespace {

using google::protobuf::FieldDescriptor;
using Proto = google::protobuf::Message;
using Edit = std::function<void(Proto&)>;

// A line for each field of Scenario that people write. All of them together are a valid scenario.
constexpr std::string_view kExamples = R"(
  name: "lone-leader"
  story: "The leader is cut off, and the others go on."
  seed: 1
  swarm: false
  params { duration_ms: 3000 }
  fault { kind: KILL trigger { at_ms: 500 } target { node: 1 } duration_ms: 500 }
  healed: [1, 2, 3]
  noise { from: 1 to: 2 ordinal: 1 effect: LOSE }
  operation { client: 0 at_us: 500000 request: "add hits 1" }
  move { kind: DELIVER node: 2 peer: 1 message: APPEND }
  expect { leader_within_ms: 1000 }
  group: ELECTION
  catches: "commit-prior-term"
  varied: false
  cluster: "cluster.txtpb"
  command { argument: "./my.test" }
)";

// Values for the fields that some kinds of faults need, and for those that others only take.
constexpr std::string_view kNeededValues =
    "period_ms: 100 factor: 100 by_ms: 100 by_us: 1000 point: BEFORE_SYNC effect: DELAY";
constexpr std::string_view kOptionalValues =
    "count: 1 ordinal: 1 room_bytes: 1000 restart: true times: 3 every_ms: 500";

template <class Message>
Message parsed(std::string_view text) {
  Message message;
  const std::string error = parse_text(text, "an example", UnknownFields::kRefused, message);
  CHECK(error.empty(), "{}", error);
  return message;
}

std::vector<const FieldDescriptor*> fields_in(const Proto& message) {
  std::vector<const FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  return fields;
}

void copy_field(const Proto& from, const FieldDescriptor* field, Proto& to) {
  const std::unique_ptr<Proto> copy(from.New());
  copy->CopyFrom(from);
  to.GetReflection()->SwapFields(&to, copy.get(), {field});
}

void set_kind_with_needs(FaultKind kind, Fault& fault) {
  fault.set_kind(kind);
  if (traits_of(kind).targets_max == 0 || kind == ISOLATE_LEADER) fault.clear_target();
  const Fault values = parsed<Fault>(kNeededValues);
  for (const FieldDescriptor* field : fields_in(values)) {
    if (has_field(kind, field->name())) copy_field(values, field, fault);
  }
}

std::string nearest_note(const std::string& name) {
  if (parse_note_kind(name)) return name;
  const std::vector<std::string> names(std::begin(kNoteNames), std::end(kNoteNames));
  const std::string nearest = closest_word(name, names);
  return nearest.empty() ? "became_leader" : nearest;
}

// Returns the edits that take a field from `example`, and then those that drop a field of `own`.
std::vector<Edit> field_edits(const Proto& own, const Proto& example) {
  std::vector<Edit> edits;
  for (const FieldDescriptor* field : fields_in(example))
    edits.emplace_back([&example, field](Proto& one) { copy_field(example, field, one); });
  for (const FieldDescriptor* field : fields_in(own))
    edits.emplace_back([field](Proto& one) { one.GetReflection()->ClearField(&one, field); });
  return edits;
}

// Adds an edit for each parameter in `own`, which gives it the value that it has in `calm`.
void add_parameter_edits(const Proto& own, const Proto& calm,
                         const std::function<Proto&(Proto&)>& enter, std::vector<Edit>& edits) {
  const auto& fields = *calm.GetReflection();
  for (const FieldDescriptor* field : fields_in(own)) {
    if (field->cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
      add_parameter_edits(
          fields.GetMessage(own, field), fields.GetMessage(calm, field),
          [enter, field, &fields](Proto& all) -> Proto& {
            return *fields.MutableMessage(&enter(all), field);
          },
          edits);
      continue;
    }
    edits.emplace_back([enter, field, &fields, &calm](Proto& all) {
      switch (field->cpp_type()) {
        case FieldDescriptor::CPPTYPE_BOOL:
          return fields.SetBool(&enter(all), field, fields.GetBool(calm, field));
        case FieldDescriptor::CPPTYPE_ENUM:
          return fields.SetEnum(&enter(all), field, fields.GetEnum(calm, field));
        default: return fields.SetInt64(&enter(all), field, fields.GetInt64(calm, field));
      }
    });
  }
}

class Corrector {
 public:
  Corrector(const Subject& subject, const Scenario& scenario, uint64_t seed,
            const std::vector<std::string>& assignments, const ScenarioPart& culprit)
      : subject_(subject),
        scenario_(scenario),
        seed_(seed),
        assignments_(assignments),
        culprit_(culprit) {
    make_run_spec(subject, scenario, seed, assignments, refused_);
  }

  // Returns a scenario with only the line to write, which is empty if the line must go.
  std::optional<Scenario> line() {
    if (culprit_.field == "params") return parameters();
    if (culprit_.field == "seed") return if_it_mends(parsed<Scenario>("seed: 1"));
    if (culprit_.field == "varied") return if_it_mends(parsed<Scenario>("varied: false"));
    if (culprit_.field == "healed") {
      Scenario all;
      for (int64_t node = 1; node <= refused_.params.nodes(); ++node) all.add_healed(node);
      return all;
    }
    // The refused line may be right, and need only other parameters.
    for (const char* parameters : {"params { level: SERVER }", "params { level: NODE }",
                                   "params { workload { clients: 1 } }"}) {
      if (auto other = if_it_mends(parsed<Scenario>(parameters))) return other;
    }
    if (culprit_.field == "fault" && culprit_.index < scenario_.fault_size()) {
      Scenario longer;
      const int64_t at_ms = scenario_.fault(culprit_.index).trigger().at_ms();
      longer.mutable_params()->set_duration_ms(std::min(at_ms, kPlanMsMax) + 1000);
      if (at_ms >= refused_.params.duration_ms() && if_it_mends(longer)) return longer;
    }
    const Scenario examples = parsed<Scenario>(kExamples);
    if (culprit_.field == "fault") return fault(examples.fault(0));
    if (culprit_.field == "operation") return element(operation_example(), 2);
    if (culprit_.field == "noise") return element(examples.noise(0), 2);
    return culprit_.field == "expect" ? element(expect_example(), 2) : std::nullopt;
  }

 private:
  // Returns true if the first error of `changed` is at a later place, or if it has none.
  bool is_mended(const Scenario& changed) {
    effort_ += changed.ByteSizeLong() + 1000;
    RunSpec spec;
    ScenarioPart part;
    if (make_run_spec(subject_, changed, seed_, assignments_, spec, &part).empty()) return true;
    if (part.field == culprit_.field) return part.index > culprit_.index;
    const auto turn_of = [](std::string_view field) {
      constexpr std::string_view kOrder[] = {"",      "seed",      "params", "fault", "healed",
                                             "noise", "operation", "expect", "varied"};
      return std::ranges::find(kOrder, field) - std::begin(kOrder);
    };
    return turn_of(part.field) > turn_of(culprit_.field);
  }

  std::optional<Scenario> if_it_mends(const Scenario& line) {
    Scenario changed = scenario_;
    changed.MergeFrom(line);
    return is_mended(changed) ? std::optional(line) : std::nullopt;
  }

  // Applies as few of `edits` to `start` as it takes for `accepts`, and at most `count_max`.
  // Returns null if that is not enough, or takes longer than a refusal should.
  std::unique_ptr<Proto> search(const Proto& start, const std::vector<Edit>& edits, int count_max,
                                const std::function<bool(const Proto&)>& accepts) {
    constexpr uint64_t kEffortMax = 2'000'000;
    const std::function<std::unique_ptr<Proto>(const Proto&, size_t, int)> extend =
        [&](const Proto& so_far, size_t first, int count) -> std::unique_ptr<Proto> {
      for (size_t i = first; i < edits.size() && effort_ < kEffortMax; ++i) {
        std::unique_ptr<Proto> edited(so_far.New());
        edited->CopyFrom(so_far);
        edits[i](*edited);
        if (count > 1) edited = extend(*edited, i + 1, count - 1);
        if (edited && (count > 1 || accepts(*edited))) return edited;
      }
      return nullptr;
    };
    for (int count = 1; count <= count_max; ++count) {
      if (auto found = extend(start, 0, count)) return found;
    }
    return nullptr;
  }

  std::optional<Scenario> parameters() {
    const Params calm = subject_.planner->calm();
    std::vector<Edit> edits;
    add_parameter_edits(
        scenario_.params(), calm, [](Proto& all) -> Proto& { return all; }, edits);
    std::optional<Scenario> found;
    search(Params(), edits, 3, [&](const Proto& changes) {
      Scenario line;
      line.mutable_params()->CopyFrom(changes);
      return (found = if_it_mends(line)).has_value();
    });
    return found;
  }

  // Mends the refused element of a list with the fields of `example`, or else replaces it.
  std::optional<Scenario> element(const Proto& example, int edit_count_max,
                                  const Proto* replacement = nullptr) {
    const FieldDescriptor* list = Scenario::descriptor()->FindFieldByName(culprit_.field);
    const auto& fields = *Scenario::GetReflection();
    if (culprit_.index >= fields.FieldSize(scenario_, list)) return std::nullopt;
    const auto accepts = [&](const Proto& one) {
      Scenario changed = scenario_;
      fields.MutableRepeatedMessage(&changed, list, culprit_.index)->CopyFrom(one);
      return is_mended(changed);
    };
    const Proto& own = fields.GetRepeatedMessage(scenario_, list, culprit_.index);
    const std::unique_ptr<Proto> mended =
        search(own, field_edits(own, example), edit_count_max, accepts);
    if (replacement == nullptr) replacement = &example;
    // The subject takes no such line at all, as a single command takes no operation.
    if (!mended && !accepts(*replacement)) return Scenario();
    Scenario line;
    fields.AddMessage(&line, list)->CopyFrom(mended ? *mended : *replacement);
    return line;
  }

  std::optional<Scenario> fault(Fault plain) {
    if (culprit_.index >= scenario_.fault_size()) return std::nullopt;
    const Fault& own = scenario_.fault(culprit_.index);
    plain.mutable_trigger()->set_at_ms(std::min<int64_t>(500, refused_.params.duration_ms() / 2));
    const bool keeps_kind = own.has_kind() && subject_.faults.contains(own.kind());
    if (!subject_.faults.contains(plain.kind()) && !subject_.faults.empty())
      set_kind_with_needs(*subject_.faults.begin(), plain);
    Fault example = plain;
    if (keeps_kind) example.clear_kind();
    if (own.trigger().when().has_note() && subject_.reports(NoteKind::became_leader)) {
      example.clear_trigger();
      example.mutable_trigger()->mutable_when()->mutable_note()->set_name(
          nearest_note(own.trigger().when().note().name()));
    }
    const Fault values = parsed<Fault>(fmt::format("{} {}", kNeededValues, kOptionalValues));
    for (const FieldDescriptor* field : fields_in(values)) {
      const bool repeats = field->name() == "times" || field->name() == "every_ms";
      if (repeats ? own.has_times() || own.has_every_ms()
                  : keeps_kind && has_field(own.kind(), field->name())) {
        copy_field(values, field, example);
      }
    }
    return element(example, 4, &plain);
  }

  ClientOperation operation_example() const {
    ClientOperation example = parsed<Scenario>(kExamples).operation(0);
    if (subject_.has_counters(refused_.params)) {
      const ClientOperation& own = scenario_.operation(culprit_.index);
      if (own.has_request()) return example;
      example.clear_request();
      example.set_counter("hits");
      example.set_add(1);
      return example;
    }
    example.clear_request();
    if (refused_.params.workload().clients() > 0) {
      subject_.requests.make_workload(seed_, refused_.params)
          ->draw_command({.lane = 1, .sequence = 1}, example);
    }
    return example;
  }

  Expect expect_example() const {
    const Expect& own = scenario_.expect(culprit_.index);
    if (own.has_violation() || own.has_clause())
      return parsed<Expect>("violation: 'linearizability'");
    if (own.value_size() > 0) return parsed<Expect>("value { counter: 'hits' equals: 1 }");
    if (own.leader_among_size() > 0) return parsed<Expect>("leader_among: 1");
    Expect example;
    for (const std::string& name : own.seen()) example.add_seen(nearest_note(name));
    for (const std::string& name : own.never_seen()) example.add_never_seen(nearest_note(name));
    example.set_committed_min(1);
    return example;
  }

  const Subject& subject_;
  const Scenario& scenario_;
  const uint64_t seed_;
  const std::vector<std::string>& assignments_;
  const ScenarioPart& culprit_;
  RunSpec refused_;  // as far as make_run_spec() has filled it
  uint64_t effort_ = 0;
};

// Returns the positions at which the fields of the scenario itself begin.
std::vector<size_t> field_starts(std::string_view text) {
  std::vector<size_t> starts;
  int depth = 0;
  char quote = 0;  // the character that ends the current string or comment
  char last = 0;   // the last one outside these that is no space
  for (size_t at = 0; at < text.size(); ++at) {
    const auto c = static_cast<unsigned char>(text[at]);
    if (quote != 0) {
      if (c == '\\' && quote != '\n') ++at;
      if (c == quote || c == '\n') quote = 0;
      continue;
    }
    const bool follows_gap = at == 0 || std::isspace(static_cast<unsigned char>(text[at - 1])) != 0;
    if (depth <= 0 && follows_gap && last != ':' && std::isalpha(c) != 0) starts.push_back(at);
    if (c == '"' || c == '\'' || c == '#') quote = c == '#' ? '\n' : text[at];
    if (c != '#' && std::isspace(c) == 0) last = text[at];
    depth += (c == '{' || c == '[' ? 1 : 0) - (c == '}' || c == ']' ? 1 : 0);
  }
  return starts;
}

std::string_view first_word(std::string_view text) {
  return text.substr(0, text.find_first_of(" \t\n:{}<[\""));
}

// Returns an example of the kind that `text`, which begins with a fault, names or nearly names.
std::string fault_example(std::string_view text) {
  Scenario line;
  Fault& fault = *line.add_fault() = parsed<Scenario>(kExamples).fault(0);
  std::vector<std::string> kinds;
  for (int kind = FaultKind_MIN; kind <= FaultKind_MAX; ++kind)
    kinds.emplace_back(FaultKind_Name(static_cast<FaultKind>(kind)));
  text.remove_prefix(std::min(text.find("kind:"), text.size()));
  text.remove_prefix(std::min(text.find_first_not_of(" \t\"", 5), text.size()));
  std::string name(first_word(text));
  for (char& c : name) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  FaultKind kind = fault.kind();
  if (!FaultKind_Parse(name, &kind)) FaultKind_Parse(closest_word(name, kinds), &kind);
  set_kind_with_needs(kind, fault);
  return print_line(line);
}

// Returns `fields` within the blocks that they belong to, if they are parameters, and otherwise "".
std::string as_parameters(std::string_view fields) {
  std::vector<std::string> lines = {fmt::format("params {{ {}\n}}", fields)};
  for (int i = 0; i < Params::descriptor()->field_count(); ++i) {
    lines.push_back(
        fmt::format("params {{ {} {{ {}\n}} }}", Params::descriptor()->field(i)->name(), fields));
  }
  for (const std::string& line : lines) {
    if (Scenario valid; parse_scenario(line, "", valid).empty()) return print_line(valid);
  }
  return {};
}

}  // namespace

std::string corrected_line(const Subject& subject, const Scenario& scenario, uint64_t seed,
                           const std::vector<std::string>& assignments,
                           const ScenarioPart& culprit) {
  if (culprit.field.empty()) return {};
  const std::optional<Scenario> line =
      Corrector(subject, scenario, seed, assignments, culprit).line();
  if (!line) return {};
  return line->ByteSizeLong() > 0 ? print_line(*line)
                                  : fmt::format("# no {} is possible here", culprit.field);
}

std::string example_line(std::string_view text) {
  const std::vector<size_t> starts = field_starts(text);
  // The refused field is the last one that begins after a text without errors.
  const auto later = std::ranges::partition_point(starts, [&](size_t start) {
    Scenario before;
    return parse_scenario(text.substr(0, start), "", before).empty();
  });
  if (later == starts.begin()) return fault_example({});
  const bool has_cluster = text.find("cluster:") != text.npos;
  text = text.substr(later[-1], later == starts.end() ? text.npos : *later - later[-1]);
  std::vector<std::string> names;
  std::vector<std::string_view> lines;
  for (const size_t start : field_starts(kExamples)) {
    lines.push_back(kExamples.substr(start, kExamples.find('\n', start) - start));
    names.emplace_back(first_word(lines.back()));
  }
  std::string name = closest_word(first_word(text), names);
  std::string_view fields = text;
  if (const size_t end = text.rfind('}'); name == "params" && end != text.npos)
    fields = text.substr(0, end).substr(std::min(text.find('{') + 1, end));
  if (first_word(text) != name || name == "params") {
    if (std::string line = as_parameters(fields); !line.empty()) return line;
  }
  if (name.empty() && text.find('"') < text.find('{')) name = "story";
  if (name == "operation" && has_cluster)
    return R"(operation { client: 0 at_us: 500000 request: "get k0" get: true })";
  const auto known = std::ranges::find(names, name);
  if (known == names.end() || name == "fault") return fault_example(text);
  return std::string(lines[static_cast<size_t>(known - names.begin())]);
}

std::string with_line_to_write(std::string error, std::string_view line) {
  if (line.empty()) return error;
  if (!error.ends_with('.') && !error.ends_with('?')) error += '.';
  return fmt::format("{} Write for example: {}", error, line);
}

}  // namespace tally::sim
