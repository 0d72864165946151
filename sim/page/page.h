// The parts that the web pages of tallysim have in common. Each page is one self-contained file
// that works without a network connection. The only exception is the page of the debugger `tallysim
// play`, which talks to the debugger's web server.
//
// The styles and scripts of the pages are files in this folder. The build embeds them in the
// program.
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
// function.
std::span<const PageFile> page_files();

// Returns the content of a file in this folder, such as "report.css".
// REQUIRES: the file exists.
std::string_view page_file(std::string_view name);

// Returns the beginning of an HTML page, up to the end of its <head> element. `title` need not be
// escaped. The page uses two CSS files: shared.css, and the file named by `style`. If `is_served`
// is true, the page may send requests to the server that it comes from.
std::string page_head(std::string_view title, std::string_view style, bool is_served = false);

// Escapes text for use in HTML, both between tags and in attributes. Control characters are
// replaced with spaces.
std::string escaped(std::string_view text);

}  // namespace tally::sim
