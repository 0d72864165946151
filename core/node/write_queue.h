// WriteQueue holds the writes for which a leader's log has no room yet (core/node/commit_window.h).
// They can still be refused with the certain outcome kNotApplied.
//
// The writes of one sender and session form a line, and the lines take turns. So a client that
// sends much delays only itself. A line keeps its place when its writes are refused, so a client
// that keeps trying gets its turn. Opening a session does not use up a turn either. Otherwise, with
// enough clients, every session would expire before its first command.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <utility>
#include <vector>

#include "core/wire/message.h"

namespace tally {

class WriteQueue {
 public:
  struct Write {
    Endpoint client;
    ClientRequest request;
    uint64_t added_record_count = 0;
    Time arrived_at;
  };

  void push(Write&& write);
  // Removes the write whose turn it is. REQUIRES: !empty()
  Write take_next();
  // Removes the oldest write, and the rest of its chain (core/node/write_order.h).
  // REQUIRES: !empty()
  std::vector<Write> take_oldest();

  bool empty() const { return writes_.empty(); }
  size_t size() const { return writes_.size(); }
  // REQUIRES: !empty()
  Time oldest_arrived_at() const { return writes_.front().write.arrived_at; }

 private:
  using LineId = std::pair<Endpoint, uint64_t>;  // the sender, and the session or 0
  struct Queued {
    Write write;
    LineId line;
  };
  struct Line {
    uint64_t ticket = 0;  // its place: drawn when it begins, and after each of its turns
    std::list<std::list<Queued>::iterator> writes;
  };

  uint64_t take_place(Endpoint sender, const ClientRequest& request);
  Write take_first_of(Line& line);

  std::list<Queued> writes_;  // oldest first
  std::map<LineId, Line> lines_;
  std::map<uint64_t, LineId> turns_;  // the lines that have writes, by their tickets
  uint64_t next_ticket_ = 0;
  // The session of the last write of each node, and of all clients. A chain stays in one line.
  std::map<Endpoint, uint64_t> last_sessions_;
};

}  // namespace tally
