#include "net/redis/errors.h"

namespace tally {

std::string_view not_executed_text(Reason reason) {
  switch (reason) {
    case Reason::kOtherCommand:
      return "REUSED REJECTED another command was sent with this SEQ or key before, so nothing was "
             "executed now. To repeat that command, send it exactly as it was. Give a different "
             "increment its own SEQ or key";
    case Reason::kNeverApplied:
      return "ABANDONED REJECTED TALLY.OUTCOME was called for this increment before the increment "
             "was executed, so it will never be executed. Send it with another SEQ or key";
    case Reason::kKeysFull:
      return "TRYAGAIN NOT_APPLIED there is no room for a new key, because the cluster or the "
             "clients at your address have too many keys (--keys-max and --keys-per-address-max of "
             "tallyd). Try again when some have expired, or use TALLY.OPEN";
    case Reason::kRecordsFull:
      return "ERR NOT_APPLIED this command would create a counter, but the number of counters has "
             "reached the limit (--counters-max of tallyd). Existing counters can still change. "
             "'tallyctl counters' lists all counters, and can remove those that you no longer need";
    case Reason::kExpired:
      return "EXPIRED REJECTED nothing was executed now, because SESSION is wrong or the session "
             "has ended. Compare SESSION with the id that TALLY.OPEN has returned. If it is right, "
             "open a new session. But if you have sent this increment before, it may have been "
             "applied then: look at the counter before you send it again";
    case Reason::kStaleSequence:
      return "STALE REJECTED SEQ is below the FIRST of an earlier command, so nothing was executed "
             "now. If you have sent this increment before, it may have been applied then";
    case Reason::kWindow:
      return "WINDOW NOT_APPLIED SEQ is too far above FIRST: wait for the answers to earlier "
             "commands";
    case Reason::kSessionsFull:
      return "TRYAGAIN NOT_APPLIED there are too many sessions (--sessions-max of tallyd); try "
             "again when some have ended";
    case Reason::kDiskFull:
      return "TRYAGAIN NOT_APPLIED the disks are full, so nothing can be written. Reads go on. "
             "'tallyctl status' shows which nodes need room";
    case Reason::kBusy: return kTooManyInFlight;
    case Reason::kStopping: return kStopping;
    case Reason::kNotUpdated:
      return "ERR NOT_APPLIED this command waits until all nodes run a release that knows it, and "
             "have been up together once. 'tallyctl status' shows their versions";
    case Reason::kBadRequest:
      return "ERR NOT_APPLIED the leader does not accept this command as valid. Check with "
             "'tallyctl status' that all nodes run the same release";
    default: return kNoLeader;
  }
}

RedisRefusal redis_refusal_for(Reason reason) {
  switch (reason) {
    case Reason::kOtherCommand:
    case Reason::kNeverApplied:
    case Reason::kExpired:
    case Reason::kStaleSequence:
    case Reason::kWindow: return RedisRefusal::kArgument;
    case Reason::kKeysFull: return RedisRefusal::kKeysFull;
    case Reason::kRecordsFull: return RedisRefusal::kCountersFull;
    case Reason::kSessionsFull: return RedisRefusal::kSessionsFull;
    case Reason::kDiskFull: return RedisRefusal::kDiskFull;
    case Reason::kBusy:
    case Reason::kStopping: return RedisRefusal::kBusy;
    case Reason::kNotUpdated:
    case Reason::kBadRequest: return RedisRefusal::kNotUpdated;
    default: return RedisRefusal::kLeaderless;
  }
}

}  // namespace tally
