#include "sim/programs/process/debugger/gdb_stub.h"

#include <sys/socket.h>

#include "core/integers.h"
#include "core/text.h"
#include "sim/page/page.h"
#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/tracer/address_space.h"
#include "sim/world/trace_line.h"

namespace tally::sim::os {
namespace {

std::string in_hex(std::string_view bytes) {
  std::string text;
  for (const char byte : bytes) text += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return text;
}

// The field with this position, of those that commas separate. 0 if it is no number, as "-1".
uint64_t hex_field(std::string_view text, int position = 0) {
  for (; position > 0; --position) text = bytes_from(text, text.find(',') + 1);
  return leading_integer<uint64_t>(text, 16).value_or(0);
}

// gdb shows no reason for an error, so we print it.
std::string refusal(std::string_view why) {
  fmt::print(stderr, "tallysim: {}\n", why);
  return "E01";
}

// In gdb's order for x86-64 Linux without AVX.
std::string register_bytes(const Tracee& task) {
  const Registers& r = task.registers;
  const auto f = number_at<user_fpregs_struct>(task.vector_state(), 0);
  std::string bytes(
      bytes_of(std::array{r.rax, r.rbx, r.rcx, r.rdx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8, r.r9, r.r10,
                          r.r11, r.r12, r.r13, r.r14, r.r15, r.rip}));
  for (const uint64_t one : {r.eflags, r.cs, r.ss, r.ds, r.es, r.fs, r.gs})
    bytes += bytes_of(one).substr(0, 4);
  for (size_t i = 0; i < 8; ++i) bytes += bytes_of(f.st_space).substr(16 * i, 10);
  bytes += bytes_of(std::array<uint32_t, 8>{f.cwd, f.swd});
  bytes.append(bytes_of(f.xmm_space)).append(bytes_of(f.mxcsr));
  return bytes.append(bytes_of(std::array{r.orig_rax, r.fs_base, r.gs_base}));
}

}  // namespace

// ---- Packets

// Without a buffer, because the next packet may be for another process.
std::optional<std::string> GdbStub::receive() const {
  std::string text;
  for (char byte = 0; text.size() < 4 || text[text.size() - 3] != '#';) {
    if (recv(socket_.get(), &byte, 1, 0) != 1) return std::nullopt;
    if (!text.empty() || byte == '$') text += byte;
  }
  if (!journey_.skips_acks) ::send(socket_.get(), "+", 1, MSG_NOSIGNAL);
  return text.substr(1, text.size() - 4);
}

void GdbStub::send(std::string_view packet) const {
  std::string text;
  for (const char byte : packet) {
    const bool is_special = byte == '$' || byte == '#' || byte == '}' || byte == '*';
    text += is_special ? std::string{'}', static_cast<char>(byte ^ 0x20)} : std::string{byte};
  }
  uint8_t sum = 0;
  for (const char byte : text) sum += static_cast<uint8_t>(byte);
  text = fmt::format("${}#{:02x}", text, sum);
  ::send(socket_.get(), text.data(), text.size(), MSG_NOSIGNAL);
}

void GdbStub::say(const std::string& line) const { send("O" + in_hex(line + "\n")); }

bool GdbStub::is_interrupted() const {
  char byte = 0;
  const ssize_t count =
      recv(socket_.get(), &byte, 1, MSG_DONTWAIT | (journey_.awaits_halt ? 0 : MSG_PEEK));
  return count == 0 || byte == '\3';
}

// ---- A halt

Resumption GdbStub::serve(const Kernel& kernel, const Thread& thread, VirtualTime now) {
  kernel_ = &kernel;
  thread_ = &thread;
  now_ = now;
  journey_.chosen_tid = thread.tid;
  if (std::exchange(journey_.awaits_halt, true)) send(halt_packet());
  while (const std::optional<std::string> packet = receive()) {
    if (const std::optional<Resumption> resumption = resumption_in(*packet)) return *resumption;
    send(answer(*packet));
  }
  return {Resumption::kQuit};
}

std::optional<Resumption> GdbStub::resumption_in(std::string_view packet) const {
  if (packet == "bc") return Resumption{Resumption::kContinueBack};
  if (packet == "bs")
    return Resumption{Resumption::kStepBack,
                      journey_.resumed_tid != 0 ? journey_.resumed_tid : thread_->tid};
  if (!packet.starts_with("vCont;c") && !packet.starts_with("vCont;s")) return std::nullopt;
  const auto tid = static_cast<int>(hex_field(bytes_from(packet, 8)));
  return Resumption{packet[6] == 's' ? Resumption::kStep : Resumption::kContinue,
                    tid != 0 ? tid : thread_->tid, tid != 0 && packet.rfind(';') == 5};
}

std::string GdbStub::halt_packet() const {
  constexpr int kBusErrorInGdb = 10;
  const Halt& halt = journey_.halt;
  const std::string reasons[] = {"", "swbreak:;", fmt::format("watch:{:x};", halt.address),
                                 "replaylog:begin;", "replaylog:end;"};
  return fmt::format("T{:02x}thread:{:x};{}", halt.signal == SIGBUS ? kBusErrorInGdb : halt.signal,
                     thread_->tid, reasons[halt.kind]);
}

const Thread* GdbStub::thread_numbered(int tid) const {
  const Thread* found = tid == 0 ? thread_ : kernel_->find_thread(tid);
  return found != nullptr && found->process == thread_->process ? found : nullptr;
}

std::string GdbStub::answer(std::string_view packet) {
  const std::string_view rest = bytes_from(packet, 1);
  if (packet == "vCont?") return "vCont;c;C;s;S";
  if (packet.starts_with("vCont;")) {
    refusal("a signal of your own would change the run, so it is refused");
    journey_.halt = {.signal = 0};
    return halt_packet();
  }
  journey_.skips_acks |= packet == "QStartNoAckMode";
  if (packet == "QStartNoAckMode" || packet == "D" || packet.starts_with("vKill")) return "OK";
  switch (number_at<char>(packet, 0)) {
    case '?': return halt_packet();
    case 'q': return answer_query(packet);
    case 'm': return read_memory(hex_field(rest), hex_field(rest, 1));
    case 'T': return thread_numbered(static_cast<int>(hex_field(rest))) != nullptr ? "OK" : "E01";
    case 'H':
      (rest.starts_with('g') ? journey_.chosen_tid : journey_.resumed_tid) =
          static_cast<int>(hex_field(bytes_from(rest, 1)));
      return "OK";
    case 'g': {
      const Thread* chosen = thread_numbered(journey_.chosen_tid);
      return chosen != nullptr ? in_hex(register_bytes(*chosen->task)) : "E01";
    }
    case 'z':
    case 'Z': return change_trap(packet);
    case 'G':
    case 'M':
    case 'P':
      return refusal("a write to memory or to a register would change the run, so it is refused");
    default: return {};
  }
}

std::string GdbStub::answer_query(std::string_view packet) const {
  const auto piece_of = [&](std::string_view whole) {
    const std::string_view range = packet.substr(packet.rfind(':') + 1);
    const std::string piece(bytes_from(whole, hex_field(range)).substr(0, hex_field(range, 1) / 2));
    return (hex_field(range) + piece.size() < whole.size() ? "m" : "l") + piece;
  };
  if (packet.starts_with("qSupported")) {
    return "PacketSize=8000;QStartNoAckMode+;swbreak+;ReverseContinue+;ReverseStep+;"
           "qXfer:auxv:read+;qXfer:threads:read+;qXfer:libraries-svr4:read+";
  }
  if (packet.starts_with("qXfer:auxv")) return piece_of(thread_->process->auxiliary_vector);
  if (packet.starts_with("qXfer:threads")) return piece_of(threads_xml());
  if (packet.starts_with("qXfer:libraries-svr4")) return piece_of(libraries_xml());
  if (packet == "qC") return fmt::format("QC{:x}", thread_->tid);
  if (!packet.starts_with("qRcmd,")) return {};
  say(packet.substr(6) == in_hex("time") ? ms_text(now_.time_since_epoch().count()) + " ms"
                                         : "the only such command is `monitor time`");
  return "OK";
}

std::string GdbStub::read_memory(uint64_t address, uint64_t count) const {
  try {
    return in_hex(thread_->task->space().breakpoints.read(
        *thread_->task, address, std::min(count, kPageBytes - address % kPageBytes)));
  } catch (const Errno&) {
    return "E01";
  }
}

std::string GdbStub::change_trap(std::string_view packet) {
  const uint64_t type = hex_field(packet.substr(1));
  uint64_t address = hex_field(packet, 1);
  const uint64_t end = address + hex_field(packet, 2);
  if (type != 0 && type != 2 && type != 4) return {};
  std::vector<Trap> parts;
  if (type == 0) {
    parts = {{Trap::kCode, address,
              thread_->task->space().breakpoints.code_at(*thread_->task, address)}};
  }
  for (uint64_t length = 8; type != 0 && address < end && parts.size() < kDebugRegisterCount;
       length = 8) {
    while (address % length != 0 || address + length > end) length /= 2;
    parts.push_back({type == 2 ? Trap::kWrite : Trap::kAccess,
                     std::exchange(address, address + length), length});
  }
  std::vector traps(journey_.traps.all().begin(), journey_.traps.all().end());
  for (const Trap& part : parts) {
    const auto known = std::ranges::find_if(traps, [&](const Trap& one) {
      return one == part || (one.kind == Trap::kCode && type == 0 && one.address == part.address);
    });
    if (packet[0] == 'Z') {
      traps.push_back(part);
    } else if (known != traps.end()) {
      traps.erase(known);
    }
  }
  if (packet[0] == 'Z' && type == 0 && address - kRuntimeAddress >= kPageBytes) {
    const std::vector<Module> modules = modules_of(*kernel_, *thread_->task);
    const Module* module = module_at(modules, address);
    if (module == nullptr)
      return refusal("a breakpoint must be in a program or library that is loaded");
    const std::vector<uint64_t> starts =
        module->binary->instructions_around(address - module->bias);
    if (!starts.empty() && std::ranges::count(starts, address - module->bias) == 0)
      return refusal("a breakpoint within an instruction would change the run, so it is refused");
  } else if (packet[0] == 'Z' && type != 0) {
    if ((address | end) > (uint64_t{1} << 47) - kPageBytes) return "E01";
    // One register stays free for the way to a position.
    const auto count = static_cast<size_t>(std::ranges::count_if(traps, &Trap::is_watch));
    if (count + kernel_->options.yield_points.size() >= kDebugRegisterCount)
      return refusal("only three words of 8 bytes can be watched, less one for each of yields_at");
  }
  journey_.traps.assign(traps);
  return "OK";
}

std::string GdbStub::threads_xml() const {
  std::string xml;
  for (const auto& one : kernel_->threads()) {
    if (!one->task || one->process != thread_->process) continue;
    xml += fmt::format(R"(<thread id="{:x}" name="{}">{}</thread>)", one->tid,
                       escaped(printable(one->name)), state_text(*one));
  }
  return "<threads>" + xml + "</threads>";
}

// The loader's own list has the paths that the machine has shown.
std::string GdbStub::libraries_xml() const {
  std::string xml;
  const std::vector<Module> modules = modules_of(*kernel_, *thread_->task);
  for (const Module& one : modules) {
    if (&one == module_at(modules, thread_->process->entry_address)) continue;
    xml += fmt::format(R"(<library name="{}" lm="{:#x}" l_addr="{:#x}" l_ld="{:#x}" lmid="0"/>)",
                       escaped(real_path_of(*one.binary, folder_)), one.begin, one.bias,
                       one.bias + one.binary->section(".dynamic").address);
  }
  return R"(<library-list-svr4 version="1.0">)" + xml + "</library-list-svr4>";
}

}  // namespace tally::sim::os
