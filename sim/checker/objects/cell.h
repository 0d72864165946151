// A cell is an object that holds one string: a register, or one key of a map.
#pragma once

#include <memory>
#include <span>

#include "sim/checker/calls.h"
#include "sim/checker/orders/machine.h"

namespace tally::sim::checker {

// Returns a Machine whose operations are `calls`, which must outlive it. `problem` has their times.
std::unique_ptr<Machine> make_cell_machine(std::span<const Call* const> calls,
                                           std::string_view first_state, const Problem& problem);

// Shortens a value for a message. Keeps more of its end, where appended texts differ.
std::string abridged(std::string_view value);

}  // namespace tally::sim::checker
