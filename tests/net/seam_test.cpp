// Tests the implementations of the interfaces in core/env.h: the disks, the real clock, the real
// network and the event loop. The simulated and the real disk must pass the same tests.
#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "core/check.h"
#include "net/identity/node_file.h"
#include "net/posix/loop.h"
#include "net/posix/loop_threads.h"
#include "net/posix/posix_disk.h"
#include "net/posix/posix_platform.h"
#include "net/tcp/transport.h"
#include "storage/wal.h"
#include "tests/net/test_node_file.h"
#include "tests/storage/disk_world.h"

namespace {
// If this is not 0, sync_file_range() fails with this error in the whole process.
std::atomic<int> writeback_error = 0;
}  // namespace

// Replaces the C library's function sync_file_range(), so that a test can make it fail. This works
// because the linker prefers a function of the program to a function of the library.
extern "C" int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags) {
  if (writeback_error == 0) {
    return static_cast<int>(syscall(SYS_sync_file_range, fd, offset, count, flags));
  }
  errno = writeback_error;
  return -1;
}

namespace tally {
namespace {

using sim::DiskWorld;
using testing::ElementsAre;
using testing::IsEmpty;

// ---- the same tests for the simulated disk and the real disk

// The tests below must pass on both the simulated disk and the real disk. This interface hides
// which of the two they are using.
class World {
 public:
  virtual ~World() = default;
  virtual Disk& disk() = 0;
  // Waits until all disk calls are complete.
  virtual void run() = 0;
};

class SimWorld final : public World {
 public:
  Disk& disk() override { return world_.disk; }
  void run() override { world_.run(); }

 private:
  DiskWorld world_{1};
};

class TemporaryDirectory {
 public:
  TemporaryDirectory() {
    std::string pattern = std::filesystem::temp_directory_path() / "tally-test-XXXXXX";
    CHECK(mkdtemp(pattern.data()) != nullptr);
    path_ = pattern;
  }
  ~TemporaryDirectory() { std::filesystem::remove_all(path_); }
  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

class PosixWorld final : public World {
 public:
  PosixWorld() {
    std::string error;
    disk_ = PosixDisk::open(loop_, directory_.path() + "/data", error);
    CHECK(disk_ != nullptr, "{}", error);
  }
  Disk& disk() override { return *disk_; }
  void run() override {
    while (disk_->unfinished_count() > 0) {
      if (!disk_->deliver()) loop_.turn(kNever);
    }
  }

 private:
  TemporaryDirectory directory_;
  Loop loop_;
  std::unique_ptr<PosixDisk> disk_;
};

// A test environment with a real disk. It performs short disk syncs on the main event loop instead
// of a worker thread, just as the server does.
class LoopSyncWorld final : public World {
 public:
  LoopSyncWorld() {
    std::string error;
    disk_ = PosixDisk::open(loop_, directory_.path() + "/data", error);
    CHECK(disk_ != nullptr, "{}", error);
    // We want to test short syncs on the event loop's thread. hold_short_operations() keeps them
    // from going to a worker thread.
    disk_->hold_short_operations();
  }
  Disk& disk() override { return *disk_; }
  void run() override {
    // LoopThreads switches to a backup thread if the event loop is stuck for this long. 10 seconds
    // is long enough to prevent that in these tests.
    LoopThreads threads(std::chrono::seconds(10));
    disk_->set_threads(threads);
    threads.run([&] {
      while (disk_->held() != DataDirectory::Held::kNothing) {
        while (!threads.may_block()) std::this_thread::yield();
        EXPECT_TRUE(disk_->run_held());
      }
      if (disk_->unfinished_count() > 0) loop_.turn(kNever);
      return disk_->unfinished_count() > 0;
    });
  }

 private:
  TemporaryDirectory directory_;
  Loop loop_;
  std::unique_ptr<PosixDisk> disk_;
};

template <class AnyWorld>
class DiskConformance : public testing::Test, public DiskClient {
 protected:
  void SetUp() override { disk().set_client(this); }
  void on_disk_done(DiskToken token, DiskStatus status) override {
    EXPECT_FALSE(calling_) << "a callback inside the call that asked for it";
    done_.push_back({token, status});
  }

  Disk& disk() { return world_.disk(); }
  // Makes one disk call, waits until it is complete, and returns its status.
  template <class Call>
  DiskStatus result(Call&& call) {
    calling_ = true;
    call(++token_);
    calling_ = false;
    done_.clear();
    world_.run();
    EXPECT_EQ(done_.size(), 1u);
    if (done_.size() != 1) return DiskStatus::kIoError;
    EXPECT_EQ(done_[0].first, token_);
    return done_[0].second;
  }
  DiskStatus create(std::string_view file) {
    return result([&](DiskToken token) { disk().create(file, token); });
  }
  DiskStatus write(std::string_view file, uint64_t offset, std::string_view bytes) {
    return result([&](DiskToken token) {
      disk().write(file, offset, std::as_bytes(std::span(bytes.data(), bytes.size())), token);
    });
  }
  std::string content(std::string_view file) {
    std::string bytes;
    EXPECT_EQ(disk().read(file, 0, 1 << 20, bytes), DiskStatus::kOk);
    return bytes;
  }

  AnyWorld world_;
  bool calling_ = false;
  DiskToken token_ = 0;
  std::vector<std::pair<DiskToken, DiskStatus>> done_;
};

using Worlds = testing::Types<SimWorld, PosixWorld, LoopSyncWorld>;
TYPED_TEST_SUITE(DiskConformance, Worlds);

TYPED_TEST(DiskConformance, AFileIsCreatedWrittenReadAndMeasured) {
  EXPECT_EQ(this->create("a"), DiskStatus::kOk);
  EXPECT_EQ(this->disk().size("a"), 0u);
  EXPECT_EQ(this->write("a", 0, "hello"), DiskStatus::kOk);
  EXPECT_EQ(this->write("a", 3, "p!"), DiskStatus::kOk);
  EXPECT_EQ(this->content("a"), "help!");
  EXPECT_EQ(this->disk().size("a"), 5u);
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().sync("a", token); }), DiskStatus::kOk);
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().sync_directory(token); }),
            DiskStatus::kOk);
  EXPECT_THAT(this->disk().list(), ElementsAre("a"));
}

TYPED_TEST(DiskConformance, AHoleReadsAsZeros) {
  this->create("a");
  this->write("a", 1000, "x");
  EXPECT_EQ(this->content("a"), std::string(1000, '\0') + "x");
}

TYPED_TEST(DiskConformance, ReadsStopAtTheEndOfTheFile) {
  this->create("a");
  this->write("a", 0, "hello");
  std::string bytes = "old";
  EXPECT_EQ(this->disk().read("a", 3, 100, bytes), DiskStatus::kOk);
  EXPECT_EQ(bytes, "lo");
  EXPECT_EQ(this->disk().read("a", 5, 100, bytes), DiskStatus::kOk);
  EXPECT_EQ(bytes, "");
  EXPECT_EQ(
      this->result([&](DiskToken token) { this->disk().start_read("a", 1, 3, &bytes, token); }),
      DiskStatus::kOk);
  EXPECT_EQ(bytes, "ell");
}

TYPED_TEST(DiskConformance, MissingFilesAndDuplicateNamesGiveErrors) {
  std::string bytes;
  EXPECT_EQ(this->disk().read("a", 0, 1, bytes), DiskStatus::kNotFound);
  EXPECT_EQ(this->disk().size("a"), std::nullopt);
  EXPECT_EQ(this->create("a"), DiskStatus::kOk);
  EXPECT_EQ(this->create("a"), DiskStatus::kExists);
  EXPECT_EQ(this->write("b", 0, "x"), DiskStatus::kNotFound);
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().sync("b", token); }),
            DiskStatus::kNotFound);
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().remove("b", token); }),
            DiskStatus::kNotFound);
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().rename("b", "c", token); }),
            DiskStatus::kNotFound);
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().truncate("b", 0, token); }),
            DiskStatus::kNotFound);
  EXPECT_EQ(
      this->result([&](DiskToken token) { this->disk().start_read("b", 0, 1, &bytes, token); }),
      DiskStatus::kNotFound);
}

TYPED_TEST(DiskConformance, RenameReplacesAndKeepsTheContent) {
  this->create("a");
  this->write("a", 0, "new");
  this->create("b");
  this->write("b", 0, "old");
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().rename("a", "b", token); }),
            DiskStatus::kOk);
  EXPECT_THAT(this->disk().list(), ElementsAre("b"));
  EXPECT_EQ(this->content("b"), "new");
  EXPECT_EQ(this->write("b", 3, "er"), DiskStatus::kOk);
  EXPECT_EQ(this->content("b"), "newer");
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().remove("b", token); }),
            DiskStatus::kOk);
  EXPECT_THAT(this->disk().list(), IsEmpty());
}

TYPED_TEST(DiskConformance, TruncateCutsAndExtends) {
  this->create("a");
  this->write("a", 0, "hello");
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().truncate("a", 2, token); }),
            DiskStatus::kOk);
  EXPECT_EQ(this->content("a"), "he");
  EXPECT_EQ(this->result([&](DiskToken token) { this->disk().truncate("a", 4, token); }),
            DiskStatus::kOk);
  EXPECT_EQ(this->content("a"), std::string("he\0\0", 4));
}

// The writes have very different sizes, and all calls are made before the first one is complete.
// Nevertheless, they must take effect and complete in the order of the calls.
TYPED_TEST(DiskConformance, CallsOnOneFileTakeEffectAndCompleteInOrder) {
  this->create("a");
  this->done_.clear();
  std::vector<std::string> writes;
  for (size_t i = 0; i < 30; ++i) {
    writes.push_back(std::string(i % 3 == 0 ? 400'000 : 10, static_cast<char>('a' + i)));
  }
  std::vector<DiskToken> wanted;
  for (size_t i = 0; i < writes.size(); ++i) {
    this->disk().write("a", 0, std::as_bytes(std::span(writes[i])), 100 + i);
    wanted.push_back(100 + i);
    if (i % 5 == 0) {
      this->disk().sync("a", 200 + i);
      wanted.push_back(200 + i);
    }
  }
  this->world_.run();
  std::vector<DiskToken> tokens;
  for (const auto& [token, status] : this->done_) {
    EXPECT_EQ(status, DiskStatus::kOk);
    tokens.push_back(token);
  }
  EXPECT_EQ(tokens, wanted);
  EXPECT_EQ(this->content("a").substr(0, 11), writes[29] + writes[27][0]);
}

TYPED_TEST(DiskConformance, LockingTheSameDiskTwiceSucceeds) {
  EXPECT_TRUE(this->disk().lock());
  EXPECT_TRUE(this->disk().lock());
}

TYPED_TEST(DiskConformance, ANewDiskReportsFreeSpace) {
  EXPECT_GT(this->disk().free_bytes(), 1'000'000u);
}

// Records the results that the write-ahead log (class Wal) reports through its callbacks, so that
// the test below can check them.
class Recorder final : public StorageClient {
 public:
  void on_storage_done(bool durable, const std::string& error) override {
    EXPECT_TRUE(durable) << error;
    ++done_count;
  }
  void on_snapshot_written(bool ok, const std::string& error) override {
    EXPECT_TRUE(ok) << error;
    ++snapshot_count;
  }
  void on_snapshot_read(const SnapshotId&, uint64_t, std::string data) override { piece = data; }

  size_t done_count = 0;
  size_t snapshot_count = 0;
  std::string piece;
};

TYPED_TEST(DiskConformance, TheWriteAheadLogRecoversItsEntriesAfterReopening) {
  const Identity identity{1, 2, NodeId(3), 4};
  std::vector<Entry> entries;
  Recorder client;
  for (uint64_t life = 0; life < 3; ++life) {
    Wal wal(this->disk(), {.segment_bytes = 8192, .batch_bytes_max = 4096});
    const Recovered recovered = wal.recover(identity, &client);
    ASSERT_NE(recovered.outcome, Recovered::Outcome::kDamaged) << recovered.message;
    EXPECT_EQ(recovered.entries, entries);
    for (uint64_t i = 0; i < 40; ++i) {
      Entry entry;
      entry.index = LogIndex(entries.size() + 1);
      entry.term = Term(life + 1);
      entry.log_time = LogTime(entries.size());
      entry.type = EntryType::kCommand;
      entry.data = Bytes(std::string(50 + i * 7, 'x'));
      entries.push_back(entry);
      const size_t before = client.done_count;
      wal.write({HardState{Term(life + 1), NodeId(1)}, {entry}});
      this->world_.run();
      ASSERT_EQ(client.done_count, before + 1);
    }
    this->disk().set_client(nullptr);
  }
}

// ---- tests that use only the real disk, event loop and clock, and not the simulated ones

// After a large write, PosixDisk asks the kernel to start sending the data to the device. If the
// kernel reports an error, the write must fail.
TEST(PosixDisk, AWriteFailsIfWritebackReportsAnError) {
  struct Client final : DiskClient {
    void on_disk_done(DiskToken, DiskStatus status) override { last = status; }
    DiskStatus last = DiskStatus::kOk;
  };
  const TemporaryDirectory directory;
  Loop loop;
  std::string error;
  const auto disk = PosixDisk::open(loop, directory.path() + "/data", error);
  ASSERT_NE(disk, nullptr) << error;
  Client client;
  disk->set_client(&client);
  const auto finish = [&] {
    while (disk->unfinished_count() > 0) {
      if (!disk->deliver()) loop.turn(kNever);
    }
    return client.last;
  };
  const auto write = [&](size_t bytes) {
    const std::string data(bytes, 'x');
    disk->write("a", 0, std::as_bytes(std::span(data.data(), data.size())), 1);
    return finish();
  };
  disk->create("a", 1);
  ASSERT_EQ(finish(), DiskStatus::kOk);
  EXPECT_EQ(write(200'000), DiskStatus::kOk);
  writeback_error = EIO;
  // The kernel reports this disk error during the large write, and will not repeat it at the next
  // sync. So the write itself must fail.
  EXPECT_EQ(write(200'000), DiskStatus::kIoError);
  // A small write succeeds even on a failing device, because it stays in the kernel's cache until
  // the next sync.
  EXPECT_EQ(write(100), DiskStatus::kOk) << "is left to the sync";
  writeback_error = ENOSPC;
  EXPECT_EQ(write(200'000), DiskStatus::kNoSpace);
  for (const int refusal : {ENOSYS, EPERM}) {
    writeback_error = refusal;
    EXPECT_EQ(write(200'000), DiskStatus::kOk);
  }
  writeback_error = 0;
}

// A sync on the event loop's thread blocks the loop. So PosixDisk must allow it only for small
// writes, when the disk is otherwise idle.
TEST(PosixDisk, OnlySmallSyncsOnAnIdleDiskAreHeldForTheEventLoop) {
  const TemporaryDirectory directory;
  Loop loop;
  std::string error;
  const auto disk = PosixDisk::open(loop, directory.path() + "/data", error);
  ASSERT_NE(disk, nullptr) << error;
  const auto finish = [&] {
    while (disk->unfinished_count() > 0) {
      if (!disk->deliver()) loop.turn(kNever);
    }
  };
  const auto write = [&](std::string_view file, size_t bytes) {
    const std::string data(bytes, 'x');
    disk->write(file, 0, std::as_bytes(std::span(data.data(), data.size())), 1);
    disk->release_held();
    finish();
  };
  disk->create("a", 1);
  disk->create("b", 1);
  finish();
  write("a", 100);
  disk->sync("a", 1);
  EXPECT_FALSE(disk->held() == DataDirectory::Held::kSync) << "nobody asked for it";
  finish();

  // So far, syncs have started immediately. Now turn on hold_short_operations(), and write and sync
  // again. This sync must wait until we call release_held().
  disk->hold_short_operations();
  write("a", 100);
  disk->sync("a", 1);
  EXPECT_TRUE(disk->held() == DataDirectory::Held::kSync)
      << "the second one of a, and little in between";
  EXPECT_FALSE(disk->deliver());
  disk->release_held();
  EXPECT_FALSE(disk->held() == DataDirectory::Held::kSync);
  finish();

  for (int i = 0; i < 3; ++i) write("a", 30'000);
  disk->sync("a", 1);
  EXPECT_FALSE(disk->held() == DataDirectory::Held::kSync) << "90 kB since the last one";
  finish();

  write("a", 400'000);  // so large that a worker thread makes the write
  disk->sync("a", 1);
  EXPECT_FALSE(disk->held() == DataDirectory::Held::kSync) << "400 kB since the last one";
  finish();

  write("b", 100);
  disk->sync("b", 1);
  EXPECT_FALSE(disk->held() == DataDirectory::Held::kSync) << "nothing known of b";
  disk->sync("a", 1);
  EXPECT_FALSE(disk->held() == DataDirectory::Held::kSync) << "b's is under way";
  finish();
  EXPECT_EQ(disk->sync_count(), 6U);
}

struct EventCounter final : Watcher {
  void on_ready(uint32_t) override { ++count; }
  int count = 0;
};

TEST(Loop, HasPendingEventsDoesNotConsumeAnEdgeTriggeredEvent) {
  Loop loop;
  int ends[2];
  ASSERT_EQ(pipe(ends), 0);
  EventCounter counter;
  loop.watch(ends[0], EPOLLIN | EPOLLET, counter);
  ASSERT_EQ(write(ends[1], "x", 1), 1);
  EXPECT_TRUE(loop.has_pending_events());
  EXPECT_TRUE(loop.turn(Time::min()));
  EXPECT_EQ(counter.count, 1);
  close(ends[0]);
  close(ends[1]);
}

TEST(Loop, AnOuterLoopAlsoHandlesEventsOfItsNestedLoop) {
  Loop outer;
  Loop inner;
  outer.nest(inner);
  int ends[2][2];
  EventCounter counters[2];
  for (auto& pair : ends) ASSERT_EQ(pipe(pair), 0);
  outer.watch(ends[0][0], EPOLLIN, counters[0]);
  inner.watch(ends[1][0], EPOLLIN, counters[1]);
  EXPECT_FALSE(outer.has_pending_events());
  EXPECT_FALSE(outer.turn(Time::min()));
  ASSERT_EQ(write(ends[0][1], "x", 1), 1);
  EXPECT_TRUE(outer.has_pending_events());
  EXPECT_FALSE(inner.has_pending_events());
  EXPECT_FALSE(inner.turn(Time::min()));
  ASSERT_EQ(write(ends[1][1], "x", 1), 1);
  EXPECT_TRUE(inner.turn(Time::min()));
  EXPECT_EQ(counters[0].count, 0);
  EXPECT_EQ(counters[1].count, 1);
  EXPECT_TRUE(outer.turn(Time::min()));
  EXPECT_EQ(counters[0].count, 1);
  EXPECT_EQ(counters[1].count, 2);
  for (auto& pair : ends) {
    close(pair[0]);
    close(pair[1]);
  }
}

TEST(RealClock, TheLoopSleepsUntilItsDeadline) {
  Loop loop;
  const Time begin = monotonic_now();
  EXPECT_FALSE(loop.turn(begin + std::chrono::milliseconds(20)));
  const Duration waited = monotonic_now() - begin;
  EXPECT_GE(waited, std::chrono::milliseconds(20));
  EXPECT_LT(waited, std::chrono::seconds(5));
  EXPECT_FALSE(loop.turn(begin));  // the deadline has passed, so this returns at once
}

// ---- tests that use the real network to connect two nodes on this computer

class Owner final : public TransportOwner {
 public:
  void on_envelope(Envelope&& envelope) override { received.push_back(std::move(envelope)); }
  void on_status_request(net::Status&) override {}
  std::string on_snapshot_command() override { return {}; }
  std::string on_transfer_command(NodeId) override { return {}; }
  std::string on_members_command(const net::MembersCommand&) override { return {}; }
  net::BackupPart on_backup_request(Endpoint, const net::BackupRequest&) override { return {}; }
  void on_peer_reached(NodeId) override {}
  void on_progress(NodeId, const net::LogProgress&) override {}
  void on_peer_gone(NodeId) override {}
  void on_refused(Objection said) override {
    if (said.refusal == net::REFUSAL_OTHER_DIRECTORY) wiped = said.text;
  }
  void on_transport_event(const std::string& text) override { events.push_back(text); }

  std::vector<Envelope> received;
  std::vector<std::string> events;
  std::string wiped;
};

struct RealNode {
  RealNode(PosixPlatform& platform, uint64_t id, const std::vector<PeerAddress>& members,
           uint64_t directory_id)
      : file(platform) {
    CHECK(file.open(directory.path()).empty());
    TransportConfig config;
    config.identity = {name_id("tally"), name_id("counter"), NodeId(id), directory_id};
    config.members = members;
    PortConfig port_config;
    port_config.node = NodeId(id);
    port_config.listen = ListenAddress::numeric(members[id - 1].address);
    port = std::make_unique<Port>(
        platform, port_config, [this](const std::string& text) { owner.on_transport_event(text); });
    file.create(config.identity, "tally", "counter", {1, 2});
    CHECK(file.wait_until_stored().empty());
    transport = std::make_unique<Transport>(*port, config, file, owner);
    error = port->start();
  }

  TemporaryDirectory directory;
  TestNodeFile file;
  Owner owner;
  std::unique_ptr<Port> port;
  std::unique_ptr<Transport> transport;
  std::string error;
};

class RealNetwork : public testing::Test {
 protected:
  RealNetwork() {
    for (uint64_t id = 1; id <= 2; ++id) {
      std::string error;
      const int fd = listen_on("127.0.0.1:0", error);
      members_.push_back({NodeId(id), local_address(fd)});
      close(fd);
    }
  }
  template <class Done>
  bool run_until(std::vector<RealNode*> nodes, Done&& done) {
    const Time until = monotonic_now() + std::chrono::seconds(10);
    while (!done() && monotonic_now() < until) {
      for (RealNode* node : nodes) {
        node->transport->on_time(monotonic_now());
        node->port->flush();
      }
      platform_.poll(monotonic_now() + std::chrono::milliseconds(5), Poll::kAll);
    }
    return done();
  }
  static bool is_connected(const RealNode& node) {
    net::Status status;
    node.transport->add_status(status);
    return status.peers(0).connected() && node.file.is_stored();
  }
  static Envelope heartbeat(uint64_t from, uint64_t to, uint64_t round) {
    AppendRequest append;
    append.term = Term(1);
    append.round = round;
    return {Endpoint(from), Endpoint(to), append};
  }

  PosixPlatform platform_;
  std::vector<PeerAddress> members_;
};

TEST_F(RealNetwork, MessagesArriveInOrderOnALink) {
  RealNode a(platform_, 1, members_, 11);
  RealNode b(platform_, 2, members_, 12);
  ASSERT_EQ(a.error + b.error, "");
  ASSERT_TRUE(run_until({&a, &b}, [&] { return is_connected(a) && is_connected(b); }));
  for (uint64_t round = 1; round <= 100; ++round) a.transport->send(heartbeat(1, 2, round));
  EXPECT_TRUE(b.owner.received.empty());  // send() never delivers messages by itself
  ASSERT_TRUE(run_until({&a, &b}, [&] { return b.owner.received.size() == 100; }));
  for (uint64_t i = 0; i < 100; ++i) {
    EXPECT_EQ(b.owner.received[i].from, Endpoint(1));
    EXPECT_EQ(std::get<AppendRequest>(b.owner.received[i].message).round, i + 1);
  }
}

TEST_F(RealNetwork, AMessageToADisconnectedPeerIsDropped) {
  RealNode a(platform_, 1, members_, 11);
  a.transport->send(heartbeat(1, 2, 1));
  net::Status status;
  a.transport->add_status(status);
  EXPECT_EQ(status.peers(0).dropped_messages(), 1u);
  EXPECT_FALSE(status.peers(0).connected());
}

TEST_F(RealNetwork, APeerThatRestartsIsFoundAgain) {
  RealNode a(platform_, 1, members_, 11);
  for (int life = 0; life < 3; ++life) {
    RealNode b(platform_, 2, members_, 12);
    ASSERT_TRUE(run_until({&a, &b}, [&] { return is_connected(a) && is_connected(b); }));
    a.transport->send(heartbeat(1, 2, 7));
    ASSERT_TRUE(run_until({&a, &b}, [&] { return !b.owner.received.empty(); }));
  }
}

TEST_F(RealNetwork, APeerThatReturnsWithANewDataDirectoryIsRefused) {
  RealNode a(platform_, 1, members_, 11);
  {
    RealNode b(platform_, 2, members_, 12);
    ASSERT_TRUE(run_until({&a, &b}, [&] { return is_connected(a) && is_connected(b); }));
  }
  RealNode wiped(platform_, 2, members_, 13);
  ASSERT_TRUE(run_until({&a, &wiped}, [&] { return !wiped.owner.wiped.empty(); }));
  EXPECT_THAT(wiped.owner.wiped, testing::HasSubstr("wiped"));
  EXPECT_FALSE(is_connected(a));
  EXPECT_EQ(a.file.peer_directory_id(NodeId(2)), 12u);
}

// A program that connects to a node, introduces itself with a Hello message, and stores the answer.
class Caller final : public ConnectionOwner {
 public:
  Caller(PosixPlatform& platform, const std::string& address, net::Hello hello)
      : hello_(std::move(hello)), connection_(platform, *this, {}, 0) {
    EXPECT_EQ(connection_.connect(address), "");
  }
  void on_connected(Connection& connection) override {
    net::NetMessage message;
    *message.mutable_hello() = hello_;
    connection.queue(message);
    connection.flush();
  }
  void on_frame(Connection&, Envelope&) override {}
  void on_net_message(Connection&, const net::NetMessage& message) override {
    answer = message.hello_reply();
  }
  void on_broken(Connection&, const std::string&) override {}

  std::optional<net::HelloReply> answer;

 private:
  const net::Hello hello_;
  Connection connection_;
};

// A node must not reveal its cluster's name or its data directory's id to strangers, because they
// could use the id to impersonate the node.
TEST_F(RealNetwork, StrangersLearnNeitherClusterNameNorDirectoryId) {
  RealNode a(platform_, 1, members_, 11);
  {
    RealNode b(platform_, 2, members_, 12);
    ASSERT_TRUE(run_until({&a, &b}, [&] { return is_connected(a) && is_connected(b); }));
  }
  const auto answer_to = [&](const net::Hello& hello) {
    Caller caller(platform_, members_[0].address, hello);
    EXPECT_TRUE(run_until({&a}, [&] { return caller.answer.has_value(); }));
    return caller.answer.value_or(net::HelloReply());
  };
  net::Hello hello;
  hello.set_wire_version(kWireVersion);
  hello.set_cluster_id(name_id("other"));
  EXPECT_EQ(answer_to(hello).ShortDebugString(), "refusal: REFUSAL_CLUSTER");
  EXPECT_THAT(a.owner.events.back(), testing::HasSubstr("this node belongs to cluster 'tally'"))
      << "its own log";
  hello.set_cluster_id(name_id("tally"));
  hello.set_group_id(name_id("counter"));
  EXPECT_EQ(answer_to(hello).ShortDebugString(),
            fmt::format("node_id: 1 wire_version: {} neighbours {{ id: 2 addresses: \"{}\" }}",
                        kWireVersion, members_[1].address))
      << "a client";
  hello.set_wanted_node_id(7);
  EXPECT_EQ(answer_to(hello).ShortDebugString(), "refusal: REFUSAL_WRONG_NODE");
  hello.set_wanted_node_id(1);
  hello.set_node_id(2);
  hello.add_voters(1);
  EXPECT_EQ(answer_to(hello).ShortDebugString(), "refusal: REFUSAL_OTHER_VOTERS");
  hello.add_voters(2);
  hello.set_directory_id(13);
  EXPECT_EQ(answer_to(hello).ShortDebugString(), "refusal: REFUSAL_OTHER_DIRECTORY");
}

// ---- frames, in which the network layer sends messages

TEST(NetFrame, RoundTripsAndDetectsEverySingleBitFlip) {
  net::NetMessage message;
  message.mutable_hello()->set_cluster("a cluster");
  message.mutable_hello()->set_node_id(7);
  std::string bytes;
  encode_net_frame(message, bytes);
  net::NetMessage read;
  size_t consumed = 0;
  std::string error;
  ASSERT_EQ(decode_net_frame(bytes + "more", read, consumed, error), FrameStatus::kOk);
  EXPECT_EQ(consumed, bytes.size());
  EXPECT_EQ(read.hello().cluster(), "a cluster");
  for (size_t i = 0; i < bytes.size(); ++i) {
    EXPECT_EQ(decode_net_frame(bytes.substr(0, i), read, consumed, error), FrameStatus::kNeedMore);
    for (int bit = 0; bit < 8; ++bit) {
      std::string changed = bytes;
      changed[i] = static_cast<char>(changed[i] ^ (1 << bit));
      EXPECT_NE(decode_net_frame(changed, read, consumed, error), FrameStatus::kOk) << i;
    }
  }
}

TEST(NetAddress, IsReadOrRefusedWithAReason) {
  std::string host;
  std::string port;
  EXPECT_EQ(parse_address("127.0.0.1:8081", host, port), "");
  EXPECT_EQ(host + " " + port, "127.0.0.1 8081");
  EXPECT_EQ(parse_address("[::1]:1", host, port), "");
  EXPECT_EQ(host, "::1");
  for (const char* bad : {"", "host", ":1", "host:", "host:x", "host:65536", "::1:5", "host:-1"}) {
    EXPECT_THAT(parse_address(bad, host, port), testing::HasSubstr("HOST:PORT")) << bad;
  }
}

}  // namespace
}  // namespace tally
