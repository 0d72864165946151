"""Tests that planned changes of the master count exactly, and that no bad address stays named."""

import contextlib
import select
import socket
import threading
import time

from cluster import FAST, SMALL_FILES, Cluster, expect, expect_within, free_ports
from cluster import wait_for
from redis_clients_test import BIN, PATIENCE, Client
from redis_failover_test import ask, master_at


def named_port(cluster, *nodes):
    """Returns the port that all these nodes name, or None."""
    named = {master_at(cluster, node) for node in nodes or cluster.ids}
    return int(named.pop().split()[1]) if len(named) == 1 and "" not in named else None


class Dropper(threading.Thread):
    """Eight busy callers that drop their connections at +switch-master, as those of go-redis do."""

    def __init__(self, cluster, sentinel):
        super().__init__(daemon=True)
        self.cluster, self.count, self.longest_pause, self.is_on = cluster, 0, 0, True
        self.events = Client(cluster.redis_ports[sentinel])
        self.events.ask("SUBSCRIBE +switch-master")
        self.port = wait_for(lambda: named_port(cluster, sentinel), "a master")

    def run(self):
        callers, counted_at = [], time.monotonic()
        while callers or self.is_on:
            if not callers:
                callers = [socket.create_connection(("127.0.0.1", self.port)) for _ in range(8)]
                for caller in callers:
                    caller.sendall(b"INCR a\r\n")
                waiting = list(callers)
            for ready in select.select([*waiting, self.events.socket], [], [])[0]:
                if ready is self.events.socket:
                    self.port = int(ready.recv(4096).split()[-1])
                    while callers:
                        callers.pop().close()
                elif not ready.recv(4096).startswith(b":"):
                    waiting.remove(ready)
                else:
                    self.count += 1
                    self.longest_pause = max(self.longest_pause, time.monotonic() - counted_at)
                    counted_at = time.monotonic()
                    if self.is_on:
                        ready.sendall(b"INCR a\r\n")
                    else:
                        waiting.remove(ready)
                        callers.remove(ready)

    def counts_at(self, node):
        wait_for(lambda: self.port == self.cluster.redis_ports[node], f"node {node} is announced")
        before = self.count
        wait_for(lambda: self.count > before + 20, "the callers count")

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, kind, *_rest):
        self.is_on = False
        if kind is None:
            self.join(PATIENCE)
            total = int(self.cluster.ctl("get", "a").stdout)
            expect(total == self.count, f"{self.count} increments have counted {total}")


class Advertising(Cluster):
    def __init__(self, port_of):
        super().__init__(BIN, flags=FAST, redis=True)
        self.port_of = port_of

    def command(self, node, *more):
        return super().command(node, *more, "--priority", "200" if node == 1 else "100",
                               "--redis-advertise", f"127.0.0.1:{self.port_of(self, node)}")


@contextlib.contextmanager
def sidecar(listener, port):
    """Passes on one question of each connection. Yields the list of the answers."""
    answers, ended = [], threading.Event()

    def serve():
        while not ended.is_set():
            with contextlib.suppress(OSError), listener.accept()[0] as near, \
                    socket.create_connection(("127.0.0.1", port), 1) as far:
                far.sendall(near.recv(4096))
                answers.append(far.recv(4096))
                near.sendall(answers[-1])
    listener.settimeout(0.05)
    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    yield answers
    ended.set()
    thread.join()


def transfer(cluster, node):
    cluster.make_leader(node)


def test_transfers_are_exact_and_quick_beside_a_client_that_never_reads():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        leader = cluster.wait_leader()
        with Dropper(cluster, leader) as dropper, Client(cluster.redis_ports[leader]) as deaf:
            deaf.socket.setblocking(False)
            deaf.socket.send(b"COMMAND\r\n" * 2000 + b"INCR b\r\nPING\r\n" * 20_000)
            for _ in range(4):
                dropper.counts_at(leader)
                transfer(cluster, leader := leader % 3 + 1)
            dropper.counts_at(leader)
        expect_within(1, dropper.longest_pause, "the longest pause")


def test_a_priority_and_a_removal_are_exact_and_the_removed_refuses_at_once():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        leader = cluster.wait_leader()
        preferred = leader % 3 + 1
        cluster.stop(preferred)
        with Dropper(cluster, leader) as dropper:
            dropper.counts_at(leader)
            cluster.start(preferred, "--priority", "200")
            dropper.counts_at(preferred)
            cluster.ctl("members", "remove", str(preferred))
            dropper.counts_at(cluster.wait_leader(other_than=preferred))
            began = time.monotonic()
            for line in "INCR a", "GET a", "TALLY.INCRBY a 1 ONCE key":
                said = ask(cluster, preferred, line)
                expect(said.startswith("-CLUSTERDOWN NOT_APPLIED"), said)
            expect_within(1, time.monotonic() - began, "the refusals")


def test_a_master_that_is_no_leader_is_removed_as_exactly():
    class Uneven(Cluster):
        def command(self, node, *more):
            words = super().command(node, *more)
            at = words.index("--redis-listen")
            return words if node != 1 else [*words[:at], *words[at + 2:], "--priority", "200"]

    with Uneven(BIN, flags=SMALL_FILES, redis=True) as cluster:
        wait_for(lambda: cluster.leader() == 1, "node 1 leads")
        port = wait_for(lambda: named_port(cluster, 2, 3), "a master")
        master, other = (2, 3) if port == cluster.redis_ports[2] else (3, 2)
        with Dropper(cluster, master) as dropper:
            dropper.counts_at(master)
            cluster.ctl("members", "remove", str(master))
            dropper.counts_at(other)
        wait_for(lambda: "refuses the connection" in cluster.log(master), "it is refused")
        began = time.monotonic()
        expect(ask(cluster, master, "INCR a").startswith("-CLUSTERDOWN"), "it refuses")
        expect_within(1, time.monotonic() - began, "the refusal")


def test_a_follower_stays_the_master_under_new_leaders():
    class OnePort(Cluster):
        def command(self, node, *more):
            words = super().command(node, *more)
            at = words.index("--redis-listen")
            return words if node == 3 else [*words[:at], *words[at + 2:]]

    with OnePort(BIN, flags=SMALL_FILES, redis=True) as cluster:
        wait_for(lambda: named_port(cluster, 3), "a master")
        with Dropper(cluster, 3) as dropper, Client(cluster.redis_ports[3]) as events:
            events.ask("SUBSCRIBE +sdown")
            for leader in 1, 2, 1, 2:
                transfer(cluster, leader)
                time.sleep(0.3)
                dropper.counts_at(3)
            count = events.socket.recv(1 << 20).count(b"+sdown")
            expect(count <= 12, f"four transfers have taken its name {count} times")


def keeps_connection(cluster):
    """Moves the master. Returns whether an old connection to the former one can still count."""
    old = cluster.wait_leader()
    wait_for(lambda: named_port(cluster), "a master")
    with Client(cluster.redis_ports[old]) as client:
        client.ask("INCR limit")
        transfer(cluster, new := old % 3 + 1)
        # A node that answers "no master" would expect its subscribers to come back elsewhere.
        wait_for(lambda: str(cluster.redis_ports[new]) in ask(cluster, old, "ROLE"), "the next")
        wait_for(lambda: named_port(cluster, new) == cluster.redis_ports[new], "it is named")
        for command in "TALLY.INCRBY b 1 ONCE key", "EXISTS b", "EXPIRE limit 600", "PERSIST limit":
            expect(client.ask(command) == b":1\r\n", f"{command} passes")
        expect(ask(cluster, old, "INCR a").startswith(":"), "a new connection counts")
        return client.ask("INCR a") != b""


def test_only_plain_writes_beside_subscribers_lose_their_connection():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        expect(keeps_connection(cluster), "nobody has subscribed")
        for unsubscribes in False, True:
            with Client(cluster.redis_ports[(cluster.wait_leader() + 1) % 3 + 1]) as events:
                events.ask("SUBSCRIBE +switch-master")
                expect(not keeps_connection(cluster), "a subscriber may repeat its increment")
                if unsubscribes:
                    events.ask("UNSUBSCRIBE")
                    expect(keeps_connection(cluster), "it has unsubscribed")
            expect(keeps_connection(cluster), "the subscriber has left")


def test_a_subscription_that_a_stop_has_ended_counts_as_long_as_its_connections_last():
    with Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster:
        cluster.make_leader(1)
        port = cluster.redis_ports[1]
        wait_for(lambda: named_port(cluster) == port, "a master")
        with Client(cluster.redis_ports[3]) as events, Client(port) as busy, Client(port) as idle:
            events.ask("SUBSCRIBE +switch-master")
            cluster.stop(3)
            time.sleep(11)  # a library that moves by itself has done so by now
            with Client(port) as plain:
                plain.ask("INCR a")
                transfer(cluster, 2)
                wait_for(lambda: str(cluster.redis_ports[2]) in ask(cluster, 1, "ROLE"), "the next")
                expect(plain.ask("INCR a") == b":2\r\n", "a later connection counts")
            expect(busy.ask("EXPIRE a 600") == b":1\r\n", "a rate limit gets its lifetime")
            expect(busy.ask("INCR a") == b"", "its library could drop it and repeat this")
            time.sleep(11)
            expect(idle.ask("INCR a") == b"", "and could do so at any later time")
        expect(cluster.ctl("get", "a").stdout == "2\n", "neither was executed")


def test_an_address_that_dies_is_not_named_but_one_behind_a_nat_is():
    (port,) = free_ports(1)
    with Advertising(lambda own, node: port if node == 1 else own.redis_ports[node]) as cluster:
        wait_for(lambda: named_port(cluster) == port, "node 1 is named")
        wait_for(lambda: "has never reached its" in cluster.log(1), "a warning")
        wait_for(lambda: "node 1: has not reached" in cluster.ctl("status", code=None).stdout,
                 "a line of status")
        wait_for(lambda: named_port(cluster) == port, "an address that never answered stays")
        with socket.create_server(("127.0.0.1", port)) as listener:
            for hangs in True, False:
                with sidecar(listener, cluster.redis_ports[1]) as answers:
                    wait_for(lambda: len(answers) > 1 and named_port(cluster) == port, "node 1")
                    wait_for(lambda: cluster.ctl("status", code=None).returncode == 0, "status")
                if not hangs:
                    listener.close()
                began = time.monotonic()
                master = wait_for(lambda: next((node for node in (2, 3) if named_port(cluster)
                                                == cluster.redis_ports[node]), None), "another")
                expect_within(5, time.monotonic() - began, "naming another master")
                expect(ask(cluster, master, "ROLE").startswith("master"), "it has that role")
                wait_for(lambda: f"node 1, 127.0.0.1:{port} (--redis-advertise), no longer answers"
                         in cluster.ctl("status", code=None).stderr, "status says why")


def test_an_address_that_took_connections_without_an_answer_can_die_too():
    (port,) = free_ports(1)
    with Advertising(lambda own, node: port if node == 1 else own.redis_ports[node]) as cluster:
        with socket.create_server(("127.0.0.1", port)) as listener:
            listener.settimeout(PATIENCE)
            listener.accept()[0].close()  # as a port with TLS does
        wait_for(lambda: "no longer answers" in cluster.log(1), "a warning")


def test_an_address_that_all_advertise_leads_to_the_master():
    with Advertising(lambda own, _node: own.redis_ports[3]) as cluster:
        wait_for(lambda: cluster.leader() == 1 and ask(cluster, 3, "ROLE").startswith("master"),
                 "node 1 leads, and node 3 is the master")
        words = "node 1 advertises the same Redis address"
        wait_for(lambda: words in cluster.ctl("status", code=None).stderr, "status says why")
        cluster.wait_log(1, words)


def test_an_address_of_another_node_is_not_named():
    with Advertising(lambda own, node: own.redis_ports[{1: 2, 2: 1, 3: 3}[node]]) as cluster:
        wait_for(lambda: cluster.leader() == 1 and named_port(cluster) == cluster.redis_ports[3],
                 "node 3 is named")
        wait_for(lambda: "leads to another node" in cluster.ctl("status", code=None).stderr, "why")
