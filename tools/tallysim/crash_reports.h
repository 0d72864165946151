// CrashReports turns a crash in a system other than Tally, such as another Raft library, into a
// failure of the simulated run. That system runs in the simulator's process, so a crash would
// otherwise kill the simulator before it could explain the run.
#pragma once

namespace tally::tools {

// While an object of this class exists, the following events end the run like a failed CHECK: a
// failed assert(), an exception that nobody catches, a call of abort() or exit(), and signals such
// as a segmentation fault.
class CrashReports {
 public:
  CrashReports();
  ~CrashReports();
  CrashReports(const CrashReports&) = delete;
  CrashReports& operator=(const CrashReports&) = delete;
};

}  // namespace tally::tools
