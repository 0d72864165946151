// wait_bench: sends INCR and WAIT to a Redis server on this computer, which redis-benchmark cannot.
// An increment counts when one replica has it, which with the master is a majority of three.
// Prints the result as a JSON object.
//
//     wait_bench PORT CONNECTIONS SECONDS KEY
#include <fmt/format.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

#include "core/check.h"

namespace {

using Clock = std::chrono::steady_clock;

struct Caller {
  Clock::time_point sent_at;
  std::string replies;
};

int connect_to(int port) {
  const sockaddr_in address{.sin_family = AF_INET,
                            .sin_port = htons(static_cast<uint16_t>(port)),
                            .sin_addr = {htonl(INADDR_LOOPBACK)},
                            .sin_zero = {}};
  const int fd = socket(AF_INET, SOCK_STREAM, 0);
  CHECK(connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0);
  return fd;
}

}  // namespace

int main(int argc, char** argv) {
  const std::vector<std::string> words(argv, argv + argc);
  if (words.size() != 5) {
    fmt::print(stderr, "usage: wait_bench PORT CONNECTIONS SECONDS KEY\n");
    return 2;
  }
  const std::string request = fmt::format("INCR {}\r\nWAIT 1 0\r\n", words[4]);
  std::vector<Caller> callers(std::stoul(words[2]));
  std::vector<pollfd> sockets;
  while (sockets.size() < callers.size()) {
    sockets.push_back({connect_to(std::stoi(words[1])), POLLIN, 0});
  }
  const auto begin = [&](size_t i) {
    callers[i] = {Clock::now(), {}};
    CHECK(write(sockets[i].fd, request.data(), request.size()) == std::ssize(request));
  };
  const Clock::time_point began = Clock::now();
  const Clock::time_point until = began + std::chrono::seconds(std::stoi(words[3]));
  for (size_t i = 0; i < callers.size(); ++i) begin(i);
  std::vector<int64_t> all_us;
  for (size_t open_count = callers.size(); open_count > 0;) {
    CHECK(poll(sockets.data(), sockets.size(), 10'000) > 0, "Redis does not answer");
    for (size_t i = 0; i < callers.size(); ++i) {
      if (sockets[i].revents == 0) continue;
      char bytes[256];
      const ssize_t count = read(sockets[i].fd, bytes, sizeof(bytes));
      CHECK(count > 0, "Redis has closed the connection");
      std::string& replies = callers[i].replies.append(bytes, static_cast<size_t>(count));
      if (std::ranges::count(replies, '\n') < 2) continue;
      CHECK(std::ranges::count(replies, ':') == 2 && !replies.ends_with(":0\r\n"), "{}", replies);
      const Clock::time_point now = Clock::now();
      all_us.push_back((now - callers[i].sent_at) / std::chrono::microseconds(1));
      if (now < until) {
        begin(i);
      } else {
        sockets[i].fd = -1;
        --open_count;
      }
    }
  }
  const std::chrono::duration<double> time = Clock::now() - began;
  std::ranges::sort(all_us);
  fmt::print("{{\"ok\":{},\"ok_per_second\":{:.0f},\"p50_us\":{},\"p99_us\":{}}}\n", all_us.size(),
             static_cast<double>(all_us.size()) / time.count(), all_us[all_us.size() / 2],
             all_us[all_us.size() * 99 / 100]);
}
