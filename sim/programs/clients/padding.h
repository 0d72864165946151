// Padding makes some values large on their way to a server, and short again on their way back. So
// histories, checkers and stories see only short ones.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "sim/programs/models/model.h"

namespace tally::sim {

class Padding {
 public:
  // Puts capital letters before some arguments. Equal values always get the same ones.
  ClientCall with(ClientCall call, size_t bytes_max);
  // Lets without() know a value that another Padding has sent as its first.
  void learn(const ClientCall& call, size_t bytes_max);
  // A value that is not exactly as it was sent stays one that no client has written.
  std::string without(std::string answer);
  bool has_seen_damage() const { return has_seen_damage_; }
  bool is_used() const { return !values_by_head_.empty(); }

 private:
  const std::string& padded(const std::string& value, size_t bytes_max);

  std::map<std::string, std::string> padded_;  // by the value
  std::map<std::string, std::string> values_by_head_;
  size_t total_bytes_ = 0;
  bool has_seen_damage_ = false;
};

}  // namespace tally::sim
