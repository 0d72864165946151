// CrashReports catches crashes of a system other than Tally, and reports them as failures of the
// simulated run. That system runs inside the simulator's process, so a crash would otherwise end
// the simulator before it could explain the run.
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
