#include "sim/programs/process/machine.h"

#include <unistd.h>

#include <cstring>
#include <filesystem>

#include "core/check.h"
#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/runtime_stacks.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim {
namespace os {
namespace {

constexpr int64_t kSliceNs = 200'000;

// A pipe that is never full, whose reader is MachineOptions::on_line or Command::on_line.
class LineOutput final : public OpenFile {
 public:
  LineOutput(Kernel& kernel, int command, int number)
      : OpenFile(O_WRONLY), kernel_(kernel), command_(command), number_(number) {}
  ~LineOutput() override { flush_line(); }
  void flush_line() override {
    if (!line_.empty()) end_line();
  }
  int64_t write(std::string_view bytes) override {
    for (const char byte : bytes) {
      if (byte != '\n') line_ += byte;
      if (byte == '\n' && command_ == 0) kernel_.after_line(line_);
      if (byte != '\n' && line_.size() < 16 << 20) continue;
      kernel_.observer().on_output(line_.size(), writes_);
      end_line();
    }
    kernel_.observer().on_output(line_.size(), writes_);
    return std::ssize(bytes);
  }
  uint32_t events() override { return POLLOUT; }
  mode_t type() const override { return S_IFIFO; }

 private:
  void end_line() {
    if (command_ == 0 && kernel_.options.on_line) kernel_.options.on_line(number_, line_, writes_);
    if (kernel_.commands.contains(command_)) kernel_.commands.at(command_).on_line(line_, writes_);
    line_.clear();
    writes_.clear();
  }

  Kernel& kernel_;
  const int command_;
  const int number_;
  std::string line_;
  OutputWrites writes_;  // of `line_`
};

std::string find_in_path(Kernel& kernel, const InodePtr& directory, const ProgramStart& start) {
  const std::string& name = start.arguments.front();
  if (name.find('/') != std::string::npos) return name;
  std::string folders = "/usr/bin:/bin:";
  for (const std::string& variable : start.environment) {
    if (variable.starts_with("PATH=")) folders = variable.substr(5) + ":";
  }
  for (size_t begin = 0, end = 0; (end = folders.find(':', begin)) != folders.npos;
       begin = end + 1) {
    std::string path = folders.substr(begin, end - begin) + "/" + name;
    try {
      const InodePtr file = kernel.files.existing(directory, path);
      if (file->is_regular() && (file->mode & 0111) != 0) return path;
    } catch (const Errno&) {
      // It may be in the next folder.
    }
  }
  throw Errno{ENOENT};
}

// `command` is 0 for the program itself.
void start_program(Kernel& kernel, int command, const ProgramStart& start) {
  kernel.interpreter.clear();
  kernel.files.enter_shared();
  if (kernel.processes().empty()) {
    kernel.volume.forget_syncs();
    kernel.mapped_files.clear();
    kernel.memory_limit.forget_inherited();
    if (kernel.options.container) kernel.number_anew();
    if (start.image) kernel.files.begin_container(start.image, start.directory);
  }
  if (command == 0) kernel.files.set_start_folder(start.directory);
  if (kernel.files.copies_real_files() && command == 0) {
    for (const std::string& variable : start.environment) {
      if (variable.starts_with("HOME=")) set_home_directory(kernel, variable.substr(5));
    }
  }
  const std::optional<Container>& container = kernel.options.container;
  const bool is_init = command == 0 && container && !container->has_init;
  const std::shared_ptr<Process> process = kernel.add_process({}, is_init);
  process->command = command;
  if (start.image) {
    const Account& account = start.account ? *start.account : start.image->account;
    process->user = {Ids(account.ids.user), Ids(account.ids.group), account.groups};
  }
  (command == 0 ? kernel.program.first_pid : kernel.commands.at(command).first_pid) = process->pid;
  // Any but process 1 leads no group, so that it may call setsid().
  process->group = process->session = is_init ? kInitPid : command == 0 ? 99 : 98;
  process->directory = kernel.files.existing(kernel.files.root(), start.directory);
  const auto input =
      std::make_shared<Queue>(Queue{.writer_count = command == 0 ? 1 : 0, .had_writer = true});
  if (command == 0) kernel.program.input = input;
  process->add(std::make_shared<PipeEnd>(input, O_RDONLY), false);
  for (const int number : {1, 2})
    process->add(std::make_shared<LineOutput>(kernel, command, number), false);
  const std::string path = find_in_path(kernel, process->directory, start);
  const InodePtr file = kernel.files.existing(process->directory, path);
  execute(kernel, kernel.add_thread(process, Tracee::create(), process->pid), file, path,
          start.arguments, start.environment);
}

std::string start_error(const Kernel& kernel, const ProgramStart& start, Errno error) {
  const bool lacks_interpreter = error.value == ENOENT && !kernel.interpreter.empty();
  return fmt::format("cannot run {}: {}{}", start.arguments.front(), std::strerror(error.value),
                     lacks_interpreter ? "; it needs " + excerpt(kernel.interpreter) : "");
}

void save_inode(const Inode& inode, const std::string& path) {
  const std::string what = "write " + path;
  if (inode.place == Inode::Place::kReadOnly) return;
  if (inode.is_directory()) {
    // A volume may lie in another one.
    if (mkdir(path.c_str(), 0755) != 0 && errno != EEXIST) must(-1, what);
    for (const auto& [name, child] : inode.entries) save_inode(*child, path + "/" + name);
  } else if (inode.is_link()) {
    must(symlink(inode.target.c_str(), path.c_str()), what);
  } else if (inode.data) {
    const RealFd file(
        must(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644), what));
    for_each_page(*inode.data, [&](uint64_t at, std::string_view page) { file.write(at, page); });
    must(ftruncate(file.get(), static_cast<off_t>(inode.size)), what);
  }
}

}  // namespace
}  // namespace os

bool is_system_call(const std::string& name) {
  constexpr uint64_t kNumberEnd = 1024;
  for (uint64_t number = 0; number < kNumberEnd; ++number) {
    if (os::call_name(number) == name) return true;
  }
  return false;
}

std::string tracing_problem() {
  try {
    const std::unique_ptr<os::Tracee> task = os::Tracee::create();
    task->exec(os::RealFd::in_memory());
    task->vector_state();
    return {};
  } catch (const os::Breakdown& failure) {
    return failure.text;
  } catch (const os::Errno&) {
    return "process_vm_writev is forbidden here. An older container needs --cap-add=SYS_PTRACE";
  }
}

Machine::Machine(MachineOptions options)
    : kernel_(std::make_unique<os::Kernel>(std::move(options), os::call_handlers())) {
  CHECK(kernel_->options.processor_count >= 1 && kernel_->options.processor_count <= 64);
  kernel_->clock->wall_offset_ns = kernel_->options.epoch_s * os::kSecondNs;
  // A policy: at first, a machine has been up for between a quarter of an hour and 12 days.
  kernel_->set_uptime(1000 + static_cast<int64_t>(kernel_->trait(os::Trait::kUptime) % 1'000'000));
  try {
    kernel_->files.format_disk();
  } catch (const os::Errno& error) {
    kernel_->breakdown.text =
        fmt::format("the given files{} cannot be made: {}",
                    kernel_->options.image ? ", WORKDIR or the system's folders" : "",
                    std::strerror(error.value));
  } catch (const os::Breakdown& failure) {
    kernel_->breakdown.text = failure.text;
  }
}

Machine::~Machine() = default;

std::string Machine::start(const ProgramStart& start) {
  CHECK(!is_running() && !start.arguments.empty());
  kernel_->program.exit.reset();
  kernel_->program.stop_signal = 0;
  kernel_->refusals.forget_recent();
  kernel_->holds.forget_holds();
  try {
    if (kernel_->breakdown.text.empty()) os::start_program(*kernel_, 0, start);
  } catch (const os::Errno& error) {
    kill();
    return os::start_error(*kernel_, start, error);
  } catch (const os::Breakdown& failure) {
    kernel_->breakdown.text = failure.text;
    kill();
  }
  return kernel_->breakdown.text;
}

int Machine::start_command(const ProgramStart& start, CommandReader on_line) {
  CHECK(!start.arguments.empty());
  const int number = ++kernel_->command_count;
  os::Command& command = kernel_->commands[number] = {std::move(on_line)};
  command.leaves_children = start.leaves_children;
  try {
    if (kernel_->breakdown.text.empty()) os::start_program(*kernel_, number, start);
  } catch (const os::Errno& error) {
    command.on_line(os::start_error(*kernel_, start, error), {});
    command.exit = ProgramExit{.code = 127};
    kernel_->end_all(number);
  } catch (const os::Breakdown& failure) {
    kernel_->breakdown.text = failure.text;
    kill();
  }
  return number;
}

std::optional<ProgramExit> Machine::command_exit(int number) const {
  return kernel_->commands.at(number).exit;
}

void Machine::end_command(int number) {
  kernel_->end_all(number);
  kernel_->commands.erase(number);
}

uint64_t Machine::disk_trouble_count() const { return kernel_->refusals.disk_trouble_count(); }
bool Machine::has_synced_in_root() const { return kernel_->files.has_synced_in_root(); }
void Machine::sync() { kernel_->volume.sync_at_once(); }
void Machine::set_harsh_disk(bool is_harsh) { kernel_->volume.set_harsh(is_harsh); }
void Machine::lose_all_next(bool keeps_names) { kernel_->volume.lose_all_next(keeps_names); }
uint64_t Machine::last_change() const { return kernel_->volume.last_change(); }
uint64_t Machine::last_saved_change() const { return kernel_->volume.last_saved_change(); }
bool Machine::hides_changes() const { return kernel_->volume.has_had_mapping(); }

bool Machine::has_unsaved_data(uint64_t last_change) const {
  return kernel_->volume.has_unsaved_data(last_change);
}
std::string Machine::damage(const FileDamage& damage) { return os::damage_file(*kernel_, damage); }

Time Machine::run(Time now, int64_t plan_ms) {
  // Within a slice, the machine's clock runs ahead of the world's.
  const int64_t now_ns = now.time_since_epoch().count() + kernel_->origin_ns();
  kernel_->clock->monotonic_ns = std::max(kernel_->now_ns(), now_ns);
  try {
    kernel_->holds.set_time(plan_ms);
    kernel_->files.enter_shared();
    const int64_t next_ns = kernel_->scheduler.run(now_ns + os::kSliceNs);
    // No run lasts a year, and the world's arithmetic has limits.
    if (next_ns - now_ns > int64_t{365} * 86'400 * os::kSecondNs) return kNever;
    return Time(Duration(next_ns - kernel_->origin_ns()));
  } catch (const os::Breakdown& failure) {
    kernel_->breakdown.text = failure.text;
    kill();
    return kNever;
  }
}

void Machine::kill() {
  kernel_->scheduler.forbid_step();  // a breakdown may have ended a call
  kernel_->end_all();
}

void Machine::send_signal(int signal) {
  kernel_->program.stop_signal = signal;
  for (const auto& [pid, process] : kernel_->processes()) {
    const bool is_meant = kernel_->options.container ? pid == kernel_->program.first_pid
                                                     : process->parent == os::kNoParent;
    if (!is_meant || process->command != 0) continue;
    os::queue_signal(*kernel_, *process, nullptr,
                     os::signal_info(signal, SI_USER, kernel_->parent_id(*process)));
  }
}

int Machine::stop_signal() const { return kernel_->program.stop_signal; }

std::vector<Deeds> Machine::deeds() const {
  std::vector<Deeds> all;
  for (const auto& [pid, process] : kernel_->processes()) {
    if (process->command == 0 && !process->exit_status) all.push_back(deeds_of(*kernel_, *process));
  }
  return all;
}

bool Machine::is_running() const { return kernel_->has_program(); }
bool Machine::has_thread(int tid) const { return kernel_->find_thread(tid) != nullptr; }
bool Machine::has_fixed_port() const { return kernel_->sockets->has_fixed_port(); }
std::optional<ProgramExit> Machine::exit() const { return kernel_->program.exit; }

void Machine::write_input(std::string_view bytes) {
  if (kernel_->program.input && !bytes.empty()) kernel_->program.input->push({std::string(bytes)});
}

void Machine::close_input() {
  if (!kernel_->program.input) return;
  kernel_->program.input->writer_count = 0;
  ++kernel_->program.input->reader_edges;
}

void Machine::flush_lines() {
  for (const auto& [pid, process] : kernel_->processes()) {
    for (const auto& [number, descriptor] : process->descriptors) descriptor.file->flush_line();
  }
}

void Machine::stall_thread(uint64_t choice) { kernel_->scheduler.stall_thread(choice); }
void Machine::release_threads() { kernel_->scheduler.release_threads(); }

void Machine::slow_loopback(Duration length_max, uint64_t choice) {
  kernel_->sockets->loopback.slow_down(length_max.count(), choice);
}
uint64_t Machine::loopback_count() const { return kernel_->sockets->loopback.count(); }

void Machine::hold(const Hold& order) { kernel_->holds.begin(order); }
bool Machine::begin_search(const HoldSearch& search) { return kernel_->holds.begin(search); }
bool Machine::end_holds(int64_t id) { return kernel_->holds.end(id); }
const std::map<CodePlace, uint64_t>& Machine::hold_counts() const {
  return kernel_->holds.counts();
}
const Passes& Machine::passes() const { return kernel_->holds.passes(); }

void Machine::mix_threads(Time from, uint64_t seed) {
  kernel_->scheduler.mix_threads(from.time_since_epoch().count() + kernel_->origin_ns(), seed);
}
void Machine::hold_next_turn(Time at, Duration length) {
  kernel_->holds.hold_next_turn(at.time_since_epoch().count() + kernel_->origin_ns(),
                                length.count());
}
const std::vector<uint64_t>& Machine::spins() const { return kernel_->options.spins; }
void Machine::look_after_turn(std::function<void()> look) {
  kernel_->scheduler.look_after_turn(std::move(look));
}

Stack Machine::stack_of(int tid, bool asks_runtime) const {
  const os::Thread& thread = *kernel_->find_thread(tid);
  Stack stack = os::stack_of(*kernel_, thread);
  if (!asks_runtime) return stack;
  for (Stack& told : os::runtime_stacks(*kernel_, thread, /*wants_all=*/false))
    stack.frames = std::move(told.frames);
  return stack;
}

std::vector<Stack> Machine::stacks() const {
  if (kernel_->breakdown.stuck_stack) return {*kernel_->breakdown.stuck_stack};
  std::vector<Stack> all;
  for (const int tid : process_threads()) {
    for (Stack& one : os::runtime_stacks(*kernel_, *kernel_->find_thread(tid), /*wants_all=*/true))
      all.push_back(std::move(one));
  }
  std::ranges::move(thread_stacks(), std::back_inserter(all));
  return all;
}

std::vector<Stack> Machine::thread_stacks() const {
  std::vector<Stack> all;
  for (const auto& thread : kernel_->threads()) {
    if (thread->task) all.push_back(os::stack_of(*kernel_, *thread));
  }
  return all;
}

std::vector<int> Machine::process_threads() const {
  std::vector<int> all;
  for (const auto& [pid, process] : kernel_->processes()) {
    if (const os::Thread* thread = kernel_->last_thread_of(*process)) all.push_back(thread->tid);
  }
  return all;
}

CoreFile Machine::write_core(int tid, int signal, const std::string& folder) const {
  return os::write_core(*kernel_, *kernel_->find_thread(tid), signal, folder);
}

void Machine::set_addresses(uint32_t number, const os::Addresses::Attachments& addresses) {
  CHECK(number != kernel_->options.number || kernel_->processes().empty());
  kernel_->options.addresses.table.at(number) = addresses;
}

void Machine::jump_wall_clock(Duration by) { kernel_->clock->wall_offset_ns += by.count(); }
void Machine::set_seed(uint64_t seed) { kernel_->options.seed = seed; }
void Machine::stop_after_solo() { kernel_->scheduler.stop_after_solo(); }
std::optional<uint64_t> Machine::solo_call_count() const {
  return kernel_->scheduler.solo_call_count();
}
uint64_t Machine::digest() const { return kernel_->digest; }
uint64_t Machine::call_count() const { return kernel_->call_count; }

bool Machine::is_restless() const { return kernel_->scheduler.is_restless(); }

const std::map<std::string, uint64_t>& Machine::lacks() const { return kernel_->lacks; }
const std::map<std::string, uint64_t>& Machine::refusals() const {
  return kernel_->refusals.counts();
}
const std::map<std::string, bool>& Machine::made_up() const { return kernel_->made_up; }
bool Machine::does_without(const std::string& what) const {
  return kernel_->refusals.does_without(what);
}
const std::string& Machine::breakdown() const { return kernel_->breakdown.text; }

std::vector<std::string> Machine::refusals_quoted_in(std::string_view text) const {
  return kernel_->refusals.quoted_in(text);
}

std::map<std::string, uint64_t> Machine::inputs() const {
  std::map<std::string, uint64_t> all = kernel_->files.inputs();
  all["the processor"] = os::processor_hash();
  return all;
}

std::optional<std::string> Machine::read_file(const std::string& path) const {
  try {
    const os::InodePtr file = kernel_->files.existing(
        kernel_->files.root(), path.starts_with('/') ? path : "/data/" + path);
    if (!file->is_regular()) return std::nullopt;
    return kernel_->files.content(*file)->read(0, file->size);
  } catch (const os::Errno&) {
    return std::nullopt;
  }
}

std::map<std::string, uint32_t> Machine::list_files(const std::string& folder) const {
  std::map<std::string, uint32_t> modes;
  os::FileTree& files = kernel_->files;
  if (!breakdown().empty()) return modes;
  try {
    const os::InodePtr directory = files.existing(files.root(), folder + "/");
    for (const auto& [name, inode] : std::map(files.list(directory))) modes[name] = 0;
  } catch (const os::Errno&) {
    return modes;
  }
  for (auto& [name, mode] : modes) {
    try {
      mode = files.existing(files.root(), fmt::format("{}/{}", folder, name))->mode;
    } catch (const os::Errno&) {
      // It is a link that leads nowhere.
    }
  }
  return modes;
}

std::string Machine::save_files(const std::string& folder) const {
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (error) return fmt::format("cannot make {}: {}", folder, error.message());
  try {
    std::map<std::string, os::InodePtr> tops = kernel_->files.volumes();
    if (const os::InodePtr& root = kernel_->files.root(); root && root->entries.contains("tmp"))
      tops["/tmp"] = root->entries.at("tmp");
    for (const auto& [path, top] : tops) {
      if (path.starts_with("/tmp/")) continue;
      std::filesystem::create_directories(folder + path.substr(0, path.rfind('/')), error);
      os::save_inode(*top, folder + path);
    }
    return {};
  } catch (const os::Breakdown& failure) {
    return failure.text;
  }
}

}  // namespace tally::sim
