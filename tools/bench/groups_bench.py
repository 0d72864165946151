#!/usr/bin/env python3
"""Measures what idle groups cost, in three nodes with 1, 10 and 100 groups. All numbers are for one
node, except for the last column: it shows how much processor time all nodes together need for a
million increments in one group, while the other groups are idle.
"""

import argparse
import pathlib
import time

import harness  # noqa: F401
import bench_loads as loads
from bench_systems import Tally
from cluster import wait_for

TOP = pathlib.Path(__file__).resolve().parents[2]
METRICS = ("tally_sent_messages_total", "tally_socket_writes_total", "tally_syncs_total")


def measure(count, seconds):
    """Returns the cells of one line of the table."""
    names = ["counter", *(f"g{number}" for number in range(1, count))]
    with Tally(TOP / "build/release/bin", TOP / "build", redis=False,
               flags=("--groups", ",".join(names))) as tally:
        cluster = tally.cluster
        wait_for(lambda: cluster.ctl("rebalance", code=None).returncode == 0, "leaders", limit=120)
        time.sleep(2)  # the nodes finish the writes that the elections have caused
        megabytes = tally.peak_megabytes()
        began = time.monotonic()
        before = [cluster.metric(name) for name in METRICS]
        cpu = tally.cpu_seconds()
        time.sleep(seconds)
        cpu = (tally.cpu_seconds() - cpu) / seconds / len(cluster.ids)
        node_seconds = (time.monotonic() - began) * len(cluster.ids)
        rates = [(cluster.metric(name) - old) / node_seconds for name, old in zip(METRICS, before)]
        load = loads.measure(tally, lambda: loads.native(cluster, 4, 16, 3))
    return [str(count), f"{megabytes:.0f} MiB", *(f"{rate:,.0f}" for rate in rates), f"{cpu:.2%}",
            f"{load.cpu_s_per_million:.1f} s"]


def main():
    parser = argparse.ArgumentParser(prog="./dev bench groups", description=__doc__)
    parser.add_argument("--groups", type=int, nargs="+", default=[1, 10, 100], metavar="COUNT")
    parser.add_argument("--seconds", type=float, default=10, help="how long to watch idle nodes")
    options = parser.parse_args()
    print("| groups | memory | messages/s | socket writes/s | syncs/s | processor | "
          "million increments |")
    print("|---|---|---|---|---|---|---|")
    for count in options.groups:
        print(f"| {' | '.join(measure(count, options.seconds))} |", flush=True)


if __name__ == "__main__":
    main()
