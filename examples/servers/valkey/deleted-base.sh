#!/bin/bash
# Shows the bug of deleted-base.txtpb without the simulator, and then exits with 1. 2: it cannot tell.
# Needs strace and redis-cli. It uses only a Unix socket.
set -u
(($# == 1)) || { echo "usage: deleted-base.sh valkey-server|redis-server" >&2 && exit 2; }
server=("$1" --port 0 --unixsocket socket --pidfile pid --appendonly yes --appendfsync always)
cd "$(mktemp -d)" || exit 2
trap 'rm -rf "$PWD"' EXIT
mkdir appendonlydir

# The directory is synced at the start, when a rewrite begins, and when it ends.
strace -o syncs -P "$PWD/appendonlydir" -e inject=fsync,fdatasync:error=EIO:when=3 \
  "${server[@]}" >log &
for command in "set a 1" bgrewriteaof "set b 2"; do
  sleep 1
  redis-cli -s socket <<<"$command"
done
kill -KILL "$(cat pid)"
wait
grep 'Fail to fsync' log || exit 2
cat appendonlydir/*.manifest
ls appendonlydir
timeout 3 "${server[@]}" >log
grep 'Unable to obtain' log && exit 1
grep -i 'ready to accept' log || exit 2
