#include <gtest/gtest.h>

#include "sim/programs/process/elf/binary.h"

namespace tally::sim::os {

TEST(Mangling, NamesAreShortAndPlain) {
  EXPECT_EQ(short_name("add.part.0"), "add");
  EXPECT_EQ(short_name("_ZNKSt8functionIFbvEEclEv"), "std::function::operator()");
  EXPECT_EQ(short_name("_ZN12_GLOBAL__N_13getIiEEPT_v.cold"), "get");
  EXPECT_EQ(short_name("_ZN1altERKS_"), "a::operator<");
  EXPECT_EQ(short_name("_ZN2rs3add17h0123456789abcdefE"), "rs::add");
  EXPECT_EQ(short_name("_RNvMNtNtCs1_3std4sync5futexNtB2_5Mutex4lock"),
            "std::sync::futex::Mutex::lock");
  EXPECT_EQ(short_name("_RB_"), "_RB_");  // it refers to itself
}

}  // namespace tally::sim::os
