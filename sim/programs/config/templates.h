// Finds the test templates of a project's services, and chooses the commands of a run.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "sim/plan/subject.h"
#include "sim/programs/config/cluster_file.h"

namespace tally::sim {

// Each client starts one command after the other. Every fourth starts the `anytime_` commands,
// which may never end, and so must not keep drivers from starting.
inline constexpr int64_t kTemplateClientCount = 4;

std::vector<TestTemplate> find_templates(ClusterSetup& setup);

// Returns null if there is none.
const TemplateCommand* command_named(const ClusterSetup& setup, const std::string& request);

struct TemplateChoice {
  using Commands = std::vector<const TemplateCommand*>;

  // The template is that of the first `given` operation, if there is one.
  TemplateChoice(const ClusterSetup& setup, uint64_t seed,
                 const std::vector<ClientOperation>& given = {});
  // Those among which this operation is drawn. Without any, its lane is done.
  Commands candidates(uint64_t lane, uint64_t sequence) const;

  const TemplateCommand* first = nullptr;
  const TemplateCommand* singleton = nullptr;
  Commands drivers;
  Commands anytime;
  const TemplateCommand* last = nullptr;
  const TemplateCommand* eventually = nullptr;  // in place of `last`, if a command must be killed
};

Requests template_requests(const std::shared_ptr<const ClusterSetup>& setup);

}  // namespace tally::sim
