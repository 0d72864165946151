#include "sim/cli/sweep/xml.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"

namespace tally::tools {
namespace {

// `newline` differs in attributes, where a parser would turn a plain one into a space.
std::string xml_escaped(std::string_view text, std::string_view newline) {
  const std::pair<std::string_view, std::string_view> replacements[] = {
      {"&", "&amp;"},
      {"<", "&lt;"},
      {">", "&gt;"},
      {"\"", "&quot;"},
      {"\t", "&#9;"},
      {"\n", newline},
      // U+FFFE and U+FFFF are valid in UTF-8, but not in XML.
      {"\xef\xbf\xbe", R"(\xef\xbf\xbe)"},
      {"\xef\xbf\xbf", R"(\xef\xbf\xbf)"}};
  std::string out;
  while (!text.empty()) {
    const std::string_view character =
        text.substr(0, std::max<size_t>(utf8_sequence_bytes(text), 1));
    const auto* found =
        std::ranges::find_if(replacements, [&](const auto& one) { return one.first == character; });
    out += found == std::end(replacements) ? printable(character) : found->second;
    text.remove_prefix(character.size());
  }
  return out;
}

}  // namespace

Xml::Xml(std::string_view name, Attributes attributes, std::string_view text)
    : name_(name), content_(xml_escaped(text, "\n")) {
  for (const auto& [key, value] : attributes) {
    attributes_ += fmt::format(R"( {}="{}")", key, xml_escaped(value, "&#10;"));
  }
}

Xml& Xml::add(const Xml& child) {
  if (content_.empty()) content_ = "\n";
  content_ += child.element();
  return *this;
}

std::string Xml::element() const {
  if (content_.empty()) return fmt::format("<{}{}/>\n", name_, attributes_);
  return fmt::format("<{0}{1}>{2}</{0}>\n", name_, attributes_, content_);
}

std::string Xml::document() const {
  return "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n" + element();
}

}  // namespace tally::tools
