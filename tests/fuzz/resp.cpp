// Fuzz target for everything that a Redis client can send. `./dev fuzz resp` builds and runs it. It
// tests the parser alone, and also the whole Redis front end with a fake node behind it.
#include "net/redis/resp.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "core/check.h"
#include "net/posix/posix_platform.h"
#include "net/redis/redis_server.h"
#include "tests/fuzz/slow_inputs.h"

namespace tally {
namespace {

constexpr RespLimits kFuzzLimits{.argument_count_max = 8,
                                 .argument_bytes_max = 64,
                                 .command_bytes_max = 256,
                                 .inline_bytes_max = 64};

// Parses all complete commands in `bytes` and appends them to `seen` as text. An incomplete command
// stays in `bytes`. If there is an error, sets `failed` and stops.
void take_commands(std::string& bytes, RespProgress& progress, bool& failed, std::string& seen) {
  RespCommand command;
  while (!failed && !bytes.empty()) {
    const RespStatus status = parse_command(bytes, kFuzzLimits, command, progress);
    if (status == RespStatus::kNeedMore) {
      CHECK(progress.bytes_needed > bytes.size());
      CHECK(bytes.size() < kFuzzLimits.command_bytes_max, "{} bytes held", bytes.size());
      return;
    }
    failed = status == RespStatus::kError;
    if (failed) {
      CHECK(command.error.starts_with("Protocol error: "));
      seen.append("!").append(command.error);
      return;
    }
    CHECK(command.consumed > 0 && command.consumed <= bytes.size());
    CHECK(command.arguments.size() <= kFuzzLimits.argument_count_max);
    for (const std::string_view argument : command.arguments) put_bulk(seen, argument);
    seen.append("\n");
    bytes.erase(0, command.consumed);
  }
}

// Parses all bytes at once, and then again byte by byte. Both ways must find the same commands.
void parse_whole_and_bytewise(std::string_view bytes) {
  std::string whole(bytes);
  std::string whole_seen;
  bool whole_failed = false;
  RespProgress whole_progress;
  take_commands(whole, whole_progress, whole_failed, whole_seen);
  std::string split;
  std::string split_seen;
  bool split_failed = false;
  RespProgress split_progress;
  for (const char byte : bytes) {
    split.push_back(byte);
    take_commands(split, split_progress, split_failed, split_seen);
    if (split_failed) break;
  }
  CHECK(whole_seen == split_seen && whole_failed == split_failed);
}

// A fake node behind the Redis server. Instead of executing requests, it makes up answers from the
// fuzzer's input (`bytes`).
class FuzzOwner final : public RedisOwner {
 public:
  explicit FuzzOwner(std::string_view bytes) : bytes_(bytes) {}

  void on_redis_request(Envelope&& envelope) override { requests_.push_back(std::move(envelope)); }
  void on_redis_shared_answer(Outcome /*outcome*/) override {}
  const ReplicatedState& redis_state() const override { return state_; }
  bool redis_is_leader() const override { return bytes_.size() % 3 != 0; }
  std::string redis_leader_address() const override { return "127.0.0.1:1"; }
  const RedisMaster& redis_master() const override {
    static const RedisMaster master{NodeId(2), "127.0.0.1:1"};
    return master;
  }
  void on_status_request(net::Status& status) override { status.set_role("leader"); }
  void on_redis_event(const std::string& /*text*/) override {}

  void answer(RedisServer& server) {
    while (!requests_.empty()) {
      const Envelope request = std::move(requests_.front());
      requests_.pop_front();
      ClientResponse response;
      response.request_id = std::get<ClientRequest>(request.message).request_id;
      const uint8_t byte = static_cast<uint8_t>(bytes_[next_++ % bytes_.size()]);
      response.outcome = byte % 2 == 0 ? Outcome::kOk : static_cast<Outcome>(byte / 2 % 4);
      if (response.outcome != Outcome::kOk) {
        response.reason = static_cast<Reason>(byte % (static_cast<int>(kReasonMax) + 1));
      }
      if (std::holds_alternative<ExecuteRequest>(
              std::get<ClientRequest>(request.message).operation)) {
        append_answer({.value = byte}, response.reply);
      } else {
        response.index = LogIndex(byte % 2);
      }
      server.on_response(request.from, std::move(response));
    }
  }

 private:
  std::string_view bytes_;
  size_t next_ = 0;
  ReplicatedState state_{std::make_unique<Counters>()};
  std::deque<Envelope> requests_;
};

// Sends the bytes to a RedisServer through a socket, and then closes the connection. The bytes are
// sent in two halves, so that the server also has to handle incomplete commands.
void serve(std::string_view bytes) {
  int ends[2];
  CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
  PosixPlatform platform;
  FuzzOwner owner(bytes);
  RedisConfig config;
  config.node = NodeId(1);
  config.forward = bytes.size() % 2 == 0;
  RedisServer server(platform, config, owner);
  server.adopt(platform.adopt(ends[1]));
  Time now = monotonic_now();
  const size_t half = bytes.size() / 2;
  static_cast<void>(send(ends[0], bytes.data(), half, MSG_NOSIGNAL));
  std::vector<char> buffer(size_t{1} << 16);
  for (int turn = 0; turn < 20; ++turn) {
    if (turn == 3) {
      static_cast<void>(send(ends[0], bytes.data() + half, bytes.size() - half, MSG_NOSIGNAL));
    }
    while (platform.poll(Time::min(), Poll::kAll) && turn % 2 == 0) continue;
    now += std::chrono::milliseconds(turn > 10 ? 1000 : 5);
    server.submit(now);
    owner.answer(server);
    server.reply(now);
    static_cast<void>(recv(ends[0], buffer.data(), buffer.size(), 0));
  }
  close(ends[0]);
  platform.poll(Time::min(), Poll::kAll);
  server.reply(now);
  CHECK(server.counts().connections == 0);
}

}  // namespace
}  // namespace tally

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  tally::fuzz_with_time_limit(data, size, [](std::string_view bytes) {
    if (bytes.empty()) return;
    tally::parse_whole_and_bytewise(bytes);
    tally::serve(bytes);
  });
  return 0;
}
