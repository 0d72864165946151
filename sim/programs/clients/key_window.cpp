#include "sim/programs/clients/key_window.h"

#include <algorithm>
#include <iterator>
#include <string>

#include "core/integers.h"
#include "core/user_text.h"
#include "sim/programs/models/words.h"

namespace tally::sim {
namespace {

// The final reads of all keys must fit into recovers_within_ms.
constexpr int64_t kNewKeysMax = 64;

// Drawn keys are `letter` and a number, and no other word is.
std::string moved(const std::string& word, char letter, int64_t by) {
  const std::optional<int64_t> number =
      word.starts_with(letter) ? whole_integer<int64_t>(word.substr(1)) : std::nullopt;
  return number ? letter + std::to_string(*number + by) : word;
}

}  // namespace

void KeyWindow::move(const OperationId& id, int64_t requests_per_key, ClientOperation& operation) {
  if (requests_per_key == 0) return;
  const int64_t ordinal = ordinals_.try_emplace(id, std::ssize(ordinals_)).first->second;
  const int64_t by = std::min(ordinal / requests_per_key, kNewKeysMax);
  if (operation.has_counter()) return operation.set_counter(moved(operation.counter(), 'c', by));
  std::string request;
  for (const std::string& word : words_in(operation.request()))
    add_to_list(request, " ", moved(word, 'k', by));
  operation.set_request(request);
}

}  // namespace tally::sim
