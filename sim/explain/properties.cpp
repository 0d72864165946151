#include "sim/explain/properties.h"

#include <fmt/format.h>

#include "core/text.h"

namespace tally::sim {
namespace {

constexpr std::string_view kPropertyStates[] = {"failed", "untested", "never reached", "held"};

}  // namespace

PropertyState state_of(const Property& property) {
  using enum PropertyState;
  if (property.false_runs() > 0 && property.kind() != Property::SOMETIMES) return kFailed;
  if (property.true_runs() > 0 || property.kind() == Property::UNREACHABLE) return kHeld;
  return property.kind() == Property::SOMETIMES ? kUntested : kNeverReached;
}

void add_property(const Property& property, Properties& all) {
  const auto [place, is_new] = all.try_emplace({property.message(), property.kind()}, property);
  if (is_new) return;
  Property& sum = place->second;
  sum.set_true_runs(sum.true_runs() + property.true_runs());
  sum.set_false_runs(sum.false_runs() + property.false_runs());
}

std::string_view kind_name(Property::Kind kind) {
  switch (kind) {
    case Property::ALWAYS: return "always";
    case Property::ALWAYS_OR_UNREACHABLE: return "always or unreachable";
    case Property::SOMETIMES: return "sometimes";
    case Property::REACHABLE: return "reachable";
    case Property::UNREACHABLE: return "unreachable";
  }
  return "?";
}

std::string properties_text(const Properties& all) {
  if (all.empty()) return {};
  const auto row = [](auto state, auto true_runs, auto false_runs, auto text) {
    return fmt::format("{:<13}  {:>9}  {:>10}  {}\n", state, true_runs, false_runs, text);
  };
  std::string text = row("property", "runs true", "runs false", "assertion");
  for (size_t state = 0; state < std::size(kPropertyStates); ++state) {
    for (const auto& [key, one] : all) {
      if (static_cast<size_t>(state_of(one)) != state) continue;
      text +=
          row(kPropertyStates[state], with_commas(one.true_runs()), with_commas(one.false_runs()),
              fmt::format("{}: {}", kind_name(one.kind()), one.message()));
    }
  }
  return text;
}

Json properties_json(const Properties& all) {
  Json items = Json::array();
  for (const auto& [key, one] : all) {
    items.push(Json::object({{"message", one.message()},
                             {"kind", kind_name(one.kind())},
                             {"state", kPropertyStates[static_cast<size_t>(state_of(one))]},
                             {"true_runs", one.true_runs()},
                             {"false_runs", one.false_runs()}}));
  }
  return items;
}

}  // namespace tally::sim
