// The parameters and faults that a Subject declares.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "sim/plan/subject.h"

namespace tally::sim {

// Adds parameters, each given by its path, or by a group such as "tcp".
void declare(Subject& subject, std::initializer_list<std::string_view> names);
// Adds the parameters of time, links, disks and clients that matter to every subject.
void declare_world(Subject& subject);
// Adds a kind of fault, and its weight.
void declare_fault(Subject& subject, FaultKind kind);

// Returns true if random plans of the subject can have this kind.
bool can_be_drawn(const Subject& subject, const Params& params, FaultKind kind);

// Copies the declared parameters that `from` has.
void take_declared(const Subject& subject, const Params& from, Params& to);
// Returns the paths in `given` that mean nothing to the subject, unless they have calm values.
std::vector<std::string> undeclared_in(const Subject& subject, const Params& given);
// Returns `params` without those that mean nothing to the subject and have their calm values.
Params shown_params(const Subject& subject, Params params);

}  // namespace tally::sim
