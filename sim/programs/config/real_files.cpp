#include "sim/programs/config/real_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>  // allow(os-header): real programs are the input of a run
#include <fstream>     // allow(os-header): so is the cluster file
#include <vector>

#include "core/text.h"
#include "sim/plan/page_mark.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;

fs::file_status real_status(const fs::path& path) {
  std::error_code ignored;
  return fs::status(path, ignored);
}

bool is_real_program(const fs::path& path) {
  const fs::file_status status = real_status(path);
  return fs::is_regular_file(status) &&
         (status.permissions() & fs::perms::owner_exec) != fs::perms::none;
}

std::vector<std::string> pieces_between(std::string_view text, std::string_view separators) {
  std::vector<std::string> pieces;
  for (size_t begin = 0; begin < text.size();) {
    const size_t end = std::min(text.find_first_of(separators, begin), text.size());
    if (end > begin) pieces.emplace_back(text.substr(begin, end - begin));
    begin = end + 1;
  }
  return pieces;
}

std::vector<fs::path> real_entries(const fs::path& folder) {
  std::vector<fs::path> entries;
  std::error_code error;
  for (fs::directory_iterator at(folder, error), end; !error && at != end; at.increment(error)) {
    entries.push_back(at->path());
  }
  return entries;
}

std::string head_of(const std::string& path) {
  std::string head(256, '\0');
  std::ifstream(path, std::ios::binary).read(head.data(), std::ssize(head));
  return head;
}

std::string first_line_of(const std::string& path) {
  const std::string head = head_of(path);
  return head.substr(0, head.find('\n'));
}

std::string crlf_text(const std::string& path) {
  return fmt::format("the script {} has the line ends of Windows (CRLF); save it with LF",
                     printable(path));
}

// Returns why Linux would not run this file, or "".
std::string script_error(const std::string& path) {
  const std::string line = first_line_of(path);
  if (line.starts_with("\177ELF")) return {};
  if (line.starts_with("#!")) return line.ends_with('\r') ? crlf_text(path) : "";
  return fmt::format("the script {} {}", printable(path),
                     line.starts_with("\xef\xbb\xbf#!")
                         ? "begins with a byte order mark; save it without"
                         : "needs a first line such as #!/bin/sh");
}

// Returns the file that a shell with this PATH would run, or "".
std::string first_in_path(const std::string& name, std::string_view search_path) {
  for (const std::string& folder : pieces_between(search_path, ":")) {
    if (is_real_program(fs::path(folder) / name)) return fs::path(folder) / name;
  }
  return {};
}

// Stricter than is_by_product(), because a test may need any file of its project.
bool is_our_file(const fs::path& path) {
  const std::string name = path.filename();
  if (name.starts_with("seed-") && name.ends_with(".capsule")) return true;
  const auto has = [&](const char* extension, std::string_view mark) {
    return name.ends_with(extension) && fs::is_regular_file(real_status(path)) &&
           head_of(path).find(mark) != std::string::npos;
  };
  return has(".txtpb", "# Shrunk from seed") || has(".html", kPageMark) ||
         has(".xml", "<testsuites name=\"tallysim") ||
         (name.starts_with("sweep") &&
          (has(".json", "{\"verdict\":") || has(".json", "{\"swept\":")));
}

// A folder of `sweep --out`, or one that only leads to such folders.
bool is_our_folder(const fs::path& path) {
  std::error_code error;
  if (!fs::is_directory(fs::symlink_status(path, error))) return false;
  if (fs::exists(real_status(path / kFolderMark))) return true;
  const std::vector<fs::path> entries = real_entries(path);
  return !entries.empty() && std::ranges::all_of(entries, is_our_folder);
}

// Python lists the folder of its script. If it saw the capsules that a sweep writes there, none of
// them would replay.
bool is_by_product(const fs::path& path) {
  const auto is_from_sweep = [](const fs::path& file) {
    return file.extension() == ".capsule" ||
           (file.extension() == ".json" && file.stem().string().starts_with("sweep")) ||
           (file.extension() == ".xml" && file.stem().string().starts_with("junit"));
  };
  if (!fs::is_directory(real_status(path))) {
    return is_from_sweep(path) || path.extension() == ".txtpb" || path.extension() == ".html";
  }
  // A merge leaves only pages, and so does a sweep whose run without faults fails.
  const auto is_page = [](const fs::path& file) {
    return file.extension() == ".html" && fs::is_regular_file(real_status(file)) &&
           first_line_of(file) == kPageMark;
  };
  const std::vector<fs::path> entries = real_entries(path);
  return path.filename() == "__pycache__" || std::ranges::all_of(entries, is_page) ||
         std::ranges::any_of(entries, is_from_sweep);
}

}  // namespace

bool lies_within(const std::string& path, std::string_view folder) {
  return (path + "/").starts_with(std::string(folder) + "/");
}

CleanText read_cluster_text(const std::string& path) {
  if (fs::is_directory(real_status(path))) return {{}, "this is a folder; name the file in it"};
  if (!fs::exists(real_status(path))) return {{}, "there is no such cluster file"};
  return read_clean_text(std::ifstream(path, std::ios::binary), 1 << 20);
}

std::string command_error(const std::string& folder, const std::string& name,
                          std::string_view search_path) {
  if (!fs::is_directory(real_status(folder))) {
    return fmt::format(
        "the test has run in {}, which is not there; go to its new directory, and add -- COMMAND",
        printable(folder));
  }
  const fs::path here = fs::path(folder) / name;
  if (name.find('/') != std::string::npos) {
    if (is_real_program(here)) return script_error(here.lexically_normal());
    return fmt::format("the program {} {}", printable(name),
                       fs::exists(real_status(here)) ? "is not executable" : "does not exist");
  }
  for (const std::string& one : pieces_between(search_path, ":")) {
    if (const fs::path path = fs::path(folder) / one / name; is_real_program(path))
      return script_error(path);
  }
  std::string advice = "install it, or give its path";
  if (name.find(' ') != std::string::npos) advice = "give the command without quotes around it";
  if (name.find('=') != std::string::npos) advice = "pass variables with --env";
  if (is_real_program(here)) advice = "write ./" + printable(name);
  return fmt::format("the program {} is not in PATH; {}", excerpt(name), advice);
}

std::map<std::string, std::string> temporary_mounts(const std::string& folder,
                                                    const std::vector<std::string>& words) {
  std::set<std::string> paths = {folder};
  for (const std::string& word : words) {
    std::vector<std::string> pieces = pieces_between(word, " \t\n=:,;'\"");
    for (const std::string& piece : pieces_between(word, ":")) pieces.push_back(piece);
    for (const std::string& piece : pieces) {
      std::error_code ignored;
      const fs::path path = fs::path(folder) / piece;
      paths.insert(
          {path.lexically_normal().string(), fs::weakly_canonical(path, ignored).string()});
    }
  }
  std::map<std::string, std::string> mounts;
  for (const std::string hidden : {"/tmp", "/var/tmp", "/dev/shm", "/run"}) {
    for (const std::string& path : paths) {
      if (!lies_within(path, hidden) || (folder != hidden && path.size() <= hidden.size() + 1))
        continue;
      // All of a project or a virtual environment belongs together.
      const std::string top =
          folder == hidden ? hidden : path.substr(0, path.find('/', hidden.size() + 1));
      if (fs::is_directory(real_status(top)) || fs::is_regular_file(real_status(top)))
        mounts[top] = top;
    }
  }
  return mounts;
}

bool is_hidden_from_test(const std::string& folder, const std::string& path) {
  if (!path.starts_with(folder + "/")) return false;
  // Installed packages keep their bytecode, which would take long to make in every run.
  if (path.ends_with("/__pycache__")) return path.find("/lib/python") == std::string::npos;
  return path.ends_with("/.pytest_cache") || is_our_file(path) || is_our_folder(path);
}

RealFiles::RealFiles(const std::string& path, std::string_view text) {
  std::error_code ignored;
  fs::path top = fs::weakly_canonical(fs::absolute(path, ignored), ignored).parent_path();
  real_here_ = top;
  const auto mentions = [&](const std::string& part) {
    return text.find(part) != std::string_view::npos;
  };
  for (std::string up = ".."; mentions("{here}/" + up) || mentions("run: \"" + up); up += "/..") {
    if (top == top.root_path()) break;
    here_.insert(0, "/" + top.filename().string());
    top = top.parent_path();
  }
  here_.insert(0, kClusterFolder);
  real_top_ = top;
  // Mount the entries of each folder on the way, so that these listings stay as they are now.
  fs::path below;
  for (fs::path folder = real_here_; below != top; below = folder, folder = folder.parent_path()) {
    for (const fs::path& entry : real_entries(folder)) {
      if (entry == below || !fs::exists(real_status(entry))) continue;
      if (is_by_product(entry) && !mentions("/" + entry.filename().string())) continue;
      mounts_[kClusterFolder / entry.lexically_relative(top)] = entry;
    }
  }
}

std::string RealFiles::real_path(const std::string& path) const {
  return lies_within(path, kClusterFolder) ? real_top_ + path.substr(kClusterFolder.size()) : path;
}

std::optional<std::string> RealFiles::find_input(const std::string& name) const {
  const std::string path = (fs::path(real_here_) / real_path(name)).lexically_normal();
  return !name.empty() && fs::exists(real_status(path)) ? std::optional(path) : std::nullopt;
}

std::string add_given_variable(const std::string& given, std::map<std::string, std::string>& all) {
  const size_t sign = given.find('=');
  const std::string name = given.substr(0, sign);
  if (name.empty()) return excerpt(given) + " must have the form NAME or NAME=VALUE";
  // allow(environment): the user has named it, and it is read before any run
  const char* value = sign == given.npos ? std::getenv(name.c_str()) : &given[sign + 1];
  if (value == nullptr) {
    return fmt::format("--env {}: this variable is not set; export it, or give NAME=VALUE",
                       printable(name));
  }
  all[name] = value;
  return {};
}

bool may_be_image(const std::string& real_path) {
  if (!fs::is_regular_file(real_status(real_path))) return true;
  const std::string line = first_line_of(real_path);
  return !line.starts_with("\177ELF") && !line.starts_with("#!");
}

bool is_plain_folder(const std::string& real_path) {
  return fs::is_directory(real_status(real_path)) &&
         !fs::exists(real_status(real_path + "/oci-layout")) &&
         !fs::exists(real_status(real_path + "/manifest.json"));
}

// Each machine has temporary folders of its own, which hide the real ones.
void RealFiles::show_if_hidden(const std::string& path) {
  std::string normal = fs::path(path).lexically_normal();
  if (normal.ends_with('/')) normal.pop_back();
  const fs::file_status status = real_status(normal);
  if (!fs::is_regular_file(status) && !fs::is_directory(status)) return;
  for (const std::string_view hidden : {"/tmp/", "/var/tmp/", "/dev/shm/"}) {
    if (normal.starts_with(hidden)) mounts_[normal] = normal;
  }
}

std::string RealFiles::show(const std::string& word) {
  std::error_code ignored;
  const fs::path own_folder = fs::read_symlink("/proc/self/exe", ignored).parent_path();
  std::vector<std::string> pieces = pieces_between(word, " \t\n=:,;'\"");
  if (pieces.size() == 1 && lies_within(word, kClusterFolder) &&
      word.find('*') == std::string::npos && !fs::exists(real_status(real_path(word)))) {
    return fmt::format("{} does not exist. Programs can create files only in /data and /tmp",
                       printable(real_path(word)));
  }
  if (word.ends_with(".sh") && lies_within(word, kClusterFolder) &&
      first_line_of(real_path(word)).ends_with('\r')) {
    warnings_.insert(crlf_text(real_path(word)));
  }
  pieces.push_back(word);
  for (const std::string& piece : pieces) {
    if (piece.find('/') != std::string::npos) {
      show_if_hidden(piece);
    } else if (is_real_program(own_folder / piece)) {
      mounts_["/tally/bin/" + piece] = own_folder / piece;
    }
  }
  return {};
}

CleanText RealFiles::find_program(const std::string& name, std::string_view search_path) {
  if (name.find('/') != std::string::npos) {
    const std::string path = (fs::path(here_) / name).lexically_normal();
    const std::string real = real_path(path);
    show_if_hidden(path);
    if (is_real_program(real)) return {path, script_error(real)};
    return {{},
            fmt::format("the program {} {}", printable(real),
                        fs::exists(real_status(real)) ? "is not executable" : "does not exist")};
  }
  show(name);
  // allow(environment): it only finds the program, whose content is an input of the run
  const char* callers_path = std::getenv("PATH");
  const std::string all = fmt::format("{}:{}", search_path, callers_path ? callers_path : "");
  for (const std::string& folder : pieces_between(all, ":")) {
    const std::string path = fs::path(folder) / name;
    if (!path.starts_with('/')) continue;
    const std::string real = mounts_.contains(path) ? mounts_[path] : real_path(path);
    if (!is_real_program(real)) continue;
    const std::string usual = first_in_path(name, callers_path ? callers_path : "");
    if (std::error_code ignored;
        !usual.empty() && search_path == kProgramPath && !fs::equivalent(usual, real, ignored)) {
      warnings_.insert(
          fmt::format("{} runs as {}, although your PATH has {} first; give a whole path to choose",
                      printable(name), printable(real), printable(usual)));
    }
    show_if_hidden(path);
    return {path, script_error(real)};
  }
  std::string advice = "install it, or give its path";
  if (name.find('=') != std::string::npos) advice = "variables belong into the field `environment`";
  if (is_real_program(fs::path(real_here_) / name)) advice = "write {here}/" + printable(name);
  return {{}, fmt::format("the program {} was not found; {}", excerpt(name), advice)};
}

}  // namespace tally::sim
