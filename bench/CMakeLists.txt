# tally_bench(NAME LIBRARY...) builds a benchmark from NAME.cpp. Only `./dev bench` builds
# benchmarks.
function(tally_bench name)
  add_executable(${name} EXCLUDE_FROM_ALL ${name}.cpp)
  tally_finish_program(${name} ${ARGN})
endfunction()

find_package(benchmark QUIET)
if(benchmark_FOUND)
  tally_bench(sim_bench tally_sim benchmark::benchmark)
  tally_bench(checker_bench tally_sim benchmark::benchmark)
endif()
tally_bench(snapshot_bench tally_core Threads::Threads)
tally_bench(floor_bench tally_net)
tally_bench(wait_bench tally_core)
# etcd_bench puts load on etcd. It is the only program here that needs gRPC.
find_program(GRPC_PLUGIN grpc_cpp_plugin)
find_package(gRPC CONFIG QUIET)
if(GRPC_PLUGIN AND gRPC_FOUND)
  set(etcd_generated ${GENERATED_DIR}/bench/etcd_kv)
  add_custom_command(
    OUTPUT ${etcd_generated}.pb.cc ${etcd_generated}.grpc.pb.cc
    COMMAND ${CMAKE_COMMAND} -E make_directory ${GENERATED_DIR}/bench
    COMMAND protobuf::protoc --proto_path=. --cpp_out=${GENERATED_DIR}
            --grpc_out=${GENERATED_DIR} --plugin=protoc-gen-grpc=${GRPC_PLUGIN}
            bench/etcd_kv.proto
    DEPENDS ${PROJECT_SOURCE_DIR}/bench/etcd_kv.proto
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    VERBATIM)
  add_library(etcd_kv STATIC EXCLUDE_FROM_ALL
    ${etcd_generated}.pb.cc ${etcd_generated}.grpc.pb.cc)
  target_include_directories(etcd_kv SYSTEM PUBLIC ${GENERATED_DIR})
  target_link_libraries(etcd_kv PUBLIC protobuf::libprotobuf gRPC::grpc++)
  tally_bench(etcd_bench tally_net etcd_kv)
endif()
