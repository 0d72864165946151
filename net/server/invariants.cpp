// What is true of a server between two turns. The simulator checks it.
#include "core/check.h"
#include "net/server/server.h"

namespace tally {

void HostedGroup::check_invariants() const {
  if (front_ends_.redis() != nullptr) front_ends_.redis()->check_invariants();
  CHECK(batching_.is_holding() || held_requests_.empty());
  // A stopping node waits for this count.
  const bool may_have_requests =
      has_new_input_ || node_->waiting_count() > 0 || !held_requests_.empty() || !withheld_.empty();
  CHECK(may_have_requests || unanswered_count_ == 0, "{} are unanswered", unanswered_count_);
}

void Server::check_invariants() const {
  if (step_ != Step::kServing || wants_turn_) return;
  port_->check_invariants();
  for (const auto& group : groups_) group->check_invariants();
}

}  // namespace tally
