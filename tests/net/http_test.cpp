// Tests the HTTP server of a node.
#include "net/http/http.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/posix/posix_platform.h"

namespace tally {
namespace {

// While an object of this class exists, this process cannot open any more files or sockets.
class ScopedFdExhaustion {
 public:
  ScopedFdExhaustion() {
    getrlimit(RLIMIT_NOFILE, &before_);
    const int lowest = open("/dev/null", O_RDONLY | O_CLOEXEC);
    close(lowest);
    rlimit limit = before_;
    limit.rlim_cur = static_cast<rlim_t>(lowest);
    setrlimit(RLIMIT_NOFILE, &limit);
  }
  ~ScopedFdExhaustion() { setrlimit(RLIMIT_NOFILE, &before_); }

 private:
  rlimit before_{};
};

// Returns an address on which no program listens.
std::string free_address() {
  std::string error;
  const int fd = listen_on("127.0.0.1:0", error);
  std::string address = local_address(fd);
  close(fd);
  return address;
}

// Runs an HTTP server that echoes requests: each answer contains the request's method, path, query
// string and body.
class HttpServerTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(server_.start(ListenAddress::numeric(address_)), ""); }
  void TearDown() override {
    for (const int client : clients_) close(client);
  }

  int connect() {
    std::string error;
    clients_.push_back(connect_to(address_, error));
    EXPECT_GE(clients_.back(), 0) << error;
    return clients_.back();
  }
  // Sends `question`, and returns everything that the server answers until the answer ends with
  // `end`, or until the server closes the connection.
  std::string ask(int client, const std::string& question, std::string_view end) {
    EXPECT_EQ(send(client, question.data(), question.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(question.size()));
    std::string answer;
    const Time until = monotonic_now() + std::chrono::seconds(10);
    while (!(answer.ends_with(end) && !end.empty()) && monotonic_now() < until) {
      platform_.poll(monotonic_now() + std::chrono::milliseconds(1), Poll::kAll);
      char buffer[1000];
      const ssize_t bytes = recv(client, buffer, sizeof(buffer), 0);
      if (bytes == 0) return answer + "closed";
      if (bytes > 0) answer.append(buffer, static_cast<size_t>(bytes));
    }
    return answer;
  }

  PosixPlatform platform_;
  // The clients that are still waiting for an answer.
  std::vector<uint64_t> waiting_;
  HttpServer server_{platform_, HttpConfig{.connection_count_max = 2},
                     [this](uint64_t client, const HttpRequest& request) {
                       // Leave requests for the path "/later" unanswered, so that a test can choose
                       // when to answer them.
                       if (request.path == "/later") return waiting_.push_back(client);
                       server_.answer(client, 200, "text/plain",
                                      fmt::format("{} {} {} {}\n", request.method, request.path,
                                                  request.query, request.body));
                     }};

 private:
  const std::string address_ = free_address();
  std::vector<int> clients_;
};

TEST_F(HttpServerTest, DoesNotSpinWhenOutOfFileDescriptors) {
#ifdef TALLY_SANITIZED
  GTEST_SKIP() << "UndefinedBehaviorSanitizer needs a file descriptor to look at an object's type";
#endif
  const int client = connect();
  {
    const ScopedFdExhaustion none;
    const Time until = monotonic_now() + std::chrono::milliseconds(50);
    int turn_count = 0;
    while (monotonic_now() < until) {
      platform_.poll(until, Poll::kAll);
      ++turn_count;
    }
    EXPECT_LT(turn_count, 10) << "the loop must not wake up again and again";
  }
  const std::string answer = ask(client, "GET /hello?a=b HTTP/1.1\r\n\r\n", "\n");
  EXPECT_TRUE(answer.ends_with("\r\n\r\nGET /hello a=b \n")) << answer;
}

TEST_F(HttpServerTest, AnswersSeveralRequestsOnOneConnection) {
  const int client = connect();
  // The second request arrives together with the first one, but is not complete.
  std::string answer = ask(
      client, "GET /1 HTTP/1.1\r\n\r\nPUT /2 HTTP/1.1\r\nHost: x\r\ncontent-length:  5\r\n\r\nab",
      "GET /1  \n");
  EXPECT_TRUE(answer.starts_with("HTTP/1.1 200 OK\r\n")) << answer;
  answer = ask(client, "cdeHEAD /3 HTTP/1.1\r\n\r\n", "\r\n\r\n");
  EXPECT_NE(answer.find("\r\n\r\nPUT /2  abcde\n"), std::string::npos) << answer;
  EXPECT_NE(answer.find("Content-Length: 10\r\n\r\n"), std::string::npos) << answer;
  answer = ask(client, "GET /4 HTTP/1.1\r\nConnection: Close\r\n\r\n", "");
  EXPECT_TRUE(answer.ends_with("GET /4  \nclosed")) << answer;
}

TEST_F(HttpServerTest, ALateAnswerToAnEvictedClientIsDropped) {
  const int client = connect();
  const std::string question = "GET /later HTTP/1.1\r\n\r\n";
  for (const int each : {client, connect()}) {
    ASSERT_EQ(send(each, question.data(), question.size(), 0), ssize_t(question.size()));
  }
  const Time until = monotonic_now() + std::chrono::seconds(10);
  while (waiting_.size() < 2 && monotonic_now() < until) platform_.poll(until, Poll::kAll);
  ASSERT_EQ(waiting_.size(), 2u);
  // The server allows only two connections. To make room for this third one, it closes the
  // connection that has been silent for longest.
  EXPECT_TRUE(ask(connect(), "GET / HTTP/1.0\r\n\r\n", "").ends_with("closed"));
  for (const uint64_t each : waiting_) server_.answer(each, 200, "text/plain", "done");
  EXPECT_EQ(ask(client, "", "done"), "closed");
}

TEST_F(HttpServerTest, RefusesBadRequests) {
  const std::vector<std::pair<std::string, int>> requests = {
      {"hello\r\n\r\n", 400},
      {"GET /\r\n\r\n", 400},
      {"PUT / HTTP/1.1\r\nContent-Length: 5x\r\n\r\n", 400},
      {"PUT / HTTP/1.1\r\nContent-Length: -1\r\n\r\n", 400},
      {"PUT / HTTP/1.1\r\nContent-Length : 5\r\n\r\n", 400},
      {"PUT / HTTP/1.1\r\nContent-Length: 5\r\nContent-Length: 0\r\n\r\n", 400},
      {"PUT / HTTP/1.1\r\nContent-Length: 100000\r\n\r\n", 413},
      {"PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n", 411},
      {"GET /" + std::string(9000, 'x'), 431},
  };
  for (const auto& [request, code] : requests) {
    const std::string answer = ask(connect(), request, "");
    EXPECT_TRUE(answer.starts_with(fmt::format("HTTP/1.1 {} ", code))) << request << answer;
    EXPECT_TRUE(answer.ends_with("closed")) << answer;
  }
}

}  // namespace
}  // namespace tally
