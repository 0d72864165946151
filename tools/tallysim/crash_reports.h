// CrashReports catches crashes of the code under test, and reports them as failures of the
// simulated run.
//
// It is needed for systems other than Tally. Their code runs inside the simulator's process, so a
// crash would otherwise end the simulator before it could write an explanation or a diagram of the
// run.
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
