# Writes the file OUTPUT, which implements the functions in tally_commit.h. If the content has not
# changed, does not touch the file, so that the build does not compile it again.
#
# Variables: SOURCE_DIR is the top directory of the source tree. VERSION is the version number of
# Tally. COMMIT is the id of the current commit. If COMMIT is empty, this script asks git. If there
# is no git or no commit, the id is "unknown".
if(NOT COMMIT)
  find_program(GIT git)
  if(GIT AND EXISTS ${SOURCE_DIR}/.git)
    execute_process(
      COMMAND ${GIT} --no-optional-locks -c safe.directory=${SOURCE_DIR} -C ${SOURCE_DIR}
              describe --always --dirty --abbrev=12
      OUTPUT_VARIABLE COMMIT OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  endif()
endif()
if(NOT COMMIT)
  set(COMMIT unknown)
endif()

# sources_id() hashes the scenarios and the code. Names are relative, so that every checkout agrees.
set(patterns scenarios/*.txtpb tools/tallysim.cpp)
list(TRANSFORM patterns PREPEND ${SOURCE_DIR}/)
file(GLOB listed RELATIVE ${SOURCE_DIR} ${patterns})
set(patterns core storage net sim)
list(TRANSFORM patterns REPLACE ".+" "${SOURCE_DIR}/\\0/*")
file(GLOB_RECURSE code RELATIVE ${SOURCE_DIR} ${patterns})
list(FILTER code INCLUDE REGEX "/[^./][^/]*\\.(h|cpp|proto)$")
set(hashes "")
foreach(name IN LISTS listed code)
  file(SHA256 ${SOURCE_DIR}/${name} hash)
  string(APPEND hashes "${hash} ${name}\n")
endforeach()
string(SHA256 sources "${hashes}")
string(SUBSTRING ${sources} 0 12 sources)

set(content "#include \"tally_commit.h\"

namespace tally {

const char* version() { return \"${VERSION}\"; }
const char* commit_id() { return \"${COMMIT}\"; }
const char* sources_id() { return \"${sources}\"; }

}  // namespace tally
")
set(before "")
if(EXISTS ${OUTPUT})
  file(READ ${OUTPUT} before)
endif()
if(NOT before STREQUAL content)
  file(WRITE ${OUTPUT} "${content}")
endif()
