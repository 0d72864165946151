// libraftsim is like tallysim, but the simulated computers run Debian's libraft instead of Tally.
// libraft is the Raft library of dqlite and LXD. `./dev foreign` builds and runs this program, and
// scenarios/libraft/README.md describes the bugs that it has found.
#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <memory_resource>

#include "core/check.h"
#include "sim/api/simulate.h"
#include "tools/libraft/messages.h"
#include "tools/libraft/node.h"

namespace tally::libraft {
namespace {

// Provides all memory that the library uses during one run. There are two reasons for this class:
// - A crashed node cannot free its memory. This class frees everything at the end of the run.
// - The library writes some uninitialised bytes into its log entries. This class fills new memory
//   with zeros, so that the same seed always gives the same run.
class Heap {
 public:
  Heap() {
    heap_.data = &pool_;
    heap_.malloc = allocate;
    heap_.free = release;
    heap_.calloc = [](void* pool, size_t count, size_t size) {
      return allocate(pool, count * size);
    };
    heap_.realloc = [](void* pool, void* old, size_t size) {
      void* memory = allocate(pool, size);
      if (old != nullptr) std::memcpy(memory, old, std::min(size, header_of(old)->size));
      release(pool, old);
      return memory;
    };
  }
  // Lets the library use this heap from now on.
  void install() { raft_heap_set(&heap_); }

 private:
  using Pool = std::pmr::unsynchronized_pool_resource;
  // Stored in front of each block of memory that libraft allocates, so that release() knows the
  // block's size and can detect a double free.
  struct alignas(std::max_align_t) Header {
    size_t size = 0;
    bool is_in_use = true;
  };

  static Header* header_of(void* memory) { return static_cast<Header*>(memory) - 1; }
  static void* allocate(void* pool, size_t size) {
    Header* header = new (static_cast<Pool*>(pool)->allocate(sizeof(Header) + size)) Header{size};
    return std::memset(static_cast<void*>(header + 1), 0, size);
  }
  static void release(void* pool, void* memory) {
    if (memory == nullptr) return;
    Header* header = header_of(memory);
    CHECK(header->is_in_use, "the library frees the same memory twice");
    header->is_in_use = false;
    static_cast<Pool*>(pool)->deallocate(header, sizeof(Header) + header->size);
  }

  Pool pool_;
  raft_heap heap_ = {};
};

// With LIBRAFT_MAP in the environment, the nodes are a key-value store.
bool is_map() { return std::getenv("LIBRAFT_MAP") != nullptr; }

class Libraft final : public sim::System {
 public:
  std::unique_ptr<sim::SystemNode> start_node(sim::NodeEnv& env) override {
    heap_.install();
    return libraft::start_node(env, is_map());
  }

  bool survives(sim::FaultKind kind) const override {
    return kind == sim::TRANSFER || kind == sim::CHANGE_MEMBERS || kind == sim::SYNC_FAILS ||
           System::survives(kind);
  }

  bool names_messages_like_tally() const override { return true; }

  void adjust(sim::Params& params) const override {
    // Make the simulated network behave like TCP, which libraft normally uses. A broken connection
    // can lose messages, but they are never duplicated or reordered.
    params.mutable_network()->set_fifo(true);
    params.mutable_network()->set_duplicate_ppm(0);
    params.mutable_network()->set_replay_ppm(0);
  }

 private:
  Heap heap_;
};

}  // namespace
}  // namespace tally::libraft

int main(int argc, char** argv) {
  const auto make = [] { return std::make_unique<tally::libraft::Libraft>(); };
  if (tally::libraft::is_map()) return tally::simulate(argc, argv, make, tally::sim::kv_workload());
  return tally::simulate(argc, argv, make);
}
