#include "sim/programs/process/image/layers.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <fstream>
#include <set>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kUnpackedBytesMax = uint64_t{16} << 30;
constexpr size_t kImagePathBytesMax = 1024;
constexpr std::string_view kWhiteout = ".wh.";
constexpr std::string_view kOpaque = ".wh..wh..opq";

// An entry of a layer. The `target` of a regular file is the numbered file with its content.
struct LayerEntry {
  std::string directory;
  std::string name;
  std::string hard_link;
  ImageEntry entry;
};

[[noreturn]] void refuse_entry(const std::string& path, std::string_view reason) {
  throw ImageError{fmt::format("the entry {} of a layer {}", excerpt(path), reason)};
}

// Returns a path without dots, and without slashes at its ends.
fs::path plain_path(const std::string& text) {
  if (text.size() > kImagePathBytesMax) refuse_entry(text, "has a path of more than 1,024 bytes");
  fs::path path = (fs::path(text).relative_path() / "").lexically_normal().parent_path();
  if (!path.empty() && *path.begin() == "..") refuse_entry(text, "leads out of the image");
  return path;
}

void add_to_size(uint64_t& sum, uint64_t bytes) {
  if (bytes > kUnpackedBytesMax - sum) throw ImageError{"its layers exceed the limit of 16 GiB"};
  sum += bytes;
}

void count_entry(uint64_t& count) {
  if (++count <= kImageEntriesMax) return;
  throw ImageError{
      fmt::format("its layers exceed the limit of {} entries", with_commas(kImageEntriesMax))};
}

class UnpackingProgress {
 public:
  UnpackingProgress(const std::string& path, const std::vector<SavedLayer>& layers)
      : name_(excerpt(fs::path(path).filename().string())) {
    for (const SavedLayer& layer : layers) total_ += layer.size;
  }
  ~UnpackingProgress() { show(""); }

  std::string_view add(std::string_view bytes) {
    const uint64_t percent = 100 * (done_ += bytes.size()) / std::max<uint64_t>(total_, 1);
    if (std::exchange(shown_, percent) != percent)
      show(fmt::format("unpacking {}: {} %", name_, percent));
    return bytes;
  }

 private:
  static void show(const std::string& text) {
    if (isatty(STDERR_FILENO) != 0) std::fputs(("\r\x1b[K" + text).c_str(), stderr);
  }

  const std::string name_;
  uint64_t total_ = 0;
  uint64_t done_ = 0;
  uint64_t shown_ = UINT64_MAX;
};

class Unpacker {
 public:
  explicit Unpacker(const fs::path& work) : contents_(work / "contents"), root_(work / "root") {
    fs::create_directory(contents_);
  }

  std::vector<LayerEntry> read(const SavedLayer& layer, const ByteSource& source) {
    const std::string name = "the layer " + printable(layer.member);
    Sha256 packed_hash;
    Sha256 plain_hash;
    const ByteSource packed = [&] { return packed_hash.add(source()); };
    ArchiveReader decompressor(ArchiveReader::Format::kAnyBytes, packed, name);
    const bool has_bytes = decompressor.next() != nullptr;
    const ByteSource plain = [&] {
      const std::string_view bytes = has_bytes ? decompressor.read() : "";
      add_to_size(plain_bytes_, bytes.size());
      return plain_hash.add(bytes);
    };
    std::vector<LayerEntry> entries = read_entries(plain, name);
    for (const ByteSource& rest : {plain, packed}) {
      while (!rest().empty()) continue;
    }
    packed_hash.finish(layer.digest, name);
    plain_hash.finish(layer.plain_digest, name);
    return entries;
  }

  void apply(const std::vector<LayerEntry>& layer) {
    // Whiteouts hide only what lower layers have.
    std::vector<const LayerEntry*> below_links;
    for (const LayerEntry& one : layer) {
      count_entry(applied_count_);
      if (!one.name.starts_with(kWhiteout)) continue;
      if (!has_directory(one.directory)) {
        below_links.push_back(&one);
        continue;
      }
      auto& entries = directory_at(one.directory).entries;
      if (one.name == kOpaque) entries.clear();
      entries.erase(one.name.substr(kWhiteout.size()));
    }
    std::set<std::string> added;
    for (const LayerEntry& one : layer) {
      if (!one.name.empty() && !one.name.starts_with(kWhiteout)) added.insert(add(one));
    }
    // These come last, because the layer may have replaced the link, often with a directory.
    for (const LayerEntry* one : below_links) {
      const std::string path = top_.resolve(one->directory);
      if (path == "/" + one->directory || !has_directory(path)) continue;
      ImageEntry& directory = directory_at(path);
      if (one->name == kOpaque) hide_lower_entries(directory, path, added);
      hide_lower_entry(directory, path, one->name.substr(kWhiteout.size()), added);
    }
  }

  ImageEntry finish() {
    write_directory(top_, "");
    fs::remove_all(contents_);
    return std::move(top_);
  }

 private:
  // Some tools end a layer with the last byte of its last file, and other runtimes accept that.
  // libarchive needs whole blocks, so it gets zeros, which must not become part of an entry.
  std::vector<LayerEntry> read_entries(const ByteSource& plain, const std::string& name) {
    constexpr uint64_t kTarBlockBytes = 512;
    uint64_t size = 0;
    std::string padding;
    const ByteSource padded = [&]() -> std::string_view {
      if (!padding.empty()) return {};
      const std::string_view bytes = plain();
      size += bytes.size();
      if (!bytes.empty()) return bytes;
      return padding.assign(-size % kTarBlockBytes, '\0');
    };
    ArchiveReader tar(ArchiveReader::Format::kPlainTar, padded, name);
    std::vector<LayerEntry> entries;
    uint64_t end = 0;
    while (archive_entry* header = tar.next()) {
      end = tar.end_of(header);
      entries.push_back(read_entry(tar, header));
    }
    if (!padding.empty() && end > size) throw ImageError{name + " is cut within its last entry"};
    return entries;
  }

  LayerEntry read_entry(ArchiveReader& tar, archive_entry* header) {
    count_entry(read_count_);
    const fs::path path = plain_path(text_or_empty(archive_entry_pathname(header)));
    LayerEntry one{path.parent_path(),
                   path.filename(),
                   plain_path(text_or_empty(archive_entry_hardlink(header))),
                   {.mode = archive_entry_mode(header),
                    .owner = {static_cast<uint32_t>(archive_entry_uid(header)),
                              static_cast<uint32_t>(archive_entry_gid(header))},
                    .modified_s = archive_entry_mtime(header),
                    .target = text_or_empty(archive_entry_symlink(header))}};
    if (one.entry.target.size() > kImagePathBytesMax)
      refuse_entry(path, "links to a path of more than 1,024 bytes");
    if (!S_ISREG(one.entry.mode) || !one.hard_link.empty()) return one;
    // The holes of a sparse file are not among the bytes of its layer.
    one.entry.size = static_cast<uint64_t>(archive_entry_size(header));
    add_to_size(file_bytes_, one.entry.size);
    one.entry.target = std::to_string(read_count_);
    const fs::path content = contents_ / one.entry.target;
    std::ofstream file(content, std::ios::binary);
    uint64_t written = 0;
    for (std::string_view bytes; file && !(bytes = tar.read()).empty(); file << bytes) {
      if ((written += bytes.size()) > one.entry.size) refuse_entry(path, "is longer than it says");
    }
    if (!file.flush()) throw std::system_error(errno, std::generic_category());
    if (written < one.entry.size) fs::resize_file(content, one.entry.size);
    fs::permissions(content, static_cast<fs::perms>(0555));
    return one;
  }

  bool has_directory(const std::string& path) const {
    const ImageEntry* found = top_.find(path);
    return found != nullptr && found->is_directory();
  }

  // These remove entries of the directory at `path`, but keep the paths in `added`.
  void hide_lower_entries(ImageEntry& directory, const std::string& path,
                          const std::set<std::string>& added) {
    for (auto next = directory.entries.begin(); next != directory.entries.end();)
      hide_lower_entry(directory, path, (next++)->first, added);
  }

  void hide_lower_entry(ImageEntry& directory, const std::string& path, const std::string& name,
                        const std::set<std::string>& added) {
    const auto found = directory.entries.find(name);
    if (found == directory.entries.end()) return;
    const std::string below = path + "/" + name;
    hide_lower_entries(found->second, below, added);
    if (found->second.entries.empty() && !added.contains(below)) directory.entries.erase(found);
  }

  // Makes missing directories. REQUIRES: the path has no dots.
  ImageEntry& directory_at(const std::string& path) {
    ImageEntry* at = &top_;
    for (const std::string_view name : parts_of(path, '/')) {
      if (name.empty()) continue;
      const auto [place, is_new] = at->entries.try_emplace(std::string(name));
      if (is_new) count_entry(applied_count_);
      at = &place->second;
      if (!at->is_directory()) refuse_entry(path, "is no directory, but has entries");
    }
    return *at;
  }

  // Returns the path of the entry, without links.
  std::string add(const LayerEntry& one) {
    const std::string directory = plain_path(top_.resolve(one.directory));
    const ImageEntry* given = &one.entry;
    if (const fs::path link = one.hard_link; !link.empty()) {
      given = top_.find(top_.resolve(link.parent_path().string()) + "/" + link.filename().string());
      if (given == nullptr || given->is_directory())
        refuse_entry(one.name, "is a hard link to no file of the image");
    }
    ImageEntry added = *given;
    ImageEntry& place = directory_at(directory).entries[one.name];
    if (added.is_directory()) added.entries = std::move(place.entries);
    place = std::move(added);
    return fs::path("/") / directory / one.name;
  }

  void write_directory(ImageEntry& directory, const std::string& path) {
    fs::create_directory(root_ + path);
    std::erase_if(directory.entries, [](const auto& one) {
      return !S_ISDIR(one.second.mode) && !S_ISREG(one.second.mode) && !S_ISLNK(one.second.mode);
    });
    for (auto& [name, entry] : directory.entries) {
      const std::string below = fmt::format("{}/{}", path, name);
      if (name.size() > NAME_MAX) refuse_entry(below, "has a name of more than 255 bytes");
      if (entry.is_directory()) {
        write_directory(entry, below);
      } else if (S_ISREG(entry.mode)) {
        fs::create_hard_link(contents_ / std::exchange(entry.target, {}), root_ + below);
      } else if (const std::string end = top_.resolve(below);
                 !end.empty() && top_.find(end) != nullptr) {
        // Only gdb follows these, and they stay within the folder.
        fs::create_symlink(fs::path(end).lexically_relative(path + "/"), root_ + below);
      }
    }
  }

  const fs::path contents_;
  const std::string root_;
  ImageEntry top_;
  uint64_t plain_bytes_ = 0;
  uint64_t file_bytes_ = 0;
  uint64_t read_count_ = 0;
  uint64_t applied_count_ = 0;
};

}  // namespace

// A compressed file can be read only in its own order, which is not that of the layers.
ImageEntry unpack_layers(const std::string& path, const std::vector<SavedLayer>& layers,
                         const fs::path& work) {
  UnpackingProgress progress(path, layers);
  Unpacker unpacker(work);
  std::map<std::string, std::vector<LayerEntry>> by_digest;
  for_each_member(path, [&](const SavedMember& member, const ByteSource& read) {
    const auto layer = std::ranges::find(layers, member.name, &SavedLayer::member);
    if (layer == layers.end()) return;
    by_digest[layer->plain_digest] = unpacker.read(*layer, [&] { return progress.add(read()); });
  });
  for (const SavedLayer& layer : layers) {
    if (!by_digest.contains(layer.plain_digest))
      throw ImageError{"it has no layer with the digest " + excerpt(layer.plain_digest)};
    unpacker.apply(by_digest[layer.plain_digest]);
  }
  return unpacker.finish();
}

}  // namespace tally::sim
