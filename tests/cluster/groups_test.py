"""Tests real nodes that host several groups."""

import collections
import contextlib
import json
import shutil
import socket
import subprocess
import urllib.request

from cluster import Cluster, expect, free_ports, wait_for
import testing

PROCESSES = 2
BIN = testing.BIN
FLAGS = ("--election-timeout-ms", "500", "--heartbeat-ms", "50", "--segment-bytes", "65536")


class Groups(Cluster):
    """A cluster whose nodes get the list `groups` at their next start."""

    def __init__(self, groups, **options):
        super().__init__(BIN, flags=FLAGS, **options)
        self.groups = groups

    def command(self, node, *more):
        return super().command(node, "--groups", self.groups, *more)

    def say(self, group, *arguments):
        """Runs tallyctl for one group, and returns what it has printed."""
        return self.ctl("--group", group, "--timeout-ms", "30000", *arguments).stdout.strip()

    def wait_value(self, group, node, value, peers=None):
        """Waits until `node` itself answers that the counter "hits" has this value."""
        read = ("--group", group, "get", "hits", "--node", str(node))
        wait_for(lambda: self.ctl(*read, code=None, peers=peers).stdout.strip() == str(value),
                 f"node {node} has the value {value} in the group {group}")

    def refusal(self, node):
        """Starts a node that must refuse to run, and returns its messages."""
        done = subprocess.run(self.command(node), capture_output=True, text=True, timeout=30,
                              check=False)
        expect(done.returncode == 3, done)
        return done.stderr

    def rebalance(self):
        """Returns how many groups each node leads after `tallyctl rebalance`."""
        answer = json.loads(self.ctl("--json", "rebalance", code=None).stdout)
        return collections.Counter(answer["leaders"].values())


def test_each_group_keeps_its_own_data_through_crashes():
    with Groups("metadata=records,other=counters,counter=counters", redis=True) as cluster:
        cluster.say("counter", "inc", "hits", "5")
        cluster.say("other", "inc", "hits", "70")
        cluster.say("metadata", "put", "hosts", "web-1", "env=prod")
        for words in (("put", "hosts", "web-1", "env=prod"), ("select", "hosts")):
            said = cluster.ctl("--group", "other", *words, code=2).stderr
            expect("does not store records; check --group" in said, said)
        said = cluster.ctl("--group", "metadata", "put", "hosts", "a", "k=" + 70_000 * "x",
                           code=2).stderr
        expect("the limit is 65536 bytes" in said, said)
        for words in (("get", "hits"), ("inc", "hits"), ("counters",)):
            said = cluster.ctl("--group", "metadata", *words, code=2).stderr
            expect("does not store counters; check --group" in said, said)
        cluster.kill(cluster.wait_leader())
        expect(cluster.say("counter", "inc", "hits") == "6", "the group counter goes on")
        expect(cluster.say("other", "inc", "hits") == "71", "the group other goes on")
        for node in cluster.ids:
            cluster.kill(node)
        taken = {*cluster.ports.values(), *cluster.metrics_ports.values(),
                 *cluster.redis_ports.values()}
        port = next(port for port in free_ports(10) if port not in taken)
        cluster.start(1, "--http-listen", f"127.0.0.1:{port}")
        cluster.start(2)
        cluster.start(3)
        cluster.wait_value("other", 1, 71)

        def redis_answer():
            with socket.create_connection(("127.0.0.1", cluster.redis_ports[1]), 20) as redis:
                redis.sendall(b"GET hits\r\n")
                return redis.recv(100)

        def http_answer():
            try:
                url = f"http://127.0.0.1:{port}/v1/tables/hosts/records"
                with urllib.request.urlopen(url, timeout=20) as answer:
                    return json.load(answer)["records"]
            except OSError:
                return None

        wait_for(lambda: redis_answer() == b"$1\r\n6\r\n", "Redis clients see the group counter")
        records = wait_for(http_answer, "HTTP clients see the records")
        expect([record["id"] for record in records] == ["web-1"], records)
        refused = cluster.ctl("--group", "missing", "get", "hits", code=2).stderr
        expect("does not serve group 'missing'" in refused, refused)
        # Redis clients use the group named "counter". If there is no such group, the node must
        # refuse to start, rather than send their increments to another group.
        cluster.kill(3)
        cluster.groups = "metadata=records,other=counters"
        said = cluster.refusal(3)
        expect("no group 'counter' that stores counters" in said, said)
        cluster.groups = "otter"
        cluster.redis_ports = {}
        said = cluster.refusal(3)
        expect("contains no data for the group 'otter'" in said, said)


def test_nodes_must_agree_about_what_a_group_stores():
    with Groups("counter,other") as cluster:
        cluster.wait_value("other", 3, 0)
        # The node writes this file in the background. Until then, only its peers know the kind.
        wait_for(lambda: 'kind: "counters"' in (cluster.data(3) / "other" / "NODE").read_text(),
                 "node 3 has stored the kind of the group")
        cluster.kill(3)
        cluster.groups = "counter,other=records"
        said = cluster.refusal(3)
        expect("contains counters, but this node was started to store records" in said, said)


def test_a_new_node_can_correct_what_it_was_told_to_store():
    with contextlib.ExitStack() as stack:
        cluster = stack.push(Groups("counter,other"))  # without starting its nodes
        cluster.start(1)
        cluster.start(2)
        cluster.groups = "counter,other=records"
        cluster.start(3)
        # The node exits with the first text if its peers are up before it. Otherwise it runs on,
        # and its log may leave that line out among the many of a start. The second text recurs.
        texts = "its group 'other' does not store records", "the group stores records on this node"
        wait_for(lambda: any(text in cluster.log(3) for text in texts), "a refusal")
        cluster.kill(3)
        cluster.groups = "counter,other"
        cluster.start(3)
        cluster.say("other", "inc", "hits", "5")
        cluster.wait_value("other", 3, 5)


def test_one_command_replaces_a_node_in_all_groups():
    with Groups("counter,other", nodes=4, starts=3) as cluster:
        for group in ("counter", "other"):
            cluster.say(group, "inc", "hits", "5")
        # The address of one follower is enough to find the leader.
        follower = cluster.wait_leader() % 3 + 1
        only = f"{follower}={cluster.address(follower)}"
        wait_for(lambda: cluster.ctl("members", peers=only, code=None).returncode == 0, "members")
        cluster.kill(3)
        cluster.join(4)
        for group in ("counter", "other"):
            cluster.wait_value(group, 1, 5)
        replace = ("members", "replace", "3", f"4={cluster.address(4)}")
        expect("--all-groups" in cluster.ctl(*replace).stderr, "a hint about the other group")
        cluster.ctl(*replace, "--all-groups")
        cluster.kill(1)
        for group in ("counter", "other"):
            cluster.wait_value(group, 4, 5)


def test_leaders_are_rebalanced_and_heartbeats_are_batched():
    names = ["counter", *(f"g{number}" for number in range(11))]
    with Groups(",".join(names)) as cluster:
        # Rebalancing should make each node the leader of four groups. On a busy computer, an
        # unexpected election can spoil the result. So retry until the numbers are right.
        wait_for(lambda: cluster.rebalance() == {1: 4, 2: 4, 3: 4}, "three nodes share the work")
        cluster.stop(3)
        wait_for(lambda: cluster.rebalance() == {1: 6, 2: 6}, "two nodes share the work")
        cluster.start(3)
        wait_for(lambda: cluster.rebalance() == {1: 4, 2: 4, 3: 4} and
                 sum(cluster.status("--group", name)[2]["role"] == "leader" for name in names) == 4,
                 "node 3 gets its share again")
        wait_for(lambda: cluster.metric("tally_connections ") == 12,
                 "each node has two connections from each other node")
        messages = cluster.metric("tally_sent_messages_total")
        writes = cluster.metric("tally_socket_writes_total")
        wait_for(lambda: cluster.metric("tally_sent_messages_total") > messages + 1000,
                 "heartbeats")
        writes = cluster.metric("tally_socket_writes_total") - writes
        messages = cluster.metric("tally_sent_messages_total") - messages
        # Each node leads four Raft groups, and should combine their four heartbeats to a peer into
        # one socket write. To leave a margin, require only more than three messages per write.
        expect(messages > 3 * writes, f"{messages} messages in {writes} writes")


def test_a_node_that_has_lost_one_group_is_refused_and_replaced():
    with Groups("counter,other") as cluster:
        for group, value in (("counter", 5), ("other", 7)):
            cluster.say(group, "inc", "hits", str(value))
            cluster.wait_value(group, 3, value)
        cluster.kill(3)
        shutil.rmtree(cluster.data(3) / "other")
        said = cluster.refusal(3)
        expect("tallyd: group 'other': " in said and "was wiped" in said, said)
        expect("only the subdirectory 'other'" in said and "--group other members" in said, said)
        shutil.rmtree(cluster.data(3) / "other")
        cluster.join(3)
        cluster.wait_value("counter", 3, 5)
        cluster.wait_value("other", 1, 7)
        cluster.say("other", "members", "replace", "3", f"3={cluster.address(3)}")
        cluster.wait_value("other", 3, 7)

        cluster.say("other", "members", "remove", "2")
        cluster.say("counter", "inc", "hits")
        cluster.wait_value("counter", 2, 6)

        for node in cluster.ids:
            cluster.kill(node)
        said = cluster.say("other", "unsafe-recover", str(cluster.data(3)), "--accept-data-loss")
        expect("only the subdirectory 'other'" in said, said)
        cluster.start(3)
        cluster.wait_value("other", 3, 7, peers=f"3={cluster.address(3)}")
        expect(cluster.leader() is None, "the group counter still needs a majority")


def test_a_running_cluster_gets_a_second_group():
    with Groups("counter") as cluster:
        cluster.say("counter", "inc", "hits", "5")
        cluster.groups = "counter,other"
        for node in cluster.ids:
            cluster.wait_value("counter", node, 5)
            cluster.stop(node)
            said = cluster.refusal(node)
            expect("move all files into" in said, said)
            moved = cluster.data(node).rename(cluster.home / "moved")
            cluster.data(node).mkdir()
            moved.rename(cluster.data(node) / "counter")
            cluster.start(node)
            cluster.wait_value("counter", node, 5)
        expect(cluster.say("other", "inc", "hits") == "1", "the new group counts")
        # Go back to a single group: restart node 1 with only the group "counter". The node must
        # still find that group's data.
        cluster.groups = "counter"
        cluster.stop(1)
        cluster.start(1)
        cluster.wait_value("counter", 1, 5)
        cluster.assert_running()
