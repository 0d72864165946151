// The last words of a server whose state machine crashes.
#pragma once

namespace tally {

// From now on, a crash within the state machine ends stderr with a line that names the log entry.
// The process still dies of its signal, and may leave a core file.
void name_crashes_of_machine();

}  // namespace tally
