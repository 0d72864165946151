# Builds a simulator for a system other than Tally, against an installed Tally:
#
#     cmake -B build -DCMAKE_PREFIX_PATH=DIRECTORY_OF_TALLY && cmake --build build
cmake_minimum_required(VERSION 3.25)
project(single LANGUAGES CXX)
find_package(Tally REQUIRED COMPONENTS simulator)

add_executable(singlesim singlesim.cpp)
target_link_libraries(singlesim PRIVATE Tally::simulator)

# Build the unit tests with `cmake --build build --target single_test`.
find_package(GTest QUIET)
find_package(rapidcheck QUIET)
if(GTest_FOUND AND rapidcheck_FOUND)
  add_executable(single_test EXCLUDE_FROM_ALL single_test.cpp)
  target_link_libraries(single_test PRIVATE
    Tally::simulator GTest::gtest_main rapidcheck rapidcheck_gtest)
endif()
