#include "sim/programs/runners/places.h"

#include <algorithm>
#include <array>

#include "sim/programs/runners/runner_reader.h"

namespace tally::sim::runners {

std::string place_of(std::string_view path, std::string_view number) {
  const std::string_view file = after_last(path, "/");
  if (file.empty() || file.size() > kKeptBytesMax || number_at(number) == 0) return "";
  return std::string(file) + ":" + std::to_string(number_at(number));
}

std::string place_at(std::string_view text) {
  return place_of(before(text, ":"), after(text, ":"));
}

bool is_python_library(std::string_view path) {
  return has(path, "/lib/python") || has(path, "/lib64/python") || has(path, "site-packages/") ||
         path.starts_with('<');
}

std::string place_of_python_frame(std::string_view line) {
  if (!consume(line, "File \"") || is_python_library(before(line, "\""))) return "";
  return place_of(before(line, "\""), after(line, "\", line "));
}

std::string place_of_javascript_frame(std::string_view line) {
  consume(line, "at ");
  if (line.ends_with(')')) line = after_last(line, "(");
  consume(line, "async ");
  consume(line, "file://");
  const bool is_library = line.starts_with("node:") || line.starts_with("internal/") ||
                          has(line, "node_modules/") || has(line, "/share/nodejs/");
  return is_library ? "" : place_at(line);
}

void JavaTrace::read(std::string_view line, FailedTest& test) {
  // JUnit 5 omits the "at". The method may follow its class loader and module: "app//a.B.c".
  const bool has_at = consume(line, "at ");
  const std::string_view method = after_last(before(line, "("), "/");
  if (!line.ends_with(')') || has(before(line, "("), " ") || !(has_at || has(method, "."))) {
    if (has_frames_ || line == "[...]") return;
    if (test.reason.empty() && (has(before(line, ":"), ".TestTimedOutException") ||
                                (line.starts_with("java.util.concurrent.TimeoutException: ") &&
                                 has(line, ") timed out after ")))) {
      test.how = kDoesNotEnd;
    }
    extend(test.reason, line);
    return;
  }
  has_frames_ = true;
  const std::string place = place_at(after(line, "("));
  if (place.empty() || is_place_in_test_) return;
  // Only the test's class is surely the user's code. A frame above it may belong to any library.
  constexpr std::array<std::string_view, 7> kLibraries = {
      "java.", "jdk.", "sun.", "junit.", "org.junit.", "org.hamcrest.", "org.assertj."};
  const auto owns = [&](std::string_view prefix) { return method.starts_with(prefix); };
  is_place_in_test_ = method.substr(0, std::min(method.find('$'), method.rfind('.'))) ==
                      before(before(test.name, "#"), "$");
  if (is_place_in_test_ || (test.place.empty() && std::ranges::none_of(kLibraries, owns)))
    test.place = place;
}

std::string name_of_junit_test(std::string_view description) {
  if (!description.ends_with(')') || !has(description, "(")) return std::string(description);
  return std::string(before(after_last(description, "("), ")")) + "#" +
         std::string(description.substr(0, description.rfind('(')));
}

}  // namespace tally::sim::runners
