// The test reads the clock again, and expects the same second.
#include <cstdio>
#include <ctime>

#include "tools/flaky/cpp/harmless.h"

constexpr std::time_t kLifetime = 3600;

struct Token {
  std::time_t issued;
  std::time_t expires;
};

Token issue_token() {
  const std::time_t now = std::time(nullptr);                 // guilty
  std::this_thread::sleep_for(std::chrono::milliseconds(2));  // guilty
  return {now, now + kLifetime};                              // guilty
}

int main() {
  Harmless harmless;
  const Token token = issue_token();                                   // guilty
  const std::time_t now = kFixed ? token.issued : std::time(nullptr);  // guilty
  if (token.expires == now + kLifetime) return 0;
  std::puts("the token has the wrong lifetime");
  return 1;
}
