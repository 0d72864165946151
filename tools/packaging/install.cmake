# The rules of `cmake --install`. Each component becomes one Debian package (package.py).

# Each public library has its own file with targets, so that `find_package(Tally COMPONENTS core)`
# needs no package that only the others use.
set(cmake_files ${CMAKE_INSTALL_LIBDIR}/cmake/Tally)
function(tally_install library)
  foreach(target IN LISTS ARGN)
    string(REGEX REPLACE "^tally_" "" export_name ${target})
    if(export_name STREQUAL library)
      set(export_name ${library}_code)
    endif()
    set_target_properties(${target} PROPERTIES EXPORT_NAME ${export_name})
  endforeach()
  install(TARGETS tally_public_${library} ${ARGN} EXPORT Tally_${library}
    ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT development
    INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
  install(EXPORT Tally_${library} NAMESPACE Tally:: DESTINATION ${cmake_files}
    COMPONENT development)
endfunction()
tally_install(core tally_core tally_core_proto tally_storage tally_commit tally_tools)
tally_install(server tally_server tally_net tally_net_proto)
tally_install(simulator tally_simulator tally_testing tally_commands tally_runner tally_reports
  tally_foreign tally_replay tally_calls tally_sim tally_world tally_histories tally_checker
  tally_sim_proto)
tally_install(server_simulator tally_sim_server)

install(TARGETS tallyd tallyctl tallysim COMPONENT programs)
install(PROGRAMS tools/dev/certs.py TYPE BIN RENAME tallycerts COMPONENT programs)
install(FILES sim/plan/scenario.proto DESTINATION ${CMAKE_INSTALL_DATADIR}/tally COMPONENT programs)
if(TARGET tally_shared)
  install(TARGETS tally_shared LIBRARY COMPONENT shared NAMELINK_COMPONENT development)
endif()

install(CODE "set(SOURCE_DIR \"${PROJECT_SOURCE_DIR}\")
set(GENERATED_DIR \"${GENERATED_DIR}\")
set(HEADER_DIR \"${CMAKE_INSTALL_INCLUDEDIR}\")
cmake_path(ABSOLUTE_PATH HEADER_DIR BASE_DIRECTORY \"\${CMAKE_INSTALL_PREFIX}\")
set(HEADER_DIR \"\$ENV{DESTDIR}\${HEADER_DIR}\")" COMPONENT development)
install(SCRIPT tools/packaging/install_headers.cmake COMPONENT development)

include(CMakePackageConfigHelpers)
write_basic_package_version_file(${GENERATED_DIR}/cmake/TallyConfigVersion.cmake
  COMPATIBILITY SameMajorVersion)
install(FILES tools/packaging/TallyConfig.cmake ${GENERATED_DIR}/cmake/TallyConfigVersion.cmake
  DESTINATION ${cmake_files} COMPONENT development)
