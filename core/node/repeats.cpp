#include "core/node/repeats.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>

namespace tally {

std::optional<CommandPrint> print_of(const ClientRequest& request) {
  const Bytes* command = command_in(request);
  if (command == nullptr) return {};
  const uint64_t hash = XXH3_64bits(command->view().data(), command->size());
  if (const auto* once = std::get_if<ExecuteOnceRequest>(&request.operation)) {
    return CommandPrint{0, static_cast<uint64_t>(once->lifetime.count()), once->key, hash};
  }
  const auto& execute = std::get<ExecuteRequest>(request.operation);
  if (execute.session.number == 0) return {};
  return CommandPrint{execute.session.number, execute.sequence, execute.session.secret, hash};
}

bool Repeats::try_join(const CommandPrint& print, const Copy& copy) {
  const auto original = originals_.find(print);
  if (original == originals_.end()) return false;
  copies_.emplace(next_number_, copy);
  std::vector<uint64_t>& numbers = original->second;
  // Forget the copies that have timed out.
  numbers.erase(numbers.begin(), std::ranges::lower_bound(numbers, copies_.begin()->first));
  numbers.push_back(next_number_++);
  return true;
}

std::vector<Repeats::Copy> Repeats::finish(const CommandPrint& print) {
  std::vector<Copy> copies;
  const auto original = originals_.extract(print);
  if (!original) return copies;
  for (const uint64_t number : original.mapped()) {
    if (const auto copy = copies_.extract(number)) copies.push_back(copy.mapped());
  }
  return copies;
}

Repeats::Copy Repeats::take_oldest() { return copies_.extract(copies_.begin()).mapped(); }

}  // namespace tally
