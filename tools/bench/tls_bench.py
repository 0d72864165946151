#!/usr/bin/env python3
"""Measures how much slower Tally is with TLS. Runs the same loads on two clusters, one with TLS and
one without.

The loads alternate between the two clusters. Each ratio compares two loads that ran directly
after each other. So the ratios stay valid even if the computer becomes slower.
"""

import argparse
import pathlib
import statistics
import subprocess
import sys
import tempfile

import harness  # noqa: F401
import bench_loads as loads
from bench_systems import Tally
from bench_table import number, spread

TOP = pathlib.Path(__file__).resolve().parents[2]
LOADS = ((1, 1), (4, 16), (4, 64), (64, 1))  # (clients, unanswered increments per client)


def median(runs, name):
    return statistics.median(getattr(run, name) for run in runs)


def main():
    parser = argparse.ArgumentParser(prog="./dev bench tls", description=__doc__.split("\n\n")[0])
    parser.add_argument("--binaries", type=pathlib.Path, metavar="DIR",
                        default=TOP / "build/release/bin", help="the programs [build/release/bin]")
    parser.add_argument("--rounds", type=int, default=5, help="how often to run each load [5]")
    parser.add_argument("--seconds", type=int, default=2, help="how long each load takes [2]")
    arguments = parser.parse_args()
    runs = {load: ([], []) for load in LOADS}  # for each load: results without TLS, and with TLS
    with tempfile.TemporaryDirectory(prefix="tally-tls-", dir=TOP / "build") as name:
        home = pathlib.Path(name)
        subprocess.run([sys.executable, "-B", TOP / "tools/dev/certs.py", home / "certs"],
                       check=True, stdout=subprocess.DEVNULL)
        with Tally(arguments.binaries, home, redis=False) as plain, \
                Tally(arguments.binaries, home, redis=False, tls=home / "certs") as tls:
            for round_number in range(arguments.rounds):
                for load, (without, secured) in runs.items():
                    pair = [(plain, without), (tls, secured)]
                    for system, results in pair[::-1] if round_number % 2 else pair:
                        results.append(loads.measure(system, lambda system=system, load=load:
                                                     loads.native(system.cluster, *load,
                                                                  arguments.seconds)))
    for (clients, pipeline), (without, secured) in runs.items():
        ratios = [b.per_second / a.per_second for a, b in zip(without, secured)]
        print(f"{clients} x {pipeline}: {number(median(without, 'per_second'))} increments per "
              f"second without TLS, {number(median(secured, 'per_second'))} with TLS, ratio "
              f"{number(statistics.median(ratios), 2)} ({spread(ratios, 2)}); processor seconds "
              f"per million {number(median(without, 'cpu_s_per_million'), 1)} and "
              f"{number(median(secured, 'cpu_s_per_million'), 1)}")


if __name__ == "__main__":
    main()
