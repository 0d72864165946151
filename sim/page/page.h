// The parts that the web pages of tallysim have in common. Each page is one self-contained file
// that works offline, except that the page of `tallysim play` talks to the debugger's web server.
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

// Builds the beginning of an HTML page, including the whole <head>.
// - `title` is plain text, which this function escapes.
// - `style` is a CSS file to embed, in addition to shared.css.
// - `is_served` lets the page send requests to the web server that it came from.
std::string page_head(std::string_view title, std::string_view style, bool is_served = false);

// Escapes text for use in HTML, both between tags and in attributes. Control characters are
// replaced with spaces.
std::string escaped(std::string_view text);

}  // namespace tally::sim
