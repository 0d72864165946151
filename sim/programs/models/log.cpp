// The model "log": `append KEY ITEM` answers with a position, and `read KEY` with all items.
#include <fmt/format.h>

#include <algorithm>

#include "core/integers.h"
#include "sim/programs/models/log_judge.h"
#include "sim/programs/models/watches.h"

namespace tally::sim {
namespace {

class LogModel final : public ClusterModel {
 public:
  explicit LogModel(const ModelOptions& chosen) : ClusterModel(chosen, {{Oracle::kLog}}) {}

  FieldError error() const override {
    return options().clients == ModelOptions::Clients::kFree ? free_clients_error()
                                                             : ClusterModel::error();
  }

  std::optional<std::string> expected_instead(const ClientCall& call, const std::string& answer,
                                              const std::string* /*letters*/) const override {
    if (!only_reads(call) && !whole_integer<int64_t>(answer)) return "the position of the item";
    if (only_reads(call) && !log_items_in(answer)) return "words such as 1=5, or an empty line";
    return std::nullopt;
  }

  JepsenForm jepsen_form(const ClientCall& call) const override {
    JepsenForm form = ClusterModel::jepsen_form(call);
    if (call.is_answered() && only_reads(call)) form.ended = list_in(call.answer());
    return form;
  }

  std::vector<RedisCommand> redis_commands(const ClientCall& call) const override {
    return {only_reads(call) ? RedisCommand{"LRANGE", call.key, "0", "-1"}
                             : RedisCommand{"RPUSH", call.key, call.arguments[0]}};
  }

  std::string redis_answer(const ClientCall& /*call*/, const RespReply& reply) const override {
    if (reply.type != '*') return reply.type == '_' ? "0" : reply.text;
    std::string words;
    for (size_t i = 0; i < reply.items.size(); ++i)
      add_to_list(words, " ", fmt::format("{}={}", i + 1, reply.items[i].text));
    return words;
  }

  Checked check(const CallHistory& history, const Circumstances& /*circumstances*/) const override {
    return {judge_log(history, /*allows_old_reads=*/false)};
  }
};

}  // namespace

// The client of a log need not know watches.
std::unique_ptr<ClusterModel> make_log(const ModelOptions& options) {
  const auto is_watch = [](const RequestTemplate& one) { return one.text.starts_with("watch "); };
  if (options.operations.contains("watch") || std::ranges::any_of(options.requests, is_watch))
    return make_followed_log(options);
  return std::make_unique<LogModel>(options);
}

}  // namespace tally::sim
