// RealFiles gives the files that a cluster file names fixed paths in the simulation, so that a run
// does not depend on where they lie, or on the caller's working directory.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/user_text.h"

namespace tally::sim {

// The PATH of all programs. Its last folder has programs that lie beside the simulator.
inline constexpr std::string_view kProgramPath =
    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/tally/bin";

inline constexpr std::string_view kClusterFolder = "/cluster";

bool lies_within(const std::string& path, std::string_view folder);
CleanText read_cluster_text(const std::string& path);
// False for programs and scripts.
bool may_be_image(const std::string& real_path);
// False for an image's layout.
bool is_plain_folder(const std::string& real_path);

// Adds a variable of --env to `all`. NAME without a value takes it from this process, so that no
// file has to store it. Returns an error, or "".
std::string add_given_variable(const std::string& given, std::map<std::string, std::string>& all);

// These three are for a test that begins in the real `folder`, and sees files at their real paths.
// Returns why a shell could not start the program `name` there, or "".
std::string command_error(const std::string& folder, const std::string& name,
                          std::string_view search_path);
// Each machine has temporary folders of its own. Returns what it needs of the real ones.
std::map<std::string, std::string> temporary_mounts(const std::string& folder,
                                                    const std::vector<std::string>& words);
// Runners list folders. If they saw what sweeps and native runs leave there, no seed would repeat.
bool is_hidden_from_test(const std::string& folder, const std::string& path);

class RealFiles {
 public:
  // `text` is the content of the cluster file at `path`, without comments.
  RealFiles(const std::string& path, std::string_view text);

  // Where programs see the folder of the cluster file.
  const std::string& here() const { return here_; }
  // See MachineOptions::mounts.
  const std::map<std::string, std::string>& mounts() const { return mounts_; }
  // About scripts with CRLF, and programs of which the caller's shell would run another file.
  const std::set<std::string>& warnings() const { return warnings_; }

  // Returns the path of a program in the simulation. A plain name is sought in `search_path`,
  // beside the simulator, and in the caller's PATH. A relative path begins at here().
  CleanText find_program(const std::string& name, std::string_view search_path);
  // Returns the real path of an existing file that the simulator itself will read.
  std::optional<std::string> find_input(const std::string& name) const;
  // Lets programs see what an argument names. Returns an error if it is a missing file of here().
  std::string show(const std::string& word);

 private:
  std::string real_path(const std::string& path) const;
  void show_if_hidden(const std::string& path);

  std::string real_here_;
  std::string real_top_;  // the folder that is /cluster
  std::string here_;
  std::map<std::string, std::string> mounts_;
  std::set<std::string> warnings_;
};

}  // namespace tally::sim
