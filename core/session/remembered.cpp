#include "core/session/remembered.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/draw.h"

namespace tally {
namespace {

uint64_t hash_of_essence(std::string_view command, const StateMachine& machine) {
  const std::string_view essence = machine.essence_of(command);
  return XXH3_64bits(essence.data(), essence.size());
}

}  // namespace

void StoredAnswer::execute(LogTime now, std::string_view command, LogIndex index,
                           StateMachine& machine) {
  answer.index = index;
  answer.reply.clear();
  answer.duplicate = false;
  command_hash = hash_of_essence(command, machine);
  answer.outcome = Outcome::kRejected;
  if (command.empty()) {
    answer.reason = Reason::kNeverApplied;
  } else if (machine.apply(now, command, answer.reply)) {
    answer.outcome = Outcome::kOk;
    answer.reason = Reason::kNone;
  } else {
    answer.reason = Reason::kRefused;
  }
}

void StoredAnswer::answer_retry(std::string_view command, const StateMachine& machine,
                                Answer& out) const {
  const bool gets_stored_answer =
      // A client sends an empty command when it only wants the result of its earlier request.
      command.empty() ||
      // If we have told the client that this request will never run, repeat that answer, whichever
      // command the request contains.
      answer.reason == Reason::kNeverApplied ||
      // If the hashes are equal, the client has sent the same command as before.
      command_hash == hash_of_essence(command, machine);
  if (!gets_stored_answer) {
    out.outcome = Outcome::kRejected;
    out.reason = Reason::kOtherCommand;
    return;
  }
  out = answer;
  out.duplicate = true;
}

uint64_t StoredAnswer::hash() const {
  return draw(command_hash, answer.index.value(), answer.outcome, answer.reason,
              XXH3_64bits(answer.reply.data(), answer.reply.size()));
}

void StoredAnswer::write(std::string& item) const {
  put_number(command_hash, item);
  put_number(static_cast<uint64_t>(answer.outcome), item);
  put_number(static_cast<uint64_t>(answer.reason), item);
  put_number(answer.index.value(), item);
  put_text(answer.reply, item);
}

void StoredAnswer::read(PackedReader& reader) {
  command_hash = reader.number();
  const uint64_t outcome = reader.number();
  const uint64_t reason = reader.number();
  answer.index = LogIndex(reader.number());
  answer.reply = reader.text();
  const bool valid = outcome <= static_cast<uint64_t>(Outcome::kRejected) &&
                     reason <= static_cast<uint64_t>(kReasonMax);
  if (!valid) return reader.fail();
  answer.outcome = static_cast<Outcome>(outcome);
  answer.reason = static_cast<Reason>(reason);
}

}  // namespace tally
