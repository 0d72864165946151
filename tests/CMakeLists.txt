# Builds the C++ tests, and registers all tests with ctest. Each layer has a program, LAYER_tests,
# and its tests have the layer as their label. The label `unit` means that a test needs nothing but
# the build.
#
# Each Python script with a name like *_test.py is a single test for ctest, which runs it with
# pytest. Names begin with the label, as in core/RaftPaper.Figure8 and scripts/cli.
include(GoogleTest)

# ./dev asks for this target when it needs the list of tests, and perhaps no program.
add_custom_target(test_list)

set(test_environment TALLY_BIN_DIR=${CMAKE_RUNTIME_OUTPUT_DIRECTORY})

# Tests with real clusters depend on real time. They run one after the other, and all other tests
# run beside them with a lower priority.
set(beside_clusters nice -n 5)

# The tests are numerous and large, so they are compiled with -O0, which saves compile time. The
# tests themselves need not be fast.
add_library(tally_test_flags INTERFACE)
target_compile_options(tally_test_flags INTERFACE -O0 $<$<CONFIG:Release>:-g0>)
if(TALLY_SANITIZE MATCHES undefined)
  target_compile_options(tally_test_flags INTERFACE -fno-sanitize=alignment,object-size,vptr)
endif()
target_link_libraries(tally_test_flags INTERFACE
  rapidcheck rapidcheck_gtest GTest::gmock GTest::gtest GTest::gtest_main)
tally_precompile(test HEADERS ${common_headers} gmock/gmock.h gtest/gtest.h rapidcheck.h
  LIBRARIES tally_test_flags tally_core_proto)

# Only this library has an absolute path, so that ccache can share the tests between checkouts.
add_library(tally_test_support OBJECT support/property_seed.cpp support/surroundings.cpp)
target_compile_definitions(tally_test_support PRIVATE TALLY_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
target_link_libraries(tally_test_support PUBLIC tally_flags tally_test_flags tally_commit)

# tally_tests(LAYER [UNIT] SOURCES FOLDER [EXCEPT FOLDER...] [HOT LIBRARY...] LIBRARIES LIBRARY...)
# builds the program LAYER_tests. HOT goes to tally_link_hot_first().
function(tally_tests layer)
  cmake_parse_arguments(PARSE_ARGV 1 arg UNIT SOURCES "EXCEPT;HOT;LIBRARIES")
  set(name ${layer}_tests)
  add_executable(${name})
  tally_sources(${name} HEADERS test SOURCES ${arg_SOURCES} EXCEPT ${arg_EXCEPT})
  target_link_libraries(${name} PRIVATE ${arg_LIBRARIES} tally_test_support)
  tally_link_hot_first(${name} tally_core ${arg_HOT})
  # ctest puts these words before the program.
  set_target_properties(${name} PROPERTIES CROSSCOMPILING_EMULATOR "${beside_clusters}")
  set(labels LABELS ${layer})
  if(arg_UNIT)
    list(APPEND labels LABELS unit)
  endif()
  gtest_discover_tests(${name}
    TEST_PREFIX ${layer}/ NO_PRETTY_VALUES
    DISCOVERY_MODE PRE_TEST
    DISCOVERY_TIMEOUT 60
    PROPERTIES TIMEOUT 600 ${labels})
endfunction()

set(simulator tally_storage tally_checker tally_world tally_sim)
tally_tests(core UNIT SOURCES tests/core LIBRARIES tally_core)
target_sources(core_tests PRIVATE ../sim/tally/adversary/raft_words.cpp)
tally_tests(storage UNIT SOURCES tests/storage HOT tally_storage tally_world
  LIBRARIES tally_storage tally_world)
tally_tests(checker UNIT SOURCES tests/checker HOT tally_checker tally_histories
  LIBRARIES tally_histories)
tally_tests(sim UNIT SOURCES tests/sim EXCEPT tests/sim/server_level HOT ${simulator}
  LIBRARIES tally_testing tally_reports)
tally_tests(net SOURCES tests/net HOT tally_storage LIBRARIES tally_net tally_world)
target_sources(net_tests PRIVATE core/forger.cpp)
tally_tests(server SOURCES tests/sim/server_level HOT ${simulator}
  LIBRARIES tally_sim_server)
if(TALLY_PROGRAMS)
  tally_tests(programs SOURCES tests/programs/unit HOT ${simulator}
    LIBRARIES tally_programs tally_runner tally_sim_server)
endif()

# Builds two more versions of tallysim, each with a patched sim/world/world.cpp. In the first, event
# 1500 happens one nanosecond later, and `tallysim diverge` must find this event. The second has
# changes that affect no run, so capsules must still replay with it.
find_program(PATCH patch REQUIRED)
function(tally_patched program name source patch)
  cmake_path(GET source FILENAME file)
  set(patched ${CMAKE_CURRENT_BINARY_DIR}/patched/${name}/${file})
  add_custom_command(
    OUTPUT ${patched}
    COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_CURRENT_BINARY_DIR}/patched/${name}
    COMMAND ${PATCH} --quiet --batch --fuzz=2 --output=${patched}
            ${CMAKE_SOURCE_DIR}/${source} ${CMAKE_CURRENT_SOURCE_DIR}/${patch}
    DEPENDS ${CMAKE_SOURCE_DIR}/${source} ${CMAKE_CURRENT_SOURCE_DIR}/${patch}
    VERBATIM)
  add_executable(${name} $<TARGET_OBJECTS:${program}> ${patched})
  get_target_property(libraries ${program} LINK_LIBRARIES)
  target_link_libraries(${name} PRIVATE ${libraries})
  tally_use_headers(${name} sim)
  tally_compile_cold(${patched})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endfunction()
tally_patched(tallysim tallysim_disturbed sim/world/world.cpp sim/one-byte.patch)
tally_patched(tallysim tallysim_unrelated sim/world/world.cpp sim/unrelated.patch)
# A third one has the bug of docs/start/tutorial.md.
tally_patched(tallysim tallysim_tutorial core/raft/election.cpp bugs/no-log-check-in-vote.patch)

if(TALLY_PROGRAMS)
  # tests/programs/full.py must find the race in this one.
  if(NOT TALLY_SANITIZE)
    tally_patched(tallyd tallyd_racy net/posix/posix_disk.cpp programs/early-unlock.patch)
  endif()
  add_executable(run_simulated programs/process/run_simulated.cpp)
  target_link_libraries(run_simulated PRIVATE tally_flags tally_process)
  target_compile_options(run_simulated PRIVATE -O0)
  add_executable(static_probe programs/process/static_probe.cpp)
  target_link_libraries(static_probe PRIVATE tally_flags)
  set_target_properties(static_probe PROPERTIES COMPILE_OPTIONS "" LINK_OPTIONS -static)
  set_target_properties(run_simulated static_probe PROPERTIES
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endif()

# This library is loaded into tallyd and simulates a power loss: it can undo every write that was
# not synced. Sanitizer builds do not use it, because AddressSanitizer must be the first library
# that is loaded.
if(NOT TALLY_SANITIZE)
  add_library(power_loss MODULE cluster/preload/power_loss.cpp)
  target_link_libraries(power_loss PRIVATE tally_flags ${CMAKE_DL_LIBS})
  set_target_properties(power_loss PROPERTIES
    PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  list(APPEND test_environment TALLY_POWER_LOSS=${CMAKE_CURRENT_BINARY_DIR}/power_loss.so)
  # This one freezes files, invents the answers of DNS, and imitates an old kernel.
  add_library(odd_system MODULE cluster/preload/odd_system.cpp)
  target_link_libraries(odd_system PRIVATE tally_flags ${CMAKE_DL_LIBS})
  set_target_properties(odd_system PROPERTIES
    PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endif()

add_executable(slow_disk cluster/slow_disk.cpp)
target_link_libraries(slow_disk PRIVATE tally_flags)

if(TALLY_SANITIZE)
  list(APPEND test_environment TALLY_SANITIZE=${TALLY_SANITIZE})
endif()
file(GLOB_RECURSE scripts CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} *_test.py)
if(NOT TALLY_PROGRAMS)
  list(FILTER scripts EXCLUDE REGEX "^programs/")
endif()
# Debian's own Python sees Debian's pytest.
set(python /usr/bin/python3)
if(DEFINED ENV{TALLY_PYTHON})
  set(python $ENV{TALLY_PYTHON})
endif()
foreach(script IN LISTS scripts)
  string(REGEX REPLACE "^(.*/)?(.*)_test\\.py$" "scripts/\\2" name ${script})
  set(command ${python} -B -m pytest ${CMAKE_CURRENT_SOURCE_DIR}/${script})
  # Tests that mostly wait save time if several processes share them.
  file(STRINGS ${script} processes REGEX "^PROCESSES = [0-9]+$")
  list(TRANSFORM processes REPLACE "PROCESSES = " "--numprocesses=")
  list(APPEND command ${processes})
  # ctest starts the tests with the highest COST first, so that no long one is left for the end.
  if(script MATCHES "^cluster/" OR name STREQUAL scripts/releases)
    set(schedule COST 2000 RESOURCE_LOCK cluster)
  else()
    set(schedule COST 1000)
    if(name MATCHES "/(library|data|strategies|servers)$")
      set(schedule COST 1500)
    endif()
    list(PREPEND command ${beside_clusters})
  endif()
  add_test(NAME ${name} COMMAND ${command} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES TIMEOUT 1500 ${schedule} LABELS scripts
    SKIP_RETURN_CODE 77 ENVIRONMENT "${test_environment}")
endforeach()
