#!/usr/bin/env python3
"""Offers Tally and etcd 1, 2 and 10 times what they can write to the same slow disks.

Each request changes 100 names of 200 bytes: a pipeline of INCR, or a transaction of puts.
"""

import argparse
import asyncio
import base64
import json
import pathlib
import re
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable

import harness  # noqa: F401
from bench_systems import Etcd, System, Tally, fetch
from slow_disks import MIB, NAMES, SlowDisks, increment_all, offer

Ask = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[dict[str, int]]]
CLIENTS = 600
PUTS = json.dumps({"success": [
    {"request_put": {"key": base64.b64encode(name.encode()).decode(), "value": "MQ=="}}
    for name in NAMES]})


async def put_all(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> dict[str, int]:
    writer.write(f"POST /v3/kv/txn HTTP/1.1\r\nHost: etcd\r\n"
                 f"Content-Length: {len(PUTS)}\r\n\r\n{PUTS}".encode())
    head = await reader.readuntil(b"\r\n\r\n")
    if length := re.search(rb"Content-Length: (\d+)", head):
        await reader.readexactly(int(length[1]))
    else:
        await reader.readuntil(b"\r\n\r\n")
    return {{b"200": "ok", b"429": "refused"}.get(head.split()[1], "unknown"): len(NAMES)}


def measure(system: System, port: int, ask: Ask, term: Callable[[], int], seconds: float) -> bool:
    """Prints a line for each load. Returns whether there was no election and no unknown outcome."""
    def one_request() -> float:
        served = offer([port], 1, 0.5, 1, ask)
        return float(served.seconds if served.outcomes["ok"] == len(NAMES) else "inf")

    normal = max(one_request() for _ in range(10))
    peak = max(served.outcomes["ok"] / served.seconds
               for served in (offer([port], clients, seconds, ask=ask) for clients in (8, 32, 64)))
    print(f"{type(system).__name__}: at most {peak:,.0f} writes per second; "
          f"one request takes up to {normal * 1000:.0f} ms\n"
          "  load  of the peak   refused   unknown  new terms    MB  last answer  normal after")
    is_steady = True
    for factor in 1, 2, 10:
        before = term()
        system.forget_peaks()
        served = offer([port], CLIENTS, seconds, factor * peak, ask)
        ended = asked = time.monotonic()
        while one_request() > 2 * normal and asked < ended + 60:
            asked = time.monotonic()
        terms, outcomes = term() - before, served.outcomes
        print(f"{factor:6} {outcomes['ok'] / served.seconds / peak:12.2f} {outcomes['refused']:9} "
              f"{outcomes['unknown']:9} {terms:10} {system.peak_megabytes():5.0f} "
              f"{served.seconds - seconds:+10.1f} s {asked - ended:11.1f} s", flush=True)
        is_steady &= not terms and not outcomes["unknown"]
    return is_steady


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench slow", description=__doc__)
    parser.add_argument("--bin", type=pathlib.Path, default="build/release/bin")
    parser.add_argument("--seconds", type=float, default=20, help="of each load [20]")
    parser.add_argument("--mib", type=float, default=4, help="per second and disk [4]")
    parser.add_argument("--sync-ms", type=float, default=2, help="[2]")
    parser.add_argument("--no-etcd", action="store_true")
    options = parser.parse_args()
    speed = options.sync_ms / 1000, options.mib * MIB
    with tempfile.TemporaryDirectory(prefix="tally-slow-") as home:
        disks = SlowDisks(options.bin.resolve(), home)
        with Tally(options.bin, home, redis=True, entry=disks.entry) as tally:
            disks.set(*speed)
            is_steady = measure(tally, tally.redis_port(), increment_all,
                                lambda: max(node["term"] for node in tally.cluster.status()),
                                options.seconds)
        if not options.no_etcd:
            with Etcd(home, entry=disks.entry) as etcd:
                port = etcd.leader_port()
                measure(etcd, port, put_all, lambda: int(
                    json.loads(fetch(port, "/v3/maintenance/status", b"{}"))["raftTerm"]),
                    options.seconds)
    if not is_steady:
        print("FAILED: load alone has caused an election or UNKNOWN in Tally")
    return 0 if is_steady else 1


if __name__ == "__main__":
    sys.exit(main())
