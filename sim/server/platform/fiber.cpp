#include "sim/server/platform/fiber.h"

#include <utility>

#include "core/check.h"

namespace tally::sim {

namespace {

constexpr size_t kStackBytes = size_t{512} << 10;

// makecontext() can pass only numbers to a function.
thread_local Fiber* resumed_fiber = nullptr;

// AddressSanitizer intercepts swapcontext(), and prints a warning.
void switch_context(ucontext_t& from, const ucontext_t& to) {
  volatile bool is_back = false;
  CHECK(getcontext(&from) == 0);
  if (is_back) return;
  is_back = true;
  setcontext(&to);
}

}  // namespace

Fiber::Fiber(std::function<void()> function)
    : function_(std::move(function)), stack_(std::make_unique_for_overwrite<char[]>(kStackBytes)) {
  CHECK(getcontext(&own_) == 0);
  own_.uc_stack = {.ss_sp = stack_.get(), .ss_flags = 0, .ss_size = kStackBytes};
  own_.uc_link = &caller_;
  makecontext(&own_, enter, 0);
}

void Fiber::enter() {
  Fiber& fiber = *resumed_fiber;
  fiber.function_();
  fiber.is_done_ = true;
}

void Fiber::resume() {
  CHECK(!is_done_);
  resumed_fiber = this;
  switch_context(caller_, own_);
}

void Fiber::suspend() { switch_context(own_, caller_); }

}  // namespace tally::sim
