#!/bin/bash
# Shows the bug of lost-signal.txtpb without the simulator, and exits with 1. 2: it cannot tell.
# Needs kvrocks, strace, redis-cli, and the port 16666 of 127.0.0.1.
set -u
cd "$(mktemp -d)" || exit 2
trap 'rm -rf "$PWD"' EXIT

# The first sync belongs to the opening of the database.
strace -o calls -e trace=fdatasync -e inject=fdatasync:signal=TERM:when=1 \
  kvrocks --dir "$PWD" --bind 127.0.0.1 --port 16666 --unixsocket "$PWD/socket" >log &
sleep 5
answer=$(redis-cli -s socket ping)
redis-cli -s socket shutdown
wait
grep SIGTERM calls || exit 2
[[ $answer == PONG ]] || exit 0
echo "Five seconds after SIGTERM, it still answers."
exit 1
