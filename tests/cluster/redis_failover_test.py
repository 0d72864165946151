#!/usr/bin/env python3
"""Tests that ioredis, node-redis and redis-py find another node through SENTINEL when theirs fails,
and that their increments with keys count exactly once meanwhile.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import subprocess
import sys
import time

from cluster import (FAST, SMALL_FILES, Cluster, Failure, TooSlow, expect, expect_within, run_tests,
                     wait_for)
from redis_clients_test import BIN, HERE, NODE_MODULES, PATIENCE, Client
from bench_systems import fetch
from tls_test import certificates

LIBRARIES = ("ioredis", "node-redis", "redis-py")


def stopwatch(process):
    """Returns a function that tells the seconds since now, less the longest time that a thread of
    the process has waited for a processor. Libraries compute for up to half a second to change
    their node, which takes several seconds on a busy computer."""
    def waits():
        return {path: int(path.read_text().split()[1]) / 1e9
                for path in pathlib.Path(f"/proc/{process.pid}/task").glob("*/schedstat")}
    began, before = time.monotonic(), waits()
    return lambda: time.monotonic() - began - max(
        (wait - before.get(path, 0) for path, wait in waits().items()), default=0)


@contextlib.contextmanager
def counting(cluster, ports, libraries=LIBRARIES, **options):
    """Lets the libraries count. Yields a function that waits until each has made more increments
    than it can have under way, and returns how long that took."""
    files = {library: cluster.home / library for library in libraries}
    running = []

    def values(library):
        return [int(word) for word in files[library].read_text().split()]

    def wait_for_progress():
        waiting = {library: (len(values(library)), stopwatch(process))
                   for library, process in zip(libraries, running)}
        pauses = []

        def all_count():
            for library, (before, seconds) in list(waiting.items()):
                if len(values(library)) > before + 20:
                    pauses.append(seconds())
                    del waiting[library]
            return not waiting
        try:
            wait_for(all_count, "all libraries count", PATIENCE)
        except Failure as failure:
            raise Failure(f"{failure}; stuck: {list(waiting)}") from None
        return max(pauses)

    try:
        for library, path in files.items():
            program = (["/usr/bin/python3", "-B", HERE / "clients/failover.py"]
                       if library == "redis-py" else ["node", HERE / "clients/failover.js"])
            with open(path, "ab") as out:
                running.append(subprocess.Popen(
                    [*program, json.dumps({"library": library, "ports": ports, **options})],
                    stdin=subprocess.PIPE, stdout=out,
                    env=dict(os.environ, NODE_PATH=str(NODE_MODULES))))
        wait_for_progress()
        yield wait_for_progress
        for library, process in zip(libraries, running):
            process.communicate(timeout=PATIENCE)
            total = int(cluster.ctl("get", library).stdout)
            expect(process.returncode == 0 and sorted(values(library)) == [*range(1, total + 1)],
                   f"{library} has made {len(values(library))} increments, and counted {total}")
    finally:
        for process in running:
            process.kill()
            process.wait()


def ports_from(cluster, first):
    """Returns all Redis ports, in an order that makes clients use the node `first`."""
    cluster.ctl("inc", "warm")
    cluster.wait_equal()
    return [cluster.redis_ports[node] for node in sorted(cluster.ids, key=lambda n: n != first)]


def kill_under_load(cluster, node, **options):
    with counting(cluster, ports_from(cluster, node), **options) as wait_for_progress:
        for other in set(cluster.ids) - {node}:
            if 'commands_total{kind="tally"} 0' not in fetch(cluster.metrics_ports[other],
                                                             "/metrics"):
                raise TooSlow(f"a client has not waited for node {node}")
        cluster.kill(node)
        seconds = wait_for_progress()
    print(f"all libraries count again after {seconds:.2f} s")
    expect_within(2, seconds, "the pause after the kill")


def test_clients_go_on_when_their_leader_is_killed():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        kill_under_load(cluster, cluster.wait_leader())


def test_clients_with_tls_and_passwords_go_on_when_their_follower_is_killed():
    with certificates() as home:
        users = home / "users"
        users.write_text(f"user default on #{hashlib.sha256(b'word').hexdigest()} +@write\n")
        with Cluster(BIN, flags=(*SMALL_FILES, "--redis-users", str(users)), redis=True,
                     tls=home) as cluster:
            kill_under_load(cluster, cluster.wait_leader() % 3 + 1, password="word",
                            ca=str(home / "ca/ca.crt"))


def test_clients_leave_a_node_that_is_cut_off():
    with Cluster(BIN, flags=(*FAST, "--request-timeout-ms", "1000"), redis=True,
                 proxied=True) as cluster:
        leader = cluster.wait_leader()
        with counting(cluster, ports_from(cluster, leader)) as wait_for_progress:
            for other in set(cluster.ids) - {leader}:
                cluster.cut(leader, other)
            wait_for_progress()
            cluster.heal()


def test_with_redirection_clients_follow_the_leader():
    with Cluster(BIN, flags=(*FAST, "--redis-redirect"), redis=True) as cluster:
        follower = cluster.wait_leader() % 3 + 1
        with counting(cluster, ports_from(cluster, follower), locked=True) as wait_for_progress:
            wait_for(lambda: cluster.ctl("transfer", str(follower), code=None).returncode == 0,
                     "a new leader")
            wait_for_progress()


def test_advertised_addresses_are_named_and_a_leader_needs_no_redis_port():
    class Uneven(Cluster):
        def command(self, node, *more):
            words = super().command(node, *more)
            if node != 1:
                return [*words, "--redis-advertise", f"localhost:{self.redis_ports[node]}"]
            at = words.index("--redis-listen")
            return [*words[:at], *words[at + 2:], "--priority", "200"]

    with Uneven(BIN, flags=FAST, redis=True) as cluster, Client(cluster.redis_ports[2]) as client:
        def address(node):
            return f"localhost {cluster.redis_ports[node]}"

        def ask(line):
            return " ".join(word for word in client.ask(line).decode().split() if word[0] != "$")

        wait_for(lambda: cluster.leader() == 1, "node 1 leads")
        wait_for(lambda: ask("SENTINEL GET-MASTER-ADDR-BY-NAME tally") == f"*2 {address(2)}",
                 "node 2 names itself")
        other = f"*1 *10 name {address(3).replace(' ', ':')} ip localhost"
        wait_for(lambda: ask("SENTINEL SENTINELS tally").startswith(other), "it names node 3")
        cluster.kill(3)
        wait_for(lambda: ask("SENTINEL REPLICAS tally").endswith("slave,s_down,disconnected"),
                 "node 3 is down")


if __name__ == "__main__":
    sys.exit(run_tests(BIN, globals()))
