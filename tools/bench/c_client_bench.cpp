// Sends each line of the standard input as a command, with the C client.
//
//     c_client_bench PEERS GROUP
#include <iostream>
#include <string>

#include "tools/c/tally.h"

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  tally_client_options options{};
  options.peers = argv[1];
  options.group = argv[2];
  tally_client* client = tally_client_open(&options);
  tally_result result{};
  for (std::string line; result.outcome == TALLY_OK && std::getline(std::cin, line);)
    result = tally_client_execute(client, line.data(), line.size());
  if (result.outcome != TALLY_OK) std::cerr << result.error << '\n';
  tally_client_close(client);
  return result.outcome;
}
