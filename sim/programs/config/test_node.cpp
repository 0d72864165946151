// The part of the reader of cluster files that finds the node of `test`.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "sim/programs/config/field_reader.h"

namespace tally::sim {
namespace {

class TestNodeReader : public FieldReader {
 public:
  explicit TestNodeReader(const FieldReader& so_far) : FieldReader(so_far) {}

  std::string read() {
    setup_.tests_after_healing = file_.test_after_healing();
    if (setup_.tests_after_healing && (!file_.has_test() || server_count() == 0))
      refuse("test_after_healing", "test_after_healing needs a `test`, and servers for it");
    if (!file_.has_test()) return error_;
    const std::vector<std::string>& names = setup_.node_names;
    const auto number =
        static_cast<uint32_t>(std::ranges::find(names, file_.test()) - names.begin());
    if (number == names.size()) {
      refuse("test", fmt::format("no node has the name {}; choose among {}", excerpt(file_.test()),
                                 fmt::join(names, ", ")));
      return error_;
    }
    setup_.test = number;
    if (server_count() == 0 &&
        (file_.has_clients() || file_.has_setup() || file_.request_size() > 0 ||
         (file_.has_model() && file_.model() != "none")))
      refuse("test",
             "the test is the only node, so there is no server for clients, a model or `setup`");
    if (kinds_[number] != kService) refuse_fields_of_servers(kinds_[number]);
    return error_;
  }

 private:
  void refuse_fields_of_servers(int kind) {
    using Nodes = ClusterFile::Nodes;
    for (const char* name :
         {"peer", "first_start", "leads_when", "may_exit", "prepare", "ready_when", "probe",
          "upgrade", "remove_member", "add_member", "join_with"}) {
      if (!Nodes::GetReflection()->HasField(file_.nodes(kind),
                                            Nodes::descriptor()->FindFieldByName(name)))
        continue;
      refuse(fmt::format("nodes[{}].{}", kind, name),
             fmt::format("`{}` is for servers, but this node is the test", name));
    }
  }
};

}  // namespace

std::string read_test_node(const FieldReader& so_far) { return TestNodeReader(so_far).read(); }

}  // namespace tally::sim
