#!/bin/bash
# Shows the bug of unsynced-copy.txtpb without the simulator, and exits with 1. 2: it cannot tell.
# Needs root for a loop device, kvrocks, redis-cli, python3, and the local ports 16666 and 16667.
set -u
cd "$(mktemp -d)" || exit 2
trap 'stop; umount replica; rm -rf "$PWD"' EXIT
stop() { jobs -pr | xargs -r kill -KILL && wait; } 2>/dev/null
mkdir replica && truncate -s 1G image && mkfs.ext4 -q image && mount -o loop image replica || exit 2
master=(kvrocks --dir master --bind 127.0.0.1 --port 16666 --unixsocket socket
  --rocksdb.wal_ttl_seconds 0 --rocksdb.wal_size_limit_mb 0)
replica=(kvrocks --dir replica --bind 127.0.0.1 --port 16667 --slaveof "127.0.0.1 16666")

# The restart drops the master's log, so the replica needs a full copy.
"${master[@]}" >master.log &
sleep 2 && redis-cli -s socket set a 1 && stop || exit 2
"${master[@]}" >master.log &
"${replica[@]}" >log &
sleep 8 && grep 'fullsync was finish' log || exit 2

# EXT4_IOC_SHUTDOWN, without a flush of the journal, stands for the power loss.
python3 -c 'import fcntl, os; fcntl.ioctl(os.open("replica", 0), 0x8004587D, b"\2\0\0\0")' || exit 2
stop
umount replica && mount -o loop image replica || exit 2
timeout 3 "${replica[@]}" >log
grep 'Failed to open the database' log && exit 1
grep 'Ready to accept' log || exit 2
