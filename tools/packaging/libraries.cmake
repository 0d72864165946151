# Defines Tally::core, Tally::server and so on, the libraries that other projects link.
# They pass on the headers below tally/ and the packages that these include, and nothing else.

# The headers in the form in which they are installed, for projects that build Tally themselves.
set(include_dir ${PROJECT_BINARY_DIR}/include)
file(GLOB_RECURSE header_sources CONFIGURE_DEPENDS
  core/*.h storage/*.h net/*.h sim/*.h tools/c/*.h core/*.proto net/*.proto sim/*.proto)
add_custom_command(
  OUTPUT ${include_dir}.stamp
  COMMAND ${CMAKE_COMMAND} -DSOURCE_DIR=${PROJECT_SOURCE_DIR} -DGENERATED_DIR=${GENERATED_DIR}
          -DHEADER_DIR=${include_dir} -P ${CMAKE_CURRENT_LIST_DIR}/install_headers.cmake
  COMMAND ${CMAKE_COMMAND} -E touch ${include_dir}.stamp
  DEPENDS ${header_sources} ${CMAKE_CURRENT_LIST_DIR}/install_headers.cmake
  COMMENT "Tally's headers"
  VERBATIM)
add_custom_target(tally_headers DEPENDS ${include_dir}.stamp)
add_dependencies(tally_headers tally_core_proto tally_net_proto tally_sim_proto)

function(tally_public_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "CODE;PACKAGES")
  set(target tally_public_${name})
  add_library(${target} INTERFACE)
  add_library(Tally::${name} ALIAS ${target})
  set_target_properties(${target} PROPERTIES EXPORT_NAME ${name})
  add_dependencies(${target} tally_headers)
  target_compile_features(${target} INTERFACE cxx_std_20)
  target_include_directories(${target} SYSTEM INTERFACE
    $<BUILD_INTERFACE:${include_dir}> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
  target_link_options(${target} INTERFACE LINKER:--gc-sections)
  list(TRANSFORM arg_CODE REPLACE ".+" "$<LINK_ONLY:\\0>")
  target_link_libraries(${target} INTERFACE
    ${arg_CODE} ${arg_PACKAGES} protobuf::libprotobuf fmt::fmt)
endfunction()
tally_public_library(core CODE tally_storage tally_core)
tally_public_library(server CODE tally_server PACKAGES Threads::Threads OpenSSL::SSL)
tally_public_library(simulator CODE tally_simulator PACKAGES Threads::Threads)
tally_public_library(server_simulator CODE tally_simulator tally_sim_server
  PACKAGES Threads::Threads OpenSSL::SSL)
# The stack of a crash needs source lines, also in a project that has chosen no build type.
foreach(name simulator server_simulator)
  target_compile_options(tally_public_${name} INTERFACE $<$<CONFIG:>:-g>)
endforeach()
