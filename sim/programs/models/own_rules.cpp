#include "sim/programs/models/own_rules.h"

#include <fmt/format.h>

#include <deque>

#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

// The model "none": any line is a request, and any line an answer.
class OwnRulesModel final : public ClusterModel {
 public:
  explicit OwnRulesModel(const ModelOptions& chosen) : ClusterModel(chosen, {}) {}

  FieldError error() const override {
    if (options().clients == ModelOptions::Clients::kFree || !options().requests.empty()) return {};
    return {"model", "the model none needs clients with `free: true`, or a `request`"};
  }

  std::string request_error(const std::string& /*line*/) const override { return {}; }
  ClientCall call_for(const ClientOperation& operation) const override {
    ClientCall call = ClusterModel::call_for(operation);
    call.request = operation.request();
    return call;
  }
  bool only_reads(const ClientCall& /*call*/) const override { return false; }

  std::optional<std::string> expected_instead(const ClientCall& /*call*/,
                                              const std::string& /*answer*/,
                                              const std::string* /*letters*/) const override {
    return std::nullopt;
  }
  JepsenForm jepsen_form(const ClientCall& call) const override {
    ClientCall without_key = call;
    without_key.key.clear();
    return ClusterModel::jepsen_form(without_key);
  }

  std::deque<ClientOperation> final_reads(const CallHistory& /*history*/) const override {
    return {};
  }
  Checked check(const CallHistory& /*history*/,
                const Circumstances& /*circumstances*/) const override {
    return {};
  }
  void count_checks(const ClientCall& /*call*/, AttemptsByName& /*checks*/) const override {}
};

}  // namespace

std::unique_ptr<ClusterModel> make_own_rules(const ModelOptions& options) {
  return std::make_unique<OwnRulesModel>(options);
}

Finding failed_check(FailureText message) {
  return {Oracle::kClient, kCheckFails, std::move(message)};
}

std::optional<Finding> broken_rule_of(const Datum& object, const HistoryText& history) {
  const Datum* rule = object.find("broken");
  if (rule == nullptr || !rule->is_name() || trimmed(rule->text).empty()) return std::nullopt;
  Finding finding{Oracle::kRule, clause_from(rule->text), "this rule is broken"};
  if (const Datum* details = object.find("details")) {
    finding.message = details->is_name() ? details->text : datum_text(*details, Syntax::kJson);
  }
  const Datum* operations = object.find("operations");
  if (operations == nullptr || history.calls.empty()) return finding;
  for (const Datum& item :
       operations->is_collection() ? operations->items : std::vector{*operations}) {
    const int64_t index = item.integer().value_or(-1);
    if (index < 0 || index >= std::ssize(history.calls)) {
      return failed_check(fmt::format("it names the operation {}, but no event has that index",
                                      excerpt(item.canonical())));
    }
    finding.calls.push_back(history.calls[static_cast<size_t>(index)]);
  }
  return finding;
}

// Output that we do not understand may be meant as a finding, so it is no success.
Checked read_check_output(const std::string& output, const HistoryText& history) {
  const Finding nonsense = failed_check(fmt::format(
      R"(it prints {}, and not objects such as {{"broken": "RULE"}}. Print all else to stderr)",
      excerpt(trimmed(output))));
  const std::optional<std::vector<Datum>> data = data_in(output);
  if (!data) return {{nonsense}};
  std::vector<Finding> findings;
  std::string doubt;
  for (const Datum& datum : *data) {
    const Datum* validity = datum.find("valid?");  // as Jepsen's checkers say it
    if (datum.is_atom("ok") || (validity != nullptr && validity->is_atom("true"))) continue;
    if (validity != nullptr && validity->text == "unknown") {
      doubt =
          "the check program cannot decide: " + fit_for_verdict(datum_text(datum, Syntax::kJson));
      continue;
    }
    if (validity == nullptr || !validity->is_atom("false")) {
      findings.push_back(broken_rule_of(datum, history).value_or(nonsense));
      continue;
    }
    const std::string details = datum_text(datum, Syntax::kJson);
    const size_t earlier_count = findings.size();
    if (const Datum* types = datum.find("anomaly-types")) {
      for (const Datum& type : types->items) {
        if (type.is_name()) findings.push_back({Oracle::kRule, clause_from(type.text), details});
      }
    }
    if (findings.size() == earlier_count)
      findings.push_back({Oracle::kRule, kValidHistory, details});
  }
  return {findings, doubt};
}

}  // namespace tally::sim
