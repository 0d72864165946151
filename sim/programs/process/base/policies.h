// The policies of a machine: the few points in which it is not the same Linux for every program.
//
// A server runs for long, with many copies, and must be right on any computer. So its machine is
// cheap to simulate, and varies by the seed. A test was written for its author's computer, and
// asserts what it finds there. The kernel knows neither of them, but only these policies.
//
//     policy                     server  test
//     has_exact_time             no      yes
//     has_steady_thread_order    no      yes
//     has_workstation_defaults   no      yes
//     orders_file_times          no      yes
//     names_mapped_files         no      yes
//     reserves_low_ports         no      yes
//     reports_all_lacks          no      yes
//     ends_with_first_process    no      yes
//     asks_python_for_stacks     no      yes
//     learns_spins               no      yes
#pragma once

namespace tally::sim {

struct MachinePolicies {
  // Timers fire on time, and only calls that find nothing slow down. A test may measure time, or do
  // much work within a timeout. Otherwise, timers may wait for a tick, and all calls slow down on a
  // machine that never rests, so that a server that polls costs less.
  bool has_exact_time = false;
  // The next thread is drawn by the number of earlier choices, and not by that of earlier calls. A
  // test's runner looks at each file in its folder, and one more file must not reorder all threads.
  bool has_steady_thread_order = false;
  // The machine has what tests take for granted: local connections that buffer megabytes, a name
  // server that denies unknown names, a disk that is not empty, and files whose extended attributes
  // can be read. A server has to cope without them.
  bool has_workstation_defaults = false;
  // The times of the user's real files keep their order, so that make rebuilds what it would in
  // the shell; see FileTimes. Otherwise they are all equal, and no run depends on that order.
  bool orders_file_times = false;
  // /proc/PID/maps has the names and offsets of files. grep, Java and Rust read it at each start,
  // with more calls if it is longer. So names would change the runs of stored scenarios of servers.
  bool names_mapped_files = false;
  // Ports below 1024 need privileges, if programs run as in the user's shell (copies_real_files).
  // Otherwise they are free, as in Docker, because a cluster file cannot make its programs root.
  bool reserves_low_ports = false;
  // A missing file of /proc and a refused resource limit count as lacks at once, and so does any
  // refusal whose error the program quotes. A test may try the very feature that is missing. A
  // server mostly reads such files for its crash report, where a lack would hide the crash.
  bool reports_all_lacks = false;
  // All processes end with the first one, even if it exits with 0. Otherwise, it has started a
  // daemon, which runs on.
  bool ends_with_first_process = false;
  // Stack traces show the lines of Python.
  bool asks_python_for_stacks = false;
  // A loop that never ends its turn is searched for atomic instructions, at which it yields in the
  // next attempt (see Machine::spins()). A server shares its boot, and has `yields_at` instead.
  bool learns_spins = false;
};

inline constexpr MachinePolicies kServerPolicies{};
inline constexpr MachinePolicies kTestPolicies{.has_exact_time = true,
                                               .has_steady_thread_order = true,
                                               .has_workstation_defaults = true,
                                               .orders_file_times = true,
                                               .names_mapped_files = true,
                                               .reserves_low_ports = true,
                                               .reports_all_lacks = true,
                                               .ends_with_first_process = true,
                                               .asks_python_for_stacks = true,
                                               .learns_spins = true};

}  // namespace tally::sim
