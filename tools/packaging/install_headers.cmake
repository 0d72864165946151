# Writes the headers of the libraries into HEADER_DIR/tally, for other projects.
#
# In the source tree, headers include each other as "core/types.h". An installed header needs a path
# that cannot be confused with a file of the program that uses it. So this script changes the path
# to "tally/core/types.h". The entry points are what most people need, and get the shortest paths,
# such as "tally/serve.h".
#
# SOURCE_DIR is the top directory of the source tree, and GENERATED_DIR has the generated headers.
cmake_minimum_required(VERSION 3.25)

# The headers that users may rely on. tools/packaging/README.md lists them too.
set(public
  testing.h testing_gtest.h testing_rapidcheck.h sim/workload/model_workload.h
  sim/checker/calls.h sim/checker/checker.h sim/checker/jepsen.h sim/checker/check_text.h
  sim/world/node_status.h sim/world/sim_tcp.h
  client.h serve.h simulate.h tally.h
  core/client/client.h core/counter/counters.h core/env.h core/map_capture.h core/node/node.h
  core/small_state_machine.h core/state_machine.h core/types.h
  sim/foreign/journal.h sim/foreign/system.h sim/server/server_level.h
  sim/workload/simple_workload.h)

foreach(from IN ITEMS "${SOURCE_DIR}" "${GENERATED_DIR}")
  file(GLOB_RECURSE headers RELATIVE "${from}"
    "${from}/core/*.h" "${from}/storage/*.h" "${from}/net/*.h" "${from}/sim/*.h")
  list(FILTER headers EXCLUDE REGEX "^[a-z]+/(api|cli|programs)/")
  file(GLOB entry_points RELATIVE "${from}" "${from}/net/api/*.h" "${from}/sim/api/*.h"
    "${from}/tools/c/*.h")
  foreach(header IN LISTS headers entry_points)
    file(READ "${from}/${header}" text)
    string(REGEX REPLACE "#include \"(net|sim)/api/" "#include \"tally/" text "${text}")
    string(REGEX REPLACE "#include \"(core|storage|net|sim)/" "#include \"tally/\\1/" text
      "${text}")
    string(REGEX REPLACE "^(net/api|sim/api|tools/c)/" "" name "${header}")
    if(NOT name IN_LIST public)
      string(PREPEND text "// This header is internal to Tally, and may change in any release.\n")
    endif()
    # A file that stays untouched causes no new compilations.
    set(before "")
    if(EXISTS "${HEADER_DIR}/tally/${name}")
      file(READ "${HEADER_DIR}/tally/${name}" before)
    endif()
    if(NOT before STREQUAL text)
      file(WRITE "${HEADER_DIR}/tally/${name}" "${text}")
    endif()
  endforeach()
endforeach()
