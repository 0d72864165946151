// Picks the parts of a random scenario for the system under test, choice by choice, so that a
// library such as rapidcheck can simplify each choice (see Simulation::pick_part()).
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>

#include "sim/plan/scenario.pb.h"
#include "sim/plan/subject.h"

namespace tally::tools {

class PlanPicker {
 public:
  // `pick` returns a number from its first argument to its second - 1. Both must outlive this.
  PlanPicker(const sim::Subject& subject, const std::function<int64_t(int64_t, int64_t)>& pick)
      : subject_(subject), pick_(pick) {}

  sim::Params params() const;
  // Each returns a scenario with one such item, or with none if the choice does not fit.
  sim::Scenario fault(const sim::Params& params) const;
  sim::Scenario noise(const sim::Params& params) const;
  sim::Scenario operation(const sim::Params& params) const;

 private:
  bool flip() const { return pick_(0, 2) == 1; }
  template <class Item>
  Item one_of(std::initializer_list<Item> items) const {
    return items.begin()[pick_(0, static_cast<int64_t>(items.size()))];
  }
  template <class Enum>
  Enum any(Enum min, Enum max) const {
    return static_cast<Enum>(pick_(min, int64_t{max} + 1));
  }

  void set_condition(sim::Condition& when, int64_t nodes) const;
  void set_messages(sim::Fault& fault) const;
  sim::Target target(int64_t nodes, bool has_subject) const;
  void add_optional_fields(sim::Fault& fault, const sim::Params& params) const;

  const sim::Subject& subject_;
  const std::function<int64_t(int64_t, int64_t)>& pick_;
};

}  // namespace tally::tools
