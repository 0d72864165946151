// Keeps commands from replacing a file of the user. Tally knows its own files by how they begin, so
// they may be moved or copied, and those of earlier releases count too. An empty file counts as
// well, because mktemp and a full disk leave one.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace tally::tools {

enum class FileKind : uint8_t {
  kPage,
  kResults,  // of a sweep
  kCapsule,
  kStory,     // a scenario that shrinking has written, or a capsule
  kScenario,  // any scenario, also a capsule or one that the user has written
  kExport,    // of `report`, in any format
  kPlan,      // of --emit-plan
  kHistory,
  kOwnJunit,
  kAnyJunit,  // also from another program
};

inline constexpr std::string_view kPlanMark = "# Written by --emit-plan, which may replace it.\n";

// The following functions print the reason to stderr if they return false.

// For a name that Tally has chosen in a folder of the user. Returns true if no file has this name,
// or only a file of this kind. A symbolic link is never Tally's.
bool may_take_name(const std::string& path, FileKind kind);
// Writes the file if may_take_name() allows it.
bool write_own_file(const std::string& path, FileKind kind, std::string_view text);

// For a file that the user has named with `flag`. Follows symbolic links, and accepts devices and
// pipes. Returns kExitOk if the file can be written, and would replace only a file of this kind.
// Otherwise prints the reason, and returns the exit code.
int check_named_file(std::string_view flag, const std::string& path, FileKind kind);
// The same, but it neither creates folders nor asks whether the file can be written.
int check_replacement(std::string_view flag, const std::string& path, FileKind kind);

}  // namespace tally::tools
