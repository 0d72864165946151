# Builds the libraries from the folders core/, storage/, sim/ and net/, and the programs from
# tools/. CMake finds the source files by itself, so a new file needs no change here. Programs are
# written to bin/ in the build directory. People normally build with `./dev build [PRESET]`.
#
# Other projects get the libraries with find_package(), FetchContent or add_subdirectory()
# (docs/start/install.md).
cmake_minimum_required(VERSION 3.25)
project(tally VERSION 0.9.0 LANGUAGES CXX)
include(GNUInstallDirs)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
else()
  # Another project builds only what it links, and installs nothing of Tally.
  set_property(DIRECTORY PROPERTY EXCLUDE_FROM_ALL ON)
endif()
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
set(CMAKE_ARCHIVE_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
set(GENERATED_DIR ${PROJECT_BINARY_DIR}/generated)

set(TALLY_SANITIZE "" CACHE STRING "Sanitizers for -fsanitize=, comma-separated; empty for none")
set(TALLY_COMMIT "" CACHE STRING "Commit id to build in; empty asks git at every build")

# ---- Flags ------------------------------------------------------------------------------------

# The project's own CHECK macro is active in every build. NDEBUG only turns off the assertions in
# the headers of libraries.
# Each function starts at a cache line, which makes the simulator about 3 % faster.
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -g1 -fno-plt -falign-functions=64 -DNDEBUG")
set(CMAKE_CXX_FLAGS_DEBUG "-O0 -g -D_GLIBCXX_ASSERTIONS")
# With sanitizers, -O1 takes twice as long to compile, but makes the simulator ten times as fast.
# Tests and cold code use -O0.
set(CMAKE_CXX_FLAGS_SANITIZE "-O1 -g1 -fno-omit-frame-pointer -D_GLIBCXX_ASSERTIONS")
# All code can also become a part of the shared library libtally.so. Without the second option, the
# compiler could then no longer inline many functions.
add_compile_options(-fPIC -fno-semantic-interposition)
# The linker can then drop the parts of a unit that a program does not use.
add_compile_options(-ffunction-sections -fdata-sections)
# gcc saves a tenth of its time if it collects no garbage below 700 MB.
add_compile_options($<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=700000>)
if(NOT CMAKE_BUILD_TYPE AND PROJECT_IS_TOP_LEVEL)
  set(CMAKE_BUILD_TYPE Release)
elseif(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
  # The build type belongs to the other project. The installed libraries are optimised too.
  add_compile_options(-O2)
endif()

# Make paths in messages and in debug information relative to the top of the source tree. Then the
# same source gives the same program in every directory. The second option is needed because ccache
# may pass paths that are relative to the build directory.
file(RELATIVE_PATH way_up ${PROJECT_BINARY_DIR} ${PROJECT_SOURCE_DIR})
add_compile_options(-ffile-prefix-map=${PROJECT_SOURCE_DIR}/= -ffile-prefix-map=${way_up}=)
if(TALLY_SANITIZE)
  add_compile_definitions(TALLY_SANITIZED)
  add_compile_options(-fsanitize=${TALLY_SANITIZE} -fno-sanitize-recover=all)
  # Leave out the checks for null pointers. AddressSanitizer finds null pointers too, and these
  # checks would take a fifth of the compile time.
  add_compile_options(-fno-sanitize=null)
  # With -fsanitize, gcc sometimes warns about uninitialized variables by mistake. The release build
  # has this warning on.
  add_compile_options($<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
  add_link_options(-fsanitize=${TALLY_SANITIZE})
endif()
# Everything that is fuzzed must be compiled with libFuzzer's coverage counters. It is also
# optimised, because fuzzing runs for minutes.
option(TALLY_FUZZ "Build the fuzz targets (clang)" OFF)
if(TALLY_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()
add_link_options(LINKER:--as-needed,--gc-sections)
# lld links six times as fast as the default linker, but cannot optimise gcc's objects as it links.
find_program(lld ld.lld NO_CACHE)
if(lld AND PROJECT_IS_TOP_LEVEL AND NOT CMAKE_INTERPROCEDURAL_OPTIMIZATION AND NOT CMAKE_LINKER_TYPE
   AND NOT "${CMAKE_CXX_FLAGS} ${CMAKE_EXE_LINKER_FLAGS}" MATCHES "-flto|-fuse-ld")
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=lld TALLY_LLD_WORKS)
  add_link_options($<$<BOOL:${TALLY_LLD_WORKS}>:-fuse-ld=lld>)
endif()

# The compiler flags for the project's own sources. Generated sources are compiled without these
# warnings.
add_library(tally_flags INTERFACE)
if(PROJECT_IS_TOP_LEVEL)
  target_compile_options(tally_flags INTERFACE -Wall -Wextra -Wshadow -Wconversion)
endif()
option(TALLY_WERROR "Treat warnings as errors, as Tally's own CI does" OFF)
target_compile_options(tally_flags INTERFACE $<$<BOOL:${TALLY_WERROR}>:-Werror>
  # gcc takes the files of a unit for headers, in which private types would be a mistake.
  $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>
  # Without this option, ccache could not reuse what was compiled with a precompiled header.
  "$<$<CXX_COMPILER_ID:Clang>:SHELL:-Xclang -fno-pch-timestamp>")
target_include_directories(tally_flags INTERFACE ${PROJECT_SOURCE_DIR})

# Neither a server nor a sweep spends much time in files whose paths begin like this.
set(cold_paths
  core/cli/ net/admin/ net/api/serve net/server/config sim/api/ sim/checker/html/ sim/cli/
  sim/explain/ sim/page/ sim/plan/ sim/programs/ sim/replay/ sim/report/ sim/server/ sim/shrink/
  sim/tally/plan/ storage/cli/ storage/dump storage/migration/ tools/tallyctl.cpp
  tools/tallyctl/backup tools/tallyctl/members tools/tallyctl/numbers tools/tallyproxy
  tools/tallysim_)
# These files join no unit. Add a file if one of its private names collides with a name in a header.
set(lone_files
  core/raft/members.cpp  # the simulator of another system links only this part of core/raft
  core/raft/election.cpp sim/world/world.cpp net/posix/posix_disk.cpp  # tests link patched copies
  sim/checker/orders/order_search.cpp net/http/parser.cpp tests/checker/handmade_test.cpp
  tests/net/fuzz_corpus_test.cpp
)

find_program(CCACHE ccache)
if(CCACHE AND PROJECT_IS_TOP_LEVEL AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CCACHE})
endif()

# ---- Dependencies: Debian packages, listed in ./dev ---------------------------------------------

include(tools/dev/dependencies.cmake)
target_link_libraries(tally_flags INTERFACE Threads::Threads)
target_include_directories(tally_flags SYSTEM INTERFACE ${TALLY_XXHASH_INCLUDE})

# ---- Layers -----------------------------------------------------------------------------------

include(tools/dev/units.cmake)

# tally_library(NAME HEADERS core|sim SOURCES PATH... [EXCEPT PATH...] LIBRARIES LIBRARY...) makes a
# static library. tally_sources() explains the arguments.
function(tally_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" HEADERS "SOURCES;EXCEPT;LIBRARIES")
  add_library(${name} STATIC)
  tally_sources(${name} HEADERS ${arg_HEADERS} SOURCES ${arg_SOURCES} EXCEPT ${arg_EXCEPT})
  target_link_libraries(${name} PUBLIC ${arg_LIBRARIES} fmt::fmt)
endfunction()

# tally_protos(FOLDER LIBRARY...) makes the library tally_FOLDER_proto from the .proto files below
# FOLDER. Include the generated headers by their full path, such as "core/wire/wire.pb.h".
function(tally_protos folder)
  file(GLOB_RECURSE protos CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR} ${folder}/*.proto)
  set(generated "")
  foreach(proto IN LISTS protos)
    string(REGEX REPLACE "\\.proto$" ".pb" stem ${GENERATED_DIR}/${proto})
    add_custom_command(
      OUTPUT ${stem}.cc ${stem}.h
      COMMAND ${CMAKE_COMMAND} -E make_directory ${GENERATED_DIR}
      COMMAND protobuf::protoc --proto_path=. --cpp_out=${GENERATED_DIR} ${proto}
      DEPENDS ${PROJECT_SOURCE_DIR}/${proto}
      WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
      COMMENT "protoc ${proto}"
      VERBATIM)
    list(APPEND generated ${stem}.cc)
  endforeach()
  if(folder STREQUAL sim)
    tally_compile_cold(${generated})
  endif()
  add_library(tally_${folder}_proto STATIC ${generated})
  target_include_directories(tally_${folder}_proto SYSTEM PUBLIC
    $<BUILD_INTERFACE:${GENERATED_DIR}>)
  target_link_libraries(tally_${folder}_proto PUBLIC ${ARGN} protobuf::libprotobuf)
endfunction()
tally_protos(core)
tally_protos(net tally_core_proto)
tally_protos(sim tally_core_proto)

set(common_headers algorithm charconv chrono deque filesystem fstream functional map memory optional
  set span string variant vector fmt/format.h fmt/ranges.h google/protobuf/text_format.h
  core/check.h core/env.h core/state_machine.h core/wire/message.h core/wire/wire.pb.h)
tally_precompile(core HEADERS ${common_headers} LIBRARIES tally_core_proto)
tally_precompile(sim HEADERS ${common_headers} sim/world/world.h LIBRARIES tally_sim_proto)

tally_library(tally_core HEADERS core SOURCES core EXCEPT core/cli LIBRARIES tally_core_proto)
# Programs that include the installed headers need C++20, too.
target_compile_features(tally_core PUBLIC cxx_std_20)
tally_library(tally_storage HEADERS core SOURCES storage EXCEPT storage/cli LIBRARIES tally_core)
tally_library(tally_net HEADERS core SOURCES net EXCEPT net/api
  LIBRARIES tally_storage tally_net_proto)
target_link_libraries(tally_net PUBLIC Threads::Threads OpenSSL::SSL
  PRIVATE prometheus-cpp::core simdjson::simdjson http_parser)

# ---- The commit a program was built from ---------------------------------------------------------

# tally_commit.h declares functions that return the version and the commit. The .cpp file behind it
# is written again only if one of them has changed. So a new commit compiles one small file and
# links the programs.
add_custom_target(tally_commit_source
  BYPRODUCTS ${GENERATED_DIR}/tally_commit.cpp
  COMMAND ${CMAKE_COMMAND} -DSOURCE_DIR=${PROJECT_SOURCE_DIR} -DVERSION=${PROJECT_VERSION}
          -DCOMMIT=${TALLY_COMMIT} -DOUTPUT=${GENERATED_DIR}/tally_commit.cpp
          -P ${PROJECT_SOURCE_DIR}/tools/dev/commit.cmake
  VERBATIM)
configure_file(tools/dev/tally_commit.h.in ${GENERATED_DIR}/commit/tally_commit.h COPYONLY)
add_library(tally_commit STATIC ${GENERATED_DIR}/tally_commit.cpp)
add_dependencies(tally_commit tally_commit_source)
target_include_directories(tally_commit PUBLIC $<BUILD_INTERFACE:${GENERATED_DIR}/commit>)

# ---- Programs -----------------------------------------------------------------------------------

tally_library(tally_tools HEADERS core SOURCES core/cli storage/cli
  LIBRARIES tally_storage tally_commit)
# tally_server and tally_simulator are the programs tallyd and tallysim for any state machine.
tally_library(tally_server HEADERS core SOURCES net/api LIBRARIES tally_net tally_tools)
include(sim/libraries.cmake)
tally_library(tally_testing HEADERS sim SOURCES sim/api/testing
  LIBRARIES tally_runner tally_foreign tally_calls)
tally_library(tally_simulator HEADERS sim SOURCES sim/api/simulator
  LIBRARIES tally_testing tally_commands)
foreach(library tally_tools tally_server tally_runner tally_commands)
  target_link_libraries(${library} PRIVATE $<BUILD_INTERFACE:CLI11::CLI11>)
endforeach()

function(tally_finish_program name)
  target_link_libraries(${name} PRIVATE tally_flags ${ARGN} tally_commit CLI11::CLI11)
endfunction()

# libtally.so has the C interface, for state machines in other languages. Programs that were not
# built with a sanitizer cannot load a library that was.
if(NOT TALLY_SANITIZE)
  add_library(tally_shared SHARED tools/c/c_interface.cpp)
  target_link_libraries(tally_shared PRIVATE tally_flags tally_server tally_simulator
    tally_sim_server)
  tally_use_headers(tally_shared sim)
  # Other programs should see only the functions of the C interface.
  target_link_options(tally_shared PRIVATE LINKER:--exclude-libs,ALL)
  set_target_properties(tally_shared PROPERTIES
    OUTPUT_NAME tally VERSION ${PROJECT_VERSION}
    SOVERSION 0.1  # changes only when old programs can no longer use the library
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_ARCHIVE_OUTPUT_DIRECTORY})
endif()

# tally_program(NAME LIBRARY...) builds a program from tools/NAME.cpp.
function(tally_program name)
  add_executable(${name})
  tally_sources(${name} HEADERS core SOURCES tools/${name}.cpp ${sources_of_${name}})
  tally_link_hot_first(${name} tally_core_proto tally_core tally_storage tally_net)
  tally_finish_program(${name} ${ARGN})
endfunction()

tally_program(tallysim tally_simulator tally_sim_server $<TARGET_NAME_IF_EXISTS:tally_programs>)
tally_link_hot_first(tallysim tally_checker tally_world tally_sim tally_histories)
if(NOT TALLY_PROGRAMS)
  target_compile_definitions(tallysim PRIVATE TALLY_WITHOUT_PROGRAMS)
endif()
# Two parts of tallysim, with which ./dev makes do as long as it can.
add_executable(tallysim_counter)
tally_link_hot_first(tallysim_counter tally_core_proto tally_core tally_storage tally_net
  tally_checker tally_world tally_sim tally_histories)
tally_sources(tallysim_counter HEADERS core SOURCES tools/tallysim_counter.cpp)
tally_finish_program(tallysim_counter tally_simulator tally_sim_server)
add_executable(tallysim_run)
tally_link_hot_first(tallysim_run tally_core tally_storage tally_checker tally_world tally_sim)
tally_sources(tallysim_run HEADERS sim SOURCES tools/tallysim_run.cpp)
tally_finish_program(tallysim_run tally_runner tally_sim)
set_target_properties(tallysim_run tallysim_counter PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/libexec)
tally_program(tallyd tally_server)
tally_program(tallyproxy tally_net tally_tools)
set(sources_of_tallyctl tools/tallyctl)
tally_program(tallyctl tally_server)

include(tools/packaging/libraries.cmake)

# The rest is only for the development of Tally.
if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()
include(tools/packaging/install.cmake)
add_subdirectory(tools/bench bench)

# libraftsim runs Debian's libraft in the simulator. Only `./dev foreign` builds this program, and
# installs the library for it.
file(GLOB sources CONFIGURE_DEPENDS tools/libraft/*.cpp)
add_executable(libraftsim EXCLUDE_FROM_ALL tools/libraftsim.cpp ${sources})
target_link_libraries(libraftsim PRIVATE tally_flags tally_simulator raft)

# ---- Fuzzing ------------------------------------------------------------------------------------

if(TALLY_FUZZ)
  foreach(fuzz recovery frame config resp http peer history)
    add_executable(${fuzz}_fuzz tests/fuzz/${fuzz}.cpp)
    target_link_libraries(${fuzz}_fuzz PRIVATE tally_flags tally_sim tally_histories)
    target_link_options(${fuzz}_fuzz PRIVATE -fsanitize=fuzzer)
  endforeach()
  foreach(fuzz frame config resp http)
    target_link_libraries(${fuzz}_fuzz PRIVATE tally_net)
  endforeach()
  target_sources(peer_fuzz PRIVATE tests/core/forger.cpp)
endif()

# ---- Tests --------------------------------------------------------------------------------------

if(TALLY_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
