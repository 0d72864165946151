// What follows from a cluster file, once it has been read.
#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/cluster_file.h"
#include "sim/programs/list_append.h"
#include "sim/programs/real_files.h"
#include "sim/programs/watches.h"
#include "sim/world/stages.h"

namespace tally::sim {

bool ClusterSetup::shows_readiness() const {
  const auto shows = [](const Launch& node) { return node.probe || !node.ready_when.empty(); };
  return setup || std::ranges::any_of(nodes, shows);
}

bool ClusterSetup::has_first_start() const {
  const auto prepares = [](const Launch& node) { return node.prepare.has_value(); };
  return shows_readiness() || std::ranges::any_of(nodes, prepares);
}

Duration ClusterSetup::calm_start(const Params& params) const {
  if (has_stages(params)) return election_timeout / 4;
  return shows_readiness() ? election_timeout / 2 : starts_within;
}

bool ClusterSetup::replaces_members() const {
  return std::ranges::any_of(nodes, [](const Launch& node) { return node.member.has_value(); });
}

bool ClusterSetup::is_linearizable() const {
  return model != nullptr &&
         (model->sequential != nullptr || has_model(ClientModel::Shape::kCounter)) && !is_eventual;
}

std::string ClusterSetup::line_of(const ClientOperation& operation) const {
  const bool is_plain = model == nullptr || has_watches() || has_model(ClientModel::Shape::kLists);
  return is_plain ? operation.request() : encode_call(call_for(operation));
}

Call ClusterSetup::call_of(const ClientOperation& operation) const {
  return has_watches() ? watch_call_in(*model, operation.request()).value_or(Call())
                       : call_for(operation);
}

std::string ClusterSetup::kind_of(std::string_view request) const {
  const auto first_word = [](std::string_view text) {
    return std::string(trimmed(text).substr(0, trimmed(text).find(' ')));
  };
  const auto varies = [&](const RequestTemplate& one) {
    return first_word(one.text) != first_word(final_request_from(one.text, "k0").text);
  };
  std::string word = first_word(request);
  if (std::ranges::any_of(requests, varies)) {
    std::erase_if(word, [](char c) { return c >= '0' && c <= '9'; });
  }
  return printable(word);
}

Requests requests_of(const ClusterSetup& setup) {
  const ClientModel* model = setup.model;
  if (setup.is_linearizable()) {
    const Requests usual = requests_for(*model, setup.operations);
    return setup.requests.empty() ? usual : template_requests(setup.requests, usual.error);
  }
  // Free clients ask the workload for nothing, so any will do.
  if (setup.has_free_clients) return requests_for(client_models().front(), {});
  const auto error = [model, has_watches = setup.has_watches()](const std::string& line) {
    return request_error(model, has_watches, line);
  };
  const bool has_lists = setup.has_model(ClientModel::Shape::kLists);
  if (!setup.requests.empty())
    return template_requests(setup.requests, error, {.needs_overlaps = has_lists});
  if (has_lists) {
    return template_requests(
        transaction_templates(), error,
        {.needs_overlaps = true, .repeats_keys = true, .moves_keys = !setup.key_count});
  }
  if (setup.has_watches())
    return template_requests(watch_templates(*model, setup.operations), error);
  return template_requests({{model->plain_command}, {model->reader + " {key}", 1, true}}, error);
}

std::string Launch::search_path() const {
  const auto is_path = [](const std::string& one) { return one.starts_with("PATH="); };
  return std::ranges::find_if(start.environment, is_path)->substr(5);
}

std::string ClusterSetup::host_name(size_t number) const {
  return number < node_names.size() ? node_names[number]
                                    : fmt::format("client{}", number - node_names.size());
}

void ClusterSetup::give_files(const Launch& launch, MachineOptions& options) const {
  options.image = launch.start.image;
  options.volumes = launch.volumes;
  options.files = launch.files;
  for (const auto& mount : mounts) {
    if (!options.image || lies_within(mount.first, kClusterFolder)) options.mounts.insert(mount);
  }
}

}  // namespace tally::sim
