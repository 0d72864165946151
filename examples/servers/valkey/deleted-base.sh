#!/bin/bash
# Shows the bug of deleted-base.txtpb without the simulator, and then exits with 1.
# Needs strace and redis-cli. It uses only a Unix socket.
#
# usage: deleted-base.sh valkey-server|redis-server
set -u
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
! timeout 3 "${server[@]}" | grep 'Unable to obtain'
