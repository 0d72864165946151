#include "sim/replay/counter_request.h"

#include <cstdint>
#include <sstream>
#include <string>
#include <vector>

#include "core/integers.h"
#include "core/user_text.h"

namespace tally::sim {

void spell_out_counter_request(ClientOperation& operation) {
  if (operation.has_counter() || operation.has_add()) return;
  std::istringstream request(operation.request());
  std::vector<std::string> words;
  for (std::string word; request >> word;) words.push_back(word);
  if (words.size() == 2 && words[0] == "get") {
    operation.set_get(true);
  } else if (words.size() == 3 && words[0] == "add" && !operation.get()) {
    const auto delta = whole_integer<int64_t>(plain_number("", words[2]).text);
    if (!delta) return;
    operation.set_add(*delta);
  } else {
    return;
  }
  operation.set_counter(words[1]);
  operation.clear_request();
}

}  // namespace tally::sim
