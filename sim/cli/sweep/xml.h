// Writes XML.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

namespace tally::tools {

// An element. Its text and the values of its attributes may contain any bytes. Those that XML
// cannot hold become codes such as \x1b.
class Xml {
 public:
  using Attributes = std::initializer_list<std::pair<std::string_view, std::string>>;

  Xml(std::string_view name, Attributes attributes, std::string_view text = {});
  Xml& add(const Xml& child);
  // Returns a file whose root is this element.
  std::string document() const;

 private:
  std::string element() const;

  std::string name_;
  std::string attributes_;
  std::string content_;
};

}  // namespace tally::tools
