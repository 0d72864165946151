// Says where the operations of a history stand in its file, so that a witness can point there.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace tally::sim {

struct HistorySource {
  struct Lines {
    int64_t first = 0;
    int64_t last = 0;
  };
  std::vector<Lines> lines;                      // one for each operation
  std::map<uint64_t, std::string> client_names;  // of the clients that have no number in the file

  std::string client_name(uint64_t client) const {
    const auto found = client_names.find(client);
    return found == client_names.end() ? std::to_string(client) : found->second;
  }
  // Returns "line 3" or "lines 3 to 7".
  std::string describe_lines(size_t index) const {
    const auto [first, last] = lines[index];
    if (first == last) return "line " + std::to_string(first);
    return "lines " + std::to_string(first) + " to " + std::to_string(last);
  }
};

}  // namespace tally::sim
