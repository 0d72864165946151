#include "sim/programs/machines/programs.h"

#include "core/text.h"

namespace tally::sim {

Who Programs::who(uint32_t number) const {
  return number < node_count() ? Who::node(number + 1) : Who::client(number - node_count());
}

void Programs::say(Who who, std::string_view text, TraceLine::Kind kind) const {
  if (narrator != nullptr) narrator->write_line({now(), who, printable(text), kind});
}

}  // namespace tally::sim
