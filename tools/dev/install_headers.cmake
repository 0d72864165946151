# Installs the headers of the libraries. `cmake --install` runs this script.
#
# In the source tree, headers include each other as "core/types.h". An installed header needs a path
# that cannot be confused with a file of the program that uses it. So this script changes the path
# to "tally/core/types.h". The headers in tools/ are those that most people need, and get the
# shortest paths, such as "tally/serve.h".
#
# Variables: SOURCE_DIR is the top directory of the source tree. GENERATED_DIR has the generated
# headers. INCLUDE_DIR is the directory for headers, which is below CMAKE_INSTALL_PREFIX unless it
# is an absolute path.
cmake_path(ABSOLUTE_PATH INCLUDE_DIR BASE_DIRECTORY "${CMAKE_INSTALL_PREFIX}")
foreach(from IN ITEMS "${SOURCE_DIR}" "${GENERATED_DIR}")
  file(GLOB_RECURSE headers RELATIVE "${from}"
    "${from}/core/*.h" "${from}/storage/*.h" "${from}/net/*.h" "${from}/sim/*.h")
  if(from STREQUAL SOURCE_DIR)
    list(APPEND headers tools/client.h tools/serve.h lib/simulate.h lib/tally.h)
  endif()
  foreach(header IN LISTS headers)
    file(READ "${from}/${header}" text)
    string(REGEX REPLACE "#include \"(core|storage|net|sim)/" "#include \"tally/\\1/" text
      "${text}")
    string(REGEX REPLACE "^(tools|lib)/" "" to "${header}")
    file(WRITE "$ENV{DESTDIR}${INCLUDE_DIR}/tally/${to}" "${text}")
  endforeach()
endforeach()
message(STATUS "Installed headers: ${INCLUDE_DIR}/tally")
