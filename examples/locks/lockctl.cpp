// lockctl: takes a lock for a minute. For example: lockctl 1=127.0.0.1:8081 door ann
#include <tally/client.h>

#include <iostream>

int main(int argc, char** argv) {
  if (argc != 4) {
    std::cerr << "usage: lockctl PEERS LOCK OWNER\n";
    return 2;
  }
  const std::string lock = argv[2];
  const std::string owner = argv[3];

  tally::BlockingClient client({.peers = argv[1]});
  const tally::ClientResult result = client.execute("take " + lock + " " + owner + " 60000");
  if (result.outcome == tally::Outcome::kOk) {
    std::cout << "taken at log index " << result.index.value() << "\n";
  } else if (result.outcome == tally::Outcome::kRejected) {
    std::cout << "the lock belongs to " << result.reply << "\n";
  } else if (result.outcome == tally::Outcome::kUnknown) {
    std::cerr << "you may have the lock, or not: " << result.error << "\n";
  } else {
    std::cerr << result.error << "\n";
  }
  return result.outcome == tally::Outcome::kOk ? 0 : 1;
}
