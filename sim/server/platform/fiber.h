// Fiber runs a function on a stack of its own, but in the caller's thread. So a program that waits,
// as tallyctl does, can run in the simulator unchanged.
#pragma once

#include <ucontext.h>

#include <cstddef>
#include <functional>
#include <memory>

namespace tally::sim {

class Fiber {
 public:
  explicit Fiber(std::function<void()> function);
  Fiber(const Fiber&) = delete;

  // Runs the function until it calls suspend(), or returns.
  // REQUIRES: !is_done()
  void resume();
  // REQUIRES: called by the function.
  void suspend();
  // A function that has begun must be done before the fiber is destroyed, or its objects leak.
  bool is_done() const { return is_done_; }

 private:
  static void enter();

  const std::function<void()> function_;
  const std::unique_ptr<char[]> stack_;
  ucontext_t own_{};
  ucontext_t caller_{};
  bool is_done_ = false;
};

}  // namespace tally::sim
