#include "sim/plan/migration.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {
namespace {

constexpr std::string_view kRetiredClauses[] = {"an undisturbed cluster does not serve its clients",
                                                "a port serves none of its clients",
                                                "servers that work never say that they are ready"};

void migrate_note(std::string& name) {
  if (name == "increments_share_entry") name = "commands_share_entry";
}

void migrate_expect(Expect& expect) {
  for (std::string& name : *expect.mutable_seen()) migrate_note(name);
  for (std::string& name : *expect.mutable_never_seen()) migrate_note(name);
}

}  // namespace

bool is_retired_clause(std::string_view clause) {
  return std::ranges::count(kRetiredClauses, clause) > 0;
}

void migrate_values(google::protobuf::Message& message) {
  if (auto* expect = dynamic_cast<Expect*>(&message)) return migrate_expect(*expect);
  if (auto* note = dynamic_cast<NoteSeen*>(&message); note != nullptr && note->has_name())
    return migrate_note(*note->mutable_name());
  const auto* reflection = message.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection->ListFields(message, &fields);
  for (const auto* field : fields) {
    if (field->message_type() == nullptr || field->is_map()) continue;
    if (!field->is_repeated()) {
      migrate_values(*reflection->MutableMessage(&message, field));
      continue;
    }
    for (int i = 0; i < reflection->FieldSize(message, field); ++i)
      migrate_values(*reflection->MutableRepeatedMessage(&message, field, i));
  }
}

}  // namespace tally::sim
