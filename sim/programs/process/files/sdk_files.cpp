// The two ways in which Antithesis's SDKs report: a library, or else a file. Each line counts when
// it is written, because the SDKs empty that file at each start.
#include "sim/programs/process/files/file_layer.h"

namespace tally::sim::os {

void add_sdk_files(FileLayer& kernel) {
  if (!kernel.options.on_sdk_line) return;
  FileTree& files = kernel.files;
  files.add(std::string(kSdkDirectory), S_IFDIR | 0777)->place = Inode::Place::kMemory;
  // All users of an image write to one file.
  if (files.image() != nullptr) files.create(files.find(files.root(), kSdkOutput), S_IFREG | 0666);
  const InodePtr library = files.add("/usr/lib/libvoidstar.so", S_IFREG | 0755);
  library->size = voidstar_library().size();
  library->text = [&kernel] {
    kernel.options.on_sdk_line({});
    return voidstar_library();
  };
}

bool is_sdk_output(const FileLayer& kernel, const Inode& file) {
  return kernel.options.on_sdk_line && file.name.ends_with(".jsonl") &&
         file.path() == std::string(kSdkDirectory) + "/" + file.name;
}

}  // namespace tally::sim::os
