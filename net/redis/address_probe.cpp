#include "net/redis/address_probe.h"

#include <fmt/format.h>

#include <algorithm>

namespace tally {
namespace {

constexpr std::string_view kFromOtherNode = "+OTHER\r\n";

}  // namespace

std::string_view AddressProbe::answer(std::string_view ping, AddressProbe* own) {
  if (own == nullptr || !own->ping_.starts_with(ping)) return kFromOtherNode;
  own->reach_ = Reach::kOwnPort;
  return "+PONG\r\n";
}

AddressProbe::AddressProbe(Platform& platform, std::string address)
    : platform_(platform),
      address_(std::move(address)),
      ping_(fmt::format("{}{:016x}\r\n", kPingHead, platform.random_word())) {
  begin();
}

void AddressProbe::begin() {
  reach_ = Reach::kNothing;
  next_at_ = platform_.now() + std::chrono::milliseconds(500);
  timer_ = platform_.call_at(platform_.now() + std::chrono::seconds(1), [this] { end(); });
  dialer_ = std::make_unique<Dialer>(platform_, [this](Dialer::Result result) {
    if (result.socket == nullptr) return end();
    reach_ = Reach::kConnection;
    socket_ = std::move(result.socket);
    socket_->send(ping_);
    socket_->watch(kReadable, *this);
  });
  const std::optional<Dialer::Result> failure = dialer_->start(address_);
  // A node without descriptors learns nothing about its address.
  if (failure) failure->lacks_resources ? rest() : end();
}

void AddressProbe::on_ready(Events /*events*/) {
  const auto [status, bytes] = socket_->receive(256);
  if (status == SocketStatus::kOk) has_met_other_node_ = bytes == kFromOtherNode;
  if (status == SocketStatus::kOk) reach_ = std::max(reach_, Reach::kAnswer);
  if (status != SocketStatus::kWouldBlock) end();
}

void AddressProbe::end() {
  usual_reach_ = std::clamp(reach_, usual_reach_, Reach::kAnswer);
  miss_count_ = reach_ < usual_reach_ ? miss_count_ + 1 : 0;
  stray_count_ = reach_ < Reach::kOwnPort ? stray_count_ + 1 : 0;
  rest();
}

void AddressProbe::rest() {
  dialer_ = nullptr;
  socket_ = nullptr;
  timer_ = platform_.call_at(next_at_, [this] { begin(); });
}

}  // namespace tally
