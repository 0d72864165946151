// etcd_bench: sends requests to an etcd node through its gRPC API. `./dev bench` uses it to compare
// the performance of Tally with that of etcd.
//
// The program always keeps the same number of put requests in flight: whenever one is answered, it
// sends the next one. All requests write the same key, just as the benchmark of Tally increments a
// single counter. At the end, the program reads the version of the key, which shows whether etcd
// has executed all puts. It prints the result as a JSON object on stdout.
#include <fmt/format.h>
#include <grpcpp/grpcpp.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <string>
#include <vector>

#include "net/posix/loop.h"
#include "tools/bench/etcd_kv.grpc.pb.h"

namespace tally::tools {
namespace {

constexpr int kExitEnvironment = 3;

struct Options {
  std::string address;
  uint64_t connections = 1;
  uint64_t outstanding = 1;  // put requests in flight at the same time, over all connections
  uint64_t seconds = 2;
  std::string key = "hits";
};

// The data of one put request in flight. When the request has been answered, this object is used
// for the next request.
struct Slot {
  etcdserverpb::KV::Stub* stub = nullptr;
  std::unique_ptr<grpc::ClientContext> context;
  std::unique_ptr<grpc::ClientAsyncResponseReader<etcdserverpb::PutResponse>> reader;
  etcdserverpb::PutResponse response;
  grpc::Status status;
  Time began_at;
};

class EtcdBench {
 public:
  explicit EtcdBench(const Options& options) : options_(options) {
    for (uint64_t i = 0; i < options_.connections; ++i) {
      grpc::ChannelArguments arguments;
      // Give each channel its own connection. By default, gRPC shares one among all channels.
      arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
      channels_.push_back(grpc::CreateCustomChannel(options_.address,
                                                    grpc::InsecureChannelCredentials(), arguments));
      stubs_.push_back(etcdserverpb::KV::NewStub(channels_.back()));
    }
    request_.set_key(options_.key);
    request_.set_value("12345678");  // the same size as a counter's value in Tally
  }

  int run();

 private:
  // Asks etcd for the version of the key, which is the number of puts that have written it. If the
  // node does not answer, prints an error and returns -1.
  int64_t read_key_version();
  void send_put(Slot& slot);
  int report(int64_t put_count, double elapsed_s);

  const Options& options_;
  std::vector<std::shared_ptr<grpc::Channel>> channels_;
  std::vector<std::unique_ptr<etcdserverpb::KV::Stub>> stubs_;
  etcdserverpb::PutRequest request_;
  grpc::CompletionQueue queue_;
  std::vector<double> latencies_us_;
};

int64_t EtcdBench::read_key_version() {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(10));
  etcdserverpb::RangeRequest request;
  etcdserverpb::RangeResponse response;
  request.set_key(options_.key);
  const grpc::Status status = stubs_.front()->Range(&context, request, &response);
  if (!status.ok()) {
    fmt::print(stderr, "etcd_bench: {} does not answer a read: {}\n", options_.address,
               status.error_message());
    return -1;
  }
  return response.kvs_size() == 0 ? 0 : response.kvs(0).version();
}

void EtcdBench::send_put(Slot& slot) {
  slot.context = std::make_unique<grpc::ClientContext>();
  slot.began_at = monotonic_now();
  slot.reader = slot.stub->AsyncPut(slot.context.get(), request_, &queue_);
  slot.reader->Finish(&slot.response, &slot.status, &slot);
}

int EtcdBench::run() {
  for (const auto& channel : channels_) {
    if (!channel->WaitForConnected(std::chrono::system_clock::now() + std::chrono::seconds(10))) {
      fmt::print(stderr, "etcd_bench: cannot reach {}\n", options_.address);
      return kExitEnvironment;
    }
  }
  const int64_t version_before = read_key_version();
  if (version_before < 0) return kExitEnvironment;

  std::vector<Slot> slots(options_.outstanding);
  const Time began_at = monotonic_now();
  const Time ends_at = began_at + std::chrono::seconds(options_.seconds);
  for (size_t i = 0; i < slots.size(); ++i) {
    slots[i].stub = stubs_[i % stubs_.size()].get();
    send_put(slots[i]);
  }
  Time now = began_at;
  // The error message of the first put that has failed, or empty. After an error, the loop sends no
  // new puts, but still waits for the answers to those in flight.
  std::string error;
  void* tag = nullptr;
  bool event_ok = false;
  for (size_t in_flight_count = slots.size();
       in_flight_count > 0 && queue_.Next(&tag, &event_ok);) {
    Slot& slot = *static_cast<Slot*>(tag);
    now = monotonic_now();
    if (slot.status.ok()) {
      latencies_us_.push_back(
          std::chrono::duration<double, std::micro>(now - slot.began_at).count());
    } else if (error.empty()) {
      error = slot.status.error_message();
    }
    if (now < ends_at && error.empty()) {
      send_put(slot);
    } else {
      --in_flight_count;
    }
  }
  if (!error.empty()) {
    fmt::print(stderr, "etcd_bench: a put failed: {}\n", error);
    return kExitEnvironment;
  }
  const int64_t version_after = read_key_version();
  if (version_after < 0) return kExitEnvironment;
  return report(version_after - version_before,
                std::chrono::duration<double>(now - began_at).count());
}

int EtcdBench::report(int64_t put_count, double elapsed_s) {
  if (put_count != static_cast<int64_t>(latencies_us_.size())) {
    fmt::print(stderr, "etcd_bench: {} puts were answered, but the key's version rose by {}\n",
               latencies_us_.size(), put_count);
    return 1;
  }
  std::sort(latencies_us_.begin(), latencies_us_.end());
  const auto at = [&](double quantile) {
    return latencies_us_[static_cast<size_t>(quantile *
                                             static_cast<double>(latencies_us_.size() - 1))];
  };
  fmt::print("{{\"ok\":{},\"ok_per_second\":{:.0f},\"p50_us\":{:.1f},\"p99_us\":{:.1f}}}\n",
             put_count, static_cast<double>(put_count) / elapsed_s, at(0.5), at(0.99));
  return 0;
}

int run(int argc, char** argv) {
  Options options;
  CLI::App app{"etcd_bench: puts to one etcd node, for ./dev bench", "etcd_bench"};
  app.add_option("address", options.address, "The node's HOST:PORT for clients")->required();
  app.add_option("--connections", options.connections, "How many")->check(CLI::Range(1, 1000));
  app.add_option("--outstanding", options.outstanding, "Puts in flight, over all connections")
      ->check(CLI::Range(1, 10'000));
  app.add_option("--seconds", options.seconds, "How long")->check(CLI::Range(1, 3600));
  app.add_option("--key", options.key, "The key that is put");
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  }
  return EtcdBench(options).run();
}

}  // namespace
}  // namespace tally::tools

int main(int argc, char** argv) { return tally::tools::run(argc, argv); }
