// Finds the images for x86-64 Linux in what `docker save`, `podman save` or skopeo has written:
// a tar file or a folder, with Docker's manifest.json or OCI's index.json.
#pragma once

#include "sim/programs/process/image/image.h"
#include "sim/programs/process/image/streams.h"

namespace tally::sim {

struct SavedLayer {
  std::string member;
  std::string digest;        // of the member, or "" if the format has none
  std::string plain_digest;  // after decompression
  uint64_t size = 0;
};

struct SavedImage {
  std::string digest;
  ImageConfig config;
  std::vector<SavedLayer> layers;  // the lowest first
};

// Reads no layer.
SavedImage read_saved_image(const std::string& path);
std::map<std::string, SavedImage> read_tagged_images(const std::string& path,
                                                     const std::set<std::string>& tags);

// A file in the tar file or folder.
struct SavedMember {
  std::string name;
  std::string link;  // the member that has its content, if that is another
  uint64_t size = 0;
};
void for_each_member(const std::string& path,
                     const std::function<void(const SavedMember&, const ByteSource&)>& use);

}  // namespace tally::sim
