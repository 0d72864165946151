// Common code for building the simulator's HTML pages. Styles and scripts are embedded in each
// page, so nothing is loaded from the internet.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace tally::sim {

struct PageFile {
  std::string_view name;
  std::string_view content;
};
// Returns all styles, scripts and other text files in this folder. The build generates this
// function, with the files embedded in it.
std::span<const PageFile> page_files();

// Returns the content of a file in this folder, such as "report.css".
// REQUIRES: the file exists.
std::string_view page_file(std::string_view name);

// Returns the start of an HTML page, up to </head>.
// - `title`: the page title, as plain text.
// - `style`: the name of a CSS file to embed.
// - `is_served`: true if the page needs to talk to its web server.
std::string page_head(std::string_view title, std::string_view style, bool is_served = false);

// Escapes text for use in HTML, both between tags and in attributes. Control characters are
// replaced with spaces.
std::string escaped(std::string_view text);

}  // namespace tally::sim
