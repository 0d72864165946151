#include "sim/checker/html/html.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <limits>
#include <vector>

#include "core/text.h"
#include "sim/checker/counters/explain.h"
#include "sim/checker/html/html_axis.h"
#include "sim/checker/html/html_text.h"
#include "sim/checker/html/segment.h"
#include "sim/page/page.h"

namespace tally::sim {
namespace {

using Verdict = CheckResult::Verdict;
using checker_html::Axis;
using checker_html::class_of;
using checker_html::label_of;

// The heights of the parts of the picture, in pixels.
constexpr int64_t kRowHeight = 34;
constexpr int64_t kBarHeight = 22;
constexpr int64_t kAxisHeight = 30;
constexpr int64_t kValueHeight = 96;
// step_of() numbers the operations in the order in which they took effect. It returns this value
// for an operation that did not take effect.
constexpr size_t kNoStep = std::numeric_limits<size_t>::max();

// Builds the HTML page for one verdict. Each instance can be used for only one call of page().
class VerdictPage {
 public:
  VerdictPage(const History& history, const CheckResult& result, const CheckOptions& options,
              const Captions* captions)
      : history_(history),
        result_(result),
        options_(options),
        captions_(captions),
        segment_(choose_segment(history, result)),
        axis_(history, segment_.shown, options.max_clock_error_ns,
              [this](size_t index) { return label(index); }) {
    for (const size_t index : segment_.shown) rows_.push_back(history[index].client);
    std::sort(rows_.begin(), rows_.end());
    rows_.erase(std::unique(rows_.begin(), rows_.end()), rows_.end());
    // With many clients, the marked operations would otherwise be too far apart to see at once.
    std::stable_partition(rows_.begin(), rows_.end(), [&](uint64_t client) {
      return std::ranges::any_of(segment_.shown, [&](size_t index) {
        return history[index].client == client && is_marked(index);
      });
    });
    place_path();
  }

  std::string page(std::string_view title) {
    out_ = page_head(fmt::format("{}: {}", verdict_name(), title), "check.css");
    append("<body class=\"{}\">\n", verdict_name());
    append_header(title);
    if (!segment_.shown.empty()) {
      append_legend();
      append_timeline();
      out_ +=
          "<p class=\"details\">Hover over an operation for details, or step through the "
          "operations with Tab.</p>\n";
      append_table();
      append("<script>\n{}</script>\n", page_file("check.js"));
    }
    out_ += "</body></html>\n";
    return std::move(out_);
  }

 private:
  // The HTML report shows each operation as a bar, and draws a line through the bars in the order
  // in which the operations took effect. A Step is one point on this line.
  struct Step {
    size_t index;   // position in the history
    int64_t x;      // the x-coordinate at which the line touches the operation's bar, in pixels
    int64_t value;  // the value of the counter after this operation
  };

  template <class... Arguments>
  void append(fmt::format_string<Arguments...> format, Arguments&&... arguments) {
    fmt::format_to(std::back_inserter(out_), format, std::forward<Arguments>(arguments)...);
  }

  const char* verdict_name() const {
    switch (result_.verdict) {
      case Verdict::kOk: return "ok";
      case Verdict::kViolation: return "violation";
      case Verdict::kUnknown: return "unknown";
    }
    return "";
  }

  std::string label(size_t index) const {
    return captions_ != nullptr ? captions_->label(index) : label_of(history_[index]);
  }

  bool is_marked(size_t index) const {
    return std::binary_search(result_.culprits.begin(), result_.culprits.end(), index);
  }

  // The page shows each operation as a horizontal bar on a time axis, with a dot where it took
  // effect. This function chooses the x-coordinates of the dots. Each dot must lie on its bar, and
  // must not be to the left of the dot of an operation that took effect earlier.
  void place_path() {
    // Find the earliest point on the time axis at which each operation could have taken effect:
    // after it started, and after the previous operation took effect.
    int64_t earliest = 0;
    int64_t value = options_.initial;
    for (const size_t index : segment_.path) {
      const Operation& op = history_[index];
      earliest = std::max(earliest, axis_.begin_of(op));
      if (op.status == Operation::Status::kOk && op.has_value) {
        value = op.value;
      } else if (op.status != Operation::Status::kRejected) {
        value += op.delta;
      }
      steps_.push_back({index, earliest, value});
    }
    // We do not know exactly when each operation took effect. So draw it halfway between the
    // earliest and the latest possible time.
    int64_t latest = axis_.width();
    for (auto step = steps_.rbegin(); step != steps_.rend(); ++step) {
      latest = std::min(latest, axis_.effect_end_of(history_[step->index]));
      step->x = (step->x + latest) / 2;
    }
  }

  // Returns the operation's position in the order in which the operations took effect, or kNoStep
  // if it did not take effect.
  size_t step_of(size_t index) const {
    for (size_t i = 0; i < steps_.size(); ++i) {
      if (steps_[i].index == index) return i;
    }
    return kNoStep;
  }

  void append_reason() {
    if (result_.reason.empty()) return;
    out_ += "<p class=\"reason\">";
    std::string_view rest = result_.reason;
    for (size_t end = rest.find('\n'); end != rest.npos; end = rest.find('\n')) {
      append("{}<br>", escaped(rest.substr(0, end)));
      rest.remove_prefix(end + 1);
    }
    append("{}</p>\n", escaped(rest));
  }

  void append_header(std::string_view title) {
    append("<header><span class=\"badge\">{}</span><h1>{}</h1></header>\n", verdict_name(),
           escaped(title));
    append("<p class=\"counts\">{}", counted(result_.op_count, "operation"));
    if (result_.verdict == Verdict::kOk) {
      out_ += checker::describe_unknown_outcomes(result_, captions_ ? "change" : "increment");
    }
    out_ += "</p>\n";
    append_reason();
    if (segment_.shown.empty()) {
      out_ += "<p class=\"note\">The history is empty: there is nothing to draw.</p>\n";
      return;
    }
    const std::string name = escaped(checker::quoted(segment_.counter));
    append("<p class=\"note\">{}, ", captions_ == nullptr       ? "Counter " + name
                                     : segment_.counter.empty() ? "One object"
                                                                : "Key " + name);
    if (segment_.shown.size() == segment_.counter_op_count) {
      append("{}{}.", segment_.counter_op_count == 1 ? "" : "all ",
             counted(segment_.counter_op_count, "operation"));
    } else {
      append("{} of its {} operations: {}.", with_commas(segment_.shown.size()),
             with_commas(segment_.counter_op_count),
             !result_.culprits.empty()         ? "the marked ones and their neighbours"
             : result_.verdict == Verdict::kOk ? "the first to take effect"
                                               : "the first ones");
    }
    if (segment_.other_counters)
      append(" Other {} are not drawn.", captions_ ? "keys" : "counters");
    out_ += " The time axis shows the exact order of events, but is not to scale.";
    if (options_.max_clock_error_ns > 0) {
      append(" Bars are widened by the clock error, {} ns on both sides.",
             with_commas(options_.max_clock_error_ns));
    }
    out_ += "</p>\n";
  }

  void append_legend() {
    out_ += "<ul class=\"legend\">\n";
    const auto entry = [&](const char* name, const char* text) {
      append(
          "<li><svg width=\"28\" height=\"14\"><g class=\"op {}\"><rect x=\"1\" y=\"1\" "
          "width=\"26\" height=\"12\" rx=\"3\"/></g></svg>{}</li>\n",
          name, text);
    };
    const auto shown = [&](std::string_view name) {
      return std::any_of(segment_.shown.begin(), segment_.shown.end(),
                         [&](size_t index) { return class_of(history_[index]) == name; });
    };
    if (shown("add")) entry("add", captions_ ? "change" : "add, and the value it returned");
    if (shown("get")) entry("get", captions_ ? "read" : "get");
    if (shown("maybe")) {
      entry("maybe", "outcome unknown: may have taken effect at any time after it began, or never");
    }
    if (shown("refused")) entry("refused", "add refused: out of bounds, or 64-bit overflow");
    if (shown("failed")) entry("failed", "certainly not applied");
    if (result_.verdict == Verdict::kViolation) entry("bad", "involved in the violation");
    if (result_.verdict == Verdict::kUnknown && !result_.culprits.empty()) {
      entry("unsure", "undecided when the search gave up");
    }
    if (!steps_.empty()) {
      out_ +=
          "<li><svg width=\"28\" height=\"14\"><path class=\"path\" d=\"M1 7H27\"/>"
          "<circle class=\"dot\" cx=\"14\" cy=\"7\" r=\"4\"/></svg>"
          "one order of the operations that explains all answers</li>\n";
    }
    out_ += "</ul>\n";
  }

  // Returns the y-coordinate of the middle of this client's row.
  int64_t row_middle(uint64_t client) const {
    const auto row = std::find(rows_.begin(), rows_.end(), client) - rows_.begin();
    return value_height() + static_cast<int64_t>(row) * kRowHeight + kRowHeight / 2;
  }
  bool has_chart() const { return !steps_.empty() && captions_ == nullptr; }
  int64_t value_height() const { return has_chart() ? kValueHeight : 0; }

  void append_timeline() {
    const int64_t base = axis_.places().front().time;
    const bool relative = base >= 1'000'000'000 || base <= -1'000'000'000;
    append("<div class=\"board\"><div class=\"corner\">{}</div>\n",
           relative                                 ? fmt::format("ns after {}", with_commas(base))
           : options_.time_unit == TimeUnit::kLine  ? "line"
           : options_.time_unit == TimeUnit::kEvent ? "event"
                                                    : "time, ns");
    append("<div class=\"axis\"><svg width=\"{}\" height=\"{}\">", axis_.width(), kAxisHeight);
    std::string grid;
    // The smallest x-coordinate at which the next time label can begin without overlapping the
    // previous one.
    int64_t free_from = 0;
    const int64_t height = value_height() + static_cast<int64_t>(rows_.size()) * kRowHeight;
    for (const Axis::Place& place : axis_.places()) {
      if (place.begin < free_from) continue;
      const std::string label =
          relative
              ? "+" + with_commas(static_cast<uint64_t>(place.time) - static_cast<uint64_t>(base))
              : with_commas(place.time);
      append("<text x=\"{}\" y=\"19\">{}</text>", place.begin, label);
      grid += fmt::format("<path class=\"grid\" d=\"M{} 0V{}\"/>", place.begin, height);
      free_from = place.begin + static_cast<int64_t>(label.size()) * 7 + 40;
    }
    out_ += "</svg></div>\n";
    append_row_labels();
    append("<svg width=\"{}\" height=\"{}\">{}\n", axis_.width(), height, grid);
    for (const uint64_t client : rows_) {
      append("<path class=\"row\" d=\"M0 {}H{}\"/>", row_middle(client), axis_.width());
    }
    out_ += '\n';
    // SVG paints later shapes on top. So first draw the line that connects the operations, then the
    // operations' bars, and then the dots on the line. This way, the line does not cross out the
    // bars' labels, and the bars do not hide the dots.
    const std::string dots = append_path();
    for (const size_t index : segment_.shown) append_bar(index);
    out_ += dots;
    append_values();
    out_ += "</svg></div>\n";
  }

  void append_row_labels() {
    out_ += "<div class=\"side\">";
    if (has_chart()) {
      const auto [low, high] = value_range();
      append(
          "<div class=\"value\" style=\"height:{}px\"><b>{}</b><span>value</span><b>{}</b></div>",
          kValueHeight, with_commas(high), with_commas(low));
    }
    for (const uint64_t client : rows_) {
      append("<div style=\"height:{}px\">client {}</div>", kRowHeight,
             escaped(checker::client_name(client, options_)));
    }
    out_ += "</div>\n";
  }

  std::string details_of(size_t index) const {
    std::string text = captions_ ? captions_->details(index) : checker::describe(history_[index]);
    if (captions_ == nullptr) text += checker::lines_after_times(index, options_);
    const size_t step = step_of(index);
    if (step != kNoStep) {
      text += fmt::format("; step {} of the order", step + 1);
      if (has_chart()) text += fmt::format(", after which the value is {}", steps_[step].value);
    } else if (result_.verdict == Verdict::kOk) {
      text += "; not needed in the order";
    }
    if (is_marked(index)) {
      text += result_.verdict == Verdict::kViolation ? "; part of the violation" : "; undecided";
    }
    return text;
  }

  void append_bar(size_t index) {
    const Operation& op = history_[index];
    const int64_t x = axis_.begin_of(op);
    const int64_t top = row_middle(op.client) - kBarHeight / 2;
    const char* mark = !is_marked(index)                        ? ""
                       : result_.verdict == Verdict::kViolation ? " bad"
                                                                : " unsure";
    append(
        "<g class=\"op {}{}\" id=\"op-{}\" tabindex=\"0\" role=\"img\" aria-label=\"{}\">"
        "<rect x=\"{}\" y=\"{}\" width=\"{}\" height=\"{}\" rx=\"4\"/>"
        "<text x=\"{}\" y=\"{}\">{}</text></g>\n",
        class_of(op), mark, index, escaped(details_of(index)), x, top,
        std::max<int64_t>(axis_.end_of(op) - x, 4), kBarHeight, x + 7, top + 15,
        escaped(label(index)));
  }

  // Appends an SVG path that shows the order in which the operations took effect. Returns the SVG
  // for the dots on that path, so that the caller can draw them last.
  std::string append_path() {
    if (steps_.empty()) return {};
    out_ += "<path class=\"path\" d=\"";
    std::string dots;
    for (size_t i = 0; i < steps_.size(); ++i) {
      const int64_t y = row_middle(history_[steps_[i].index].client) + kBarHeight / 2;
      append("{}{} {}", i == 0 ? "M" : "L", steps_[i].x, y);
      dots += fmt::format("<circle class=\"dot\" cx=\"{}\" cy=\"{}\" r=\"3.5\"/>", steps_[i].x, y);
    }
    out_ += "\"/>\n";
    return dots;
  }

  std::pair<int64_t, int64_t> value_range() const {
    int64_t low = options_.initial;
    int64_t high = options_.initial;
    for (const Step& step : steps_) {
      low = std::min(low, step.value);
      high = std::max(high, step.value);
    }
    return {low, high};
  }

  // Returns the y-coordinate of `value` in the chart that plots the counter over time. `low` and
  // `high` are the smallest and the largest value in the chart.
  int64_t value_y(int64_t value, int64_t low, int64_t high) const {
    uint64_t above = static_cast<uint64_t>(value) - static_cast<uint64_t>(low);
    uint64_t range = static_cast<uint64_t>(high) - static_cast<uint64_t>(low);
    if (range > uint64_t{1} << 56) {
      above >>= 8;
      range >>= 8;
    }
    const int64_t room = kValueHeight - 40;
    const int64_t up = range == 0 ? 0 : static_cast<int64_t>(above * uint64_t{room} / range);
    return kValueHeight - 14 - up;
  }

  // Draws the chart of the counter's value over time, as a step line.
  void append_values() {
    if (!has_chart()) return;
    const auto [low, high] = value_range();
    append("<path class=\"grid\" d=\"M0 {0}H{1}\"/><path class=\"path\" d=\"M0 {2}", kValueHeight,
           axis_.width(), value_y(options_.initial, low, high));
    std::string labels;
    int64_t free_from = 0;
    int64_t before = options_.initial;
    for (const Step& step : steps_) {
      const int64_t y = value_y(step.value, low, high);
      append("H{}V{}", step.x, y);
      labels += fmt::format("<circle class=\"dot\" cx=\"{}\" cy=\"{}\" r=\"3\"/>", step.x, y);
      if (step.x >= free_from && step.value != before) {
        const std::string text = fmt::format("{}", step.value);
        labels += fmt::format("<text class=\"soft\" x=\"{}\" y=\"{}\">{}</text>", step.x + 5, y - 6,
                              text);
        free_from = step.x + static_cast<int64_t>(text.size()) * 7 + 14;
      }
      before = step.value;
    }
    append("H{}\"/>{}\n", axis_.width(), labels);
  }

  void append_table() {
    if (result_.culprits.empty()) return;
    append(
        "<h2>{}</h2>\n<table><tr><th>client</th><th>{}</th><th>operation</th>"
        "<th>invoke</th><th>return</th></tr>\n",
        result_.verdict != Verdict::kViolation ? "Operations that the checker could not decide"
        : !result_.culprits_contradict         ? "Where the violation shows up"
        : result_.culprits.size() == 1         ? "This answer cannot be correct in any order"
                                               : "These answers cannot all be correct",
        options_.source ? "in the file"
        : captions_     ? "number"
                        : "seq");
    size_t left_out_count = result_.culprits.size();
    for (const size_t index : segment_.shown) {
      if (!is_marked(index)) continue;
      const Operation& op = history_[index];
      const std::string bounds =
          op.lower || op.upper ? " within " + checker::describe_bounds(op) : "";
      append(
          "<tr><td>{}</td><td>{}</td><td><a href=\"#op-{}\">{}{}</a></td><td>{}</td><td>{}</td>"
          "</tr>\n",
          escaped(checker::client_name(op.client, options_)),
          options_.source ? options_.source->describe_lines(index)
                          : std::to_string(captions_ ? index + 1 : op.sequence),
          index, escaped(label(index)), bounds, with_commas(op.invoke_ns),
          op.return_ns ? with_commas(*op.return_ns) : "never");
      --left_out_count;
    }
    out_ += "</table>\n";
    if (left_out_count > 0) {
      append("<p class=\"note\">and {} more</p>\n", with_commas(left_out_count));
    }
  }

  const History& history_;
  const CheckResult& result_;
  const CheckOptions& options_;
  const Captions* const captions_;  // null for a counter
  const Segment segment_;
  const Axis axis_;
  std::vector<uint64_t> rows_;  // the clients, from the top row to the bottom row
  // The operations that took effect, in the order in which they did. Empty unless the verdict is
  // kOk.
  std::vector<Step> steps_;
  std::string out_;
};

}  // namespace

std::string check_html(const History& history, const CheckResult& result,
                       const CheckOptions& options, std::string_view title,
                       const Captions* captions) {
  return VerdictPage(history, result, options, captions).page(title);
}

}  // namespace tally::sim
