// Reads the model of a cluster file, and what the file admits or knows to be broken.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "core/text.h"
#include "sim/checker/transactions.h"
#include "sim/programs/config/field_reader.h"
#include "sim/programs/findings/names.h"

namespace tally::sim {
namespace {

class ModelReader : public FieldReader {
 public:
  explicit ModelReader(const FieldReader& so_far) : FieldReader(so_far) {}

  std::string read() {
    read_row();
    read_options();
    read_requests();
    if (!error_.empty()) return error_;
    setup_.model = make_model(options_);
    check_with(*setup_.model);
    read_value_size();
    read_admissions();
    read_known_failures();
    return error_;
  }

 private:
  void read_row() {
    const bool has_own_rules =
        !file_.has_model() && (file_.has_check() || file_.request_size() > 0 || file_.has_test() ||
                               (project_ != nullptr && setup_.has_free_clients));
    std::string names;
    for (const ModelRow& row : model_rows()) {
      add_to_list(names, &row == &model_rows().back() ? ", or " : ", ", row.name);
      if (row.name == (has_own_rules ? "none" : file_.model())) options_.row = &row;
    }
    if (options_.row != nullptr) return;
    refuse("model", fmt::format("{}; choose among {}",
                                file_.has_model() ? excerpt(file_.model()) + " is no model"
                                                  : "the file needs a `model`",
                                names));
  }

  void read_options() {
    using enum ModelOptions::Clients;
    options_.clients = setup_.has_free_clients ? kFree : has_client_program() ? kDriven : kBuiltIn;
    options_.operations = {file_.operations().begin(), file_.operations().end()};
    if (file_.has_keys()) options_.key_count = within("keys", file_.keys(), 1, 256);
    options_.is_eventual = is_eventual();
    if (!is_eventual() && file_.consistency() != "linearizable") {
      refuse("consistency", excerpt(file_.consistency()) +
                                " is no consistency; choose among linearizable, eventual");
    }
    if (const std::optional<Isolation> level = isolation_named(file_.isolation())) {
      options_.isolation = *level;
    } else {
      refuse("isolation",
             fmt::format("{} is no isolation; choose among {}", excerpt(file_.isolation()),
                         fmt::join(kIsolationNames, ", ")));
    }
  }

  std::string with_small_request_placeholders(const std::string& field, const std::string& text) {
    std::string all;
    for (size_t begin = 0; begin < text.size();) {
      const size_t end = std::min(text.find(' ', begin + 1), text.size());
      const size_t word = std::min(text.find_first_not_of(' ', begin), end);
      all += text.substr(begin, word - begin) +
             with_small_placeholders(text.substr(word, end - word), request_placeholders());
      begin = end;
    }
    warn_of_capitals(field, all, request_placeholders());
    return all;
  }

  void read_requests() {
    if (file_.request().empty()) return;
    if (setup_.has_free_clients) return refuse("request[0]", "free clients take no requests");
    if (file_.operations_size() > 0)
      return refuse("operations", "give either `operations` or `request`");
    for (int i = 0; i < file_.request_size(); ++i) {
      const ClusterFile::Request& request = file_.request(i);
      const std::string field = fmt::format("request[{}]", i);
      options_.requests.push_back(
          {.text = with_small_request_placeholders(field, request.text()),
           .weight = within(field + ".weight", request.weight(), 0, 1'000'000),
           .is_sent_at_end = request.at_end()});
      refuse(field, final_request_from(options_.requests.back().text, "k0").error);
    }
    if (std::ranges::max(options_.requests, {}, &RequestTemplate::weight).weight == 0)
      refuse("request[0]", "some request needs a `weight` above 0");
  }

  void check_with(const ClusterModel& model) {
    const auto [field, reason] = model.error();
    refuse(field == "model" && !file_.has_model() ? "check" : field, reason);
    if (file_.has_isolation() && !model.traits().has_isolation)
      refuse("isolation", "isolation is for the model list-append");
    for (size_t i = 0; i < options_.requests.size() && error_.empty(); ++i) {
      refuse(fmt::format("request[{}]", i),
             model.template_error(final_request_from(options_.requests[i].text, "k0").text));
    }
  }

  void read_value_size() {
    const bool can_pad = options_.row->has_values() && !setup_.has_free_clients;
    if (file_.has_value_bytes_max()) {
      setup_.value_bytes_max = within("value_bytes_max", file_.value_bytes_max(), 0, 1 << 20);
    } else if (can_pad && !has_client_program() && options_.requests.empty()) {
      // A register is often kept in one sector, or sent in one datagram.
      setup_.value_bytes_max = options_.row->name == "register" ? 400 : 65'536;
    }
    if (can_pad || setup_.value_bytes_max == 0) return;
    refuse("value_bytes_max",
           setup_.has_free_clients
               ? "value_bytes_max needs clients that answer requests"
               : "value_bytes_max is for the models register, kv, set, queue, log and watch");
  }

  void read_admissions() {
    for (int i = 0; i < file_.admits_size(); ++i) {
      admit(fmt::format("admits[{}]", i), file_.admits(i), {});
    }
    for (int i = 0; i < file_.admits_after_size(); ++i) {
      const std::string field = fmt::format("admits_after[{}]", i);
      const ClusterFile::Admission& admission = file_.admits_after(i);
      if (admission.rule().empty() || admission.faults().empty()) {
        refuse(field, "admits_after needs a `rule`, and the `faults` that may break it");
      }
      std::set<FaultKind> kinds;
      for (int k = 0; k < admission.faults_size(); ++k) kinds.insert(admission.faults(k));
      admit(field, admission.rule(), kinds);
    }
  }

  // The file's own rules and assertions can have any name, so a strange one is no error.
  void admit(const std::string& field, const std::string& rule, const std::set<FaultKind>& kinds) {
    setup_.allowances.admitted.emplace(rule, kinds);
    std::vector<std::string> built_in;
    std::vector<std::string> judged;
    for (const OracleDescription& oracle : all_oracles()) {
      const bool is_judged = std::ranges::count(setup_.model->traits().oracles, oracle.oracle) > 0;
      // A check program may use the same names, as Elle does.
      if (!is_judged && (oracle.oracle == Oracle::kIsolation || oracle.oracle == Oracle::kWatch))
        continue;
      built_in.insert(built_in.end(), oracle.clauses.begin(), oracle.clauses.end());
      if (is_judged && oracle.oracle != Oracle::kLinearizability)
        judged.insert(judged.end(), oracle.clauses.begin(), oracle.clauses.end());
    }
    if (setup_.has_judge()) {
      for (std::vector<std::string>* names : {&built_in, &judged})
        names->insert(names->end(), kHarmNames.begin() + 1, kHarmNames.end());
    }
    const auto has_it = [&](const std::string& one) { return one.find(rule) != one.npos; };
    const bool seems_built_in = !closest_word(rule, built_in).empty() ||
                                std::ranges::count(built_in, rule) > 0 ||
                                std::ranges::any_of(judged, has_it);
    if (std::ranges::count(judged, rule) > 0 || !seems_built_in) return;
    warn(field, fmt::format("{} is no built-in rule that this file can admit{}{}", excerpt(rule),
                            judged.empty() ? "" : "; those are: ", fmt::join(judged, "; ")));
  }

  void read_known_failures() {
    for (int i = 0; i < file_.known_size(); ++i) {
      const std::string field = fmt::format("known[{}]", i);
      const std::string text = part_of_line(field, "known", file_.known(i));
      if (!error_.empty()) return;
      setup_.allowances.known.push_back(text);
      if (const std::optional<std::string> hidden = class_hidden_by(text))
        warn(field, fmt::format("this `known` line hides {}. Remove it, and take the lines that a "
                                "sweep then offers",
                                *hidden));
    }
  }

  ModelOptions options_;
};

}  // namespace

std::string read_model(const FieldReader& so_far) { return ModelReader(so_far).read(); }

}  // namespace tally::sim
