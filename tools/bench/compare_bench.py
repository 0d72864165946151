#!/usr/bin/env python3
"""Compares the speed of this version of Tally with that of an older commit.

    ./dev bench against COMMIT [--rounds 300] [--seconds 0.2]

A single measurement says little, because the same program can be 20 % faster a minute later. So
both versions run side by side, and each load is put on them in turn, in many short rounds. Each
round gives one ratio: new divided by old. The table shows the median of these ratios with its 95 %
confidence interval. Above 1, this version is faster.
"""

import argparse
import json
import math
import pathlib
import statistics
import subprocess
import sys
import tempfile

import harness  # noqa: F401
import bench_loads as loads
from bench_systems import Tally
from cluster import Failure, expect

OLD, NEW = "old", "new"
SIMULATOR = "simulator: events per CPU second"
NATIVE = "own protocol, 4 connections x 64 in flight: increments per second"
# The loads for redis-benchmark. Each pair is (number of connections, increments in flight per
# connection).
REDIS_LEVELS = {
    "Redis protocol, 64 connections x 1: increments per second": (64, 1),
    "Redis protocol, 16 connections x 16: increments per second": (16, 16),
}
SEEDS_PER_ROUND = 20
# Start new clusters after this many rounds. One cluster can be slightly faster than another by
# chance, which would bias the comparison.
ROUNDS_PER_CLUSTER = 25
# If the confidence interval is wider than this, the comparison needs more rounds.
INTERVAL_WIDTH_MAX = 0.05


def median_interval(values):
    """Returns the median of the values and its 95 % confidence interval.

    Both ends of the interval are values from the list. So a few extreme values, measured while
    another program was using the computer, have no influence.
    """
    ordered = sorted(values)
    count = len(ordered)
    # This is the standard formula for a median's 95 % confidence interval. For example, with 100
    # sorted values, the margin is about 10, so the interval runs from index 40 to 60.
    margin = 1.96 * math.sqrt(count) / 2
    low = max(0, math.floor(count / 2 - margin))
    high = min(count - 1, math.ceil(count / 2 + margin))
    return statistics.median(ordered), ordered[low], ordered[high]


def simulate(binaries, first_seed):
    """Measures how many events the simulator can handle per second of processor time."""
    seeds = f"{first_seed}..{first_seed + SEEDS_PER_ROUND - 1}"
    sweep = [binaries / "tallysim", "sweep"]
    usage = subprocess.run([*sweep, "--help"], capture_output=True, text=True, check=False).stdout
    level = ["--level", "node"] if "--level" in usage else []  # older releases have no other
    done = subprocess.run([*sweep, "--seeds", seeds, "--jobs", "1", "--json", *level],
                          capture_output=True, text=True, check=False)
    expect(done.returncode == 0, f"{binaries}/tallysim sweep --seeds {seeds}: {done.stderr}")
    summary = json.loads(done.stdout.splitlines()[-1])
    return summary["events"] / summary["cpu_ns"] * 1e9


class NativeLoad:
    """Sends increments in Tally's own protocol. `tallyctl bench` can only run for whole seconds. So
    this class asks for a number of increments instead, which it computes from the previous speed.
    """

    def __init__(self):
        self.rates = {OLD: 100_000, NEW: 100_000}

    def run_for(self, version, cluster, seconds):
        count = max(1000, round(self.rates[version] * seconds))
        done = loads.tallyctl_bench(cluster, 4, 64, math.ceil(10 * seconds),
                                    "--operations", str(count))
        expect(done["ok"] > 0, f"tallyctl bench did nothing: {done}")
        self.rates[version] = done["ok_per_second"]
        return self.rates[version]


def run_round(number, binaries, clusters, redis_loads, native_load, seconds):
    """Runs each load on both versions. Returns for each load: the speed of the new version
    divided by the speed of the old one.
    """
    # The two versions take turns in being measured first, because the first one might have an
    # advantage.
    order = (OLD, NEW) if number % 2 == 0 else (NEW, OLD)
    measured = {}

    def take(load, run):
        for version in order:
            measured[load, version] = run(version)

    take(SIMULATOR, lambda version: simulate(binaries[version], 1 + number * SEEDS_PER_ROUND))
    for load, benchmark in redis_loads.items():
        for version in order:
            benchmark.prepare(version, clusters[version].redis_port())
        take(load, lambda version, benchmark=benchmark: benchmark.run_for(
            version, clusters[version].redis_port(), seconds).per_second)
    take(NATIVE, lambda version: native_load.run_for(version, clusters[version].cluster, seconds))
    return {load: measured[load, NEW] / measured[load, OLD]
            for load in (SIMULATOR, *redis_loads, NATIVE)}


def report(ratios):
    width = max(map(len, ratios))
    print(f"{'load':{width}}  new / old   95 % interval")
    verdict = 0
    for load, values in ratios.items():
        median, low, high = median_interval(values)
        remark = ""
        if high < 1:
            remark, verdict = "  slower", 1
        elif low > 1:
            remark = "  faster"
        elif high - low > INTERVAL_WIDTH_MAX:
            remark = "  not certain: use more --rounds"
        print(f"{load:{width}}  {median:9.3f}   {low:.3f} .. {high:.3f}{remark}")
    return verdict


def main():
    parser = argparse.ArgumentParser(prog="./dev bench against COMMIT",
                                     description=__doc__.split("\n\n", 1)[0])
    # The directory with the programs of the older version.
    parser.add_argument("old", type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("new", type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("--rounds", type=int, default=300, metavar="N", help="[300]")
    parser.add_argument("--seconds", type=float, default=0.2, metavar="N",
                        help="length of each load in each round [0.2]")
    arguments = parser.parse_args()
    if arguments.rounds < 1 or not 0.05 <= arguments.seconds <= 3600:
        parser.error("--rounds must be at least 1, and --seconds between 0.05 and 3600")
    binaries = {OLD: arguments.old.resolve(), NEW: arguments.new.resolve()}
    redis_loads = {load: loads.RedisBenchmark("incr", *level)
                   for load, level in REDIS_LEVELS.items()}
    native_load = NativeLoad()
    ratios = {}
    try:
        for first in range(0, arguments.rounds, ROUNDS_PER_CLUSTER):
            with tempfile.TemporaryDirectory(prefix="tally-bench-",
                                             dir=binaries[NEW].parent) as home, \
                    Tally(binaries[OLD], home, redis=True) as old, \
                    Tally(binaries[NEW], home, redis=True) as new:
                for number in range(first, min(first + ROUNDS_PER_CLUSTER, arguments.rounds)):
                    if sys.stderr.isatty():
                        print(f"\r\033[Kround {number + 1} of {arguments.rounds}", end="",
                              file=sys.stderr, flush=True)
                    done = run_round(number, binaries, {OLD: old, NEW: new}, redis_loads,
                                     native_load, arguments.seconds)
                    for load, ratio in done.items():
                        ratios.setdefault(load, []).append(ratio)
    except (Failure, OSError, subprocess.TimeoutExpired) as failure:
        print(f"\n./dev bench against: {failure}", file=sys.stderr)
        return 3
    if sys.stderr.isatty():
        print("\r\033[K", end="", file=sys.stderr)
    return report(ratios)


if __name__ == "__main__":
    sys.exit(main())
