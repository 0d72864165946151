// tallyd: one node of a cluster that stores counters, labelled records, or both.
// `tallyd --help` lists all flags, and docs/counter/operations.md shows how to start a cluster.
#include "core/counter/counters.h"
#include "net/api/serve.h"

int main(int argc, char** argv) { return tally::serve(argc, argv, tally::Counters()); }
