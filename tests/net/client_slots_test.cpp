// Tests ClientSlots. This class limits how many clients can be connected to a port at the same
// time, and gives each client address a fair share of the connections.
#include "net/tcp/client_slots.h"

#include <gtest/gtest.h>

#include <map>
#include <optional>

namespace tally {
namespace {

// A fixture that lets clients connect and disconnect. A client is identified by a number, which the
// test can choose freely.
class ClientSlotsTest : public testing::Test {
 protected:
  // Connects `client` from the address `origin`. If all slots are taken, another client may be
  // disconnected to make room. Returns false if no room can be made.
  bool connect_client(uint64_t client, uint64_t origin) {
    const ClientSlots::Room room = slots_.find_room(Origin(origin));
    if (!room.found) return false;
    displaced_ = room.displaced;
    if (displaced_) disconnect_client(*displaced_);
    slots_.enter(client, Origin(origin), clients_[client]);
    return true;
  }
  void disconnect_client(uint64_t client) {
    slots_.leave(clients_.at(client));
    clients_.erase(client);
  }

  ClientSlots slots_{4, 0};
  std::map<uint64_t, ClientSlots::Slot> clients_;
  // The client that was disconnected to make room when the newest client connected. Empty if there
  // was a free slot.
  std::optional<uint64_t> displaced_;
};

TEST_F(ClientSlotsTest, OneAddressMayUseAllSlots) {
  for (const uint64_t client : {1u, 2u, 3u, 4u}) EXPECT_TRUE(connect_client(client, 7));
  EXPECT_FALSE(connect_client(5, 7));
  disconnect_client(2);
  EXPECT_TRUE(connect_client(5, 7));
}

TEST_F(ClientSlotsTest, ANewAddressTakesASlotFromTheAddressWithTheMost) {
  for (const uint64_t client : {1u, 2u, 3u, 4u}) connect_client(client, 7);
  slots_.touch(clients_.at(1));
  // All four connection slots are taken by clients from one IP address (7). A client from another
  // address (8) must still get in, by taking over one of these slots.
  EXPECT_TRUE(connect_client(5, 8));
  EXPECT_EQ(displaced_, 2u) << "the client that has been silent for longest";
  EXPECT_TRUE(connect_client(6, 9));
  EXPECT_EQ(displaced_, 3u);
  // The server is full: address 7 has two connections, and address 8 has one. Now another client
  // connects from address 8. It is refused, because taking a slot from address 7 would only reverse
  // the imbalance.
  EXPECT_FALSE(connect_client(7, 8));
  // Address 7 already has the most slots.
  EXPECT_FALSE(connect_client(7, 7));
  // Client 7 connects from an IP address that has no connection yet. The server is full, so it must
  // drop someone. It drops client 4, whose address has the most connections.
  EXPECT_TRUE(connect_client(7, 10));
  EXPECT_EQ(displaced_, 4u);
  EXPECT_FALSE(connect_client(8, 11)) << "each of the four addresses has one slot";
}

TEST_F(ClientSlotsTest, ThePerAddressLimitIsEnforced) {
  ClientSlots slots(10, 2);
  ClientSlots::Slot a;
  ClientSlots::Slot b;
  slots.enter(1, Origin(7), a);
  EXPECT_TRUE(slots.find_room(Origin(7)).found);
  slots.enter(2, Origin(7), b);
  EXPECT_FALSE(slots.find_room(Origin(7)).found);
  EXPECT_TRUE(slots.find_room(Origin(8)).found);
  slots.leave(a);
  slots.leave(a);
  EXPECT_EQ(slots.count(), 1u);
  EXPECT_TRUE(slots.find_room(Origin(7)).found);
}

}  // namespace
}  // namespace tally
