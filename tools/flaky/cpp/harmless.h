// Background work that is correct in every order of threads.
#pragma once

#include <chrono>
#include <cstdlib>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

inline const bool kFixed = std::getenv("FIXED") && std::string(std::getenv("FIXED")) == "1";

// One batch of threads runs before the test, and a second one beside it.
class Harmless {
 public:
  Harmless() {
    harmless_start();
    harmless_join();
    harmless_start();
  }
  ~Harmless() { harmless_join(); }

 private:
  void harmless_start() {
    for (int id = 0; id < 3; ++id) threads_.emplace_back(&Harmless::harmless_work, this, id);
  }
  void harmless_join() {
    for (std::thread& thread : threads_) thread.join();
    threads_.clear();
  }
  void harmless_work(int id) {
    for (int step = 0; step < 8; ++step) {
      harmless_count(id);
      harmless_log("step " + std::to_string(step));
      if (step % 2 == 1) std::this_thread::sleep_for(std::chrono::microseconds(100));
    }
  }
  void harmless_count(int id) {
    std::lock_guard lock(counts_mutex_);
    ++counts_[id];
  }
  void harmless_log(const std::string& line) {
    std::lock_guard lock(log_mutex_);
    log_.push_back(line);
  }

  std::mutex counts_mutex_, log_mutex_;
  std::map<int, int> counts_;
  std::vector<std::string> log_;
  std::vector<std::thread> threads_;
};
