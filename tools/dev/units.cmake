# Decides how source files are compiled: which of them together, how well optimised, and with which
# precompiled headers. tests/README.md describes the result.
#
# Most of a compiler's time goes into headers, and into templates that each file instantiates again.
# So the files of a folder are compiled together, as a unit that includes them. CMake's own unity
# builds know neither folders nor private names, and their absolute paths defeat ccache.

option(TALLY_UNITS "Compile the files of a folder together, and precompile headers" ON)
set(TALLY_APART "" CACHE STRING "Files to take out of their units, because they change often")

# Larger units would save little, and an edit would take longer.
set(unit_file_count_max 20)

# Sets OUT to the beginnings of the declarations in the unnamed namespaces of FILE. Each ends with
# the declared name. This relies on the format of `./dev fmt`.
function(tally_private_declarations out file)
  file(READ ${PROJECT_SOURCE_DIR}/${file} text)
  string(REGEX REPLACE "\\[\\[[a-z_:, ]+]] " "" text "${text}")
  string(REGEX REPLACE "[][;@`]" "{" text "${text}")
  string(REPLACE "\nnamespace {\n" "@\n" text "${text}")
  string(REPLACE "\n}  // namespace\n" "`\n" text "${text}")
  string(REGEX MATCHALL "@[^`]*" text "${text}")
  string(REGEX REPLACE "\nusing ([A-Za-z0-9_]+) = ([^{(\n]*)" "\nalias \\2 \\1" text "${text}")
  string(REGEX MATCHALL "\n[A-Za-z][^\n({=]*" found "${text}")
  list(TRANSFORM found REPLACE "\n| final .*| : .*| $" "")
  list(FILTER found INCLUDE REGEX " [A-Za-z0-9_]+$")
  list(FILTER found EXCLUDE REGEX "^(using|namespace) | operator$")
  set(${out} ${found} PARENT_SCOPE)
endfunction()

# Sets OUT to whether two lists of declarations use one name for different things.
function(tally_names_collide out ours theirs)
  set(${out} FALSE PARENT_SCOPE)
  foreach(declaration IN LISTS ours)
    string(REGEX MATCH " [^ ]+$" name "${declaration}")
    if("${theirs};" MATCHES "${name};" AND
       NOT (declaration MATCHES "^alias " AND declaration IN_LIST theirs))
      set(${out} TRUE PARENT_SCOPE)
    endif()
  endforeach()
endfunction()

# A group G has the variables files_G and declarations_G. This macro adds GROUP to the first of the
# groups STEM_1, STEM_2, ... that has room and none of its private names, and lists that in ALL.
macro(tally_join_group group stem all)
  foreach(number RANGE 1 1000)
    set(joined ${stem}_${number})
    set(together ${files_${joined}} ${files_${group}})
    list(LENGTH together count)
    if(count LESS_EQUAL unit_file_count_max)
      tally_names_collide(collide "${declarations_${group}}" "${declarations_${joined}}")
      if(NOT collide)
        break()
      endif()
    endif()
  endforeach()
  set(files_${joined} ${together})
  list(APPEND declarations_${joined} ${declarations_${group}})
  list(APPEND ${all} ${joined})
  list(REMOVE_DUPLICATES ${all})
endmacro()

# Sets OUT to the files to compile instead of the given ones. The files of each folder form groups.
# Even an empty unit costs seconds, so small groups share a unit. The names begin with PREFIX.
function(tally_make_units out prefix)
  set(sources "")
  set(groups "")
  set(units "")
  foreach(file IN LISTS ARGN)
    if(NOT TALLY_UNITS OR file IN_LIST lone_files OR file IN_LIST TALLY_APART)
      list(APPEND sources ${PROJECT_SOURCE_DIR}/${file})
    endif()
    # A file of TALLY_APART keeps its place, so that no other unit changes.
    if(TALLY_UNITS AND NOT file IN_LIST lone_files)
      set(files_one ${file})
      tally_private_declarations(declarations_one ${file})
      cmake_path(GET file PARENT_PATH folder)
      tally_join_group(one ${folder}/group groups)
    endif()
  endforeach()
  foreach(group IN LISTS groups)
    tally_join_group(${group} ${prefix} units)
  endforeach()
  foreach(unit IN LISTS units)
    list(REMOVE_ITEM files_${unit} ${TALLY_APART})
    list(TRANSFORM files_${unit} REPLACE ".+" "#include \"\\0\"\n")
    list(JOIN files_${unit} "" text)
    file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/units/${unit}.cpp CONTENT "${text}")
    list(APPEND sources ${PROJECT_BINARY_DIR}/units/${unit}.cpp)
  endforeach()
  set(${out} ${sources} PARENT_SCOPE)
endfunction()

# -Og compiles faster than -O1, but fails on xxHash in systems newer than Debian 12.
set(cold_options -O1)
if(TALLY_XXHASH_INCLUDE)
  file(STRINGS ${TALLY_XXHASH_INCLUDE}/xxhash.h version REGEX "^#define XXH_VERSION_[MR]")
  if(version MATCHES "MAJOR +0;.*MINOR +8;.*RELEASE +1$" AND
     CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
    set(cold_options -Og)
  endif()
endif()
# At -O1, gcc follows too little of the control flow for these warnings, and gives false ones.
if(cold_options STREQUAL -O1 AND CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  list(APPEND cold_options -Wno-maybe-uninitialized -Wno-stringop-overflow)
endif()
# From gcc 13 on, a header that was precompiled with -O2 fits only files with these parts of -O2.
include(CheckCXXCompilerFlag)
check_cxx_compiler_flag(-munroll-only-small-loops TALLY_HAS_UNROLL_OPTION)
if(TALLY_HAS_UNROLL_OPTION AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  list(APPEND cold_options -munroll-only-small-loops -mvzeroupper)
endif()

# Compiles the given files with little optimisation, which takes up to a third less time.
function(tally_compile_cold)
  if(NOT TALLY_FUZZ)
    set_property(SOURCE ${ARGN} APPEND PROPERTY COMPILE_OPTIONS
      "$<$<CONFIG:Release>:${cold_options}>"
      $<$<CONFIG:Sanitize>:-O0>
      # Otherwise clang refuses headers that it has precompiled with -O1.
      "$<$<AND:$<CONFIG:Sanitize>,$<CXX_COMPILER_ID:Clang>>:-Xclang;-fno-validate-pch>")
  endif()
endfunction()

# tally_sources(TARGET [HEADERS NAME] SOURCES PATH... [EXCEPT PATH...]) adds source files to TARGET.
# Each PATH starts at the top of the tree, and is a file, or a folder with all that is below it.
# NAME is that of a tally_precompile().
function(tally_sources target)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" HEADERS "SOURCES;EXCEPT")
  set(files "")
  foreach(path IN LISTS arg_SOURCES)
    if(NOT path MATCHES "\\.cpp$")
      file(GLOB_RECURSE path CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR}
        ${PROJECT_SOURCE_DIR}/${path}/*.cpp)
    endif()
    list(APPEND files ${path})
  endforeach()
  foreach(path IN LISTS arg_EXCEPT)
    list(FILTER files EXCLUDE REGEX "^${path}(/|$)")
  endforeach()

  list(JOIN cold_paths "|" pattern)
  set(cold ${files})
  list(FILTER cold INCLUDE REGEX "^(${pattern})")
  list(FILTER files EXCLUDE REGEX "^(${pattern})")
  tally_make_units(files ${target} ${files})
  tally_make_units(cold ${target}_cold ${cold})
  tally_compile_cold(${cold})
  target_sources(${target} PRIVATE ${files} ${cold})
  target_link_libraries(${target} PRIVATE $<BUILD_INTERFACE:tally_flags>)
  if(arg_HEADERS)
    tally_use_headers(${target} ${arg_HEADERS})
  endif()
endfunction()

# Of all copies of an inline function, the linker keeps the first. So this function puts the fully
# optimised objects of the given libraries at the beginning of PROGRAM.
function(tally_link_hot_first program)
  list(JOIN cold_paths "|" pattern)
  foreach(library IN LISTS ARGN)
    target_sources(${program} PRIVATE
      "$<FILTER:$<TARGET_OBJECTS:${library}>,EXCLUDE,_cold_[0-9]+\\.cpp|\\.dir/(${pattern})>")
  endforeach()
endfunction()

# tally_precompile(NAME HEADERS HEADER... LIBRARIES LIBRARY...) compiles headers once, for all
# targets that ask for NAME. These targets must link the libraries too.
function(tally_precompile name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "HEADERS;LIBRARIES")
  file(CONFIGURE OUTPUT ${GENERATED_DIR}/empty.cpp CONTENT "")
  add_library(tally_${name}_headers OBJECT EXCLUDE_FROM_ALL ${GENERATED_DIR}/empty.cpp)
  target_link_libraries(tally_${name}_headers PRIVATE tally_flags fmt::fmt ${arg_LIBRARIES})
  list(TRANSFORM arg_HEADERS REPLACE ".+" "<\\0>")
  target_precompile_headers(tally_${name}_headers PRIVATE ${arg_HEADERS})
  # After a change of a macro or a comment, the preprocessor's output may be the same, so ccache
  # would return the old precompiled header. In its depend mode it compares the files themselves.
  # The namespace keeps it from finding what it has stored in another mode.
  if(CMAKE_CXX_COMPILER_LAUNCHER)
    set_property(TARGET tally_${name}_headers PROPERTY CXX_COMPILER_LAUNCHER
      env CCACHE_DEPEND=1 CCACHE_NAMESPACE=tally_headers ${CMAKE_CXX_COMPILER_LAUNCHER})
  endif()
endfunction()

function(tally_use_headers target name)
  if(TALLY_UNITS)
    target_precompile_headers(${target} REUSE_FROM tally_${name}_headers)
  endif()
endfunction()
