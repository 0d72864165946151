// Starts a program: resolves scripts, finds the loader, and writes what the program is told.
#include <sys/prctl.h>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/tracer/address_space.h"
#include "sim/programs/process/tracer/loader.h"

namespace tally::sim::os {
namespace {

InodePtr find_interpreter(Kernel& kernel, const Process& process, const std::string& path) {
  kernel.interpreter = path;
  const User* jailed = process.user.root ? &process.user : nullptr;
  InodePtr file = kernel.files.find(process.directory, path, true, jailed).inode;
  require(file != nullptr, ENOENT);
  return file;
}

// The interpreter of a script, and its argument if there is one.
std::vector<std::string> interpreter_words(std::string_view head) {
  const auto trim = [](std::string_view text) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
    return text.substr(0, text.find_last_not_of(" \t") + 1);
  };
  const std::string_view line = trim(head.substr(0, head.find('\n')).substr(2));
  require(!line.empty(), ENOEXEC);
  const size_t gap = line.find_first_of(" \t");
  if (gap == line.npos) return {std::string(line)};
  return {std::string(line.substr(0, gap)), std::string(trim(line.substr(gap)))};
}

Executable read_program(Kernel& kernel, const std::shared_ptr<RealFd>& content) {
  const std::string head = content->read(0, sizeof(Elf64_Ehdr));
  require(head.size() == sizeof(Elf64_Ehdr) && head.starts_with(ELFMAG), ENOEXEC);
  if (head[EI_CLASS] != ELFCLASS64 || number_at<Elf64_Ehdr>(head, 0).e_machine != EM_X86_64)
    kernel.lack("programs for other processors than x86-64", ENOEXEC);
  return {content, ENOEXEC};
}

std::optional<Executable> read_loader(Kernel& kernel, const Process& process,
                                      const std::string& path) {
  if (path.empty()) return std::nullopt;
  InodePtr file;
  try {
    file = find_interpreter(kernel, process, path);
  } catch (const Errno&) {
    // A program can name a loader in a folder that the machine hides, such as /tmp.
    struct stat facts {};
    if (kernel.files.image() != nullptr || !path.starts_with('/') ||
        stat(path.c_str(), &facts) != 0 || !S_ISREG(facts.st_mode))
      throw;
    const long number = must(open(path.c_str(), O_RDONLY | O_CLOEXEC), "read " + path);
    Executable hidden(std::make_shared<RealFd>(number), ELIBBAD);
    hidden.origin = MappingOrigin::named(path);
    return hidden;
  }
  require(file->is_regular(), EACCES);
  Executable loader(kernel.files.content(*file), ELIBBAD);
  loader.origin = MappingOrigin::of(file);
  kernel.mapped_files.add(loader.file, file->name);
  return loader;
}

// Writes the arguments, the environment, and an auxiliary vector that begins with `values`.
void write_first_stack(Kernel& kernel, Thread& thread, std::map<uint64_t, uint64_t> values) {
  constexpr uint64_t kSpareBytes = 18;  // Linux has a null pointer and a short path there
  Process& process = *thread.process;
  const User& user = process.user;
  uint64_t top = kStackEnd - kSpareBytes;
  const auto push = [&](const std::string& bytes, uint64_t alignment = 1) {
    thread.task->write(top = (top - bytes.size()) & -alignment, bytes);
    return top;
  };
  std::string texts;
  for (const auto* list : {&process.arguments, &process.environment}) {
    for (const std::string& text : *list) texts += text + '\0';
  }
  std::string table(bytes_of(process.arguments.size()));
  uint64_t next = push(texts);
  for (const auto* list : {&process.arguments, &process.environment}) {
    for (const std::string& text : *list)
      table += bytes_of(std::exchange(next, next + text.size() + 1));
    table.append(8, '\0');
  }
  top -= top % 16;
  values[AT_PLATFORM] = push(std::string("x86_64") + '\0');
  values[AT_RANDOM] = push(kernel.random_bytes(16));
  values.insert({{AT_SYSINFO_EHDR, kRuntimeAddress},
                 {AT_EXECFN, kProgramNameAddress},
                 {AT_PAGESZ, kPageBytes},
                 {AT_CLKTCK, 100},
                 {AT_FLAGS, 0},
                 {AT_SECURE, 0},
                 {AT_UID, user.uid.real},
                 {AT_EUID, user.uid.effective},
                 {AT_GID, user.gid.real},
                 {AT_EGID, user.gid.effective},
                 {AT_HWCAP, cpuid_answer(1, 0)[3]},
                 {AT_HWCAP2, 0},
                 {AT_MINSIGSTKSZ, 3632}});
  process.auxiliary_vector.clear();
  for (const auto& [type, value] : values)
    process.auxiliary_vector += bytes_of(std::array{type, value});
  process.auxiliary_vector.append(sizeof(Elf64_auxv_t), '\0');
  process.entry_address = values[AT_ENTRY];
  process.stack_address = thread.task->registers.rsp = push(table + process.auxiliary_vector, 16);
}

uint64_t bytes_on_stack(const std::vector<std::string>& texts) {
  uint64_t sum = 0;
  for (const std::string& text : texts) sum += text.size() + 1 + sizeof(char*);
  return sum;
}

}  // namespace

uint64_t stack_bytes_of(const Kernel& kernel, const Process& process) {
  constexpr uint64_t kStackBytesMax = uint64_t{64} << 30;  // leaves the sanitizers their layouts
  return std::min<uint64_t>(
      {process.limit(RLIMIT_STACK).rlim_cur, kernel.options.memory_bytes, kStackBytesMax});
}

void execute(Kernel& kernel, Thread& thread, InodePtr file, const std::string& path,
             std::vector<std::string> arguments, const std::vector<std::string>& environment) {
  Process& process = *thread.process;
  if (arguments.empty()) arguments.emplace_back();
  std::shared_ptr<RealFd> content;
  std::string script = path;
  for (int depth = 0;; ++depth) {
    require(depth < 5, ELOOP);
    require(file->is_regular() && process.user.may(*file, X_OK), EACCES);
    content = kernel.files.content(*file);
    const std::string head = content->read(0, 255);
    if (!head.starts_with("#!")) break;
    const std::vector<std::string> words = interpreter_words(head);
    arguments[0] = std::exchange(script, words[0]);
    arguments.insert(arguments.begin(), words.begin(), words.end());
    file = find_interpreter(kernel, process, script);
  }
  Executable program = read_program(kernel, content);
  program.origin = MappingOrigin::of(file);
  const std::optional<Executable> loader = read_loader(kernel, process, program.loader_path);
  const uint64_t stack_bytes = stack_bytes_of(kernel, process);
  const uint64_t text_bytes = bytes_on_stack(arguments) + bytes_on_stack(environment);
  // As bprm_stack_limits() in Linux.
  require(text_bytes <= std::clamp<uint64_t>(stack_bytes / 4, 128 << 10, 6 << 20), E2BIG);
  Tracee& task = *thread.task;
  kernel.mapped_files.add(content, file->name);
  kernel.mapped_files.add(kernel.clock_file());
  task.exec(*kernel.clock_file());
  process.code = std::make_shared<Code>();

  for (const auto& other : kernel.threads()) {
    if (other->process == thread.process && other.get() != &thread) kernel.end_thread(*other);
  }
  task.write(kProgramNameAddress, path.substr(0, kPageBytes - 1));
  process.user.keeps_capabilities = false;
  for (const int option : {PR_GET_KEEPCAPS, PR_GET_DUMPABLE}) process.settings.erase(option);
  for (Ids* ids : {&process.user.uid, &process.user.gid}) ids->saved = ids->effective;
  process.program = file->path();
  process.arguments = std::move(arguments);
  process.environment = environment;
  begin_deeds(kernel, process);
  write_first_stack(kernel, thread,
                    load(task, program, loader, std::max(stack_bytes, text_bytes + kPageBytes)));
  process.memory_id = kernel.new_memory_id();
  process.has_shared_memory = false;
  process.aio_contexts.clear();
  std::erase_if(process.timers, [](const auto& entry) { return entry.first >= 0; });
  for (SignalAction& action : process.actions) action = {action.is_ignored(), 0, 0, 0};
  for (const auto& [number, descriptor] : std::map(process.descriptors)) {
    if (descriptor.closes_on_exec) process.close(number);
  }
  thread.tid = process.pid;
  thread.name = path.substr(path.rfind('/') + 1, 15);
  thread.signal_stack = {nullptr, SS_DISABLE, 0};
  thread.interrupted_vectors.clear();
  thread.clear_tid_address = thread.robust_list_address = 0;
}

}  // namespace tally::sim::os
