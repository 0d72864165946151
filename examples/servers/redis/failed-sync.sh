#!/bin/bash
# Shows the bug of failed-sync.txtpb without the simulator, and then exits with 1.
# It exits with 2 if it cannot tell. It needs strace and redis-cli, and uses only a Unix socket.
set -u
(($# == 1)) || { echo "usage: failed-sync.sh REDIS_SERVER (7.2 or later)" >&2 && exit 2; }
server=$(realpath --no-symlinks "$(command -v "$1")") || exit 2
folder=$(mktemp -d) && cd "$folder" || exit 2
trap 'redis-cli -s redis.sock shutdown nosave force; wait; rm -r "$folder"' EXIT

"$server" --version
strace --follow-forks --output=syncs --trace=fdatasync --inject=fdatasync:error=EIO \
  --trace-path="$folder/appendonlydir/appendonly.aof.1.incr.aof" \
  "$server" --port 0 --unixsocket redis.sock --appendonly yes --appendfsync everysec >log &
timeout 30 sh -c 'until grep -qs "Ready to accept" log; do sleep 0.1; done' || exit 2

# WAITAOF covers the writes of its own connection. Its first number is 1 if they are on the disk.
confirmed=$(redis-cli -s redis.sock <<<$'SET a 1\nWAITAOF 1 0 4000' | sed -n 2p)
echo "WAITAOF answers $confirmed"
grep INJECTED syncs && [[ $confirmed == [01] ]] || exit 2
[[ $confirmed == 0 ]]
