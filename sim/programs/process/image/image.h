// A container image, or a folder that stands for one. Its names, owners and links are a tree in
// memory, in which all paths are resolved. The real computer has only the contents of its files.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tally::sim {

// All functions of this folder may throw this.
struct ImageError {
  std::string text;
  bool is_environment = false;
};

struct Owner {
  uint32_t user = 0;
  uint32_t group = 0;
};

struct ImageEntry {
  // These two are for the top of a tree. The first returns "" for the top itself, or else an
  // absolute path without links and dots, which need not exist. The second follows no link.
  std::string resolve(std::string_view path) const;
  const ImageEntry* find(std::string_view path) const;
  bool is_directory() const;
  bool is_program() const;

  uint32_t mode = 040755;
  Owner owner{};
  int64_t modified_s = 0;
  uint64_t size = 0;
  std::string target{};  // of a link
  std::map<std::string, ImageEntry, std::less<>> entries{};
};

struct HealthCheck {
  std::vector<std::string> test{};  // begins with NONE, CMD or CMD-SHELL
  int64_t interval_ns = 0;          // 0 if it is not given
  int64_t timeout_ns = 0;
  int64_t start_period_ns = 0;
  int64_t start_interval_ns = 0;
  int64_t retries = 0;
};

// What a Dockerfile has set.
struct ImageConfig {
  std::vector<std::string> entrypoint;
  std::vector<std::string> command;
  std::vector<std::string> environment;
  std::vector<std::string> volumes;
  std::string directory;
  std::string user;
  int stop_signal = 15;
  HealthCheck health{};
  std::vector<std::string> ports{};  // such as "6379/tcp"
};

// Whom USER means.
struct Account {
  Owner ids{};
  std::vector<uint32_t> groups{};
  std::string home = "/";
};

struct Image {
  // A folder has neither a configuration nor owners, and can change.
  bool is_folder() const { return digest.empty(); }
  const ImageEntry* entry_at(std::string_view path) const { return top.find(top.resolve(path)); }

  std::string name;    // of its file or folder
  std::string digest;  // of its configuration, which Docker shows as the image's id
  std::string folder;  // has each regular file at its resolved path
  ImageEntry top;
  ImageConfig config;
  Account account;
};
using ImagePtr = std::shared_ptr<const Image>;

inline constexpr uint64_t kImageEntriesMax = 1'000'000;

// Unpacks a saved image or an OCI layout, unless the cache has it (cache.cpp).
ImagePtr open_image(const std::string& path);
ImagePtr open_root(const std::string& folder);

// Opens those of the images with these tags that the file has.
std::map<std::string, ImagePtr> open_tagged_images(const std::string& path,
                                                   const std::set<std::string>& tags);
// `name` is what USER could say.
Account account_of(const Image& image, const std::string& name);
int signal_named(const std::string& name);
// Keeps empty parts.
std::vector<std::string_view> parts_of(std::string_view text, char separator);

}  // namespace tally::sim
