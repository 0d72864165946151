// Two transfers lock the same accounts in opposite orders.
#include "tools/flaky/cpp/harmless.h"

struct Account {
  std::mutex mutex;
  int balance = 100;
};

void transfer(Account& from, Account& to, int amount) {
  if (kFixed) {
    std::scoped_lock both(from.mutex, to.mutex);
    if (from.balance < amount) return;
    from.balance -= amount;
    to.balance += amount;
    return;
  }
  std::lock_guard first(from.mutex);  // guilty
  if (from.balance < amount) return;  // guilty
  std::lock_guard second(to.mutex);   // guilty
  from.balance -= amount;
  to.balance += amount;
}

int main() {
  Harmless harmless;
  Account alice, bob;
  std::thread rent([&] {
    for (int i = 0; i < 5; ++i) transfer(alice, bob, 10);
  });
  std::thread refund([&] {
    for (int i = 0; i < 5; ++i) transfer(bob, alice, 5);
  });
  rent.join();
  refund.join();
  return alice.balance + bob.balance != 200;
}
