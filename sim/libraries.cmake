# The libraries of the simulator. Each is made of whole folders, so that a program or a test builds
# only the layers that it uses.

# ---- One run of the counter at the node level, for which the first `./dev sim` waits ------------

tally_library(tally_checker HEADERS core SOURCES sim/checker/orders sim/checker/counters
  LIBRARIES tally_core)
tally_library(tally_world HEADERS sim SOURCES sim/plan sim/world
  LIBRARIES tally_core tally_sim_proto)
tally_library(tally_sim HEADERS sim SOURCES sim/workload sim/raft sim/tally
  EXCEPT sim/workload/calls LIBRARIES tally_world tally_checker tally_storage)
tally_library(tally_replay HEADERS sim SOURCES sim/replay sim/explain LIBRARIES tally_world)
tally_library(tally_runner HEADERS sim SOURCES sim/cli/output sim/cli/runner sim/cli/flags
  LIBRARIES tally_replay tally_tools Threads::Threads)

# ---- The rest -----------------------------------------------------------------------------------

tally_library(tally_histories HEADERS core SOURCES sim/page sim/checker
  EXCEPT sim/checker/orders sim/checker/counters LIBRARIES tally_checker)
tally_library(tally_calls HEADERS sim SOURCES sim/workload/calls
  LIBRARIES tally_world tally_histories)
tally_library(tally_foreign HEADERS sim SOURCES sim/foreign sim/default_subject.cpp
  LIBRARIES tally_sim tally_replay)
tally_library(tally_reports HEADERS sim SOURCES sim/shrink sim/report
  LIBRARIES tally_replay tally_histories)
# libevent is the HTTP server of `tallysim play`.
tally_library(tally_commands HEADERS sim SOURCES sim/cli
  EXCEPT sim/cli/output sim/cli/runner sim/cli/flags
  LIBRARIES tally_runner tally_reports event_core event_extra)
foreach(library tally_histories tally_reports tally_commands)
  target_link_libraries(${library} PRIVATE simdjson::simdjson)
endforeach()
# The server level of the simulator is a library of its own, because only it needs net/.
tally_library(tally_sim_server HEADERS sim SOURCES sim/server
  LIBRARIES tally_foreign tally_calls tally_net)

# ---- Real programs -------------------------------------------------------------------------------

if(TALLY_PROGRAMS)
  tally_library(tally_process HEADERS sim SOURCES sim/programs/process
    LIBRARIES tally_world tally_histories ${TALLY_LIBDW} ${TALLY_LIBELF} ${TALLY_ZYDIS}
      ${TALLY_LIBARCHIVE} OpenSSL::Crypto)
  target_link_libraries(tally_process PRIVATE simdjson::simdjson)
  tally_library(tally_programs HEADERS sim SOURCES sim/programs EXCEPT sim/programs/process
    LIBRARIES tally_process tally_sim tally_calls tally_reports)
endif()

# ---- Files that are compiled into the simulator -------------------------------------------------

# Some random runs begin like one of the scenarios, so all scenarios are a part of the simulator.
file(GLOB scenario_files CONFIGURE_DEPENDS scenarios/*.txtpb)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${scenario_files})
set(scenario_texts "")
foreach(scenario_file ${scenario_files})
  file(READ ${scenario_file} text)
  string(APPEND scenario_texts "R\"scenario(${text})scenario\",\n")
endforeach()
file(CONFIGURE OUTPUT ${GENERATED_DIR}/sim/plan/scenario_texts.cpp @ONLY CONTENT
  "#include \"sim/plan/scenario_texts.h\"\n\n\
namespace tally::sim {\n\n\
std::span<const std::string_view> scenario_texts() {\n\
static constexpr std::string_view kTexts[] = {\n${scenario_texts}};\n\
return kTexts;\n}\n\n}  // namespace tally::sim\n")
target_sources(tally_world PRIVATE ${GENERATED_DIR}/sim/plan/scenario_texts.cpp)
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
target_sources(tally_histories PRIVATE ${GENERATED_DIR}/sim/page/page_files.cpp)
