# Builds one library from each of the folders core/, storage/, sim/ and net/, their entry points
# from lib/, and the programs from tools/. CMake finds the source files by itself, so a new file
# needs no change here. Programs are written to bin/ in the build directory. People normally build
# with `./dev build [PRESET]`.
#
# Other projects get the libraries with find_package(), FetchContent or add_subdirectory()
# (docs/install.md).
cmake_minimum_required(VERSION 3.25)
project(tally VERSION 0.4.0 LANGUAGES CXX)
include(GNUInstallDirs)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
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
# Sanitizer builds compile most files without optimisation. With -O1, instrumented code takes twice
# as long to compile, and running faster does not make up for that. Only the libraries use -O1 (see
# tally_layer): the simulator spends its time there, and -O1 makes it ten times as fast.
set(CMAKE_CXX_FLAGS_SANITIZE "-O0 -g1 -fno-omit-frame-pointer -D_GLIBCXX_ASSERTIONS")
# All code can also become a part of the shared library libtally.so. Without the second option, the
# compiler could then no longer inline many functions.
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
add_compile_options(-fno-semantic-interposition)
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
  add_compile_options(-fsanitize=fuzzer-no-link -O1)
endif()
add_link_options(-Wl,--as-needed)

# The compiler flags for the project's own sources. Generated sources are compiled without these
# warnings.
add_library(tally_flags INTERFACE)
if(PROJECT_IS_TOP_LEVEL)
  target_compile_options(tally_flags INTERFACE -Wall -Wextra -Wshadow -Wconversion -Werror)
endif()
target_include_directories(tally_flags INTERFACE ${PROJECT_SOURCE_DIR})

# Most of the compile time goes into headers of other libraries. With TALLY_PRECOMPILE, the headers
# that nearly every file needs are compiled only once. The preset clang does without it, so that
# `./dev check --full` notices a missing #include.
option(TALLY_PRECOMPILE "Precompile the headers of libraries" OFF)
function(tally_precompile target)
  if(TALLY_PRECOMPILE)
    target_precompile_headers(${target} PRIVATE <algorithm> <chrono> <functional> <map> <memory>
      <optional> <span> <string> <string_view> <variant> <vector> <fmt/format.h>
      <google/protobuf/generated_message_util.h> <google/protobuf/message.h> ${ARGN})
    # Without this option, ccache could not reuse files that were compiled with a precompiled
    # header.
    target_compile_options(${target} PRIVATE
      $<$<CXX_COMPILER_ID:Clang>:SHELL:-Xclang -fno-pch-timestamp>)
  endif()
endfunction()

find_program(CCACHE ccache)
if(CCACHE AND PROJECT_IS_TOP_LEVEL AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CCACHE})
endif()

# ---- Dependencies: Debian packages, listed in ./dev ---------------------------------------------

find_package(Threads REQUIRED)
find_package(Protobuf REQUIRED)
find_package(fmt REQUIRED)
find_package(simdjson REQUIRED)
find_package(CLI11 REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(prometheus-cpp REQUIRED COMPONENTS core)

# ---- Layers -----------------------------------------------------------------------------------

# tally_layer(FOLDER DEPENDENCY...) makes the static library tally_FOLDER from every .cpp file below
# FOLDER. The .proto files below FOLDER become a second library, tally_FOLDER_proto. Include the
# generated headers by their full path, such as "core/wire/wire.pb.h".
function(tally_layer folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR} ${folder}/*.cpp)
  list(FILTER sources EXCLUDE REGEX "^sim/server/")  # see tally_sim_server
  file(GLOB_RECURSE protos CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR} ${folder}/*.proto)
  set(proto_libraries "")
  foreach(dependency IN LISTS ARGN)
    if(TARGET ${dependency}_proto)
      list(APPEND proto_libraries ${dependency}_proto)
    endif()
  endforeach()

  if(protos)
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
    add_library(tally_${folder}_proto STATIC ${generated})
    target_include_directories(tally_${folder}_proto SYSTEM PUBLIC
      $<BUILD_INTERFACE:${GENERATED_DIR}>)
    target_link_libraries(tally_${folder}_proto PUBLIC ${proto_libraries} protobuf::libprotobuf)
    list(APPEND proto_libraries tally_${folder}_proto)
  endif()

  add_library(tally_${folder} STATIC ${sources})
  target_link_libraries(tally_${folder} PRIVATE $<BUILD_INTERFACE:tally_flags>)
  target_compile_options(tally_${folder} PRIVATE $<$<CONFIG:Sanitize>:-O1>)
  target_link_libraries(tally_${folder} PUBLIC ${ARGN} ${proto_libraries} fmt::fmt)
  tally_precompile(tally_${folder})
endfunction()

tally_layer(core)
# Programs that include the installed headers need C++20, too.
target_compile_features(tally_core PUBLIC cxx_std_20)
tally_layer(storage tally_core)
tally_layer(sim tally_storage tally_core)
target_link_libraries(tally_sim PRIVATE simdjson::simdjson)
# Some random runs begin like one of the scenarios, so all scenarios are a part of the simulator.
file(GLOB scenario_files CONFIGURE_DEPENDS scenarios/*.txtpb)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${scenario_files})
set(scenario_texts "")
foreach(scenario_file ${scenario_files})
  file(READ ${scenario_file} text)
  string(APPEND scenario_texts "R\"scenario(${text})scenario\",\n")
endforeach()
file(CONFIGURE OUTPUT ${GENERATED_DIR}/sim/plan/scenario_texts.cpp @ONLY CONTENT
  "#include \"sim/plan/variations.h\"\n\n\
namespace tally::sim {\n\n\
std::span<const std::string_view> scenario_texts() {\n\
static constexpr std::string_view kTexts[] = {\n${scenario_texts}};\n\
return kTexts;\n}\n\n}  // namespace tally::sim\n")
target_sources(tally_sim PRIVATE ${GENERATED_DIR}/sim/plan/scenario_texts.cpp)
# The styles and scripts of the web pages that tallysim writes are a part of the simulator, too.
file(GLOB page_files CONFIGURE_DEPENDS sim/page/*.css sim/page/*.js sim/page/*.html)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${page_files})
set(page_contents "")
foreach(file ${page_files})
  file(READ ${file} text)
  get_filename_component(name ${file} NAME)
  string(APPEND page_contents "{\"${name}\", R\"page(${text})page\"},\n")
endforeach()
file(CONFIGURE OUTPUT ${GENERATED_DIR}/sim/page/page_files.cpp @ONLY CONTENT
  "#include \"sim/page/page.h\"\n\n\
namespace tally::sim {\n\n\
std::span<const PageFile> page_files() {\n\
static constexpr PageFile kFiles[] = {\n${page_contents}};\n\
return kFiles;\n}\n\n}  // namespace tally::sim\n")
target_sources(tally_sim PRIVATE ${GENERATED_DIR}/sim/page/page_files.cpp)
tally_layer(net tally_storage tally_core)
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

# tally_program_part(NAME SOURCES FILE... LIBRARIES LIBRARY...) builds a static library with code of
# the programs.
function(tally_program_part name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;LIBRARIES")
  add_library(${name} STATIC ${arg_SOURCES})
  target_link_libraries(${name}
    PUBLIC ${arg_LIBRARIES} PRIVATE $<BUILD_INTERFACE:tally_flags> $<BUILD_INTERFACE:CLI11::CLI11>)
endfunction()

tally_program_part(tally_tools
  SOURCES lib/cli/command_line.cpp lib/cli/dump_paths.cpp lib/cli/terminal.cpp
  LIBRARIES tally_storage tally_commit)
# These two libraries are the programs tallyd and tallysim for any state machine.
tally_program_part(tally_server SOURCES lib/serve.cpp lib/client.cpp
  LIBRARIES tally_net tally_tools)
# libevent is the HTTP server of `tallysim play`.
file(GLOB sources CONFIGURE_DEPENDS lib/simulator/*.cpp)
tally_program_part(tally_simulator SOURCES lib/simulate.cpp lib/testing.cpp ${sources}
  LIBRARIES tally_sim tally_tools Threads::Threads event_core event_extra)
target_link_libraries(tally_simulator PRIVATE simdjson::simdjson)
tally_precompile(tally_simulator)
# The server level of the simulator is a library of its own, because only it needs net/.
file(GLOB sources CONFIGURE_DEPENDS sim/server/*.cpp)
tally_program_part(tally_sim_server SOURCES ${sources} LIBRARIES tally_sim tally_net)
target_compile_options(tally_sim_server PRIVATE $<$<CONFIG:Sanitize>:-O1>)
tally_precompile(tally_sim_server)

function(tally_finish_program name)
  target_link_libraries(${name} PRIVATE tally_flags ${ARGN} tally_commit CLI11::CLI11)
endfunction()

# libtally.so has the C interface, for state machines in other languages. Programs that were not
# built with a sanitizer cannot load a library that was.
if(NOT TALLY_SANITIZE)
  add_library(tally_shared SHARED lib/c_interface.cpp)
  target_link_libraries(tally_shared PRIVATE tally_flags tally_server tally_simulator
    tally_sim_server)
  # Other programs should see only the functions of the C interface.
  target_link_options(tally_shared PRIVATE LINKER:--exclude-libs,ALL)
  set_target_properties(tally_shared PROPERTIES
    OUTPUT_NAME tally VERSION ${PROJECT_VERSION}
    SOVERSION 0.1  # changes only when old programs can no longer use the library
    LIBRARY_OUTPUT_DIRECTORY ${CMAKE_ARCHIVE_OUTPUT_DIRECTORY})
endif()

# tally_program(NAME LIBRARY...) builds a program from tools/NAME.cpp.
function(tally_program name)
  add_executable(${name} tools/${name}.cpp)
  tally_finish_program(${name} ${ARGN})
endfunction()

tally_program(tallysim tally_simulator tally_sim_server)
tally_program(tallyd tally_server)
tally_program(tallyproxy tally_net tally_tools)
tally_program(tallyctl tally_server)
file(GLOB sources CONFIGURE_DEPENDS tools/tallyctl/*.cpp)
target_sources(tallyctl PRIVATE ${sources})
tally_precompile(tallyctl)
# Compile this file without optimisation. It contains CLI11, which takes long to optimise, and
# reading a command line need not be fast. The other programs are optimised all the same, because
# their speed is measured: the linker may use the unoptimised inline functions of such a file in the
# whole program.
set_source_files_properties(tools/tallyproxy.cpp PROPERTIES
  COMPILE_OPTIONS -O0 SKIP_PRECOMPILE_HEADERS ON)

include(packaging/libraries.cmake)

# The rest is only for the development of Tally.
if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()
include(packaging/install.cmake)
add_subdirectory(bench)

# libraftsim runs Debian's libraft in the simulator. Only `./dev foreign` builds this program, and
# installs the library for it.
file(GLOB sources CONFIGURE_DEPENDS tools/libraft/*.cpp)
add_executable(libraftsim EXCLUDE_FROM_ALL tools/libraftsim.cpp ${sources})
target_link_libraries(libraftsim PRIVATE tally_flags tally_simulator raft)

# ---- Fuzzing ------------------------------------------------------------------------------------

if(TALLY_FUZZ)
  foreach(fuzz recovery frame config resp http peer history)
    add_executable(${fuzz}_fuzz tests/fuzz/${fuzz}.cpp)
    target_link_libraries(${fuzz}_fuzz PRIVATE tally_flags tally_sim)
    target_link_options(${fuzz}_fuzz PRIVATE -fsanitize=fuzzer)
  endforeach()
  foreach(fuzz frame config resp http)
    target_link_libraries(${fuzz}_fuzz PRIVATE tally_net)
  endforeach()
  target_sources(peer_fuzz PRIVATE tests/core/forger.cpp)
endif()

# ---- Tests --------------------------------------------------------------------------------------

option(TALLY_TESTS "Build the test suite" ON)
if(TALLY_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
