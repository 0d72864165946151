# CMake reads this file when a project says `find_package(Tally)`. It offers these libraries:
#
#     Tally::core       the Raft implementation, state machines and the storage
#     Tally::server     serve(), a server program for a state machine, and BlockingClient
#     Tally::simulator  simulate(), a simulator program for a state machine
#
# `find_package(Tally COMPONENTS server)` looks only for the packages that this library needs.
include(CMakeFindDependencyMacro)
if(NOT Tally_FIND_COMPONENTS)
  set(Tally_FIND_COMPONENTS core server simulator)
endif()
find_dependency(Protobuf)
find_dependency(fmt)
include(${CMAKE_CURRENT_LIST_DIR}/Tally_core.cmake)
if("server" IN_LIST Tally_FIND_COMPONENTS)
  find_dependency(Threads)
  find_dependency(OpenSSL 3)
  find_dependency(prometheus-cpp COMPONENTS core)
  find_dependency(simdjson)
  find_library(Tally_HTTP_PARSER http_parser)
  if(NOT Tally_HTTP_PARSER)
    set(Tally_FOUND FALSE)
    set(Tally_NOT_FOUND_MESSAGE "Tally::server needs http-parser (Debian: libhttp-parser-dev)")
    return()
  endif()
  include(${CMAKE_CURRENT_LIST_DIR}/Tally_server.cmake)
endif()
if("simulator" IN_LIST Tally_FIND_COMPONENTS)
  find_dependency(Threads)
  find_dependency(simdjson)
  include(${CMAKE_CURRENT_LIST_DIR}/Tally_simulator.cmake)
endif()
foreach(component IN LISTS Tally_FIND_COMPONENTS)
  if(TARGET Tally::${component})
    set(Tally_${component}_FOUND TRUE)
  elseif(Tally_FIND_REQUIRED_${component})
    set(Tally_FOUND FALSE)
    set(Tally_NOT_FOUND_MESSAGE
      "Tally has no component '${component}'. There are core, server and simulator")
  endif()
endforeach()
