#include "sim/page/page.h"

#include <fmt/format.h>

#include "core/check.h"

namespace tally::sim {

std::string_view page_file(std::string_view name) {
  for (const PageFile& file : page_files()) {
    if (file.name == name) return file.content;
  }
  CHECK(false, "no file sim/page/{}", name);
}

std::string page_head(std::string_view title, std::string_view style, bool is_served) {
  // The Content-Security-Policy blocks all network access, with one exception: if `is_served` is
  // true, the page may connect to its own server. This limits the damage if text from the run, such
  // as a counter's name, is ever executed as a script.
  return fmt::format(
      R"(<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy"
 content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'{}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{}</title>
<style>
{}</style>
<style>
{}</style>
</head>)",
      is_served ? "; connect-src 'self'" : "", escaped(title), page_file("shared.css"),
      page_file(style));
}

std::string escaped(std::string_view text) {
  std::string out;
  for (const char c : text) {
    switch (c) {
      case '&': out += "&amp;"; break;
      case '<': out += "&lt;"; break;
      case '>': out += "&gt;"; break;
      case '"': out += "&quot;"; break;
      case '\'': out += "&#39;"; break;
      default: out += static_cast<unsigned char>(c) < 0x20 || c == 0x7f ? ' ' : c;
    }
  }
  return out;
}

}  // namespace tally::sim
