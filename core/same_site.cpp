#include "core/same_site.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"

namespace tally {
namespace {

bool equals_in_any_case(std::string_view a, std::string_view b) {
  return std::ranges::equal(a, b, {}, lower_letter, lower_letter);
}

// A tunnel may have another port, and no site can choose the names that are allowed.
std::string_view without_port(std::string_view address) {
  const size_t end = address.find_last_not_of("0123456789");
  return end != std::string_view::npos && address[end] == ':' ? address.substr(0, end) : address;
}

}  // namespace

std::string foreign_site_error(std::string_view host, std::string_view origin,
                               std::string_view own_address) {
  const auto is_host = [&](std::string_view name) {
    return equals_in_any_case(without_port(host), name);
  };
  if (!host.empty() && !is_host("localhost") && !is_host("127.0.0.1") && !is_host("[::1]") &&
      !is_host(without_port(own_address))) {
    return fmt::format(
        "the header Host names another site. This server answers only requests to {}", own_address);
  }
  if (origin.empty() || equals_in_any_case(origin, fmt::format("http://{}", host))) return {};
  return "the header Origin names another site, whose pages must not use this server";
}

}  // namespace tally
