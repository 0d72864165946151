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

  // Sends a request that the server does not answer by itself, and waits until it has arrived.
  void ask_for_later(int client) {
    const size_t count = waiting_.size();
    const std::string question = "GET /later HTTP/1.1\r\nHost: x\r\n\r\n";
    ASSERT_EQ(send(client, question.data(), question.size(), 0), ssize_t(question.size()));
    const Time until = monotonic_now() + std::chrono::seconds(10);
    while (waiting_.size() == count && monotonic_now() < until) platform_.poll(until, Poll::kAll);
    ASSERT_GT(waiting_.size(), count);
  }

  PosixPlatform platform_;
  // The clients that are still waiting for an answer.
  std::vector<uint64_t> waiting_;
  HttpServer server_{
      platform_, HttpConfig{.connection_count_max = 2},
      [this](uint64_t client, const HttpRequest& request) {
        // Leave requests for the path "/later" unanswered, so that a test can choose
        // when to answer them.
        if (request.path == "/later") return waiting_.push_back(client);
        server_.answer(client, {.body = fmt::format("{} {} {} {}\n", request.method, request.path,
                                                    request.query, request.body)});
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
  const std::string answer = ask(client, "GET /hello?a=b HTTP/1.1\r\nHost: x\r\n\r\n", "\n");
  EXPECT_TRUE(answer.ends_with("\r\n\r\nGET /hello a=b \n")) << answer;
}

TEST_F(HttpServerTest, AnswersSeveralRequestsOnOneConnection) {
  const int client = connect();
  // The second request arrives together with the first one, but is not complete.
  std::string answer = ask(client,
                           "GET /1 HTTP/1.1\r\nHost: x\r\n\r\nPUT /2 HTTP/1.1\r\nHost: "
                           "x\r\ncontent-length:  5\r\n\r\nab",
                           "GET /1  \n");
  EXPECT_TRUE(answer.starts_with("HTTP/1.1 200 OK\r\n")) << answer;
  answer = ask(client, "cdeHEAD /3 HTTP/1.1\r\nHost: x\r\n\r\n", "\r\n\r\n");
  EXPECT_NE(answer.find("\r\n\r\nPUT /2  abcde\n"), std::string::npos) << answer;
  EXPECT_NE(answer.find("Content-Length: 10\r\n\r\n"), std::string::npos) << answer;
  answer = ask(client, "GET /4 HTTP/1.1\r\nHost: x\r\nConnection: Close\r\n\r\n", "");
  EXPECT_TRUE(answer.ends_with("GET /4  \nclosed")) << answer;
}

TEST_F(HttpServerTest, ANewClientNeverCostsAnotherItsAnswer) {
  // The server allows only two connections.
  const int first = connect();
  ask_for_later(first);
  const int idle = connect();
  ask_for_later(connect());
  EXPECT_EQ(ask(idle, "", ""), "closed");
  EXPECT_TRUE(ask(connect(), "", "").starts_with("HTTP/1.1 503 "));
  server_.answer(waiting_[0], {.body = "done"});
  EXPECT_TRUE(ask(first, "", "done").ends_with("done"));
}

TEST_F(HttpServerTest, TellsAWaitingClientToSendItsBody) {
  const int client = connect();
  EXPECT_EQ(ask(client,
                "PUT / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n"
                "Transfer-Encoding: chunked\r\n\r\n",
                "\r\n\r\n"),
            "HTTP/1.1 100 Continue\r\n\r\n");
  EXPECT_TRUE(ask(client, "2\r\nab\r\n0\r\n\r\n", "ab\n").ends_with("PUT /  ab\n"));
}

TEST_F(HttpServerTest, AClientThatKeepsSendingStillGetsItsError) {
  const int client = connect();
  const std::string body(20'000, 'x');
  const std::string answer =
      ask(client, "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n" + body, "");
  EXPECT_TRUE(answer.starts_with("HTTP/1.1 413 ")) << answer;
  EXPECT_TRUE(answer.ends_with("{\"error\":\"the body is longer than 65536 bytes\"}closed"));
  EXPECT_EQ(ask(client, body, ""), "closed") << "the connection was not reset";
}

TEST_F(HttpServerTest, AStoppingServerAnswersWhatItHasBegun) {
  const int idle = connect();
  const int busy = connect();
  ask_for_later(busy);
  server_.stop();
  EXPECT_EQ(ask(idle, "", ""), "closed");
  EXPECT_TRUE(server_.has_connections());
  server_.answer(waiting_[0], {.body = "done"});
  const std::string answer = ask(busy, "", "");
  EXPECT_NE(answer.find("Connection: close\r\n"), std::string::npos) << answer;
  EXPECT_TRUE(answer.ends_with("doneclosed")) << answer;
}

}  // namespace
}  // namespace tally
