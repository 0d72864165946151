// The models that a cluster file can name.
#include <span>

#include "sim/programs/models/model.h"

namespace tally::sim {

// Each is in the file of its name.
std::unique_ptr<ClusterModel> make_counter(const ModelOptions& options);
std::unique_ptr<ClusterModel> make_eventual(const ModelOptions& options);
std::unique_ptr<ClusterModel> make_linearizable(const ModelOptions& options);
std::unique_ptr<ClusterModel> make_list_append(const ModelOptions& options);
std::unique_ptr<ClusterModel> make_log(const ModelOptions& options);
std::unique_ptr<ClusterModel> make_own_rules(const ModelOptions& options);
std::unique_ptr<ClusterModel> make_watch(const ModelOptions& options);

std::span<const ModelRow> model_rows() {
  static const ModelRow kRows[] = {
      {"counter", make_counter, "get", {"add"}, "add {key} {small}"},
      {"register",
       make_linearizable,
       "read",
       {"write", "cas"},
       "write {key} {unique}",
       &register_model()},
      {"kv", make_linearizable, "get", {"put", "append"}, "put {key} v{unique}", &kv_model()},
      {"set", make_linearizable, "read", {"add"}, "add {key} {unique}", &set_model()},
      {"queue", make_linearizable, "dequeue", {"enqueue"}, "", &queue_model()},
      {"mutex", make_linearizable, "acquire", {"release"}, "", &mutex_model()},
      {"log", make_log, "read", {"append", "watch"}, "append {key} {unique}"},
      {"watch", make_watch, "get", {"put", "delete", "compact", "watch"}, "put {key} v{unique}"},
      {"list-append", make_list_append},
      {"none", make_own_rules},
  };
  return kRows;
}

std::unique_ptr<ClusterModel> make_model(const ModelOptions& options) {
  return (options.is_eventual ? make_eventual : options.row->make)(options);
}

}  // namespace tally::sim
