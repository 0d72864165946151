#include "sim/server/clients/scripted_client.h"

#include <fmt/format.h>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/workload/workload.h"

namespace tally::sim {

namespace {

enum Aspect : uint64_t { kScript, kHost, kPipelines };

}  // namespace

ScriptedClient::ScriptedClient(ClientMachine& machine)
    : machine_(machine), period_(ms(machine.env().params.server().script_ms())), next_at_(period_) {
  for (const Script& script : all_scripts()) {
    if (script.fits(machine.env())) scripts_.push_back(&script);
  }
}

void ScriptedClient::stop() { conversation_.reset(); }

void ScriptedClient::on_wake() {
  if (period_ == Duration(0) || scripts_.empty()) return;
  if (machine_.now() >= next_at_) begin();
  machine_.wake_at(next_at_);
  if (conversation_) conversation_->on_wake();
}

void ScriptedClient::begin() {
  next_at_ = machine_.now() + period_;
  const uint64_t bits =
      draw(machine_.env().seed, static_cast<uint64_t>(Stream::kScripts), ++conversation_count_);
  const auto pick = [&](Aspect aspect, size_t count) { return scale(draw(bits, aspect), count); };
  const auto host =
      static_cast<uint32_t>(pick(kHost, static_cast<size_t>(machine_.env().params.nodes())));
  conversation_.emplace(machine_, *scripts_[pick(kScript, scripts_.size())], host,
                        fmt::format("script{}", conversation_count_), pick(kPipelines, 2) == 0);
}

}  // namespace tally::sim
