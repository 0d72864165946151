"""Tests real nodes behind a switch port that passes heartbeats, but no large packets."""

import contextlib
import re
import socket
import threading
import time
import urllib.error
import urllib.request

from cluster import Cluster, SMALL_FILES, expect, wait_for
import testing

PROCESSES = 3
MTU = 1400


class NarrowCluster(Cluster):
    """A large write on one of the links in `narrow` holds up its connection for ever."""

    def __init__(self, nodes):
        super().__init__(testing.BIN, nodes=nodes, proxied=True, redis=True, flags=SMALL_FILES)
        self.narrow = set()
        self.large_write_delay = 0
        self.sockets = []

    def start_proxy(self):
        for link, port in self.links.items():
            self.sockets.append(socket.create_server(("127.0.0.1", port)))
            threading.Thread(target=self.accept, args=(self.sockets[-1], link), daemon=True).start()

    def accept(self, listener, link):
        while True:
            try:
                near = listener.accept()[0]
            except OSError:
                return
            try:
                far = socket.create_connection(("127.0.0.1", self.ports[link[1]]))
            except OSError:
                near.close()
                continue
            self.sockets += near, far
            for ends in (near, far, link), (far, near, link[::-1]):
                threading.Thread(target=self.relay, args=ends, daemon=True).start()

    def relay(self, source, sink, link):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if len(data) > MTU and link in self.narrow:
                    return
                if len(data) > MTU:
                    time.sleep(self.large_write_delay)
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def __exit__(self, *arguments):
        super().__exit__(*arguments)
        for each in self.sockets:
            each.close()

    def send_large_write(self, node):
        """Does not wait for the answer."""
        client = socket.create_connection(("127.0.0.1", self.redis_ports[node]))
        self.sockets.append(client)
        commands = ["MULTI", *(f"INCR {number:0200}" for number in range(20)), "EXEC"]
        client.sendall("".join(f"{command}\r\n" for command in commands).encode())

    def unreadiness(self, node):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.metrics_ports[node]}/readyz",
                                        timeout=10):
                return ""
        except urllib.error.HTTPError as error:
            with error:
                return error.read().decode()

    def probe_count(self, node):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.metrics_ports[node]}/metrics",
                                    timeout=10) as answer:
            found = re.search(r'note="probing"} (\d+)', answer.read().decode())
        return int(found[1]) if found else 0

    def stall_leader(self):
        self.wait_leader()
        self.ctl("inc", "hits")
        self.wait_equal()
        leader = self.wait_leader()
        self.narrow = {(leader, node) for node in self.ids}
        self.send_large_write(leader)
        return leader


def test_a_leader_whose_entries_are_lost_gives_way():
    with NarrowCluster(3) as cluster:
        leader = cluster.stall_leader()
        cluster.wait_log(leader, "its entries do not reach a quorum")
        cluster.wait_leader(other_than=leader)
        expect(cluster.ctl("inc", "hits").stdout == "2\n", "the two others count")


def test_a_leader_that_nobody_can_replace_says_what_is_wrong():
    with NarrowCluster(2) as cluster:
        leader = cluster.stall_leader()
        for node in cluster.ids:
            wait_for(lambda node=node: "has seen no commit" in cluster.unreadiness(node),
                     f"node {node} is not ready")
        wait_for(lambda: "but its entries do not" in cluster.ctl("status", code=None).stdout,
                 "status names the link")
        status = cluster.ctl("status", code=None)
        expect(status.returncode != 0 and "has committed nothing" in status.stderr, status.stderr)
        expect("no increment can be committed" in status.stdout and
               "Send less" not in status.stdout, status.stdout)
        refusal = cluster.ctl("transfer", str(3 - leader), code=None).stderr
        expect("entries do not reach" in refusal, refusal)
        expect(cluster.leader() == leader, "an election would not help")


def test_status_counts_no_follower_that_gets_no_entries():
    with NarrowCluster(3) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        starved = leader % 3 + 1
        cluster.narrow = {(leader, starved)}
        cluster.send_large_write(leader)
        wait_for(lambda: f"node {starved} cannot take part, so no more may fail"
                 in cluster.ctl("status").stdout, "status counts one voter less")
        wait_for(lambda: cluster.unreadiness(starved), "the follower is not ready")
        expect(cluster.leader() == leader and not cluster.unreadiness(leader), "the leader serves")


def test_a_follower_without_clients_helps_to_replace_the_leader():
    with NarrowCluster(3) as cluster:
        leader = cluster.wait_leader()
        cluster.narrow = {(node, leader) for node in cluster.ids}
        follower = leader % 3 + 1
        cluster.send_large_write(follower)
        cluster.wait_leader(other_than=leader)
        cluster.send_large_write(follower)
        wait_for(lambda: cluster.ctl("get", f"{0:0200}").stdout == "1\n", "the others count")


def test_status_fails_if_the_only_follower_gets_no_answers():
    with NarrowCluster(2) as cluster:
        leader = cluster.wait_leader()
        cluster.narrow = {(3 - leader, leader)}
        cluster.send_large_write(3 - leader)
        wait_for(lambda: "answers no requests" in cluster.unreadiness(3 - leader),
                 "the follower is not ready")
        status = cluster.ctl("status", code=None)
        expect(status.returncode != 0 and "too few voters get answers" in status.stderr,
               status.stderr)


def test_entries_that_heartbeats_overtake_are_not_sent_again():
    with NarrowCluster(2) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        probes_before = cluster.probe_count(leader)
        cluster.large_write_delay = 0.4
        cluster.send_large_write(leader)
        wait_for(lambda: cluster.ctl("get", f"{0:0200}").stdout == "1\n", "the write is committed")
        expect(cluster.probe_count(leader) == probes_before, "no entry was taken for lost")
