#!/usr/bin/env python3
"""Measures how a real cluster behaves when leaders die, connections break and members change.

It also compares reads with and without leases. The exit code is 1 if the cluster loses an
increment, or elects a new leader without need.
"""

import argparse
import json
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import time

import harness  # noqa: F401
import bench_loads as loads
from bench_table import number, spread
from cluster import Cluster, Failure, expect, free_ports, wait_for

TOP = pathlib.Path(__file__).resolve().parents[2]
FLAGS = ("--election-timeout-ms", "1000")
KILL_COUNT = 50
BROKEN_COUNT = 1000


def newest_term(cluster):
    return max(node.get("term", 0) for node in cluster.status())


def kills(binaries):
    """Kills the leader again and again. The measured times include the start of tallyctl."""
    times_ms = []
    with Cluster(binaries, flags=FLAGS) as cluster:
        for count in range(1, KILL_COUNT + 1):
            leader = cluster.wait_leader()
            cluster.wait_equal()
            began = time.monotonic()
            cluster.kill(leader)
            value = int(cluster.ctl("inc", "hits").stdout)
            times_ms.append(1000 * (time.monotonic() - began))
            expect(value == count, f"after {count} increments, the counter is {value}")
            cluster.start(leader)
    return (f"{KILL_COUNT} leaders killed: the next increment was answered after "
            f"{statistics.median(times_ms):.0f} ms (median), {max(times_ms):.0f} ms at most")


def connections(binaries):
    """Breaks the connections between the leader and its followers, while all nodes keep running."""
    with Cluster(binaries, proxied=True, flags=FLAGS) as cluster:
        leader = cluster.wait_leader()
        term = newest_term(cluster)
        followers = [node for node in cluster.ids if node != leader]
        # We want to break BROKEN_COUNT connections in total. Each iteration breaks at least four
        # (two followers, two directions), so divide by 4.
        for _ in range(BROKEN_COUNT // 4):
            # Wait until both followers have reconnected to the leader. A read at a follower
            # succeeds only then.
            for follower in followers:
                cluster.ctl("get", "hits", "--node", str(follower))
            for follower in followers:
                cluster.cut(leader, follower)
            cluster.heal()
            time.sleep(0.1)
        cluster.ctl("inc", "hits")
        expect(newest_term(cluster) == term, "a broken connection has caused an election")
    return f"{BROKEN_COUNT} connections broken: no election"


def change_members(cluster, leader):
    """Replaces a dead node, moves a node to another port, and grows to five nodes and back."""
    dead, moved = (node for node in (1, 2, 3) if node != leader)
    cluster.kill(dead)
    shutil.rmtree(cluster.data(dead))
    cluster.join(dead)
    cluster.ctl("members", "replace", str(dead), f"{dead}={cluster.address(dead)}")
    cluster.stop(moved)
    cluster.ports[moved] = free_ports(1)[0]
    cluster.start(moved)
    cluster.ctl("members", "move", str(moved), cluster.address(moved))
    for node in (4, 5):
        cluster.join(node)
        cluster.ctl("members", "add", f"{node}={cluster.address(node)}")
    for node in (dead, moved):
        cluster.ctl("members", "remove", str(node))


def members(binaries):
    """Changes the members while clients count and read. The checker judges what the clients saw."""
    with Cluster(binaries, nodes=5, starts=3, flags=FLAGS) as cluster:
        leader = cluster.wait_leader()
        term = newest_term(cluster)
        history = cluster.home / "history.jsonl"
        with subprocess.Popen([binaries / "tallyctl", "--peers", cluster.peers(), "bench",
                               "--seconds", "300", "--get-percent", "30", "--spread", "--prefix",
                               "load", "--history", history], stdout=subprocess.DEVNULL) as load:
            try:
                wait_for(lambda: int(cluster.ctl("get", "load").stdout) > 1000, "the load")
                change_members(cluster, leader)
            finally:
                load.send_signal(signal.SIGINT)
        expect(newest_term(cluster) == term, "a change of the members has caused an election")
        verdict = json.loads(loads.run([binaries / "tallysim", "check", "--json", history]))
    return (f"members replaced, moved, added and removed: no election, and all "
            f"{number(verdict['ops'])} operations were linearizable")


def leases(binaries):
    """Compares two clusters, of which one has leases. Nine of ten operations are reads."""
    def speed(cluster, clients):
        return json.loads(cluster.ctl("--json", "bench", "--clients", str(clients), "--seconds",
                                      "1", "--get-percent", "90").stdout)["ok_per_second"]

    lines = []
    with Cluster(binaries, flags=FLAGS) as plain, \
            Cluster(binaries, flags=(*FLAGS, "--lease-ms", "500")) as leased:
        for cluster in (plain, leased):
            cluster.wait_leader()
            cluster.ctl("inc", "hits")
        for clients in (1, 64):
            rounds = [(speed(plain, clients), speed(leased, clients)) for _ in range(5)]
            without, with_leases = map(statistics.median, zip(*rounds))
            ratios = [second / first for first, second in rounds]
            lines.append(f"{clients} reading clients: {number(without)} operations per second "
                         f"without leases, {number(with_leases)} with leases, ratio "
                         f"{number(statistics.median(ratios), 2)} ({spread(ratios, 2)})")
    return "\n".join(lines)


def main():
    parts = {part.__name__: part for part in (kills, connections, members, leases)}
    parser = argparse.ArgumentParser(prog="./dev bench failover",
                                     description=__doc__.split("\n\n")[0])
    parser.add_argument("--only", action="append", choices=parts, help="measure only this")
    try:
        for name in parser.parse_args().only or parts:
            if sys.stderr.isatty():
                print(f"measuring {name} ...", end="\r", file=sys.stderr, flush=True)
            print(parts[name](TOP / "build/release/bin"), flush=True)
    except Failure as failure:
        sys.exit(f"./dev bench failover: {failure}")


if __name__ == "__main__":
    main()
