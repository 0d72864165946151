"""Tests that all nodes name the same master, that ioredis, node-redis and redis-py follow it, and
that their increments count exactly once meanwhile.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import subprocess
import time

from cluster import FAST, SMALL_FILES, Cluster, Failure, expect, expect_within, wait_for
from redis_clients_test import BIN, HERE, NODE_CLIENTS, NODE_MODULES, PATIENCE, Client
from identity_test import readiness
from tls_test import certificates
import testing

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
def counting(cluster, ports, libraries=LIBRARIES, program=None, **options):
    """Lets the libraries count. Yields a function that waits until each has made more increments
    than it can have under way, and returns how long that took."""
    testing.require(*NODE_CLIENTS, "python:redis")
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
            script = (["/usr/bin/python3", "-B", HERE / "clients/failover.py"]
                      if library == "redis-py" else ["node", HERE / "clients/failover.js"])
            with open(path, "ab") as out:
                running.append(subprocess.Popen(
                    [*(program or script),
                     json.dumps({"library": library, "ports": ports, **options})],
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
    """Returns all Redis ports, in an order that makes clients ask the node `first`."""
    cluster.ctl("inc", "warm")
    cluster.wait_equal()
    return [cluster.redis_ports[node] for node in sorted(cluster.ids, key=lambda n: n != first)]


def ask(cluster, node, line):
    with Client(cluster.redis_ports[node]) as client:
        return words_of(client.ask(line))


def words_of(reply):
    return " ".join(word for word in reply.decode().split() if word[0] not in "$*")


def master_at(cluster, node):
    return ask(cluster, node, "SENTINEL GET-MASTER-ADDR-BY-NAME tally")


def kill_under_load(cluster, sentinel, **options):
    with counting(cluster, ports_from(cluster, sentinel), **options) as wait_for_progress:
        cluster.kill(cluster.wait_leader())
        seconds = wait_for_progress()
    print(f"all libraries count again after {seconds:.2f} s")
    expect_within(2, seconds, "the pause after the kill")


def test_all_nodes_name_the_leader_and_announce_the_next():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster, contextlib.ExitStack() as stack:
        leader = cluster.wait_leader()
        old = f"127.0.0.1 {cluster.redis_ports[leader]}"
        subscribers = []
        for node in cluster.ids:
            wait_for(lambda node=node: master_at(cluster, node) == old, f"{node} names the leader")
            is_master = "role:master" in ask(cluster, node, "INFO replication")
            expect(is_master == (node == leader), f"the role of node {node}")
            if node != leader:
                subscribers.append(stack.enter_context(Client(cluster.redis_ports[node])))
                subscribers[-1].ask("SUBSCRIBE +switch-master")
        cluster.kill(leader)
        new = f"127.0.0.1 {cluster.redis_ports[cluster.wait_leader()]}"
        for subscriber in subscribers:
            said = words_of(subscriber.read())
            expect(said.startswith(f"message +switch-master tally {old} "), said)
            while not said.endswith(new):
                said = words_of(subscriber.read())


def test_clients_go_on_when_their_leader_is_killed():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        kill_under_load(cluster, cluster.wait_leader())


def test_clients_with_tls_and_passwords_that_ask_a_follower_go_on():
    with certificates() as home:
        users = home / "users"
        users.write_text(f"user default on #{hashlib.sha256(b'word').hexdigest()} +@write\n")
        with Cluster(BIN, flags=(*SMALL_FILES, "--redis-users", str(users)), redis=True,
                     tls=home) as cluster:
            kill_under_load(cluster, cluster.wait_leader() % 3 + 1, password="word",
                            ca=str(home / "ca/ca.crt"))


def test_the_next_master_is_announced_after_the_last_answer_of_one_that_stops():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        leader = cluster.wait_leader()
        follower = leader % 3 + 1
        wait_for(lambda: master_at(cluster, follower), "a master")
        with (Client(cluster.redis_ports[leader]) as client,
              Client(cluster.redis_ports[follower]) as subscriber):
            subscriber.ask("SUBSCRIBE +switch-master")
            client.ask("INCR a\r\nPING\r\n" * 250)  # each increment needs a commit of its own
            cluster.processes[leader].terminate()
            subscriber.read()
            client.socket.setblocking(False)
            client.file.read()
            client.socket.settimeout(PATIENCE)
            late = client.file.read()
            expect(not late, f"{len(late)} bytes of answers came after the announcement")


def test_increments_without_keys_count_once_when_the_master_is_stopped():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        leader = cluster.wait_leader()
        with counting(cluster, ports_from(cluster, leader), plain=True) as wait_for_progress:
            cluster.stop(leader)
            wait_for_progress()


def test_clients_leave_a_node_that_is_cut_off():
    with Cluster(BIN, flags=(*FAST, "--request-timeout-ms", "1000"), redis=True,
                 proxied=True) as cluster:
        leader = cluster.wait_leader()
        with counting(cluster, ports_from(cluster, leader % 3 + 1)) as wait_for_progress:
            for other in set(cluster.ids) - {leader}:
                cluster.cut(leader, other)
            wait_for_progress()
            cluster.heal()


def test_with_redirection_clients_follow_the_leader():
    with Cluster(BIN, flags=(*FAST, "--redis-redirect"), redis=True) as cluster:
        follower = cluster.wait_leader() % 3 + 1
        with counting(cluster, ports_from(cluster, follower), locked=True) as wait_for_progress:
            cluster.make_leader(follower)
            wait_for_progress()


def test_advertised_addresses_are_named_and_a_leader_needs_no_redis_port():
    class Uneven(Cluster):
        def command(self, node, *more):
            words = super().command(node, *more)
            if node != 1:
                return [*words, "--redis-advertise", f"localhost:{self.redis_ports[node]}"]
            at = words.index("--redis-listen")
            return [*words[:at], *words[at + 2:], "--priority", "200"]

    with Uneven(BIN, flags=FAST, redis=True, nodes=4) as cluster:
        def common_master(*nodes):
            named = {master_at(cluster, node) for node in nodes}
            return next((node for node in nodes
                         if named == {f"localhost {cluster.redis_ports[node]}"}), None)

        wait_for(lambda: cluster.leader() == 1, "node 1 leads")
        master = wait_for(lambda: common_master(2, 3, 4), "one master")
        expect(ask(cluster, master, "ROLE").startswith("master"), "it has that role")
        others = {2, 3, 4} - {master}
        listed = f"name localhost:{cluster.redis_ports[master]} ip localhost"
        wait_for(lambda: listed in ask(cluster, min(others), "SENTINEL SENTINELS tally"), "listed")
        cluster.kill(master)
        wait_for(lambda: common_master(*others), "the next master")
        wait_for(lambda: "slave,s_down,disconnected" in
                 ask(cluster, min(others), "SENTINEL REPLICAS tally"), "the old one is down")


def test_a_node_that_serves_another_group_is_not_named():
    class Uneven(Cluster):
        def command(self, node, *more):
            own = ("--priority", "200") if node == 1 else ("--redis-group", "stock")
            return super().command(node, *more, *own)

    with Uneven(BIN, flags=(*FAST, "--groups", "counter=counters,stock=counters"),
                redis=True) as cluster:
        wait_for(lambda: any(node["role"] == "leader" and node["id"] == 1
                             for node in cluster.status("--group", "stock")), "node 1 leads")
        wait_for(lambda: "--redis-group" in readiness(cluster, 1), "node 1 is not ready")
        cluster.wait_log(1, "the Redis port serves the group")
        expect(master_at(cluster, 1) == "", "node 1 names no master")
        right = [{f"127.0.0.1 {cluster.redis_ports[node]}"} for node in (2, 3)]
        wait_for(lambda: {master_at(cluster, 2), master_at(cluster, 3)} in right, "one master")
        wait_for(lambda: "'counter' on node 1" in cluster.ctl("status", code=None).stderr, "status")
        expect(cluster.ctl("status", code=None).returncode != 0, "status fails")
