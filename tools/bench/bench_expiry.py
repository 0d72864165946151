#!/usr/bin/env python3
"""Lets a million counters of one node expire at the same moment, while a client increments another.
Prints the node's memory before and after, and the most processor time that it spent between two
answers to that client.

    tools/bench/bench_expiry.py build/release/bin [COUNT]
"""

import pathlib
import socket
import subprocess
import sys
import tempfile
import time
from typing import BinaryIO

BATCH = 2000
# Time for creating the counters, in seconds for each million.
CREATION_SECONDS = 20


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def processor_ms(pid: int) -> float:
    threads = pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(each.read_text().split()[0]) for each in threads) / 1e6


def memory_mib(pid: int) -> int:
    return int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1]) // 256


def connect(port: int) -> socket.socket:
    for _ in range(200):
        try:
            return socket.create_connection(("127.0.0.1", port))
        except OSError:
            time.sleep(0.05)
    sys.exit("the node does not start")


def measure(pid: int, client: socket.socket, replies: BinaryIO, count: int) -> None:
    def ask(command: str) -> bytes:
        client.sendall(f"{command}\r\n".encode())
        return replies.readline()

    ask("SET other 1")
    print(f"at the start: {memory_mib(pid)} MiB")
    end = int(time.time()) + 2 + CREATION_SECONDS * count // 1_000_000
    for first in range(0, count, BATCH):
        names = range(first, min(first + BATCH, count))
        client.sendall("".join(f"INCREX user:{n} EXAT {end}\r\n" for n in names).encode())
        for _ in range(3 * len(names)):
            replies.readline()
    if int(ask("DBSIZE")[1:]) != count + 1:
        sys.exit("creating the counters took too long")
    print(f"with {count:,} windows: {memory_mib(pid)} MiB")
    time.sleep(max(0.0, end - 0.1 - time.time()))
    longest = 0.0
    left = count
    while left > 1:
        before = processor_ms(pid)
        ask("INCR other")
        left = int(ask("DBSIZE")[1:])
        longest = max(longest, processor_ms(pid) - before)
    print(f"{time.time() - end:.1f} s after their end: {memory_mib(pid)} MiB")
    print(f"longest delay of an increment: {longest:.1f} ms of processor time")


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    count = int(sys.argv[2]) if len(sys.argv) == 3 else 1_000_000
    port = free_port()
    with tempfile.TemporaryDirectory() as data, subprocess.Popen(
            [f"{sys.argv[1]}/tallyd", "--id", "1", "--data", data, "--bootstrap",
             "--peers", f"1=127.0.0.1:{free_port()}", "--redis-listen", f"127.0.0.1:{port}",
             "--counters-max", str(2 * count)], stderr=subprocess.DEVNULL) as node:
        try:
            with connect(port) as client:
                measure(node.pid, client, client.makefile("rb"), count)
        finally:
            node.kill()


if __name__ == "__main__":
    main()
