// Writes a process as core(5) describes. Pages of zeros, and those that gdb can read from a real
// file, take no room.
#include <sys/procfs.h>

#include <set>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {
namespace {

class CoreWriter {
 public:
  CoreWriter(const Kernel& kernel, const Thread& thread, const std::string& path)
      : kernel_(kernel),
        thread_(thread),
        file_(must(open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600),
                   "write " + path)) {}

  void write(int signal) {
    const std::vector<Mapping> mappings = thread_.task->mappings();
    for (const Mapping& mapping : mappings) add_mapping(mapping);
    add_process();
    add_thread(thread_, signal);
    for (const auto& other : kernel_.threads()) {
      if (other->task && other->process == thread_.process && other.get() != &thread_)
        add_thread(*other, signal);
    }
    add_files(mappings);
    segments_.insert(segments_.begin(), {PT_NOTE, 0, append(notes_), 0, 0, notes_.size(), 0, 4});
    size_ += -size_ % 8;
    Elf64_Ehdr header{};
    std::string_view(ELFMAG "\2\1\1").copy(reinterpret_cast<char*>(header.e_ident), EI_NIDENT);
    header.e_type = ET_CORE;
    header.e_machine = EM_X86_64;
    header.e_version = EV_CURRENT;
    header.e_phoff = size_;
    header.e_ehsize = sizeof header;
    header.e_phentsize = sizeof(Elf64_Phdr);
    header.e_phnum = static_cast<uint16_t>(segments_.size());
    for (const Elf64_Phdr& segment : segments_) append(bytes_of(segment));
    file_.write(0, bytes_of(header));
  }

 private:
  uint64_t append(std::string_view bytes) {
    file_.write(size_, bytes);
    return std::exchange(size_, size_ + bytes.size());
  }

  bool is_of_real_file(const Mapping& mapping) const {
    return mapping.name.starts_with('/') && kernel_.mapped_files.find(mapping) == nullptr;
  }

  std::set<uint64_t> pages_of(const Mapping& mapping) const {
    const std::vector<uint64_t> changed = thread_.task->changed_pages(mapping);
    std::set<uint64_t> pages(changed.begin(), changed.end());
    if (const MappedFile* file = kernel_.mapped_files.find(mapping)) {
      for_each_page(*file->data, [&](uint64_t offset, std::string_view) {
        if (offset - mapping.offset < mapping.end - mapping.begin)
          pages.insert(mapping.begin + offset - mapping.offset);
      });
    } else if (is_of_real_file(mapping)) {
      if (mapping.permissions.starts_with("r-x")) pages.clear();  // only breakpoints change them
      if (mapping.offset == 0) pages.insert(mapping.begin);       // it has the build id
    }
    return pages;
  }

  // What a segment has beyond its bytes in the file is read as zeros, or from the mapped file.
  void add_mapping(const Mapping& mapping) {
    constexpr uint64_t kBytesMax = uint64_t{256} << 30;  // the shadows of sanitizers are larger
    constexpr size_t kSegmentsMax = 30'000;              // their count must fit into 16 bits
    if (mapping.permissions[0] != 'r' || mapping.end - mapping.begin > kBytesMax) return;
    const uint32_t flags = PF_R | (mapping.permissions[1] == 'w' ? PF_W : 0) |
                           (mapping.permissions[2] == 'x' ? PF_X : 0);
    const auto begin_segment = [&](uint64_t address) {
      segments_.push_back(
          {PT_LOAD, flags, size_, address, 0, 0, mapping.end - address, kPageBytes});
    };
    begin_segment(mapping.begin);
    const bool is_real = is_of_real_file(mapping);
    for (const uint64_t page : pages_of(mapping)) {
      if (!thread_.task->peek(page)) continue;
      const std::string bytes =
          thread_.task->space().breakpoints.read(*thread_.task, page, kPageBytes);
      if (mapping.inode == 0 && is_padding(bytes)) continue;
      if (Elf64_Phdr& last = segments_.back();
          page > last.p_vaddr + last.p_filesz && (is_real || segments_.size() < kSegmentsMax)) {
        last.p_memsz = page - last.p_vaddr;
        begin_segment(page);
      }
      Elf64_Phdr& segment = segments_.back();
      size_ = segment.p_offset + page - segment.p_vaddr;
      append(bytes);
      segment.p_filesz = size_ - segment.p_offset;
    }
  }

  void add_note(uint32_t type, std::string_view bytes) {
    notes_ += bytes_of(Elf64_Nhdr{5, static_cast<uint32_t>(bytes.size()), type});
    notes_.append("CORE\0\0\0", 8).append(bytes).append(-bytes.size() % 4, '\0');
  }

  void add_process() {
    const Process& process = *thread_.process;
    elf_prpsinfo facts{};
    facts.pr_pid = process.pid;
    process.program.substr(process.program.rfind('/') + 1)
        .copy(facts.pr_fname, sizeof facts.pr_fname - 1);
    std::string command;
    for (const std::string& word : process.arguments) command += word + " ";
    command.copy(facts.pr_psargs, sizeof facts.pr_psargs - 1);
    add_note(NT_PRPSINFO, bytes_of(facts));
    add_note(NT_AUXV, process.auxiliary_vector);
  }

  void add_thread(const Thread& thread, int signal) {
    elf_prstatus status{};
    status.pr_info.si_signo = status.pr_cursig = static_cast<short>(signal);
    status.pr_pid = thread.tid;
    std::memcpy(status.pr_reg, &thread.task->registers, sizeof status.pr_reg);
    add_note(NT_PRSTATUS, bytes_of(status));
    add_note(NT_FPREGSET, thread.task->vector_state().substr(0, sizeof(user_fpregs_struct)));
  }

  void add_files(const std::vector<Mapping>& mappings) {
    std::string ranges;
    std::string names;
    const std::string sysroot = kernel_.options.image ? kernel_.options.image->folder : "";
    for (const Mapping& one : mappings) {
      if (!is_of_real_file(one)) continue;
      ranges += bytes_of(std::array{one.begin, one.end, one.offset / kPageBytes});
      names += one.name.substr(one.name.starts_with(sysroot + "/") ? sysroot.size() : 0) + '\0';
    }
    add_note(NT_FILE,
             std::string(bytes_of(std::array{ranges.size() / 24, kPageBytes})) + ranges + names);
  }

  const Kernel& kernel_;
  const Thread& thread_;
  const RealFd file_;
  uint64_t size_ = kPageBytes;
  std::vector<Elf64_Phdr> segments_;
  std::string notes_;
};

}  // namespace

CoreFile write_core(const Kernel& kernel, const Thread& thread, int signal,
                    const std::string& folder) {
  const Process& process = *thread.process;
  const uint32_t sibling = kernel.options.sibling;
  const std::string path = fmt::format("{}/{}{}-{}{}.core", folder, kernel.host_name(),
                                       sibling > 0 ? fmt::format(".{}", sibling) : "", process.pid,
                                       signal != 0 ? "-crash" : "");
  CoreFile core{process.program.substr(process.program.rfind('/') + 1), {"gdb"}};
  try {
    CoreWriter(kernel, thread, path).write(signal);
  } catch (const Breakdown& failure) {
    core.error = failure.text;
  }
  // The loader's list has the paths that the machine has shown.
  std::set<std::string> folders;
  std::string search_path;
  const std::vector<Module> modules = modules_of(kernel, *thread.task);
  for (const Module& module : modules) {
    const std::string real = real_path_of(*module.binary, folder);
    const std::string parent = real.substr(0, real.rfind('/'));
    if (&module == module_at(modules, process.entry_address)) {
      core.command.push_back(real);
    } else if (!real.starts_with("/usr/") && !real.starts_with("/lib") &&
               folders.insert(parent).second) {
      search_path += (search_path.empty() ? "set solib-search-path " : ":") + parent;
    }
  }
  core.command.insert(core.command.end(), {"-c", path});
  if (kernel.options.image)
    core.command.insert(core.command.end(),
                        {"-iex", "set sysroot " + kernel.options.image->folder});
  if (!search_path.empty()) core.command.insert(core.command.end(), {"-iex", search_path});
  return core;
}

}  // namespace tally::sim::os
