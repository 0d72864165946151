// A cell is an object that holds one string: a register, or one key of a map.
#pragma once

#include <memory>
#include <span>

#include "sim/checker/calls.h"
#include "sim/checker/machine.h"

namespace tally::sim::checker {

// Returns a Machine whose operations are `calls`, or null if `model` is not one of the ready-made
// models. `calls` must outlive it.
std::unique_ptr<Machine> make_cell_machine(const SequentialModel& model,
                                           std::span<const Call* const> calls);

// Shortens a value for a message. Keeps more of its end, where appended texts differ.
std::string abridged(std::string_view value);

}  // namespace tally::sim::checker
