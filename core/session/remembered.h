// Remembered: the stored result of a request. A client that repeats the request, or asks for its
// result, gets this stored answer. The request is not executed again.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/packed.h"
#include "core/session/answer.h"
#include "core/state_machine.h"
#include "core/types.h"

namespace tally {

// The saved answer to one client request, kept in case the client retries. Both
// core/session/sessions.h and core/session/keys.h use this struct.
struct StoredAnswer {
  // The XXH3 hash of the command's essence. A repeated request gets the stored answer only if it
  // has the same hash. This catches a client that wrongly reuses a sequence number or an
  // idempotency key for a different command.
  uint64_t command_hash = 0;
  Answer answer;

  // Answers a request that arrives for the first time, and stores the answer in this object:
  // - If `command` is empty, the client only asks for the result of an earlier attempt. The answer
  //   is kRejected with the reason kNeverApplied.
  // - If the state machine refuses the command, the answer is kRejected with the reason kRefused,
  //   and contains the reply of the state machine.
  // - Otherwise the answer is kOk, and contains the reply of the state machine.
  // The answer kNeverApplied is stored, too. So if an earlier attempt arrives late, it is not
  // executed any more, and the client can rely on the answer.
  void execute(LogTime now, std::string_view command, LogIndex index, StateMachine& machine);

  // Copies the stored answer to `out` and marks it as a duplicate, so that a retried request does
  // not run again.
  //
  // If the retry has a different `command`, `out` gets the error kOtherCommand instead. This
  // does not apply if either request was only a question about the outcome, which has no command.
  void answer_retry(std::string_view command, const StateMachine& machine, Answer& out) const;

  uint64_t hash() const;
  void write(std::string& item) const;
  // Reads what write() has written. If the bytes are not valid, reader.ok() returns false
  // afterwards.
  void read(PackedReader& reader);
};

}  // namespace tally
