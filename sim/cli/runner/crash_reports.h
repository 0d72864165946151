// A user's state machine, or a system other than Tally, runs in the simulator's own process. So its
// crash would kill the simulator before it could explain the run.
// CrashReports catches such a crash, and reports it as a failure of the run.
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
