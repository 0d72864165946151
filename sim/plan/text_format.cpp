#include "sim/plan/text_format.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/descriptor.h>

#include <vector>

#include "core/integers.h"
#include "core/proto_errors.h"
#include "core/text.h"
#include "sim/plan/migration.h"

namespace tally::sim {
namespace {

using google::protobuf::FieldDescriptor;
using ProtoMessage = google::protobuf::Message;
using google::protobuf::TextFormat;

constexpr size_t kLineColumnsMax = 100;

std::string location_text(std::string_view name, int line, int column) {
  return fmt::format("{}:{}:{}: ", name, line + 1, column + 1);
}

// Rewords protobuf's error about an unknown field, which looks like this:
//   Message type "tally.sim.Scenario" has no field named "sead".
// Returns all other errors unchanged.
std::string plain_error(const std::string& message) {
  constexpr std::string_view kBeforeType = "Message type \"";
  constexpr std::string_view kBeforeField = "\" has no field named \"";
  const size_t type_end = message.find(kBeforeField);
  if (!message.starts_with(kBeforeType) || type_end == std::string::npos) return message;
  const auto* type = google::protobuf::DescriptorPool::generated_pool()->FindMessageTypeByName(
      message.substr(kBeforeType.size(), type_end - kBeforeType.size()));
  if (type == nullptr) return message;
  const size_t begin = type_end + kBeforeField.size();
  const std::string field = message.substr(begin, message.find('"', begin) - begin);
  std::vector<std::string> names;
  for (int i = 0; i < type->field_count(); ++i) names.emplace_back(type->field(i)->name());
  const std::string closest = closest_word(field, names);
  return fmt::format("there is no field '{}' here. {}", field,
                     closest.empty() ? fmt::format("Use one of these: {}", fmt::join(names, ", "))
                                     : fmt::format("Did you mean '{}'?", closest));
}

// Stores the first error that protobuf's parser reports, as a message with the file name, line and
// column. Protobuf counts lines and columns from 0, but the message counts them from 1. If
// `warnings_are_errors` is true, warnings are treated as errors.
class FirstError final : public ProtoErrors {
 public:
  FirstError(std::string_view name, bool warnings_are_errors)
      : name_(name), warnings_are_errors_(warnings_are_errors) {}
  void on_error(int line, int column, const std::string& message) override {
    if (!text_.empty()) return;
    text_ = line < 0 ? fmt::format("{}: {}", name_, plain_error(message))
                     : location_text(name_, line, column) + plain_error(message);
  }
  void on_warning(int line, int column, const std::string& message) override {
    if (warnings_are_errors_) on_error(line, column, message);
  }
  const std::string& text() const { return text_; }

 private:
  const std::string name_;
  const bool warnings_are_errors_;
  std::string text_;
};

std::string one_line(const ProtoMessage& message) {
  TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  printer.SetUseUtf8StringEscaping(true);
  std::string text;
  (void)printer.PrintToString(message, &text);
  while (!text.empty() && text.back() == ' ') text.pop_back();
  return text;
}

std::string scalar_text(const ProtoMessage& message, const FieldDescriptor& field, int index) {
  TextFormat::Printer printer;
  printer.SetUseUtf8StringEscaping(true);
  std::string text;
  printer.PrintFieldValueToString(message, &field, index, &text);
  return text;
}

void print_fields(const ProtoMessage& message, const std::string& indent, std::string& out);

// Prints one field. If the field is repeated, `index` selects one of its elements. Otherwise
// `index` is -1.
void print_field(const ProtoMessage& message, const FieldDescriptor& field, int index,
                 const std::string& indent, std::string& out) {
  if (field.cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) {
    out += fmt::format("{}{}: {}\n", indent, field.name(), scalar_text(message, field, index));
    return;
  }
  const auto& reflection = *message.GetReflection();
  const ProtoMessage& inner = index < 0 ? reflection.GetMessage(message, &field)
                                        : reflection.GetRepeatedMessage(message, &field, index);
  const std::string line = fmt::format("{}{} {{ {} }}", indent, field.name(), one_line(inner));
  if (line.size() <= kLineColumnsMax) {
    out += line + "\n";
    return;
  }
  out += fmt::format("{}{} {{\n", indent, field.name());
  print_fields(inner, indent + "  ", out);
  out += indent + "}\n";
}

void print_fields(const ProtoMessage& message, const std::string& indent, std::string& out) {
  const auto& reflection = *message.GetReflection();
  const auto* descriptor = message.GetDescriptor();
  for (int i = 0; i < descriptor->field_count(); ++i) {
    const FieldDescriptor& field = *descriptor->field(i);
    if (!field.is_repeated()) {
      if (reflection.HasField(message, &field)) print_field(message, field, -1, indent, out);
      continue;
    }
    for (int index = 0; index < reflection.FieldSize(message, &field); ++index) {
      print_field(message, field, index, indent, out);
    }
  }
}

}  // namespace

std::string FieldLocations::of(std::string_view path, int index) const {
  const Tree* tree = tree_;
  const google::protobuf::Descriptor* descriptor = descriptor_;
  while (tree != nullptr) {
    const size_t dot = path.find('.');
    std::string name(path.substr(0, dot));
    int position = dot == std::string_view::npos ? index : 0;
    if (const size_t bracket = name.find('['); bracket != std::string::npos) {
      position = leading_integer<int>(name.substr(bracket + 1)).value_or(position);
      name.resize(bracket);
    }
    const auto* field = descriptor->FindFieldByName(name);
    if (field == nullptr) return {};
    if (!field->is_repeated()) position = -1;
    if (dot == std::string_view::npos) {
      const TextFormat::ParseLocation place = tree->GetLocation(field, position);
      return place.line < 0 ? std::string() : location_text(name_, place.line, place.column);
    }
    tree = tree->GetTreeForNested(field, position);
    descriptor = field->message_type();
    path.remove_prefix(dot + 1);
  }
  return {};
}

FieldLocations FieldLocations::inside(std::string_view field) const {
  FieldLocations locations = *this;
  const auto* descriptor = descriptor_->FindFieldByName(std::string(field));
  locations.tree_ = tree_ == nullptr ? nullptr : tree_->GetTreeForNested(descriptor, -1);
  locations.descriptor_ = descriptor->message_type();
  return locations;
}

std::string parse_text(std::string_view text, std::string_view name, UnknownFields unknown,
                       ProtoMessage& message, FieldLocations* locations) {
  const bool accepted = unknown == UnknownFields::kAccepted;
  FirstError error(name, !accepted);
  TextFormat::Parser parser;
  parser.RecordErrorsTo(&error);
  parser.AllowUnknownField(accepted);
  if (locations != nullptr) {
    locations->root_ = std::make_shared<FieldLocations::Tree>();
    locations->tree_ = locations->root_.get();
    locations->descriptor_ = message.GetDescriptor();
    locations->name_ = std::string(name);
    parser.WriteLocationsTo(locations->root_.get());
  }
  message.Clear();
  const CleanText clean = clean_proto_text(text, *message.GetDescriptor(), kRenamedFields);
  if (!clean.ok()) return fmt::format("{}:{}", name, clean.error);
  const bool parsed = parser.ParseFromString(clean.text, &message);
  if (!error.text().empty()) return error.text();
  migrate_values(message);
  return parsed ? std::string() : fmt::format("{}: the text could not be parsed", name);
}

std::string print_line(const ProtoMessage& message) { return printable(one_line(message)); }

std::string print_text(const ProtoMessage& message) {
  std::string out;
  print_fields(message, "", out);
  // Protobuf leaves the control characters U+0080 to U+009F in strings. Its parser understands the
  // codes that printable() writes for them.
  std::string text;
  for (size_t begin = 0; begin < out.size();) {
    const size_t end = out.find('\n', begin);
    text += printable(std::string_view(out).substr(begin, end - begin)) + '\n';
    begin = end + 1;
  }
  return text;
}

}  // namespace tally::sim
