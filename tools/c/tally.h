// The C interface of Tally. It lets you write a state machine in any language that can call C, and
// run it in a real server or in the simulator. examples/locks/locks.py is an example in Python.
//
// Link the shared library libtally.so. In C++, use net/api/serve.h and sim/api/simulate.h instead.
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// An output buffer. Your functions write their results into it with tally_append(). It is empty
// when your function is called.
typedef struct tally_bytes tally_bytes;
// Appends a copy of `size` bytes at `data`.
void tally_append(tally_bytes* bytes, const char* data, size_t size);

// The functions of a state machine. They must be deterministic: the same calls must give the same
// answers on all nodes. So they must not use clocks, random numbers or the order of a hash table.
// The whole state should be small, up to a few megabytes.
typedef struct tally_machine {
  // A plural noun that says what the state machine stores, such as "locks". Never change it: a node
  // refuses data directories and peers that have another name.
  const char* name;
  // Allocates the data of a new state machine, and returns a pointer to it. The other functions get
  // this pointer as their argument `state`.
  void* (*create)(void);
  void (*destroy)(void* state);
  // Validates a command. If it is invalid, appends a message to `error` that says what is wrong.
  // The result must depend only on the command. `apply` gets only commands that have passed this
  // check.
  void (*check)(const char* command, size_t size, tally_bytes* error);
  // Executes a command, and appends the answer to `reply`. Returns 1 on success, or 0 if the
  // command was refused and has changed nothing.
  //
  // `log_time_ns` is the leader's timestamp for the command, in nanoseconds. It never decreases.
  int (*apply)(void* state, uint64_t log_time_ns, const char* command, size_t size,
               tally_bytes* reply);
  // Answers a query, and returns 1. If the query is not valid, appends an error message to `reply`
  // instead, and returns 0.
  int (*read)(void* state, const char* query, size_t size, tally_bytes* reply);
  // Serializes the whole state into `saved`. Equal states must give equal bytes. Write at least one
  // byte, because Tally takes empty output to mean the initial state and does not call `load`.
  void (*save)(void* state, tally_bytes* saved);
  // Restores `state` from the bytes that `save` has written. `state` is a new state from `create`.
  // If the bytes are invalid, appends a message to `error` that says what is wrong.
  void (*load)(void* state, const char* saved, size_t size, tally_bytes* error);
} tally_machine;

// Creates the commands and queries that the simulated clients send.
typedef struct tally_workload {
  // The simulated clients call these functions to get their next command or query. Each function
  // makes up a valid one from the number `random`, and appends it to its second argument. The same
  // number must always give the same bytes.
  void (*command)(uint64_t random, tally_bytes* command);
  void (*query)(uint64_t random, tally_bytes* query);
  // To find bugs in your state machine, you can write a second, simpler version independently. The
  // simulator then checks that both versions give the same replies. Only the functions
  // `create`, `destroy`, `apply` and `read` of this version are called. NULL if you have none.
  const tally_machine* model;
} tally_workload;

// Runs a node that replicates this state machine, just like the program `tallyd`. Call it from
// main() with the command line. Returns the exit code.
int tally_serve(int argc, char** argv, const tally_machine* machine);

// Searches for bugs by running your state machine in simulated clusters. Call it from main(), and
// return its result as the exit code.
int tally_simulate(int argc, char** argv, const tally_machine* machine,
                   const tally_workload* workload);
// Lets tally_simulate() simulate whole servers too, and not only nodes. Call it first. The seed or
// the option --level then chooses between the two.
void tally_enable_server_level(void);

// A client that waits for each answer. net/api/client.h explains the options and the results. Only
// the thread that has opened a client may use and close it.
typedef struct tally_client tally_client;
// NULL or 0 stands for the default. Only `peers` is required.
typedef struct tally_client_options {
  const char* peers;
  const char* identity;  // the word that `tallyctl identity` prints
  const char* cluster;
  const char* group;
  const char* tls;
  uint32_t timeout_ms;
} tally_client_options;
// The numbers are the exit codes of tallyctl.
enum { TALLY_OK = 0, TALLY_NOT_APPLIED = 3, TALLY_UNKNOWN = 4, TALLY_REJECTED = 5 };
// The pointers are valid until the next call with the same client.
typedef struct tally_result {
  int outcome;
  const char* reply;
  size_t reply_size;
  uint64_t index;
  const char* error;
} tally_result;

// Does not connect yet. If the options are wrong, every request fails with an error that says so.
tally_client* tally_client_open(const tally_client_options* options);
tally_result tally_client_execute(tally_client* client, const char* command, size_t size);
tally_result tally_client_query(tally_client* client, const char* query, size_t size);
void tally_client_close(tally_client* client);

#ifdef __cplusplus
}
#endif
