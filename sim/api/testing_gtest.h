// Connects testing.h to googletest: EXPECT_TRUE(passes(simulation.run_seeds(1, 100))).
#pragma once

#include <gtest/gtest.h>

#include "sim/api/testing.h"

namespace tally {

inline ::testing::AssertionResult passes(const SimulationResult& result) {
  return ::testing::AssertionResult(result.ok()) << "\n" << result.text;
}

}  // namespace tally
