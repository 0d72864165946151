// Applies the layers of an image, which are untrusted. Contents first go into numbered files, and
// names into a tree in memory. Only the finished tree becomes a real folder, from its top down. So
// no real path ever passes through a link or "..".
#pragma once

#include <filesystem>

#include "sim/programs/process/image/saved_image.h"

namespace tally::sim {

// Makes the folder `work`/root. Throws std::system_error if the computer fails.
ImageEntry unpack_layers(const std::string& path, const std::vector<SavedLayer>& layers,
                         const std::filesystem::path& work);

}  // namespace tally::sim
