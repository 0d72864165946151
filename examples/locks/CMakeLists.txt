# Builds the lock service against an installed Tally:
#
#     cmake -B build -DCMAKE_PREFIX_PATH=DIRECTORY_OF_TALLY && cmake --build build
cmake_minimum_required(VERSION 3.25)
project(locks LANGUAGES CXX)
find_package(Tally REQUIRED)

add_executable(lockd lockd.cpp)
target_link_libraries(lockd PRIVATE Tally::server)

add_executable(lockctl lockctl.cpp)
target_link_libraries(lockctl PRIVATE Tally::server)

add_executable(locksim locksim.cpp)
target_link_libraries(locksim PRIVATE Tally::simulator)

# Build the unit tests with `cmake --build build --target locks_test`.
find_package(GTest QUIET)
find_package(rapidcheck QUIET)
if(GTest_FOUND AND rapidcheck_FOUND)
  add_executable(locks_test EXCLUDE_FROM_ALL locks_test.cpp)
  target_link_libraries(locks_test PRIVATE
    Tally::simulator GTest::gtest_main rapidcheck rapidcheck_gtest)
endif()
