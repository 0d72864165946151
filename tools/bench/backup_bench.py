#!/usr/bin/env python3
"""Measures `tallyctl backup` and `tallyd --restore` with three nodes on this computer. The pause is
the longest time that an increment takes during the backup. Memory is the peak of the largest node.
"""

import argparse
import os
import pathlib
import socket
import subprocess
import sys
import time

import harness  # noqa: F401
from bench_systems import peak_bytes
from cluster import Cluster, expect, wait_for

TOP = pathlib.Path(__file__).resolve().parents[2]
FLAGS = ("--counters-max", "100000000")
BATCH = 2000


def fill(port: int, count: int) -> None:
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        replies = connection.makefile("rb")
        for first in range(0, count, BATCH):
            numbers = range(first, min(first + BATCH, count))
            connection.sendall(b"".join(b"INCR page:%010d\r\n" % each for each in numbers))
            expect(all(replies.readline() == b":1\r\n" for _ in numbers), "an increment failed")
            if sys.stderr.isatty():
                print(f"\r{numbers.stop:,} counters\r", end="", file=sys.stderr)


def peak(cluster: Cluster) -> str:
    return f"{max(peak_bytes(pid) for pid in cluster.pids().values()) / 2**20:.0f} MiB"


def back_up(cluster: Cluster, port: int, file: pathlib.Path) -> tuple[float, float, int]:
    """Returns the seconds of the backup, the longest pause, and the peak of tallyctl in bytes."""
    command = [str(cluster.binaries / "tallyctl"), "--peers", cluster.peers(), "backup", str(file)]
    pause, used = 0.0, 0
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        began = time.monotonic()
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
            while process.poll() is None:
                asked = time.monotonic()
                connection.sendall(b"INCR probe\r\n")
                connection.recv(100)
                pause = max(pause, time.monotonic() - asked)
                status = pathlib.Path(f"/proc/{process.pid}/status").read_text(encoding="utf-8")
                used = max([used, *(int(line.split()[1]) * 1024 for line in status.splitlines()
                                    if line.startswith("VmHWM"))])
        expect(process.returncode == 0, "the backup failed")
        return time.monotonic() - began, pause, used


def measure(binaries: pathlib.Path, count: int) -> list[str]:
    with Cluster(binaries, flags=FLAGS, redis=True, within=TOP / "build") as old:
        port = old.redis_ports[old.wait_leader()]
        fill(port, count)
        old.wait_equal()
        file = old.home / "backup"
        before = peak(old)
        seconds, pause, used = back_up(old, port, file)
        cells = [f"{count:,}", f"{file.stat().st_size / 1e6:.1f} MB", f"{seconds:.2f} s",
                 f"{pause * 1000:.0f} ms", f"{used / 2**20:.0f} MiB", before, peak(old)]
        for node in old.ids:
            old.kill(node)
        began = time.monotonic()
        with Cluster(binaries, flags=(*FLAGS, "--restore", str(file)), within=TOP / "build") as new:
            last = f"page:{count - 1:010d}"
            wait_for(lambda: new.ctl("get", last, code=None).stdout == "1\n", "a read", limit=300)
            return [*cells, f"{time.monotonic() - began:.1f} s", peak(new)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench backup", description=__doc__)
    parser.add_argument("--counters", type=int, nargs="+", default=[100_000, 1_000_000])
    options = parser.parse_args()
    binaries = pathlib.Path(os.environ.get("TALLY_BIN_DIR", TOP / "build/release/bin"))
    print("| counters | file | backup | pause | tallyctl | node before | node after | "
          "restore until the first read | restored node |")
    print("|---" * 9 + "|")
    for count in options.counters:
        print(f"| {' | '.join(measure(binaries, count))} |", flush=True)


if __name__ == "__main__":
    main()
