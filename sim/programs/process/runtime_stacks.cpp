// The threads of Go and Java say little about their programs. But both print their own stacks at
// SIGQUIT, which a copy of the machine gets. Python does so in Py_FatalError().
#include "sim/programs/process/runtime_stacks.h"

#include <sys/wait.h>
#include <unistd.h>

#include <sstream>

#include "sim/programs/process/elf/go_table.h"
#include "sim/programs/process/machine.h"

namespace tally::sim {
namespace os {
namespace {

std::string output_after(Kernel& kernel, int pid, const std::function<void()>& send_signal) {
  const RealFd output = RealFd::in_memory();
  std::string problem;
  const int child = fork_with_machines(problem);
  if (child < 0) return {};
  if (child > 0) {
    waitpid(child, nullptr, 0);
    return output.read(0, static_cast<uint64_t>(lseek(output.get(), 0, SEEK_END)));
  }
  for (const int ours : {STDOUT_FILENO, STDERR_FILENO}) dup2(output.get(), ours);
  MachineOptions& options = kernel.options;
  options.on_remark = options.on_call = nullptr;
  options.on_step = nullptr;
  options.on_line = nullptr;
  options.on_death = nullptr;
  options.on_hold = [](const auto&...) {};
  options.on_last_turn = nullptr;
  kernel.holds.end_at_calls();
  options.on_text = [&](const TextUse& use) {
    if (use.kind == TextUse::Kind::kPrint && use.pid == pid)
      dprintf(output.get(), "%.*s", static_cast<int>(use.bytes.size()), use.bytes.data());
  };
  try {
    send_signal();
    for (const int64_t end_ns = std::max(kernel.now_ns(), kernel.holds.held_until_ns()) + kSecondNs;
         kernel.now_ns() < end_ns;) {
      const int64_t next_ns = kernel.scheduler.run(end_ns);
      kernel.clock->monotonic_ns = std::clamp(next_ns, kernel.now_ns() + 1000, kForeverNs);
    }
  } catch (const Breakdown&) {
    // What it has printed will do.
  }
  _exit(0);
}

std::string text_between(const std::string& text, size_t before, const char* ends) {
  const std::string_view rest = bytes_from(text, before + 1);
  return std::string(rest.substr(0, rest.find_first_of(ends)));
}

// Lets the thread call a function without arguments, as if that were the handler of a signal.
void call_in(Kernel& kernel, Thread& thread, uint64_t function) {
  for (const auto& one : kernel.threads()) {
    one->is_stalled = one.get() != &thread;
    if (one->task) kernel.queues.note_change(*one);
  }
  thread.busy_until_ns = 0;
  thread.mask = ~signal_bit(SIGABRT);
  if (thread.wait) thread.wait->signal_result = -EINTR;
  thread.process->actions[SIGABRT] = {function, 0, 0, 0};
  queue_signal(kernel, *thread.process, &thread, signal_info(SIGABRT, SI_USER, 0));
  if (deliver_signal(kernel, thread) && thread.task) thread.task->registers.rdi = 0;
}

std::vector<Stack> python_stacks(Kernel& kernel, int tid, uint64_t fatal_error, bool wants_all) {
  Thread& thread = *kernel.find_thread(tid);
  std::istringstream lines(
      output_after(kernel, thread.process->pid, [&] { call_in(kernel, thread, fatal_error); }));
  std::vector<Stack> all;
  bool is_wanted = false;
  for (std::string line; std::getline(lines, line);) {
    if (line.ends_with("(most recent call first):")) {
      is_wanted = wants_all || line.starts_with("Current ");
      if (is_wanted) all.push_back({"a thread", "in Python"});
    }
    const size_t number = line.rfind("\", line ");
    if (!is_wanted || !line.starts_with("  File \"") || number == line.npos) continue;
    all.back().frames.push_back(
        {.function = line.substr(line.rfind(' ') + 1),
         .line = text_between(line, line.find_last_of("/\"", number - 1), "\"") + ":" +
                 text_between(line, number + 7, " "),
         .is_library = line.find("/lib/python") != line.npos || line[8] == '<'});
  }
  std::erase_if(all, [](const Stack& one) { return one.frames.empty(); });
  return all;
}

}  // namespace

std::vector<Stack> runtime_stacks(Kernel& kernel, const Thread& thread, bool wants_all) {
  const auto is_go = [](const Module& one) { return one.binary->go() != nullptr; };
  const auto is_jvm = [](const Module& one) { return one.binary->name() == "libjvm.so"; };
  const std::vector<Module> modules = modules_of(kernel, *thread.task);
  for (const Module& one : modules) {
    const std::string& name = one.binary->name();
    if (!kernel.policies().asks_python_for_stacks || name.find("python") == name.npos) continue;
    if (const uint64_t address = one.binary->exported("Py_FatalError"))
      return python_stacks(kernel, thread.tid, one.bias + address, wants_all);
  }
  const bool is_java = std::ranges::any_of(modules, is_jvm);
  if (!is_java && !(wants_all && std::ranges::any_of(modules, is_go))) return {};
  // A JVM gets a head start for its own threads, or a test could end before it has answered.
  const auto quit = [&] {
    for (const auto& one : kernel.threads()) {
      if (!kernel.options.has_plain_order || !is_java || !one->task || one->wait) continue;
      one->busy_until_ns = kernel.now_ns() + 1'000'000;
      kernel.queues.note_change(*one);
    }
    queue_signal(kernel, *thread.process, nullptr, signal_info(SIGQUIT, SI_USER, 0));
  };
  return printed_stacks(output_after(kernel, thread.process->pid, quit),
                        wants_all ? 0 : thread.tid);
}

}  // namespace os

std::vector<Stack> printed_stacks(const std::string& output, int tid) {
  bool is_wanted = tid == 0;
  std::vector<Stack> all;
  std::istringstream lines(output);
  for (std::string line, last; std::getline(lines, line); last = line) {
    if (line.starts_with("goroutine ") && line.ends_with("]:")) {
      all.push_back({"goroutine " + os::text_between(line, 9, " "),
                     os::text_between(line, line.find('['), ",]")});
    } else if (line.starts_with("   java.lang.Thread.State: ") && last.starts_with('"')) {
      const std::string id = os::text_between(last, last.rfind(" nid=") + 4, " ");
      is_wanted = tid == 0 || std::strtol(id.c_str(), nullptr, 0) == tid;
      all.push_back(
          {"Java's thread " + os::text_between(last, 0, "\""), line.substr(line.find(':') + 2)});
    } else if (!is_wanted || all.empty() || !line.starts_with('\t')) {
      continue;
    } else if (line.starts_with("\tat ")) {
      const std::string where = os::text_between(line, line.find('('), ")");
      all.back().frames.push_back({.function = os::text_between(line, 3, "("),
                                   .line = where.substr(where.find('/') + 1),
                                   .is_library = where.starts_with("java.")});
    } else if (line.find(".go:") != line.npos && last.ends_with(')') &&
               !last.starts_with("runtime.")) {
      all.back().frames.push_back(
          {.function = last.substr(0, last.rfind('(')),
           .line = os::text_between(line, line.find_last_of("/\t"), " "),
           .is_library = os::is_of_go_itself(last) || last.starts_with("panic(")});
    }
  }
  std::erase_if(all, [](const Stack& one) { return one.frames.empty(); });
  return all;
}

}  // namespace tally::sim
