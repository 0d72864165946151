// What the parts of the reader of cluster files share.
#pragma once

#include <fmt/format.h>

#include "sim/plan/text_format.h"
#include "sim/programs/config/cluster.pb.h"
#include "sim/programs/config/cluster_file.h"
#include "sim/programs/config/command_text.h"

namespace tally::sim {

struct Project;

// Keeps the first error and goes on, so that the steps need not check for one. A `field` is a path
// such as "nodes[0].run".
class FieldReader {
 public:
  FieldReader(const std::string& path, const ClusterFile& file, const FieldLocations& locations,
              ClusterSetup& setup, const Project* project = nullptr)
      : path_(path), file_(file), locations_(locations), setup_(setup), project_(project) {}

 protected:
  static constexpr int kService = -1;

  void refuse(const std::string& field, const std::string& reason) {
    if (!error_.empty() || reason.empty()) return;
    std::string place = locations_.of(field);
    // Only the first item of a list in brackets has a position.
    if (place.empty()) place = locations_.of(field.substr(0, field.rfind('[')));
    error_ = (place.empty() && !path_.empty() ? path_ + ": " : place) + reason;
  }

  void warn(const std::string& field, const std::string& text) {
    setup_.warnings.insert(locations_.of(field) + text);
  }

  int64_t within(const std::string& field, int64_t value, int64_t low, int64_t high) {
    if (value >= low && value <= high) return value;
    refuse(field, fmt::format("{} is {}; it must lie within {} .. {}",
                              field.substr(field.rfind('.') + 1), value, low, high));
    return low;
  }

  std::string part_of_line(const std::string& field, const char* name, std::string text) {
    if (trimmed(text).empty() || text.find('\n') != std::string::npos) {
      refuse(field, fmt::format("{} must be a part of one line", name));
    }
    return text;
  }

  void warn_of_capitals(const std::string& field, const std::string& text,
                        const Placeholders& values) {
    for (const std::string& name : placeholders_in_capitals(text, values)) {
      warn(field, name + " stays as it is; placeholders have small letters");
    }
  }

  int64_t server_count() const { return std::ssize(kinds_) - (file_.has_test() ? 1 : 0); }
  bool is_eventual() const { return file_.consistency() == "eventual"; }

  // With `redis_port`, an image is only for `setup` and `check`.
  bool has_client_program() const {
    const ClusterFile::Clients& kind = file_.clients();
    return kind.has_run() || (kind.has_image() && !kind.has_redis_port());
  }

  const std::string& path_;
  const ClusterFile& file_;
  const FieldLocations& locations_;
  ClusterSetup& setup_;
  const Project* project_;  // may be null
  std::vector<int> kinds_;  // for each node, its index in ClusterFile.nodes, or kService
  std::string error_;
};

// Goes on with what runs on each machine, and returns the first error of all
// (cluster_machines.cpp).
std::string read_machines(const FieldReader& so_far);
// The same with the node that `test` names, once all have names (test_node.cpp).
std::string read_test_node(const FieldReader& so_far);
// The same with the model, and with what it may break (cluster_model.cpp).
std::string read_model(const FieldReader& so_far);

}  // namespace tally::sim
