"""Tests the programs tallyd, tallyctl and tallyproxy as users run them, in real clusters on this
computer.

These tests are short. For a long test with random faults, run `./dev chaos`
(tests/cluster/chaos.py).
"""

import contextlib
import json
import os
import pathlib
import random
import re
import shlex
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

from cluster import (FAST, SHORT_TIMEOUTS, SMALL_FILES, Cluster, Failure, TooSlow, expect,
                     expect_within, free_ports, require_small_disks, wait_for)
from native_client import checksum
import testing

PROCESSES = 2
BIN = testing.BIN
# Options for tests that need the same leader throughout. With the short election timeout of FAST, a
# busy computer or a slow disk could cause an election at any time.
STEADY = ("--election-timeout-ms", "2000", "--heartbeat-ms", "50", *SMALL_FILES)
# For a bench whose --operations must all be done. By default, it ends after ten seconds.
UNHURRIED = ("--seconds", "50")


def http(port, path, method="GET"):
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", method=method)
    try:
        with urllib.request.urlopen(request, timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def test_counters_survive_a_leader_crash_and_restarts():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        expect(cluster.ctl("inc", "hits", "5").stdout == "5\n", "inc prints the value alone")
        expect(cluster.ctl("inc", "hits", "--", "-2").stdout == "3\n", "a negative delta")
        expect(cluster.ctl("get", "hits").stdout == "3\n", "get")
        expect(cluster.ctl("get", "never").stdout == "0\n", "an absent counter is 0")
        refused = cluster.ctl("inc", "hits", "10", "--max", "5", code=5)
        expect("bounds" in refused.stderr, refused.stderr)
        cluster.ctl("inc", "", code=2)
        # Every node must serve the client: it answers, forwards the request, or redirects the
        # client.
        for node in cluster.ids:
            only = f"{node}=127.0.0.1:{cluster.ports[node]}"
            cluster.ctl("inc", "each", peers=only)
        cluster.ctl("--no-forward", "inc", "each")
        expect(cluster.ctl("get", "each").stdout == "4\n", "each node takes increments")
        # Check that no node returns a stale value: a read at any node must see the increment that
        # was just acknowledged.
        for round_number in range(5, 25):
            cluster.ctl("inc", "each")
            for node in cluster.ids:
                told = json.loads(cluster.ctl("--json", "get", "each", "--node", str(node)).stdout)
                expect((told["value"], told["node"]) == (round_number, node), f"{node}: {told}")
                expect(told["confirmed_by"] == "majority", f"{node}: {told}")
        # An increment returns a token, which identifies its log entry. A read that passes this
        # token must see the increment, no matter which node answers.
        token = json.loads(cluster.ctl("--json", "inc", "each", "0").stdout)["token"]
        for node in cluster.ids:
            told = cluster.ctl("get", "each", "--at-least", token, "--node", str(node)).stdout
            expect(told == "24\n", f"{node}: {told}")
        foreign = cluster.ctl("get", "each", "--at-least", "9:1", code=2)
        expect("no entry 1 of term 9" in foreign.stderr, foreign.stderr)
        cluster.ctl("get", "each", "--at-least", "17", code=2)
        unknown = cluster.ctl("get", "each", "--node", "9", code=2)
        expect("--node 9: there is no such node" in unknown.stderr, unknown.stderr)

        cluster.kill(leader)
        expect(cluster.ctl("inc", "hits").stdout == "4\n", "a survivor goes on")
        cluster.start(leader)
        nodes = cluster.wait_equal()
        expect(all(node["counters"] == 2 for node in nodes), f"{nodes}")

        # Kill all nodes at once, and restart them with the same data.
        for node in cluster.ids:
            cluster.kill(node)
        cluster.ctl("--timeout-ms", "300", "get", "hits", code=3)
        for node in cluster.ids:
            cluster.start(node)
        cluster.wait_leader()
        expect(cluster.ctl("get", "hits").stdout == "4\n", "durable")

        # Restart the nodes one after the other. SIGTERM lets each node shut down in an orderly way.
        for node in cluster.ids:
            cluster.stop(node)
            cluster.start(node)
        expect(cluster.ctl("inc", "hits").stdout == "5\n", "rolling restart")
        cluster.assert_running()


def test_an_increment_with_an_idempotency_key_applies_once():
    with Cluster(BIN, flags=STEADY) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "stock", "10")
        order = ("inc", "stock", "-1", "--once", "order-4711", "--min", "0")
        expect(cluster.ctl(*order).stdout == "9\n", "the order")
        for span in "7d", "24H", "1h30m":
            expect(cluster.ctl(*order, "--for", span).stdout == "9\n", "the same order")
        other = cluster.ctl("inc", "stock", "-2", "--once", "order-4711", code=5).stderr
        expect("other_command" in other, other)
        # A duration without a unit must be refused, because "24" could mean seconds or hours.
        said = cluster.ctl("inc", "stock", "--once", "new", "--for", "24", code=2).stderr
        expect("--for 24" in said and "unit" in said, said)
        # Repeating an increment with the same --once key returns the first answer, even if this was
        # a refusal.
        refused = ("inc", "empty", "-1", "--once", "order-4711", "--min", "0")
        cluster.ctl(*refused, code=5)  # the counter would fall below 0
        cluster.ctl("inc", "empty", "5")
        # Retry the refused decrement with the same idempotency key. It would succeed now, but the
        # cluster must repeat its original refusal.
        said = cluster.ctl(*refused, code=5).stderr
        # The error message must tell the user that this is the stored answer to an earlier attempt.
        expect("the answer to the first increment with this key" in said, said)
        outcome = ("outcome", "stock", "--once")
        said = cluster.ctl(*outcome, "order-4711").stdout
        expect(said.startswith("applied: the new value was 9 (log entry "), said)
        said = cluster.ctl(*outcome, "order-4712", code=4).stdout
        expect(said.startswith("unknown: the cluster does not know this key") and
               "blocked for 24 hours" in said, said)
        said = json.loads(cluster.ctl("--json", *outcome, "order-4712", code=4).stdout)
        expect(said["outcome"] == "not_found", f"{said}")

        # This idempotency key expires after one second, and is deleted after two. The cluster has
        # then forgotten that the increment was applied, so `tallyctl outcome` must say "unknown",
        # not "never applied".
        cluster.ctl("inc", "other", "--once", "short", "--for", "1s")
        time.sleep(2.5)
        said = cluster.ctl("outcome", "other", "--once", "short", code=4).stdout
        expect(said.startswith("unknown: ") and "Check the counter's value" in said, said)

        # Every node stores the idempotency keys. So even after the leader is killed, the cluster
        # must recognise a repeated request.
        cluster.kill(leader)
        expect(cluster.ctl(*order).stdout == "9\n", "the same order at another leader")
        late = cluster.ctl("inc", "stock", "-1", "--once", "order-4712", code=5).stderr
        expect("never_applied" in late, late)
        said = json.loads(cluster.ctl("--json", *outcome, "order-4711").stdout)
        expect(said["outcome"] == "applied" and said["value"] == 9 and said["index"] > 0, f"{said}")

        # Kill a second node. The last node cannot commit anything alone, so the outcome of the next
        # increment is unknown. The error message must show a command with which the user can ask
        # for the outcome later.
        another = cluster.wait_leader()
        last = next(node for node in cluster.ids if node not in (leader, another))
        cluster.kill(last)
        unknown = cluster.ctl("--timeout-ms", "1000", "inc", "stock", code=4).stderr
        question = shlex.split(unknown.strip().split("\n")[-1])
        expect(question[0] == "tallyctl" and question[-1] == "stock", unknown)

        def ask(*flags):
            return subprocess.run([str(BIN / "tallyctl"), *flags, *question[1:]],
                                  capture_output=True, text=True, timeout=60, check=False)

        expect(ask("--timeout-ms", "500").returncode == 4, "no majority")
        expect("expired" in cluster.ctl(*outcome, "tallyctl-1700000000-0", code=4).stderr, "old")
        cluster.ctl("inc", "stock", "--once", "", code=2)
        cluster.start(last)
        cluster.wait_leader()
        said = json.loads(ask("--json").stdout)
        value = 10 if said["outcome"] == "applied" else 9
        expect(said["outcome"] in ("applied", "never_applied"), f"{said}")
        time.sleep(1)
        expect(cluster.ctl("get", "stock").stdout == f"{value}\n", f"{said}")


def test_leadership_is_transferred_on_request_or_shutdown():
    with Cluster(BIN, flags=STEADY) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        to = next(node for node in cluster.ids if node != leader)
        began = time.monotonic()
        said = cluster.ctl("transfer", str(to)).stdout
        expect(said.startswith(f"node {to} is the leader, term "), said)
        expect(cluster.ctl("inc", "hits").stdout == "2\n", "the new leader serves")
        expect_within(2, time.monotonic() - began, "a transfer, which waits for no timeout")
        again = cluster.ctl("transfer", str(to)).stdout
        expect("is already the leader" in again, again)
        anyone = cluster.ctl("transfer").stdout
        expect("is the leader, term" in anyone and cluster.leader() != to, anyone)
        expect("not a voter" in cluster.ctl("transfer", "9", code=3).stderr, "node 9")
        cluster.ctl("transfer", "0", code=2)

        # A leader that receives SIGTERM first transfers its leadership to another node. So the
        # clients do not have to wait for an election timeout.
        leader = cluster.wait_leader()
        began = time.monotonic()
        cluster.stop(leader)
        expect(cluster.ctl("inc", "hits").stdout == "3\n", "a survivor goes on")
        expect_within(2, time.monotonic() - began, "an increment after the leader was stopped")
        expect("hands leadership over" in cluster.log(leader), cluster.log(leader)[-500:])

        # Leadership cannot be transferred to a node that is down. The leader must stay leader, and
        # tallyctl must report the failure.
        gone = leader
        leader = cluster.wait_leader()
        wait_for(lambda: "not responding" in cluster.ctl("members").stdout, "a silent node")
        refused = cluster.ctl("transfer", str(gone), code=3)
        expect(f"node {gone} does not answer the leader" in refused.stderr, refused.stderr)
        expect(cluster.ctl("inc", "hits").stdout == "4\n", "and takes increments again")

        # A leader that is told to shut down first tries to hand leadership over. Here, no other
        # node is running, so this fails. The leader must still shut down.
        other = next(node for node in cluster.ids if node not in (gone, leader))
        cluster.kill(other)
        cluster.stop(leader)


def test_tallyctl_reports_an_aborted_transfer_promptly():
    with Cluster(BIN, flags=("--election-timeout-ms", "2000")) as cluster:
        leader = cluster.wait_leader()
        paused = next(node for node in cluster.ids if node != leader)
        cluster.wait_equal()
        cluster.pause(paused)
        began = time.monotonic()
        said = cluster.ctl("--timeout-ms", "50000", "transfer", str(paused), code=3).stderr
        expect(f"node {leader} is still the leader" in said or
               "does not answer the leader" in said, said)
        expect_within(10, time.monotonic() - began, "noticing that the leader has given up")


class Adders:
    """Threads that increment the counter "sum" until they are stopped, and count the increments
    that were acknowledged.
    """

    def __init__(self, cluster, count=3):
        self.done = [0] * count
        self.running = True
        self.threads = [threading.Thread(target=self.add, args=(cluster, i)) for i in range(count)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_rest):
        self.running = False
        for thread in self.threads:
            thread.join()

    def add(self, cluster, i):
        while self.running:
            cluster.ctl("--timeout-ms", "30000", "inc", "sum")
            self.done[i] += 1


def flip_a_bit(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 4]))


def test_membership_changes_under_load_lose_no_increments():
    with Cluster(BIN, nodes=5, flags=FAST, starts=3) as cluster:
        cluster.wait_leader()
        with Adders(cluster) as adders:
            dead = next(node for node in (1, 2, 3) if node != cluster.leader())
            cluster.kill(dead)
            shutil.rmtree(cluster.data(dead))
            cluster.join(4)
            said = cluster.ctl("members", "replace", str(dead), f"4={cluster.address(4)}").stdout
            expect("4: a majority is 2" in said, said)

            # The dead node's id can be reused: add a node with this id and an empty disk to the
            # group.
            cluster.join(dead)
            said = cluster.ctl("members", "add", f"{dead}={cluster.address(dead)}", "--learner")
            expect(f"node {dead} is a learner" in said.stdout, said.stdout)
            cluster.ctl("members", "promote", str(dead))

            # The group replaces a node that has lost its disk. This must also work for node 4,
            # which was not among the first nodes of the group, but was added later.
            cluster.kill(4)
            shutil.rmtree(cluster.data(4))
            cluster.join(4)
            cluster.ctl("members", "replace", "4", f"4={cluster.address(4)}")
            cluster.join(5)
            cluster.ctl("members", "add", f"5={cluster.address(5)}")

            # Remove the leader from the group. The other nodes must elect a new leader at once.
            leader = cluster.wait_leader()
            cluster.ctl("members", "remove", str(leader))
            cluster.ctl("members", "remove", str(leader))  # a repetition changes nothing
            cluster.wait_leader(other_than=leader)
        expect(str(sum(adders.done)) == cluster.ctl("get", "sum").stdout.strip(),
               f"{adders.done} were acknowledged")

        # Node 5 was added later. After a restart, it must still know the members of the group, and
        # must answer reads.
        cluster.stop(leader)
        cluster.stop(5)
        cluster.start(5)
        at_new_node = cluster.ctl("get", "sum", peers=f"5={cluster.address(5)}").stdout.strip()
        expect(at_new_node == str(sum(adders.done)), at_new_node)
        members = json.loads(cluster.ctl("--json", "members").stdout)["members"]
        left = [node["id"] for node in members]
        expect(left == [node for node in cluster.ids if node != leader], f"{left}")


def test_several_voters_can_be_replaced_in_one_command():
    with Cluster(BIN, nodes=5, flags=FAST, starts=3) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        for node in (4, 5):
            cluster.join(node)
        new = ",".join(f"{node}={cluster.address(node)}" for node in (4, 5))
        plan = cluster.ctl("members", "set", "--voters", f"1,{new}", "--plan").stdout
        during = ("needs 2 of the old voters (1, 2, 3) and 2 of the new voters (1, 4, 5), "
                  "so 1 more may fail")
        expect(during in plan, plan)
        cluster.ctl("members", "set", "--voters", f"1,{new}")
        said = cluster.ctl("members", "set", "--voters", "1,4", "--learners", "5").stdout
        expect("voters 1, 4: a majority is 2" in said and "node 5 is a learner" in said, said)
        said = cluster.ctl("members", "set", "--voters", "1,7", code=2).stderr
        expect("'7' is not the id of a member" in said, said)
        expect(cluster.ctl("get", "hits").stdout == "1\n", "nothing is lost")
        cluster.kill(5)

        def silent_nodes():
            lines = cluster.ctl("members", code=None).stdout.splitlines()
            return [line.split()[1] for line in lines if "not responding" in line]
        wait_for(lambda: silent_nodes() == ["5"], "only node 5 does not answer")


def test_a_restarted_node_follows_a_newly_added_leader():
    # While node 3 is down, node 4 joins the group and becomes the leader, and node 1 leaves.
    with Cluster(BIN, nodes=4, flags=FAST, starts=3) as cluster:
        cluster.wait_leader()
        cluster.make_leader(2)
        cluster.kill(3)
        cluster.join(4)
        cluster.ctl("members", "add", f"4={cluster.address(4)}")
        cluster.ctl("members", "remove", "1")
        cluster.stop(1)
        cluster.make_leader(4)
        # Node 4 is now the leader, but it joined while node 3 was down. Node 3 must learn from node
        # 2 that node 4 is a member, and then follow node 4.
        cluster.start(3)
        wait_for(lambda: "follows n4" in cluster.log(3), "node 3 follows node 4")
        cluster.kill(2)
        cluster.ctl("--timeout-ms", "15000", "inc", "hits")


def test_a_damaged_node_is_repaired_by_a_newly_added_leader():
    # While node 5 is down, node 1 is replaced by a new node, which becomes the leader.
    with Cluster(BIN, nodes=5, flags=FAST) as cluster:
        cluster.wait_leader()
        for _ in range(5):
            cluster.ctl("inc", "hits")
        cluster.make_leader(2)
        cluster.wait_equal()
        cluster.kill(5)
        flip_a_bit(cluster.data(5) / "wal-0000000000000001", offset=800)
        cluster.kill(1)
        shutil.rmtree(cluster.data(1))
        cluster.join(1)
        cluster.ctl("members", "replace", "1", f"1={cluster.address(1)}")
        cluster.make_leader(1)
        # Restart node 5 with a damaged log. Only the leader can repair it, but node 5 does not know
        # the new leader. The other nodes must tell node 5 about it.
        cluster.start(5)
        wait_for(lambda: "follows n1" in cluster.log(5).partition("damaged")[2],
                 "the damaged node 5 follows node 1")
        cluster.wait_equal(limit=10)


def test_a_change_that_needs_a_damaged_node_is_refused():
    # This test needs a node that stays damaged. So it deletes node 4's log, and keeps node 5 down:
    # the cluster repairs a lost log only while all other voters are up.
    with Cluster(BIN, nodes=5, flags=FAST) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.make_leader(1)
        cluster.wait_equal()
        cluster.kill(5)
        cluster.kill(4)
        for file in cluster.data(4).glob("wal-*"):
            file.unlink()
        cluster.start(4)
        change = ("members", "set", "--voters", "1,4")
        wait_for(lambda: "node 4 has a damaged log" in cluster.ctl(*change, "--plan").stdout,
                 "the plan names the damaged node")
        plan = cluster.ctl(*change, "--plan").stdout
        expect("the leader would refuse this step" in plan, plan)
        said = cluster.ctl(*change, code=3).stderr
        expect("are damaged: node 4" in said, said)


def test_a_node_catches_up_across_two_membership_changes():
    # Node 3 is down while nodes 4 and 5 join the group. It then gets the missing log entries from
    # the new leader, node 5.
    with Cluster(BIN, nodes=5, flags=FAST, starts=3) as cluster:
        cluster.wait_leader()
        cluster.make_leader(2)
        cluster.kill(3)
        for node in (4, 5):
            cluster.join(node)
            cluster.ctl("members", "add", f"{node}={cluster.address(node)}")
            # We want to test what node 3 does with an outdated list of members while it catches up.
            # If both membership changes arrived in one message, it would skip straight to the final
            # list. So put 700 entries between them.
            cluster.ctl("bench", "--clients", "1", "--operations", "700")
        cluster.make_leader(5)
        # Restart node 3. It must catch up from the new leader, node 5, although its own log does
        # not list node 5 as a member yet.
        cluster.start(3)
        cluster.wait_equal(limit=10)


def test_a_new_node_catches_up_although_all_earlier_members_have_left():
    # The group's only member is replaced three times: node 1 by node 2, then by node 3, and finally
    # by node 4.
    with Cluster(BIN, nodes=4, flags=FAST, starts=1) as cluster:
        cluster.wait_leader()
        for node in (2, 3, 4):
            leader = f"{node - 1}={cluster.address(node - 1)}"
            cluster.ctl("bench", "--clients", "1", "--operations", "5000" if node == 3 else "1",
                        peers=leader)
            cluster.join(node)
            # The new node replays the whole log, including old lists of the group's members. The
            # current leader may be missing from those lists. The new node must not reject the
            # leader because of that.
            cluster.ctl("members", "replace", str(node - 1), f"{node}={cluster.address(node)}",
                        peers=leader)
            cluster.stop(node - 1)


def test_a_removed_node_cannot_rejoin_with_its_old_data():
    with Cluster(BIN, nodes=2, flags=STEADY, starts=1) as cluster:
        cluster.wait_leader()
        cluster.join(2)
        cluster.ctl("members", "add", f"2={cluster.address(2)}")
        cluster.ctl("members", "remove", "2")
        cluster.stop(2)
        cluster.start(2, "--join")
        said = cluster.ctl("members", "add", f"2={cluster.address(2)}", code=None).stderr
        expect("is not waiting to be added" in said, said)


def test_a_resumed_node_follows_a_newly_added_leader():
    # A node normally hears about new members when it connects to its peers. But a node that was
    # only paused keeps its old connections. This test checks that it still learns about a new
    # member.
    with Cluster(BIN, nodes=4, flags=FAST, starts=3) as cluster:
        cluster.wait_leader()
        cluster.make_leader(2)
        cluster.pause(3)
        # The leader keeps sending to the paused node 3 until too many messages are unanswered.
        # Write enough entries to reach that limit, so that node 3 misses the addition of node 4.
        cluster.ctl("bench", "--clients", "1", "--operations", "700")
        cluster.join(4)
        cluster.ctl("members", "add", f"4={cluster.address(4)}")
        cluster.make_leader(4)
        # Node 4 joined and became the leader while node 3 was paused, so node 3's log does not list
        # it as a member. After resuming, node 3 must still accept node 4 as its leader and catch
        # up.
        cluster.resume(3)
        cluster.wait_equal(limit=10)


def test_a_wiped_node_and_a_new_node_cannot_elect_a_leader():
    # Nodes 2 and 3 lose their disks, so only node 1 has the committed data. While it is down, the
    # two empty nodes must not elect a leader.
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.ctl("inc", "hits")
        for node in cluster.ids:
            cluster.kill(node)
        for node in (2, 3):
            shutil.rmtree(cluster.data(node))
        cluster.join(2)
        cluster.start(3)
        cluster.wait_log(3, "waiting for node")
        time.sleep(3)
        expect(cluster.leader() is None, "two nodes without data have elected a leader")


def test_a_node_moves_to_another_address():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        moved = next(node for node in cluster.ids if node != leader)
        # First try two wrong addresses: one where nobody answers, and one that belongs to another
        # node. Both must be refused, because a wrong address could cut the node off from the group.
        nowhere = f"127.0.0.1:{free_ports(1)[0]}"
        said = cluster.ctl("members", "move", str(moved), nowhere, code=3).stderr
        expect("does not answer" in said and "at its new address first" in said, said)
        said = cluster.ctl("members", "move", str(moved), cluster.address(leader), code=2).stderr
        expect(f"node {moved} was not found at" in said, said)
        cluster.stop(moved)
        old, cluster.ports[moved] = cluster.address(moved), free_ports(1)[0]
        cluster.start(moved)
        cluster.ctl("members", "move", str(moved), cluster.address(moved))
        expect(old not in cluster.ctl("members").stdout, "the old address is still listed")
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        outdated = cluster.peers().replace(cluster.address(moved), old)
        said = cluster.ctl("get", "hits", "--node", str(moved), peers=outdated).stdout
        expect(said == "1\n", f"the counter is {said}")

        # Restart all nodes at once with new addresses. The log still contains the old addresses, so
        # the nodes can only find each other through their option --peers.
        for node, port in zip(cluster.ids, free_ports(3)):
            cluster.kill(node)
            cluster.ports[node] = port
        for node in cluster.ids:
            cluster.start(node)
        cluster.wait_leader()
        for node in cluster.ids:
            cluster.ctl("members", "move", str(node), cluster.address(node))
        said = cluster.ctl("members").stdout
        expect(all(cluster.address(node) in said for node in cluster.ids), said)


def test_a_removed_follower_is_shown_as_removed():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        removed = next(node for node in cluster.ids if node != leader)
        cluster.wait_equal()
        cluster.ctl("members", "remove", str(removed))
        wait_for(lambda: cluster.status()[removed - 1]["role"] == "removed", "the role 'removed'")
        wait_for(lambda: "was removed from the group" in cluster.ctl(
            "--timeout-ms", "500", "get", "hits", "--node", str(removed), code=None).stderr,
                 "the advice of a read at the removed node")


def test_the_last_learner_can_be_removed_with_an_empty_list():
    with Cluster(BIN, nodes=2, flags=FAST, starts=1) as cluster:
        cluster.wait_leader()
        cluster.join(2)
        new = f"2={cluster.address(2)}"
        cluster.ctl("members", "add", new, "--learner")
        expect("not a member" in cluster.ctl("members", "replace", "9", new, code=2).stderr, "9")
        expect("is a learner" in cluster.ctl("members", "set", "--voters", "1").stdout, "it stays")
        cluster.ctl("members", "set", "--voters", "", code=2)
        said = cluster.ctl("members", "set", "--learners", "").stdout
        expect("learner" not in said, said)


def test_clients_find_the_group_through_a_removed_node():
    # The clients know only node 1, which was removed from the group, but still runs. They must find
    # node 2 through node 1.
    with Cluster(BIN, nodes=2, flags=FAST, starts=1) as cluster:
        cluster.wait_leader()
        cluster.join(2)
        cluster.ctl("members", "add", f"2={cluster.address(2)}")
        cluster.ctl("members", "remove", "1")
        old = f"1={cluster.address(1)}"
        for forward in ([], ["--no-forward"]):
            cluster.ctl(*forward, "--timeout-ms", "5000", "inc", "hits", peers=old)
        said = cluster.ctl("--timeout-ms", "5000", "get", "hits", peers=old).stdout
        expect(said == "2\n", f"the counter is {said}")
        cluster.ctl("--timeout-ms", "1500", "get", "hits", "--node", "1", peers=old, code=2)


def test_bad_membership_changes_are_refused_with_a_reason():
    with Cluster(BIN, nodes=4, flags=STEADY, starts=3) as cluster:
        leader = cluster.wait_leader()
        new = f"4={cluster.address(4)}"
        said = cluster.ctl("members", "add", new, code=3).stderr
        expect("does not answer" in said and "--join" in said, said)
        said = cluster.ctl("members", "add", f"9={cluster.address(leader)}", code=2).stderr
        expect("node" in said, said)
        expect("not a member" in cluster.ctl("members", "promote", "9", code=2).stderr, "promote 9")
        # Start node 4 with a wrong list of peers that contains only itself.
        peers_of = cluster.peers
        cluster.peers = lambda node=None: new if node == 4 else peers_of(node)
        cluster.join(4)
        # tallyctl must refuse to add node 4, because node 4's --peers option does not list the
        # leader. Node 4 would reject the leader's connection, and never get the log.
        said = cluster.ctl("members", "add", new, code=3).stderr
        expect("does not know any member" in said and "--peers" in said, said)
        cluster.kill(4)
        cluster.peers = peers_of
        cluster.join(4)
        plan = cluster.ctl("members", "add", new, "--plan").stdout
        expect("voters 1, 2, 3, 4: a majority is 3, so 1 of them may fail" in plan, plan)
        expect(len(cluster.ctl("members").stdout.splitlines()) == 3, "a plan changes nothing")
        # Kill one follower, and try to remove the other one. The leader must refuse, because the
        # remaining group would have no working majority. A dry run with --plan must predict this
        # refusal right after the kill, without waiting for a timeout.
        down, up = (node for node in (1, 2, 3) if node != leader)
        cluster.kill(down)
        began = time.monotonic()

        def is_refused():
            plan = cluster.ctl("members", "remove", str(up), "--plan", code=None).stdout
            return ("leader would refuse this step" in plan and
                    f"node {down} is not responding" in plan)
        wait_for(is_refused, "the plan says that the leader refuses the change")
        expect_within(2, time.monotonic() - began, "noticing that a process has ended")
        said = cluster.ctl("members", "remove", str(up), code=3).stderr
        expect("would have no quorum" in said and f"node {down}" in said, said)
        said = cluster.ctl("members", "replace", str(up), new, code=3).stderr
        expect(f"Did you mean to replace node {down}?" in said, said)
        # Restart the killed node with an empty disk. The group treats a node with an empty disk as
        # a different member, so it must be added with `members replace`.
        shutil.rmtree(cluster.data(down))
        cluster.join(down)
        plan = cluster.ctl("--json", "members", "replace", str(down),
                           f"{down}={cluster.address(down)}", "--plan").stdout
        # `plan` lists the steps for replacing the dead node. After the last step, the group must be
        # able to survive the failure of one node again.
        expect(json.loads(plan)["steps"][-1]["may_fail"] == 1, plan)
        cluster.ctl("inc", "hits")


def test_a_rolling_upgrade_loses_no_increments():
    """Updates the nodes one after the other, while clients send increments. The environment
    variable TALLY_WIRE_VERSION makes a node behave like a newer or an older release.
    """
    def start(cluster, node, version):
        cluster.environment["TALLY_WIRE_VERSION"] = str(version)
        cluster.start(node)

    def versions(cluster):
        return [(node.get("version"), node.get("group_version")) for node in cluster.status()]

    def all_use_the_old_version(cluster):
        # Two nodes can have a leader while the third is still starting, and reports no version.
        said = versions(cluster)
        expect(all(group is None or group <= now for _, group in said), f"{said}")
        return {group for _, group in said} == {now}

    now = 14  # the oldest version that nodes speak
    with Cluster(BIN, flags=(*FAST, "--priority", "3"),
                 environment={"TALLY_WIRE_VERSION": str(now)}) as cluster:
        cluster.wait_leader()
        with Adders(cluster) as adders:
            for node in (1, 2, 3):
                # The group as a whole must use the older version until all nodes are updated.
                wait_for(lambda: all_use_the_old_version(cluster), "all use the old version")
                cluster.stop(node)
                start(cluster, node, now + 1)
                wait_for(lambda node=node: cluster.status()[node - 1].get("leader"),
                         f"node {node} knows a leader")
        cluster.wait_equal()
        wait_for(lambda: versions(cluster) == 3 * [(now + 1, now + 1)], "all use the new version")
        expect(str(sum(adders.done)) == cluster.ctl("get", "sum").stdout.strip(),
               f"{adders.done} were acknowledged")
        cluster.stop(3)
        start(cluster, 3, now - 1)
        wait_for(lambda: "speak any of the protocol versions" in cluster.log(3),
                 "the log says that the version is too old")


def test_the_node_with_the_highest_priority_leads():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        preferred = next(node for node in cluster.ids if node != leader)
        cluster.stop(preferred)
        options = cluster.home / "options"
        options.write_text("priority: 5\n")
        cluster.start(preferred, "--config", str(options))

        def wait_for(wanted):
            until = time.monotonic() + 20
            while not wanted(cluster.leader()):
                expect(time.monotonic() < until, f"node {cluster.leader()} leads")
                time.sleep(0.1)

        wait_for(lambda node: node == preferred)
        cluster.ctl("inc", "hits")
        options.write_text("priority: 0\n")
        cluster.processes[preferred].send_signal(signal.SIGHUP)
        wait_for(lambda node: node not in (None, preferred))
        cluster.ctl("inc", "hits")


def test_unsafe_recover_revives_a_group_without_a_majority():
    with Cluster(BIN, nodes=5, flags=FAST, starts=3) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits", "5")
        cluster.wait_equal()
        recover = ("unsafe-recover", str(cluster.data(1)))
        expect("still running" in cluster.ctl(*recover, code=3).stderr, "node 1 is running")
        for node in (1, 2, 3):
            cluster.kill(node)
        plan = cluster.ctl(*recover).stdout
        expect("Nothing was changed" in plan and "without nodes 2, 3" in plan, plan)
        cluster.start(1)
        cluster.ctl("--timeout-ms", "1500", "inc", "hits", code=None)
        expect(cluster.leader() is None, "the plan has changed something")
        cluster.kill(1)

        cluster.ctl(*recover, "--accept-data-loss")
        again = cluster.ctl(*recover, code=3).stderr
        expect("nothing to recover" in again, again)
        cluster.start(1)
        one = f"1={cluster.address(1)}"
        expect(cluster.ctl("inc", "hits", peers=one).stdout == "6\n", "the counters are there")
        for node in (4, 5):
            cluster.join(node)
            cluster.ctl("members", "add", f"{node}={cluster.address(node)}", peers=one)
        cluster.kill(1)
        cluster.start(1)
        expect(cluster.ctl("inc", "hits", peers=one).stdout == "7\n", "the group counts")

        # `unsafe-recover` has removed nodes 2 and 3 from the group. They now come back with their
        # old data, and must refuse to run. Otherwise they could elect a second leader, because
        # together they are a majority of the old group.
        for node in (2, 3):
            cluster.start(node)
        for node in (2, 3):
            code = cluster.processes.pop(node).wait(timeout=10)
            said = cluster.log(node).splitlines()[-1]
            expect(code == 3 and f"continued without node {node}" in said, f"{code}: {said}")

        # Node 2 can join the group again as a new member, once its old data is deleted.
        shutil.rmtree(cluster.data(2))
        cluster.join(2)
        cluster.ctl("members", "add", f"2={cluster.address(2)}", peers=one)
        expect(cluster.ctl("get", "hits", peers=one).stdout == "7\n", "nothing is lost")


def test_a_single_node_cluster_works_and_survives_a_restart():
    with Cluster(BIN, nodes=1, flags=FAST) as cluster:
        cluster.wait_leader()
        for value in ("1\n", "2\n"):
            expect(cluster.ctl("inc", "hits").stdout == value, "one node is a quorum of one")
            # Sleep between the two increments, to test that a one-node cluster still works after
            # being idle.
            time.sleep(2.5)
        cluster.stop(1)
        cluster.start(1)
        expect(cluster.ctl("get", "hits").stdout == "2\n", "durable")


def test_a_node_reports_its_health_metrics_and_status():
    with Cluster(BIN, flags=STEADY) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        port = cluster.metrics_ports[leader]
        expect(http(port, "/healthz")[0] == 200, "/healthz")
        expect(http(port, "/readyz")[0] == 200, "/readyz")
        expect(http(port, "/nothing")[0] == 404, "/nothing")
        expect(http(port, "/healthz", method="HEAD") == (200, ""), "HEAD")
        code, text = http(port, "/metrics")
        expect(code == 200 and 'tally_role{role="leader"} 1' in text, text)
        for stage in ("proposed", "durable", "replicated", "committed", "applied", "replied"):
            counted = f'tally_stage_seconds_count{{stage="{stage}"}} '
            expect(counted in text and counted + "0\n" not in text, f"{stage}: {text}")

        def is_in_step(peer):
            return (peer.get("replication") == "pipeline" and peer["match_index"] > 1 and
                    peer["silent_ms"] < 5000)
        wait_for(lambda: [is_in_step(peer) for node in cluster.status() if node["id"] == leader
                          for peer in node.get("peers", [])] == [True, True],
                 "the status says that both followers are in step")
        expect(text.count("tally_peer_match_index{") == 2, text)
        idle = [socket.create_connection(("127.0.0.1", port)) for _ in range(70)]
        expect(http(port, "/healthz")[0] == 200, "who asks nothing stands in nobody's way")
        for each in idle:
            each.close()
        followers = [node for node in cluster.ids if node != leader]
        for node in followers:
            cluster.kill(node)
        until = time.monotonic() + 10
        while http(port, "/readyz")[0] != 503:
            expect(time.monotonic() < until, "a leader without followers stays ready")
            time.sleep(0.1)
        os.kill(cluster.processes[leader].pid, signal.SIGUSR2)
        description = cluster.data(leader) / "DESCRIPTION"
        while not description.exists():
            expect(time.monotonic() < until, "no description")
            time.sleep(0.05)
        expect(f"id: {leader}" in description.read_text(), description.read_text())
        dumped = cluster.ctl("log", "dump", str(cluster.data(leader))).stdout
        expect("hits" in dumped and "!!" not in dumped, dumped)
        cluster.ctl("log", "dump", str(cluster.home / "nowhere"), code=2)
        table = cluster.ctl("status", code=None).stdout
        expect(table.count("unreachable") == 2, table)
        expect("pipeline" not in table, "who does not lead any more feeds nobody")


def test_options_are_reloaded():
    with tempfile.NamedTemporaryFile("w+", suffix=".txtpb") as config:
        def say(text, expected):
            since = len(cluster.log(1))
            config.seek(0)
            config.truncate()
            config.write(text)
            config.flush()
            os.kill(cluster.processes[1].pid, signal.SIGHUP)
            until = time.monotonic() + 10
            while expected not in cluster.log(1)[since:]:
                expect(time.monotonic() < until, f"no '{expected}': {cluster.log(1)[since:]}")
                time.sleep(0.02)

        with Cluster(BIN, nodes=1, flags=(*SHORT_TIMEOUTS, "--config", config.name),
                     redis=True) as cluster:
            cluster.wait_leader()
            cluster.ctl("inc", "hits")
            say("snapshot_interval_ms: 100", "info node=1 reloaded: snapshot_interval_ms\n")
            until = time.monotonic() + 10
            cluster.ctl("inc", "hits")
            while "snapshot up to" not in cluster.log(1):
                expect(time.monotonic() < until, "no snapshot by the new interval")
                time.sleep(0.02)
            expect("need a restart" not in cluster.log(1), cluster.log(1))
            say("snapshot_interval_ms: 100 segment_bytes: 100000 group: 'other'",
                "need a restart: group, segment_bytes\n")
            say("snapshot_interval_ms: 0", "could not reload the options, so the old ones remain")
            say("snapshot_interval_ms: x", f"{config.name}:1:23")
            expect(cluster.ctl("inc", "hits").stdout == "3\n", "it goes on")
            with open_sessions(cluster, 1, 1) as connection:
                say("sessions_per_address_max: 1", "sessions_per_address_max")
                connection.sendall(b"TALLY.OPEN\r\n")
                expect(b"NOT_APPLIED" in connection.recv(1000), "the new limit holds")


def open_sessions(cluster, node, count):
    """Opens sessions and does not close them. Returns the connection to the Redis port."""
    connection = socket.create_connection(("127.0.0.1", cluster.redis_ports[node]), 10)
    connection.settimeout(10)
    for _ in range(count):
        connection.sendall(b"TALLY.OPEN\r\n")
        said = connection.recv(100)
        expect(said.startswith(b"$"), f"no session: {said}")
    return connection


def test_a_full_session_table_is_reported():
    with tempfile.NamedTemporaryFile("w", suffix=".txtpb") as config:
        config.write("sessions_max: 5")
        config.flush()
        with Cluster(BIN, flags=(*STEADY, "--config", config.name), redis=True) as cluster:
            leader = cluster.wait_leader()

            def sessions():
                return next(node["sessions"] for node in cluster.status() if node["id"] == leader)

            def wait_for(count):
                until = time.monotonic() + 10
                while sessions() != count:
                    expect(time.monotonic() < until, f"{sessions()} sessions, not {count}")
                    time.sleep(0.05)

            for _ in range(12):  # more sessions than the cluster allows
                cluster.ctl("inc", "hits")
            cluster.ctl("bench", "--clients", "4", "--operations", "100")
            wait_for(0)

            with open_sessions(cluster, leader, 5) as fd:
                table = cluster.ctl("status").stdout
                expect(f"node {leader}: 5 of 5 sessions are open" in table, table)
                cluster.ctl("inc", "hits")  # a single increment needs no session
                fd.sendall(b"INCR hits\r\n")
                said = fd.recv(1000)
                expect(said.startswith(b"-TRYAGAIN NOT_APPLIED there are too many sessions"), said)
                cluster.wait_log(leader, "session refused: the session table is full")


def test_all_nodes_get_a_snapshot_when_the_log_grows():
    with Cluster(BIN, flags=FAST + ("--snapshot-log-bytes", "20000")) as cluster:
        leader = cluster.wait_leader()
        behind = next(node for node in cluster.ids if node != leader)
        cluster.ctl("inc", "hits")
        cluster.kill(behind)
        cluster.ctl("bench", "--clients", "8", "--pipeline", "8", "--operations", "3000",
                    "--seconds", "30", "--names", "50")
        cluster.ctl("snapshot", code=3)  # fails because one node is down
        cluster.start(behind)
        until = time.monotonic() + 30
        while not all(node["snapshot_index"] > 0 for node in cluster.wait_equal()):
            expect(time.monotonic() < until, f"a node takes no snapshot: {cluster.status()}")
            time.sleep(0.1)


def test_a_node_with_a_full_disk_recovers_by_compacting():
    require_small_disks()
    with tempfile.NamedTemporaryFile("w", suffix=".txtpb") as config:
        # The node can make room only by deleting whole log files (segments), so make these files
        # small.
        config.write("segment_bytes: 1048576")
        config.flush()
        flags = (*SHORT_TIMEOUTS, "--config", config.name)
        with Cluster(BIN, nodes=1, flags=flags, small_disks=True) as cluster:
            cluster.wait_leader()
            # Fill several log files, so that the node can later free disk space by deleting them.
            # Deleting just one would not help, because the file system reserves the first freed
            # blocks for the root user.
            cluster.ctl("bench", "--clients", "8", "--pipeline", "32", "--operations", "140000",
                        *UNHURRIED)
            # Do not fill the disk while the node is still preparing its next log file (wal-*.new).
            # On a full disk, the node would delete the unfinished file, and the disk would have
            # free space again.
            while list(cluster.data(1).glob("wal-*.new")):
                cluster.ctl("bench", "--clients", "1", "--operations", "500")
            filler = cluster.disks[1].fill()
            until = time.monotonic() + 60
            while not (status := cluster.status()[0])["disk_full"]:
                expect(time.monotonic() < until, "the disk is never full")
                cluster.ctl("bench", "--clients", "8", "--pipeline", "32", "--operations", "5000",
                            "--no-retry", code=None)
            needed = 3 << 19  # a log file, and half as much for a snapshot
            expect(status["disk_needed_bytes"] == needed, f"{status}")
            words = f"until {needed} bytes are free"
            expect(words in cluster.ctl("status", code=None).stdout, "status says how many")
            cluster.wait_log(1, words)
            # A leader with a full disk steps down. But this cluster has only one node, so the same
            # node becomes leader again.
            cluster.wait_leader()
            code, text = http(cluster.metrics_ports[1], "/readyz")
            expect(code == 503 and words in text, f"{code} {text}")
            refused = cluster.ctl("--timeout-ms", "1000", "inc", "hits", code=3).stderr
            expect("disk_full" in refused, refused)
            # Free enough disk space for a snapshot, but not for a new log file. The node must free
            # the rest itself, by deleting the log files that the snapshot replaces.
            os.truncate(filler, filler.stat().st_size - (300 << 10))
            # Normally, the node keeps up to 16 MiB of log entries that a snapshot already covers
            # (kept_log_bytes). On a full disk, it must delete them anyway.
            until = time.monotonic() + 30
            while "the disk has room again" not in cluster.log(1):
                expect(time.monotonic() < until, f"full for good: {cluster.status()}")
                time.sleep(0.1)
            expect(cluster.ctl("inc", "hits").stdout == "1\n", "it goes on")
            expect(http(cluster.metrics_ports[1], "/readyz")[0] == 200, "ready again")
            cluster.kill(1)
            cluster.start(1)
            expect(cluster.ctl("get", "hits").stdout == "1\n", "nothing was lost")


def test_a_snapshot_does_not_wait_for_heartbeats():
    """A snapshot has hundreds of pieces. The leader must send each piece as soon as the previous
    one was received, even if the cluster is idle and nothing else wakes the leader.
    """
    # At one piece per heartbeat, it would take over a minute. So the limit can allow a busy disk.
    with Cluster(BIN, flags=("--election-timeout-ms", "3000", "--heartbeat-ms", "600")) as cluster:
        cluster.wait_leader()
        cluster.ctl("bench", "--clients", "8", "--pipeline", "32", "--names", "400000",
                    "--operations", "400000", *UNHURRIED)
        began = time.monotonic()
        cluster.ctl("--timeout-ms", "30000", "snapshot")
        took = time.monotonic() - began
        sizes = [path.stat().st_size for node in cluster.ids
                 for path in cluster.data(node).glob("snapshot-*")]
        expect(len(sizes) == 3 and min(sizes) > 2 << 20, f"snapshots of {sizes} bytes")
        expect_within(18, took, "a snapshot")


def refused_start(arguments, words, code=3, setup=None):
    """Starts a node with an error in its options or its data. It must refuse to start: it must
    exit with `code` and print the reason in a single line.
    """
    with tempfile.TemporaryDirectory() as home:
        data = pathlib.Path(home) / "data"
        if setup:
            setup(data)
        filled = [str(data) if each == "DATA" else each for each in arguments]
        done = subprocess.run([str(BIN / "tallyd"), *filled], capture_output=True, text=True,
                              timeout=30, check=False)
        last = done.stderr.strip().splitlines()[-1]
        expect(done.returncode == code, f"{arguments}: exit {done.returncode}: {done.stderr}")
        for word in words:
            expect(word in last, f"{arguments}: '{word}' is not in: {last}")
        left = {each.name for each in data.iterdir()} if data.is_dir() else set()
        expect(setup is not None or left <= {"LOCK"}, f"{arguments}: left behind: {left}")


def test_sigterm_stops_a_node_waiting_for_peers_at_startup():
    """At its first start, a node asks its peers whether they know it. In this test the peers
    never answer. The node must still stop when it receives SIGTERM.
    """
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory())
        silent = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2)]
        peers = [f"{node}=127.0.0.1:{port}" for node, port in enumerate(
            [*free_ports(1), *(each.getsockname()[1] for each in silent)], start=1)]
        node = subprocess.Popen([str(BIN / "tallyd"), "--id", "1", "--data", f"{home}/data",
                                 "--peers", ",".join(peers), "--bootstrap"],
                                stderr=subprocess.PIPE, text=True)
        silent[0].settimeout(20)
        stack.enter_context(silent[0].accept()[0])  # now the node waits for an answer
        node.terminate()
        said = node.communicate(timeout=10)[1]
        expect(node.returncode == 0, f"exit {node.returncode}: {said}")


def test_a_node_refuses_to_start_with_bad_options_or_data():
    port, other = free_ports(2)
    good = ["--id", "1", "--data", "DATA", "--peers", f"1=127.0.0.1:{port}"]
    refused_start(good, ["is empty", "--bootstrap"])
    refused_start(good[:4], ["--peers"], code=2)
    refused_start(["--id", "2", *good[2:]], ["node 2"], code=2)
    refused_start(good[:5] + ["1=nonsense"], ["HOST:PORT"], code=2)
    refused_start(good + ["--heartbeat-ms", "5000"], ["heartbeat"], code=2)
    for peer, words in ((f"9223372036854775808=127.0.0.1:{other}", "node id must be from 1"),
                        (f"4294967296=127.0.0.1:{other}", "node id must be from 1"),
                        (f"2=127.0.0.1:{port}", "nodes 1 and 2"), ("2=127.0.0.1:0", "port 0")):
        refused_start(good[:5] + [f"{good[5]},{peer}"], [words], code=2)
    for name in ("", "x" * 256, b"\xff"):
        for flag in ("--cluster", "--group"):
            refused_start(good + [flag, name], [flag, "UTF-8" if name == b"\xff" else "bytes"],
                          code=2)
    refused_start(good + ["--redis-listen", "0"], ["--redis-listen", "port"], code=2)
    for text, words in (("snapshot_interval_ms: 18446744073709551615", "snapshot_interval_ms"),
                        ("segment_bytes: 18446744073709551615", "segment_bytes"),
                        ("request_timeout_ms: 0", "request_timeout_ms")):
        with tempfile.NamedTemporaryFile("w", suffix=".config") as config:
            config.write(text)
            config.flush()
            refused_start(good + ["--config", config.name], [words, "is not a whole number"],
                          code=2)
    refused_start(good + ["--no-such-flag"], ["no-such-flag"], code=2)
    for number in ("-1", "0", "1,000", "1e3", "99999999999999999"):
        refused_start(good + ["--election-timeout-ms", number],
                      [f"--election-timeout-ms: '{number}' is not a whole number"], code=2)
    refused_start(good + ["--config", "/"], ["is a directory"], code=2)
    refused_start(["--id", "1", "--data", "DATA/x/y", "--peers", f"1=127.0.0.1:{port}"],
                  ["cannot create"])
    refused_start(good + ["--bootstrap"], ["cannot use"], setup=lambda data: data.write_text("x"))
    refused_start(["--id", "1", "--data", "DATA", "--peers", "1=host.invalid:1", "--bootstrap",
                   "--insecure"], ["--peers: cannot look up host.invalid:1"])

    def node_file(text):
        def write(data):
            data.mkdir()
            (data / "NODE").write_text(text)
        return write

    mine = 'version: 2 cluster: "tally" group: "counter" node_id: 1 directory_id: 7 voters: 1 '
    refused_start(good, ["NODE: the file has format 2", "reads only format 4"],
                  setup=node_file(mine))
    refused_start(good, ["NODE: the file is damaged", "Restore it from any copy"],
                  setup=node_file(mine.replace("version: 2", "version: 4")))
    refused_start(good, ["NODE: the file is damaged"], setup=node_file("version: \x00"))

    def log_without_owner(data):
        data.mkdir()
        (data / "wal-0000000000000001").write_text("x")
    refused_start(good + ["--bootstrap"], ["file NODE is missing"], setup=log_without_owner)

    def photo(data):
        data.mkdir()
        (data / "photo.jpg").write_text("x")
    refused_start(good + ["--bootstrap"], ["not empty", "photo.jpg"], setup=photo)

    with socket.socket() as busy:
        busy.bind(("127.0.0.1", other))
        busy.listen()
        refused_start(["--id", "1", "--data", "DATA", "--peers", f"1=127.0.0.1:{other}",
                       "--bootstrap"], ["--peers: ", f"127.0.0.1:{other}", "in use"])
        for flag in ("--listen", "--metrics-listen", "--redis-listen"):
            refused_start(good + ["--bootstrap", flag, f"127.0.0.1:{other}"],
                          [f"{flag}: ", f"127.0.0.1:{other}", "in use"])


def test_a_damaged_or_foreign_node_file_prevents_startup():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        node = next(each for each in cluster.ids if each != leader)
        cluster.kill(node)
        data = cluster.data(node)
        whole = cluster.home / "whole"
        shutil.copytree(data, whole)

        def refused(*texts, flags=()):
            begin = len(cluster.log(node))
            cluster.start(node, *flags)
            process = cluster.processes.pop(node)
            code = process.wait(timeout=20)
            log = cluster.log(node)[begin:]
            expect(code == 3, f"it must not take part: {log}")
            for text in texts:
                expect(text in log, log)
            shutil.rmtree(data)
            shutil.copytree(whole, data)

        text = (data / "NODE").read_text()
        peer = re.search(r"peers {\n  id: \d+\n  directory_id: \d*(\d)", text)
        flipped = text[:peer.start(1)] + str((int(peer[1]) + 1) % 10) + text[peer.end(1):]
        (data / "NODE").write_text(flipped)
        refused("NODE: the file is damaged (its checksum does not match)",
                "Restore it from any copy")
        # The line "batch: N" in the file NODE shows that the node has written to its log. Remove
        # this line and delete the log. The node now looks as if it had never run.
        (data / "NODE").write_text(re.sub(r"^batch: \d+\n", "", text, flags=re.MULTILINE))
        for file in data.glob("wal-*"):
            file.unlink()
        # We have edited the file NODE without updating its checksum. The node must notice this and
        # refuse to start.
        refused("NODE: the file is damaged (its checksum does not match)")
        # Replace this node's identity file, NODE, with one from another cluster. The node must
        # notice that the file does not belong to its log, and refuse to start.
        with Cluster(BIN, flags=FAST) as another:
            another.wait_leader()
            another.ctl("inc", "hits")
            another.wait_equal()
            another.kill(node)
            shutil.copy(another.data(node) / "NODE", data / "NODE")
        # Read the directory ids from the old and the new NODE file, because the error message must
        # show both.
        ids = [re.search(r"directory_id: (\d+)", file.read_text())[1]
               for file in (whole / "NODE", data / "NODE")]
        # Stop the other nodes. They would refuse this node because of its wrong directory id,
        # before it could report the error that we want to test.
        others = [each for each in cluster.ids if each != node]
        for each in others:
            cluster.kill(each)
        refused("wal-0000000000000001", "files from two directories were mixed",
                *(f"{int(each):016x}" for each in ids))
        for each in others:
            cluster.start(each)
        refused(f"belongs to node {node} of cluster 'tally'", flags=("--cluster", "other"))
        cluster.start(node)
        cluster.wait_equal()


def test_a_node_reports_log_damage_and_is_repaired():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        for _ in range(5):
            cluster.ctl("inc", "hits")
        cluster.wait_equal()
        for node in cluster.ids:
            cluster.kill(node)
        log = cluster.data(1) / "wal-0000000000000001"
        flip_a_bit(log, offset=800)
        dumped = cluster.ctl("log", "dump", str(log), code=1)
        expect("!!" in dumped.stdout, dumped.stdout)

        def status():
            return next(each for each in cluster.status() if each["id"] == 1)

        def wait_for(what):
            until = time.monotonic() + 20
            while not what(status()):
                expect(time.monotonic() < until, f"{status()}\n{cluster.log(1)}")
                time.sleep(0.05)

        cluster.start(1)
        wait_for(lambda node: node.get("repairing"))
        said = status()
        expect(said["repair_index"] == 0, "no leader has said an index")
        expect(said["damage"].startswith("wal-0000000000000001 offset "), said["damage"])
        expect("at index " in said["damage"], said["damage"])
        # `tallyctl status` exits with code 3, because it cannot reach the other nodes.
        table = cluster.ctl("status", code=3).stdout
        expect("node 1: damaged, and does not vote or count towards a majority: "
               "the repair is waiting" in table, table)
        _, metrics = http(cluster.metrics_ports[1], "/metrics")
        expect("\ntally_repairing 1\n" in metrics and "\ntally_disk_full 0\n" in metrics, metrics)
        for node in cluster.ids[1:]:
            cluster.start(node)
        wait_for(lambda node: not node.get("repairing") and node["role"] in ("follower", "leader"))
        cluster.wait_equal()
        said = status()
        expect(said["damage"] is None and said["repair_index"] == 0, said)
        expect("\ntally_repairing 0\n" in http(cluster.metrics_ports[1], "/metrics")[1], "whole")
        table = cluster.ctl("status").stdout
        expect("damaged" not in table and "node 1: has found damage, and lacks" in table, table)


def test_an_outdated_directory_is_noticed_and_repaired():
    """In each case, the node's data directory is replaced by a version that is undamaged, but
    lacks the newest entries and votes. The node must notice this before it votes or acknowledges
    anything, and must get the missing entries from the other nodes.
    """
    def older_copy(data, copy):
        shutil.rmtree(data)
        shutil.copytree(copy, data)

    def newest_file_gone(data, _):
        files = sorted(data.glob("wal-????????????????"))
        expect(len(files) > 1, f"one file only: {files}")
        for file in files[-2:]:  # the newest segment with entries, and the spare segment
            file.unlink()

    def all_files_gone(data, _):
        for file in [*data.glob("wal-*"), *data.glob("snapshot-*")]:
            file.unlink()

    def only_an_old_file_node(data, copy):
        shutil.rmtree(data)
        data.mkdir()
        shutil.copy(copy / "NODE", data / "NODE")

    small = {"segment_bytes": 65536}
    with tempfile.NamedTemporaryFile("w", suffix=".config") as config:
        config.write("".join(f"{name}: {value}\n" for name, value in small.items()))
        config.flush()
        with Cluster(BIN, flags=(*SHORT_TIMEOUTS, "--config", config.name)) as cluster:
            leader = cluster.wait_leader()
            node = next(each for each in cluster.ids if each != leader)
            data, copy = cluster.data(node), cluster.home / "copy"
            total = 0
            for replace in (older_copy, newest_file_gone, all_files_gone, only_an_old_file_node):
                cluster.ctl("inc", "hits")
                cluster.wait_equal()
                cluster.stop(node)
                shutil.rmtree(copy, ignore_errors=True)
                shutil.copytree(data, copy)
                cluster.start(node)
                cluster.ctl("bench", "--clients", "8", "--operations", "3000", *UNHURRIED)
                cluster.wait_equal()
                # Wait until the node has told its peers how much it has written, which it does once
                # per second. The peers can then notice if it comes back with less data.
                time.sleep(2)
                cluster.kill(node)
                replace(data, copy)
                begin = len(cluster.log(node))
                cluster.start(node)
                until = time.monotonic() + 20
                while "its repair is complete" not in (log := cluster.log(node)[begin:]):
                    expect(time.monotonic() < until, f"{replace}: {log}")
                    time.sleep(0.05)
                expect("older copy" in log or "the log is gone" in log, f"{replace}: {log}")
                cluster.wait_equal()
                total += 1
            expect(cluster.ctl("get", "hits").stdout == f"{total}\n", "every increment is there")


def test_an_outdated_directory_is_noticed_after_a_peer_crash():
    # Each node remembers how long the logs of its peers are. This is how a peer finds out that it
    # was restored from an old backup. Check that a node still knows these lengths after it has
    # crashed.
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        cluster.wait_equal()
        cluster.kill(3)
        shutil.copytree(cluster.data(3), cluster.home / "copy")
        cluster.start(3)
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        # Node 2 saves the lengths two seconds after a peer stops or starts. The write for the stop
        # must not replace the one for the start, because the peer may not have reported yet.
        time.sleep(2.5)
        cluster.kill(3)
        time.sleep(1)
        due = time.time() + 1.9
        cluster.start(3)
        wait_for(lambda: (cluster.data(2) / "NODE").stat().st_mtime > due, "node 2 writes NODE")
        cluster.kill(2)
        cluster.ctl("inc", "hits")
        cluster.kill(1)
        cluster.kill(3)
        # Restore node 3 from the backup that we made earlier, so that it loses its newest log
        # entries.
        shutil.rmtree(cluster.data(3))
        shutil.copytree(cluster.home / "copy", cluster.data(3))
        # Node 2 remembers how long node 3's log was, and must have saved this to disk before node 2
        # was killed. Node 1 stays down, so nobody else can tell node 3 that it has lost entries.
        cluster.start(2)
        wait_for(lambda: cluster.status()[1]["role"] in ("follower", "candidate"), "node 2 runs")
        cluster.start(3)
        wait_for(lambda: cluster.status()[2].get("repairing"), "node 3 notices the old copy", 5)


# A node that was restored from an old backup starts while its peers are down. It must find out that
# its data is outdated when a peer connects later.
def test_an_outdated_directory_is_noticed_when_a_peer_starts():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        for node in cluster.ids:
            cluster.stop(node)
        shutil.copytree(cluster.data(3), cluster.home / "copy")
        for node in cluster.ids:
            cluster.start(node)
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        time.sleep(2)  # until each node has told its peers how much it has written
        for node in cluster.ids:
            cluster.stop(node)
        shutil.rmtree(cluster.data(3))
        shutil.copytree(cluster.home / "copy", cluster.data(3))
        cluster.start(3)
        wait_for(lambda: cluster.status()[2]["role"] in ("follower", "candidate"), "node 3 runs")
        # Node 3 is running on an outdated copy of its data directory. It must notice this and exit
        # as soon as node 1 connects, before it sends node 1 any Raft message.
        cluster.start(1)
        process = cluster.processes.pop(3)
        expect(process.wait(timeout=20) == 3, cluster.log(3))
        expect("is an older copy" in cluster.log(3), cluster.log(3))
        cluster.start(2)
        cluster.wait_leader()
        cluster.start(3)
        cluster.wait_equal()
        expect(cluster.ctl("get", "hits").stdout == "2\n", "every increment is there")


def test_the_leader_reports_a_follower_that_lost_entries():
    """A follower loses its newest entry, and no node can tell it so when it starts. The leader
    notices the loss later, and must mention it in its text log.
    """
    with Cluster(BIN, flags=STEADY) as cluster:
        leader = cluster.wait_leader()
        node = next(each for each in cluster.ids if each != leader)
        data, copy = cluster.data(node), cluster.home / "copy"

        def is_noticed_by_leader():
            cluster.stop(node)
            shutil.rmtree(copy, ignore_errors=True)
            shutil.copytree(data, copy)
            cluster.start(node)
            cluster.wait_equal()
            cluster.ctl("inc", "hits")
            cluster.wait_equal()
            cluster.kill(node)
            shutil.rmtree(data)
            shutil.copytree(copy, data)
            # With another key, the node believes none of its peers' receipts.
            text = (data / "NODE").read_text().rpartition("# checksum")[0]
            text = re.sub(r"(?m)^key: .*", f'key: "{os.urandom(8).hex()}"', text)
            (data / "NODE").write_text(f"{text}# checksum {checksum(text.encode()):016x}\n")
            cluster.start(node)
            cluster.wait_equal()
            return f"n{node} lacks entry" in cluster.log(leader)

        # Whether the leader notices the follower's data loss depends on timing. The test passes if
        # it does so in at least one of 20 tries.
        expect(any(is_noticed_by_leader() for _ in range(20)), cluster.log(leader))


def test_a_wiped_node_is_refused_by_its_peers():
    with Cluster(BIN, flags=STEADY) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        wiped = next(node for node in cluster.ids if node != leader)
        cluster.kill(wiped)
        cluster.data(wiped).rename(cluster.home / "away")
        cluster.start(wiped)
        process = cluster.processes.pop(wiped)
        expect(process.wait(timeout=20) == 3, "it must not take part")
        expect("wiped" in cluster.log(wiped), cluster.log(wiped))
        said = cluster.ctl("status").stdout
        expect(f"node {wiped}: refused by node" in said and "members replace" in said, said)
        # The node has lost its data, and has exited because its peers refused it. Restart it, as a
        # supervisor such as systemd would. It must be refused again, even if it is started with
        # another cluster name.
        for flags in ((), ("--cluster", "other")):
            cluster.start(wiped, *flags)
            process = cluster.processes.pop(wiped)
            expect(process.wait(timeout=20) == 3, f"it must not take part: {cluster.log(wiped)}")
        # Accept either error message: the peers may reject the wrong cluster name, or the node may
        # notice the mistake itself.
        expect("cluster 'other'" in cluster.log(wiped) or "belongs to node" in cluster.log(wiped),
               cluster.log(wiped))
        # Start a second process with the data directory of a running node. It must refuse to start.
        done = subprocess.run(cluster.command(leader), capture_output=True, text=True, timeout=20,
                              check=False)
        expect(done.returncode == 3 and "in use" in done.stderr, done.stderr)
        # If a client names another cluster, it must get an error message that says so.
        done = cluster.ctl("--cluster", "other", "get", "hits", code=2)
        expect("cluster 'other'" in done.stderr, done.stderr)


def test_a_node_with_foreign_data_does_not_stop_the_cluster():
    with Cluster(BIN, flags=FAST) as old, Cluster(BIN, flags=FAST) as cluster:
        for each in (old, cluster):
            wait_for(lambda each=each: all(node.get("identity") for node in each.status()),
                     "an identity")
        for node in old.ids:
            old.stop(node)
        cluster.kill(3)
        dead = free_ports(2)
        peers = f"1=127.0.0.1:{dead[0]},2=127.0.0.1:{dead[1]},3={cluster.address(3)}"
        new_for = {str(cluster.data(3)): str(old.data(3)), cluster.peers(3): peers}
        stray = subprocess.Popen([new_for.get(word, word) for word in cluster.command(3)],
                                 stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            for node in (1, 2):
                until = time.monotonic() + 20
                while "belongs to another cluster" not in cluster.log(node):
                    expect(time.monotonic() < until, f"it refuses nobody: {cluster.log(node)}")
                    time.sleep(0.05)
            expect(cluster.ctl("inc", "hits").stdout == "1\n", "the others go on")
            # Node 3 runs with the data of another cluster, so it refuses nodes 1 and 2. `tallyctl
            # status` must name node 3 as the problem, and not the two healthy nodes.

            def advice_is_right():
                said = cluster.ctl("status", code=None).stdout
                return "node 3: it belongs to another cluster" in said and "refused by" not in said
            wait_for(advice_is_right, "the status says that node 3 is foreign")
        finally:
            stray.kill()
            stray.wait()
        cluster.start(3)
        cluster.wait_equal()
        cluster.assert_running()


def test_a_failed_first_start_can_be_retried_with_new_flags():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        cluster.kill(3)
        shutil.rmtree(cluster.data(3))
        for node in (1, 2):  # after this, no node knows node 3
            cluster.kill(node)
            shutil.rmtree(cluster.data(node))
            cluster.start(node)
        # Start node 3 with wrong peer addresses and with a Redis port that is in use, so that the
        # start fails. A second start with the correct options must still succeed.
        with socket.socket() as silent, socket.socket() as mute, socket.socket() as busy:
            for each in (silent, mute, busy):
                each.bind(("127.0.0.1", 0))
                each.listen()
            port = [each.getsockname()[1] for each in (silent, mute, busy)]
            peers = f"1=127.0.0.1:{port[0]},2=127.0.0.1:{port[1]},3={cluster.address(3)}"
            wrong = [peers if word == cluster.peers(3) else word for word in cluster.command(3)]
            done = subprocess.run([*wrong, "--redis-listen", f"127.0.0.1:{port[2]}"],
                                  capture_output=True, text=True, timeout=20, check=False)
            expect(done.returncode == 3 and "in use" in done.stderr, f"{done}")
        cluster.start(3)
        cluster.ctl("inc", "hits")
        cluster.wait_equal()


def test_a_burst_of_clients_is_served_without_an_election():
    with Cluster(BIN) as cluster:
        leader = cluster.wait_leader()
        term = cluster.status()[leader - 1]["term"]
        began = time.monotonic()
        said = json.loads(cluster.ctl("--json", "--timeout-ms", "60000", "bench", "--clients",
                                      "2000", "--operations", "4000", *UNHURRIED).stdout)
        print(f"   2000 clients in {time.monotonic() - began:.1f} s: {said}")
        expect(said["ok"] == 4000, f"{said}")
        expect_within(20, time.monotonic() - began, "2000 clients, which must not wait for others")
        # A very large number of requests at the same time must not delay the heartbeats.
        cluster.ctl("bench", "--clients", "400", "--pipeline", "64", "--get-percent", "100",
                    "--seconds", "3")
        node = cluster.status()[leader - 1]
        if (node["role"], node.get("term")) != ("leader", term):
            raise TooSlow(f"the heartbeats were so late that there was an election: {node}")


def test_a_node_survives_garbage_and_closes_the_connections():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        port = cluster.ports[leader]
        noise = random.Random(7)
        slow = []
        for i in range(200):
            connection = socket.create_connection(("127.0.0.1", port), timeout=5)
            kind = i % 4
            if kind == 0:
                data = noise.randbytes(noise.randrange(1, 3000))
            elif kind == 1:
                data = b"TLNT" + noise.randbytes(40)
            elif kind == 2:
                data = b"TLNT\x01\x00\x00\x00\xff\xff\xff\xff" + bytes(12)
            else:
                data = b"TLLY\x02\x00\x48\x00" + noise.randbytes(100)
            try:
                connection.sendall(data)
            except OSError:
                pass
            slow.append(connection)
        cluster.ctl("inc", "hits")
        # The node has served a normal client, despite the connections that sent garbage. Now check
        # that it closes these connections after a while, because they never sent a valid handshake.
        until = time.monotonic() + 15
        while cluster.status()[leader - 1]["connections"] > 10:
            expect(time.monotonic() < until, "connections without a handshake stay open")
            time.sleep(0.2)
        for connection in slow:
            connection.close()
        cluster.assert_running()


def test_a_node_keeps_serving_if_stderr_is_unwritable():
    for how in ("2>/dev/full", "2>&-", "2>&1 | sleep 60"):
        entry = ("setsid", "sh", "-c", f'exec "$0" "$@" {how}')
        with Cluster(BIN, nodes=1, flags=FAST, entry=entry) as one:
            one.wait_leader()
            for _ in range(600):
                with socket.create_connection(("127.0.0.1", one.ports[1]), timeout=5) as junk:
                    junk.sendall(b"GET / HTTP/1.0\r\n\r\n")
            expect(one.ctl("inc", "hits").stdout == "1\n", how)
            if "|" not in how:
                one.stop(1)
            else:
                os.killpg(one.pids()[1], signal.SIGKILL)


def test_clients_cannot_use_up_file_descriptors_for_peers():
    # This limit allows each node to open 332 files. A node reserves 320 of them for itself, so
    # there is room for only 12 clients.
    with Cluster(BIN, flags=FAST, entry=("prlimit", "--nofile=332")) as cluster:
        leader = cluster.wait_leader()
        load = subprocess.Popen(
            [str(BIN / "tallyctl"), "--peers", cluster.peers(), "bench", "--clients", "60",
             "--seconds", "60"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            time.sleep(1)
            behind = next(node for node in cluster.ids if node != leader)
            cluster.kill(behind)
            cluster.start(behind)
            cluster.kill(leader)
            until = time.monotonic() + 20
            while "follows" not in cluster.log(behind) and "elected" not in cluster.log(behind):
                expect(time.monotonic() < until, f"no leader: {cluster.log(behind)[-2000:]}")
                time.sleep(0.1)
        finally:
            load.kill()
            load.wait()
    cluster.entry = ["prlimit", "--nofile=64"]
    done = subprocess.run(cluster.command(1), capture_output=True,
                          text=True, timeout=20, check=False)
    expect(done.returncode == 3 and "ulimit -n" in done.stderr, done.stderr)


def test_an_isolated_leader_serves_only_explicit_stale_reads():
    with Cluster(BIN, proxied=True, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits", "7")
        for node in cluster.ids:
            if node != leader:
                cluster.cut(leader, node)
        others = ",".join(f"{node}=127.0.0.1:{cluster.ports[node]}" for node in cluster.ids
                          if node != leader)
        expect(cluster.ctl("inc", "hits", peers=others).stdout == "8\n", "the others go on")
        alone = f"{leader}=127.0.0.1:{cluster.ports[leader]}"
        cluster.ctl("--timeout-ms", "1000", "get", "hits", peers=alone, code=3)
        # The old leader cannot reach the other nodes. With --stale, it still answers with its old
        # value, and the client also learns how old that value may be.
        stale = cluster.ctl("get", "hits", "--stale", peers=alone)
        expect(stale.stdout == "7\n" and "may be out of date by" in stale.stderr, stale.stderr)
        cluster.heal()
        cluster.wait_equal()
        expect(cluster.ctl("get", "hits", peers=alone).stdout == "8\n", "it catches up")


def test_a_leader_crash_is_noticed_quickly_through_a_proxy():
    # The followers must notice at once that the process of the leader has ended, although a proxy
    # is between the nodes. If they had to wait for the election timeout, this would take 3 seconds.
    with Cluster(BIN, proxied=True,
                 flags=("--election-timeout-ms", "3000", "--heartbeat-ms", "50")) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        cluster.kill(leader)
        began = time.monotonic()
        expect(cluster.ctl("inc", "hits").stdout == "2\n", "the others go on")
        expect_within(3, time.monotonic() - began, "the next increment, without a timeout")
        cluster.start(leader)
        cluster.wait_equal()


def test_a_read_without_a_majority_fails_fast():
    with Cluster(BIN, flags=FAST, redis=True) as cluster:
        cluster.wait_leader()
        for node in (2, 3):
            cluster.kill(node)
        time.sleep(3)  # longer than an election takes
        began = time.monotonic()
        said = cluster.ctl("get", "hits", "--node", "1", code=3).stderr
        expect("no_majority" in said, said)
        with socket.create_connection(("127.0.0.1", cluster.redis_ports[1]), 10) as client:
            client.sendall(b"GET hits\r\n")
            said = client.recv(1000)
        expect(said.startswith(b"-CLUSTERDOWN NOT_APPLIED"), said)
        expect_within(4, time.monotonic() - began, "two answers")


def test_dev_cluster():
    """Tests the commands of `./dev cluster` as docs/counter/operations.md describes them."""
    # All ports should be above 61,000, where they are unlikely to clash with other programs. `base`
    # starts higher, because the cluster also uses ports about 1,700 below it.
    base = random.SystemRandom().randrange(62_800, 64_400)
    with tempfile.TemporaryDirectory() as home:
        environment = dict(os.environ, TALLY_CLUSTER_DIR=home, TALLY_CLUSTER_PORT=str(base))
        peers = ",".join(f"{node}=127.0.0.1:{base + node}" for node in (1, 2, 3))

        def verb(*words, code=0):
            done = subprocess.run([sys.executable, "-B", "tools/dev/cluster.py", *words],
                                  capture_output=True, text=True, timeout=60, env=environment,
                                  check=False)
            expect(done.returncode == code,
                   f"cluster {words}: exit {done.returncode}: {done.stdout}{done.stderr}")
            return done.stdout

        def inc():
            return int(subprocess.run([str(BIN / "tallyctl"), "--peers", peers, "inc", "hits"],
                                      capture_output=True, text=True, timeout=30,
                                      check=True).stdout)
        try:
            said = verb("up")
            expect("leader" in said and "tallyctl inc hits 5" in said, said)
            expect(inc() == 1, "the first")
            leader = int(said.split("kill ", 1)[1].split()[0])
            verb("kill", str(leader))
            expect(inc() == 2, "without the leader")
            verb("start", str(leader))
            verb("partition", "1", "|", "2", "3")
            expect(inc() == 3, "in spite of a partition")
            verb("heal")
            verb("pause", "2")
            verb("resume", "2")
            verb("stop", "3")
            verb("stop", "3", code=2)
            expect(inc() == 4, "with two nodes")
            verb("up")
            expect(inc() == 5, "with three again")
            expect("elected" in verb("logs"), "logs")
            verb("nonsense", code=2)
            verb("kill", "7", code=2)
        finally:
            verb("down")
        verb("status", code=3)


def increments_through_power_losses(rounds, seed=1, disks_lie=False):
    """Sends increments while the power fails again and again. Returns three numbers: the
    acknowledged increments, the final value of the counter, and the unsynced writes that were
    lost.
    """
    with Cluster(BIN, flags=FAST, forgetful=testing.preload_library("power_loss")) as cluster:
        acknowledged = 0
        forgotten = 0
        for round_number in range(rounds):
            cluster.wait_leader()
            if disks_lie:
                # Nodes that lose the files of their first start nearly always notice it.
                cluster.ctl("inc", "hits", "0")
                time.sleep(0.5)
                for node in cluster.ids:
                    (cluster.home / f"unsynced{node}.lie").touch()
            load = subprocess.Popen(
                [str(BIN / "tallyctl"), "--peers", cluster.peers(), "--json", "--timeout-ms",
                 "1000", "bench", "--clients", "4", "--prefix", "hits", "--seconds", "60"],
                stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
            time.sleep(0.5)
            forgotten += cluster.lose_power(cluster.ids, seed=seed + 10 * round_number)
            load.send_signal(signal.SIGINT)
            acknowledged += json.loads(load.communicate(timeout=30)[0])["ok"]
            for node in cluster.ids:
                cluster.start(node)
                time.sleep(0.2)
                if cluster.processes[node].poll() is not None:
                    raise Failure(f"node {node} does not start again: {cluster.log(node)[-300:]}")
        cluster.wait_leader()
        value = int(cluster.ctl("get", "hits").stdout)
        return acknowledged, value, forgotten


def test_acknowledged_increments_survive_power_losses():
    acknowledged, value, forgotten = increments_through_power_losses(4)
    print(f"{acknowledged} acknowledged, the counter says {value}, {forgotten} forgotten")
    expect(forgotten > 0, "nothing was forgotten: the layer does not work")
    expect(value >= acknowledged > 0, f"lost: {acknowledged} acknowledged, {value} there")


def test_simulated_power_loss_loses_data_if_syncs_are_off():
    """Checks that the simulated power losses really lose data. In this test, syncs do nothing,
    so acknowledged increments must get lost. Sometimes a node notices the damage and refuses to
    start. Such a run proves nothing, so the test tries the next seed.
    """
    for seed in range(20):
        try:
            acknowledged, value, _ = increments_through_power_losses(
                1, seed=100 * seed, disks_lie=True)
        except Failure as failure:
            print(f"without syncs: {str(failure).splitlines()[0][:100]}")
            continue
        print(f"without syncs: {acknowledged} acknowledged, the counter says {value}")
        if value < acknowledged:
            return
    raise Failure("nothing is lost without syncs: the layer does not work")


def test_a_leader_with_a_hung_disk_hands_over_and_forwards():
    """If a sync does not return, the node must keep running. It must transfer its leadership to
    another node, still answer, and still forward requests.
    """
    with Cluster(BIN, forgetful=testing.preload_library("power_loss"), redis=True) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits", "20")
        client = socket.create_connection(("127.0.0.1", cluster.redis_ports[leader]), timeout=10)
        cluster.hang_disk(leader)
        begun = time.monotonic()
        # The disk hangs, so the sync for this increment does not return.
        client.sendall(b"INCR other\r\n")
        successor = None
        while successor in (None, leader):
            expect_within(8, time.monotonic() - begun, "taking over from a leader with a hung disk")
            asked = time.monotonic()
            roles = {each["id"]: each["role"] for each in cluster.status()}
            expect(roles[leader] != "unreachable", "a node whose disk hangs does not answer")
            expect_within(2, time.monotonic() - asked, "the status of a node with a hung disk")
            successor = next((node for node, role in roles.items() if role == "leader"), None)
        taken_over = time.monotonic() - begun
        answer = client.recv(1000)
        expect(answer[:1] in b":-", f"the client of the hung node hears {answer}")
        expect(cluster.ctl("inc", "hits").stdout == "21\n", "what was acknowledged")
        # The old leader's disk still hangs. That node must nevertheless forward requests to the new
        # leader, because forwarding needs no disk.
        begun = time.monotonic()
        client.sendall(b"INCR hits\r\n")
        expect(client.recv(1000) == b":22\r\n", "the hung node does not pass on")
        passed_on = time.monotonic() - begun
        expect_within(3, passed_on, "the answer of the node with the hung disk")
        print(f"taken over after {taken_over:.1f} s, passed on in {passed_on * 1000:.0f} ms")
        cluster.free_disk(leader)
        cluster.wait_equal()
        expect(cluster.ctl("inc", "hits").stdout == "23\n", "all that was acknowledged")


def test_a_short_chaos_run_passes():
    if os.geteuid() == 0:
        testing.require("ip", "mkfs.ext4")
    done = subprocess.run(
        [sys.executable, "-B", pathlib.Path(__file__).with_name("chaos.py"), BIN, "--rounds", "1",
         "--clients", "8", "--rate", "1000"], stdout=subprocess.PIPE, text=True, check=False)
    expect(done.returncode == 0, f"chaos ended with {done.returncode}: {done.stdout}")
    summary = json.loads(done.stdout)
    print(json.dumps(summary))
    expect(all(count == 1 for count in summary["faults"].values()), f"{summary['faults']}")
    expect(len(summary["faults"]) >= 10, "the kinds that need nothing of the computer")
    expect(summary["bench"]["ok"] > 1000, f"little was done: {summary}")


class LastWords:
    """A proxy between a client and one node. It forwards all data until the node has sent
    `frames` frames of Tally's protocol. It does not forward the next frame, but breaks the
    connection and accepts no new connections. So the client loses this answer.
    """

    def __init__(self, node_port, frames):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.node_port = node_port
        self.frames = frames
        self.over = threading.Event()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        # A client may first connect only to learn the identity of the cluster.
        seen = b""
        while seen.count(b"TLLY") <= self.frames:
            client, _ = self.listener.accept()
            node = socket.create_connection(("127.0.0.1", self.node_port))
            threading.Thread(target=self.pass_on, args=(client, node), daemon=True).start()
            for data in iter(lambda: node.recv(65536), b""):
                seen += data
                if seen.count(b"TLLY") > self.frames:
                    break
                client.sendall(data)
        self.listener.close()
        # Break the connection to the client with a reset, as after a crash. A plain close() is not
        # enough: another thread is waiting in recv() on this socket, which would keep it open.
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.shutdown(socket.SHUT_RDWR)
        client.close()
        self.over.set()

    @staticmethod
    def pass_on(source, target):
        try:
            for data in iter(lambda: source.recv(65536), b""):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)
        except OSError:
            pass


def test_tallyctl_handles_an_address_of_another_cluster():
    with Cluster(BIN, nodes=1, flags=FAST) as good, \
         Cluster(BIN, nodes=1, flags=(*FAST, "--cluster", "other")) as foreign:
        good.wait_leader()
        told = ("--identity", good.ctl("identity").stdout.strip())
        both = f"1={good.address(1)},2={foreign.address(1)}"
        for value in range(1, 13):  # half of the clients try the node of the other cluster first
            said = good.ctl(*told, "inc", "hits", peers=both)
            expect(said.stdout == f"{value}\n", "an increment")

        # This proxy delivers the increment, but breaks the connection before the answer gets back.
        wall = LastWords(good.ports[1], frames=0)
        # Give the client two addresses:
        # 1. The proxy above.
        # 2. A node of another cluster, which refuses the client.
        # Neither says whether the increment was applied, so the client must report "unknown".
        peers = f"1=127.0.0.1:{wall.port},2={foreign.address(1)}"
        began = time.monotonic()
        done = good.ctl(*told, "--timeout-ms", "1500", "--json", "inc", "hits", peers=peers, code=4)
        took = time.monotonic() - began
        expect(wall.over.wait(5), "the connection was not broken")
        expect(good.ctl("get", "hits").stdout == "13\n", "it was applied")
        expect_within(2, took, "an increment with a timeout of 1.5 s")
        said = json.loads(done.stdout)
        expect(said["outcome"] == "unknown" and said["value"] is None, f"{said}")

        # When tallyctl is pointed at the wrong cluster, every command must fail quickly, and must
        # not reveal that cluster's name.
        began = time.monotonic()
        for arguments in (("inc", "hits"), ("get", "hits"), ("status",), ("members",),
                          ("snapshot",), ("transfer",), ("--json", "transfer"), ("bench",)):
            done = good.ctl(*arguments, peers=f"1={foreign.address(1)}", code=2)
            said = done.stdout + done.stderr
            expect("not belong to cluster" in said and "other" not in said, repr(said))
        expect_within(5, time.monotonic() - began, "eight refusals")

        # The client cannot send its increment anywhere: node 1 is down, and node 2 belongs to a
        # different cluster. Since nothing was sent, tallyctl must say that it is safe to try again.
        good.kill(1)
        done = good.ctl("--timeout-ms", "500", "inc", "hits", peers=both, code=3)
        good.ctl("--timeout-ms", "500", "status", peers=both, code=3)
        expect("refused" in done.stderr and "safe to try again" in done.stderr, done.stderr)


def test_tallyctl_accepts_only_decimal_numbers_in_range():
    with Cluster(BIN, nodes=1, flags=FAST) as cluster:
        cluster.wait_leader()
        for wrong in ("99999999999999999999", "9223372036854775808", "010", "0x10", "1.5", "1e3",
                      "+1", "", "5x", "00"):
            done = cluster.ctl("inc", "fresh", wrong, code=2)
            expect("delta" in done.stderr, done.stderr)
            cluster.ctl("inc", "fresh", "--min", wrong, code=2)
            cluster.ctl("inc", "fresh", "--max", wrong, code=2)
            for flag in ("--delta", "--clients", "--rate", "--operations", "--seconds", "--names"):
                cluster.ctl("bench", "--prefix", "fresh", flag, wrong, code=2)
        cluster.ctl("bench", "--delta=-9223372036854775808", code=2)
        cluster.ctl("--timeout-ms", "0x10", "get", "fresh", code=2)
        for wrong in ("0", "01", "-1", "99999999999999999999"):
            done = cluster.ctl("transfer", "--", wrong, code=2)
            expect("node" in done.stderr and len(done.stderr) < 200, done.stderr)
        expect(cluster.status()[0]["counters"] == 0, "nothing was sent")
        low, high = "-9223372036854775808", "9223372036854775807"
        expect(cluster.ctl("inc", "high", high).stdout == high + "\n", "the largest")
        expect(cluster.ctl("inc", "low", "--", low).stdout == low + "\n", "the smallest")
        expect(cluster.ctl("inc", "zero", "0", "--min", "0", "--max", "0").stdout == "0\n", "zero")

        same = "127.0.0.1:9"
        for peers, words in ((f"1={same},1=127.0.0.1:10", "node 1 is listed twice"),
                             (f"1={same},2={same}", "nodes 1 and 2"), ("1=127.0.0.1:0", "port 0")):
            done = cluster.ctl("get", "hits", peers=peers, code=2)
            expect(words in done.stderr, done.stderr)


def test_tallyctl_explains_why_a_request_failed():
    with tempfile.TemporaryDirectory() as home:
        config = pathlib.Path(home) / "config.txtpb"
        config.write_text("keys_max: 1")
        trouble_is_named(config)


def trouble_is_named(config):
    with Cluster(BIN, nodes=1, flags=(*FAST, "--config", str(config)), redis=True) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        table = cluster.ctl("status").stdout
        expect("1 of 1 keys are in use (--keys-max): increments with new keys are refused" in table,
               table)
        expect(cluster.ctl("inc", "hits").stdout == "2\n", "plain increments need no key")
        done = cluster.ctl("--json", "inc", "hits", "--once", "new", code=3)
        said = json.loads(done.stdout)
        expect(said["outcome"] == "not_applied" and said["reason"] == "keys_full", f"{said}")
        expect(said["node"] == 1 and said["value"] is None, f"{said}")
        expect("keys_full" in done.stderr and "timed_out" not in done.stderr, done.stderr)
        expect(json.loads(cluster.ctl("--json", "get", "hits").stdout)["value"] == 2, "get --json")

        # Point tallyctl at two programs that are not Tally nodes: first a silent one, and then a
        # program that sends invalid data. In both cases, tallyctl must explain the problem.
        with socket.create_server(("127.0.0.1", 0)) as listener:
            silent = f"1=127.0.0.1:{listener.getsockname()[1]}"
            done = cluster.ctl("--timeout-ms", "500", "inc", "hits", peers=silent, code=3)
            expect("got no answer to the handshake" in done.stderr, done.stderr)
            done = cluster.ctl("--timeout-ms", "500", "status", peers=silent, code=3)
            expect("got no answer to the handshake" in done.stdout, done.stdout)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            def shout_once():  # so the last attempt gets no answer, which must not hide the first
                with listener.accept()[0] as connection, contextlib.suppress(OSError):
                    connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n" * 10)
                    while connection.recv(4096):
                        pass
            threading.Thread(target=shout_once, daemon=True).start()
            done = cluster.ctl("--timeout-ms", "500", "inc", "hits", code=3,
                               peers=f"1=127.0.0.1:{listener.getsockname()[1]}")
            expect("is the other end a Tally program?" in done.stderr, done.stderr)
        cluster.kill(1)
        done = cluster.ctl("--timeout-ms", "300", "get", "hits", code=3)
        expect(done.stderr.startswith("tallyctl: no answer") and "try again" not in done.stderr and
               "refused" in done.stderr, done.stderr)
        done = cluster.ctl("--timeout-ms", "300", "inc", "hits", code=3)
        expect("not applied" in done.stderr and "safe to try again" in done.stderr, done.stderr)


def test_tallyctl_honours_timeouts_with_most_nodes_paused():
    with Cluster(BIN, flags=STEADY) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        # Pause one follower. A client with a short timeout must try another node before its time
        # runs out.
        cluster.pause(next(node for node in cluster.ids if node != leader))
        for _ in range(4):
            done = cluster.ctl("--timeout-ms", "900", "inc", "hits", code=None)
            if done.returncode != 0:
                raise TooSlow(f"no increment within 0.9 s: {done.stderr}")
        for node in cluster.ids:
            if node != leader:
                cluster.pause(node)

        def took(*arguments):
            began = time.monotonic()
            done = cluster.ctl(*arguments, code=None)
            return time.monotonic() - began, done

        seconds, done = took("--timeout-ms", "1500", "inc", "hits")
        expect(seconds > 1.4, f"{seconds:.2f} s for an increment with a timeout of 1.5 s")
        expect_within(1.9, seconds, "an increment with a timeout of 1.5 s")
        expect(done.returncode in (3, 4) and "node" in done.stderr, done.stderr)
        seconds, done = took("--timeout-ms", "1000", "bench", "--seconds", "1", "--clients", "2")
        # Allow 2.5 s: 1 s for the benchmark, 1 s for its last request to time out, and some slack.
        expect_within(2.5, seconds, "a bench of 1 s")
        expect(done.returncode in (3, 4), f"{done}")
        expect("no operation succeeded; node" in done.stderr, done.stderr)
        for verb in ("status", "snapshot", "transfer"):
            seconds, done = took("--timeout-ms", "600", verb)
            expect_within(1.1, seconds, f"{verb} with a timeout of 0.6 s")


def test_bench_reports_a_missed_rate_and_unwritable_history():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        wanted = ("bench", "--seconds", "2", "--clients", "1", "--rate")
        said = json.loads(cluster.ctl("--json", *wanted, "1000000").stdout)
        begun = said["ok"] + said["unknown"] + said["rejected"] + said["not_applied"]
        expect(said["not_begun"] + begun == 2_000_000, f"{said}")
        expect(said["wanted_per_second"] == 1_000_000 and said["percentiles_are_lower_bound"],
               f"{said}")
        expect(abs(said["begun_per_second"] * 2 - begun) < 0.1 * begun, f"{said}")
        said = cluster.ctl(*wanted, "1000000").stdout
        expect("target 1000000 per second" in said and "real latencies are higher" in said, said)
        # Send 20 operations per second for 2 seconds, which is 40 in total. The client may have 64
        # operations in flight (--pipeline), so slow answers cannot keep it from sending each one on
        # time.
        said = json.loads(cluster.ctl("--json", *wanted, "20", "--pipeline", "64").stdout)
        expect(said["not_begun"] == 0 and not said["percentiles_are_lower_bound"], f"{said}")
        expect(said["ok"] == 40, f"{said}")

        began = time.monotonic()
        done = cluster.ctl("bench", "--seconds", "20", "--history", "/dev/full", code=2)
        expect("/dev/full" in done.stderr, done.stderr)
        expect_within(5, time.monotonic() - began, "a bench that cannot write its history")


def test_admin_commands_report_their_outcome():
    with Cluster(BIN, flags=STEADY) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        each = [json.loads(line) for line in
                cluster.ctl("--json", "snapshot").stdout.splitlines()]
        expect([said["node"] for said in each] == cluster.ids, f"{each}")
        for said, node in zip(each, cluster.status()):
            expect(said["outcome"] == "ok", f"{said}")
            expect(said["value"] == node["snapshot_index"] > 0, f"{said} {node}")
        text = cluster.ctl("snapshot").stdout
        expect(text.count("nothing has changed since the last snapshot") == 3, text)
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        text = cluster.ctl("snapshot").stdout
        expect(text.count("snapshot up to") == 3, text)

        leader = cluster.wait_leader()
        said = json.loads(cluster.ctl("--json", "members").stdout)["members"]
        expect([(each["id"], each["address"]) for each in said]
               == [(node, cluster.address(node)) for node in cluster.ids], f"{said}")
        expect([each["id"] for each in said if each["leads"]] == [leader], f"{said}")
        text = cluster.ctl("members").stdout
        expect(text.count("voter") == 3 and text.count("leader") == 1, text)

        # If tallyctl cannot print its answer, it must not report success.
        with open("/dev/full", "w", encoding="ascii") as full:
            command = [str(BIN / "tallyctl"), "--peers", cluster.peers(), "get", "hits"]
            done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True,
                                  check=False)
        expect(done.returncode == 4 and "could not be written" in done.stderr, f"{done}")
        cluster.ctl("log", "dump", "/", code=2)

        to = next(node for node in cluster.ids if node != leader)
        said = json.loads(cluster.ctl("--json", "transfer", str(to)).stdout)
        expect(said["outcome"] == "ok" and said["node"] == to and said["term"] > 1, f"{said}")
        said = json.loads(cluster.ctl("--json", "transfer", "9", code=3).stdout)
        expect(said["outcome"] == "not_applied" and "not a voter" in said["reason"], f"{said}")
        said = json.loads(cluster.ctl("--json", "inc", "hits", "--max", "1", code=5).stdout)
        expect(said["outcome"] == "rejected" and said["reason"] == "bounds", f"{said}")
        said = json.loads(cluster.ctl("--json", "inc", "hits").stdout)
        expect(said["outcome"] == "ok" and said["value"] == 3 and said["node"] in cluster.ids,
               f"{said}")

        gone = next(node for node in cluster.ids if node not in (leader, to))
        cluster.kill(gone)
        lines = cluster.ctl("status").stdout.splitlines()
        expect(lines[0].split()[:9] == ["node", "address", "role", "term", "leader", "durable",
                                        "committed", "applied", "lag"], lines[0])
        expect(len({len(line) for line in lines[:4]}) == 1, "\n".join(lines))
        expect(lines[4].startswith(f"node {gone}: ") and "refused" in lines[4], f"{lines}")
        cluster.ctl("snapshot", code=3)
        until = time.monotonic() + 10
        while "silent" not in cluster.ctl("status").stdout:
            expect(time.monotonic() < until, "a leader does not miss a dead follower")
            time.sleep(0.2)
