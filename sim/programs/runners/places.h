// Finds FailedTest::place in the messages and stack traces of several languages. Each function
// that returns a place returns "" if its line has none.
#pragma once

#include <string>
#include <string_view>

#include "sim/programs/runners/test_output.h"

namespace tally::sim::runners {

// Returns "a.cc:7" for the path "src/a.cc" and a text that begins with the number 7.
std::string place_of(std::string_view path, std::string_view number);
// Returns "a.cc:7" for a text such as "src/a.cc:7:2: error".
std::string place_at(std::string_view text);

// For a path in Python's standard library, or in an installed package.
bool is_python_library(std::string_view path);
// For a line such as `File "a.py", line 7, in f`, unless the file belongs to a library.
std::string place_of_python_frame(std::string_view line);
// For a line such as "at f (a.js:7:2)", unless the file belongs to Node.js or to a package.
std::string place_of_javascript_frame(std::string_view line);

// Reads one exception of Java with its stack trace, and fills the reason, `place` and `how`.
class JavaTrace {
 public:
  // REQUIRES: `test` is the same in each call, and its name is "CLASS#METHOD" or "CLASS".
  void read(std::string_view line, FailedTest& test);
  bool has_frames() const { return has_frames_; }

 private:
  bool has_frames_ = false;
  bool is_place_in_test_ = false;
};

// Returns "a.B#c" for JUnit 4's "c(a.B)", and any other text as it is.
std::string name_of_junit_test(std::string_view description);

}  // namespace tally::sim::runners
