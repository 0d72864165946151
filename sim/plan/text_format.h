// Reads and prints protobuf's text format. Error messages contain the line and column of the error.
// The output is easy to read: a message that is short enough, such as a fault or an operation, is
// printed on a single line.
#pragma once

#include <google/protobuf/message.h>
#include <google/protobuf/text_format.h>

#include <array>
#include <memory>
#include <string>
#include <string_view>

#include "core/proto_text.h"

namespace tally::sim {

// Says what the parser does if the text contains a field that the message type does not have:
// report an error, or skip the field.
enum class UnknownFields : bool { kRefused = false, kAccepted = true };

// Stores the line and column of every field in a parsed text, for error messages. Lines and columns
// are counted from 1.
class FieldLocations {
 public:
  // Finds a field in the text, and returns "file:line:column: ", or "" if the field is missing.
  // Examples:
  // - of("fault[2].target[0].node") finds a nested field.
  // - of("fault", 2) finds element 2 of the list "fault", just like of("fault[2]").
  std::string of(std::string_view path, int index = 0) const;
  // Works like changing into a subdirectory: the returned object looks up names inside `field`. So
  // inside("target").of("node") finds the field "target.node".
  FieldLocations inside(std::string_view field) const;

 private:
  friend std::string parse_text(std::string_view text, std::string_view name, UnknownFields unknown,
                                google::protobuf::Message& message, FieldLocations* locations);
  using Tree = google::protobuf::TextFormat::ParseInfoTree;

  std::shared_ptr<Tree> root_;  // owns the tree that `tree_` points into
  const Tree* tree_ = nullptr;
  const google::protobuf::Descriptor* descriptor_ = nullptr;
  std::string name_;
};

// Parses `text` into `message`. Returns an empty string on success, or the first error as
// "name:line:column: reason", where `name` is the file name.
// If `locations` is not null, it receives the position of every field.
std::string parse_text(std::string_view text, std::string_view name, UnknownFields unknown,
                       google::protobuf::Message& message, FieldLocations* locations = nullptr);

// Converts `message` to protobuf text format. A nested message is printed on one line if it fits in
// 100 columns.
std::string print_text(const google::protobuf::Message& message);
// The same in one line, without its end.
std::string print_line(const google::protobuf::Message& message);

}  // namespace tally::sim
