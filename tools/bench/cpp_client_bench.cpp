// Sends each line of the standard input as a command, with the C++ client.
//
//     cpp_client_bench PEERS GROUP
#include <iostream>
#include <string>

#include "net/api/client.h"

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  tally::BlockingClient client({.peers = argv[1], .group = argv[2]});
  for (std::string line; std::getline(std::cin, line);) {
    const tally::ClientResult result = client.execute(line);
    if (result.outcome == tally::Outcome::kOk) continue;
    std::cerr << result.error << '\n';
    return 1;
  }
  return 0;
}
