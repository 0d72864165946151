// Console: where the commands of tallyctl print. By default, it prints nothing.
#pragma once

#include <fmt/format.h>

#include <functional>
#include <string_view>
#include <utility>

#include "core/json.h"

namespace tally::tools {

struct Console {
  template <class... Arguments>
  void print(fmt::format_string<Arguments...> format, Arguments&&... arguments) const {
    if (write_output) write_output(fmt::format(format, std::forward<Arguments>(arguments)...));
  }
  template <class... Arguments>
  void print_error(fmt::format_string<Arguments...> format, Arguments&&... arguments) const {
    if (write_error) write_error(fmt::format(format, std::forward<Arguments>(arguments)...));
  }
  void print_json(Json::Fields fields) const { print("{}", Json::object(fields).line()); }

  std::function<void(std::string_view)> write_output = {};
  std::function<void(std::string_view)> write_error = {};
  bool shows_progress = false;  // a person watches what write_error gets
};

}  // namespace tally::tools
