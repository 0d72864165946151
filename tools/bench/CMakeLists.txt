# tally_bench(NAME LIBRARY...) builds a benchmark from NAME.cpp. Only `./dev bench` builds
# benchmarks.
function(tally_bench name)
  add_executable(${name} EXCLUDE_FROM_ALL ${name}.cpp)
  tally_finish_program(${name} ${ARGN})
endfunction()

tally_bench(cpp_client_bench tally_server)
if(TARGET tally_shared)
  tally_bench(c_client_bench tally_shared)
endif()
tally_bench(floor_bench tally_net)
tally_bench(floor_server tally_net)
tally_bench(wait_bench tally_core)
# The search benchmark and its test preload this library into servers.
if(NOT TALLY_SANITIZE)
  add_library(mutate_sync MODULE search/mutate_sync.cpp)
  target_link_libraries(mutate_sync PRIVATE tally_flags)
  target_link_options(mutate_sync PRIVATE LINKER:--as-needed)
  set_target_properties(mutate_sync PROPERTIES
    PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endif()
# etcd_bench puts load on etcd. It is the only program here that needs gRPC.
find_program(GRPC_PLUGIN grpc_cpp_plugin)
find_package(gRPC CONFIG QUIET)
if(GRPC_PLUGIN AND gRPC_FOUND)
  set(etcd_generated ${GENERATED_DIR}/tools/bench/etcd_kv)
  add_custom_command(
    OUTPUT ${etcd_generated}.pb.cc ${etcd_generated}.grpc.pb.cc
    COMMAND ${CMAKE_COMMAND} -E make_directory ${GENERATED_DIR}/tools/bench
    COMMAND protobuf::protoc --proto_path=. --cpp_out=${GENERATED_DIR}
            --grpc_out=${GENERATED_DIR} --plugin=protoc-gen-grpc=${GRPC_PLUGIN}
            tools/bench/etcd_kv.proto
    DEPENDS ${PROJECT_SOURCE_DIR}/tools/bench/etcd_kv.proto
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    VERBATIM)
  add_library(etcd_kv STATIC EXCLUDE_FROM_ALL
    ${etcd_generated}.pb.cc ${etcd_generated}.grpc.pb.cc)
  target_include_directories(etcd_kv SYSTEM PUBLIC ${GENERATED_DIR})
  target_link_libraries(etcd_kv PUBLIC protobuf::libprotobuf gRPC::grpc++)
  tally_bench(etcd_bench tally_net etcd_kv)
endif()
