# Builds a simulator for a system other than Tally, against an installed Tally:
#
#     cmake -B build -DCMAKE_PREFIX_PATH=DIRECTORY_OF_TALLY && cmake --build build
cmake_minimum_required(VERSION 3.25)
project(single LANGUAGES CXX)
find_package(Tally REQUIRED COMPONENTS simulator)

add_executable(singlesim singlesim.cpp)
target_link_libraries(singlesim PRIVATE Tally::simulator)
