#include "sim/page/cycle.h"

#include <fmt/format.h>

#include "sim/page/page.h"

namespace tally::sim {

std::string cycle_html(const Cycle& cycle) {
  if (cycle.empty()) return {};
  // The transactions stand in a row. The last arrow leads back below them.
  constexpr size_t kPitch = 104;
  std::string shapes;
  std::string legend;
  for (size_t i = 0; i < cycle.size(); ++i) {
    const size_t x = 24 + i * kPitch;
    const bool is_last = i + 1 == cycle.size();
    shapes += fmt::format(
        R"(<circle cx="{0}" cy="26" r="20"/><text x="{0}" y="31">T{1}</text>)"
        R"(<path d="{2}"/><text x="{3}" y="{4}">{5}</text>)",
        x, i + 1,
        is_last ? fmt::format("M{} 46v22q0 12-12 12H36q-12 0-12-12V48m-5 8l5-8l5 8", x)
                : fmt::format("M{} 26h62m-8-5l8 5l-8 5", x + 20),
        is_last ? (x + 24) / 2 : x + kPitch / 2, is_last ? 73 : 19, escaped(cycle[i].kind));
    legend += fmt::format("<p><b>T{}</b> <code>{}</code><br>{}.</p>", i + 1,
                          escaped(cycle[i].transaction), escaped(cycle[i].reason));
  }
  return fmt::format(
      R"(<figure class="cycle"><svg width="{}" height="86" role="img" aria-label="The cycle">)"
      "{}</svg><figcaption>{}</figcaption></figure>\n",
      48 + (cycle.size() - 1) * kPitch, shapes, legend);
}

}  // namespace tally::sim
