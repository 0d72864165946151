"""Tests that clients, nodes and operators tell two clusters with the same name apart, and that a
node says what is true of it.
"""

import concurrent.futures
import contextlib
import shutil
import socket
import subprocess
import time
import urllib.error
import urllib.request

from cluster import Cluster, TooSlow, expect, wait_for
from tls_test import certificates
import testing

PROCESSES = 2
BIN = testing.BIN
FAST = ("--election-timeout-ms", "500", "--heartbeat-ms", "50", "--segment-bytes", "65536")


@contextlib.contextmanager
def unstarted(**options):
    with contextlib.ExitStack() as stack:
        yield stack.push(Cluster(BIN, **{"flags": FAST, **options}))


def identity_of(cluster, *nodes):
    """Waits until `nodes`, or all running nodes, name the same identity, and returns it."""
    def common():
        named = {node.get("identity") for node in cluster.status()
                 if node["id"] in (nodes or cluster.processes)}
        return named.pop() if len(named) == 1 else None
    return wait_for(common, "one identity")


def last_words(cluster, node):
    """Waits until `node` has stopped with an error, and returns its last line."""
    process = cluster.processes[node]
    wait_for(lambda: process.poll() is not None, f"the end of node {node}")
    cluster.kill(node)
    expect(process.returncode == 3, f"node {node} ended with {process.returncode}")
    return cluster.log(node).splitlines()[-1]


def wipe(cluster, *nodes):
    for node in nodes:
        cluster.kill(node)
        shutil.rmtree(cluster.data(node))


def readiness(cluster, node):
    url = f"http://127.0.0.1:{cluster.metrics_ports[node]}/readyz"
    try:
        with urllib.request.urlopen(url, timeout=10) as answer:
            return answer.read().decode().strip()
    except urllib.error.HTTPError as error:
        return error.read().decode().strip()
    except OSError:
        return "no answer"


def test_the_identity_outlives_restarts_and_members():
    with Cluster(BIN, flags=FAST, nodes=4, starts=3) as cluster:
        identity = identity_of(cluster)
        cluster.join(4)
        cluster.ctl("members", "add", f"4={cluster.address(4)}")
        expect(identity_of(cluster) == identity, "later nodes learn the identity")
        for node in cluster.ids:
            cluster.kill(node)
        cluster.start(1)
        expect(identity_of(cluster) == identity, "a node knows it without a leader")


def test_a_foreign_node_at_the_address_of_a_stopped_node_gets_no_increment():
    with Cluster(BIN, flags=FAST) as ours, unstarted() as theirs:
        identity = identity_of(ours)
        ours.kill(1)
        theirs.ports[1] = ours.ports[1]
        theirs.start(1)
        wait_for(lambda: "must first accept" in theirs.log(1), "a call from our cluster")
        theirs.start(2)
        theirs.start(3)
        foreign = identity_of(theirs)
        expect(foreign != identity, "each cluster has its own identity")
        for value in range(1, 16):
            expect(ours.ctl("inc", "hits").stdout == f"{value}\n", "an increment of our cluster")
        ours.ctl("bench", "--clients", "9", "--spread", "--operations", "90")
        said = ours.ctl("status", code=1)
        expect(identity in said.stderr and foreign in said.stderr, said.stderr)
        expect(theirs.address(2) not in said.stdout, said.stdout)
        expect(ours.status()[0]["role"] == "foreign", ours.status())
        term = theirs.status()[0]["term"]
        ours.ctl("transfer")
        ours.ctl("snapshot", code=3)
        expect(theirs.status()[0]["term"] == term, "the other cluster has kept its leader")

        ours.kill(2)
        said = ours.ctl("--timeout-ms", "2000", "inc", "hits", code=None)
        expect(said.returncode != 0 and "another cluster" in said.stderr, said)
        expect("wiped" not in ours.log(3), ours.log(3))
        ours.kill(3)
        wait_for(lambda: "only 1 of the 3 listed addresses" in
                 ours.ctl("--timeout-ms", "700", "inc", "hits", code=3).stderr, "the doubt")
        for words in (("get", "hits", "--node", "1"), ("get", "hits", "--stale"), ("snapshot",),
                      ("backup", str(ours.home / "backup")), ("counters",), ("identity",)):
            said = ours.ctl("--timeout-ms", "700", *words, code=None)
            expect(said.returncode != 0 and "only 1 of the 3" in said.stdout + said.stderr, said)
        told = ("--identity", identity, "--timeout-ms", "700")
        wait_for(lambda: "another cluster" in ours.ctl(*told, "inc", "hits", code=3).stderr,
                 "the reason")
        ours.ctl(*told, "status", code=1)
        expect(theirs.ctl("counters").stdout == "", "the other cluster has counted nothing")


def test_a_running_client_keeps_to_its_cluster():
    with Cluster(BIN, nodes=1, flags=FAST) as cluster:
        identity = identity_of(cluster)
        with subprocess.Popen([BIN / "tallyctl", "--peers", cluster.peers(), "--timeout-ms", "300",
                               "bench", "--clients", "2", "--rate", "50", "--seconds", "60"],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as client:
            try:
                wait_for(lambda: cluster.ctl("counters").stdout, "the first increment")
                wipe(cluster, 1)
                cluster.start(1)
                expect(identity_of(cluster) != identity, "a new cluster")
                wait_for(lambda: f"keeps to the cluster with the identity {identity}"
                         in cluster.log(1), "a refusal")
                expect(cluster.ctl("counters").stdout == "", "nothing was counted here")
            finally:
                client.kill()


def test_a_second_bootstrap_stops_and_points_to_join():
    with Cluster(BIN, flags=FAST, starts=1) as cluster:
        cluster.ctl("inc", "hits", "5")
        cluster.starts = 3
        for _restart in range(2):
            for node in (2, 3):
                cluster.start(node)
            for node in (2, 3):
                said = last_words(cluster, node)
                expect("--join" in said and "second cluster" in said, said)
        first = f"1={cluster.address(1)}"
        expect(cluster.ctl("get", "hits", peers=first).stdout == "5\n", "the first cluster")
        for node in (2, 3):
            cluster.join(node)
            cluster.ctl("members", "add", f"{node}={cluster.address(node)}", peers=first)
        expect(cluster.ctl("get", "hits", "--node", "3").stdout == "5\n", "the advice works")


def test_a_second_bootstrap_stops_after_a_restart_with_a_log():
    with Cluster(BIN, flags=FAST, starts=1) as cluster:
        cluster.ctl("inc", "hits")
        cluster.stop(1)
        cluster.starts = 3
        cluster.start(2)
        wait_for(lambda: any(cluster.data(2).glob("wal-*")), "node 2 has a log")
        cluster.stop(2)
        cluster.starts = 1
        cluster.start(1)
        cluster.wait_leader()
        cluster.starts = 3
        cluster.start(2)
        expect("second cluster" in last_words(cluster, 2), cluster.log(2))


def test_a_second_bootstrap_stops_if_the_first_cluster_answers_late():
    with Cluster(BIN, flags=FAST, nodes=5, starts=1) as cluster:
        cluster.ctl("inc", "hits", "5")
        cluster.kill(1)
        cluster.starts = 5
        cluster.start(2)
        wait_for(lambda: cluster.status()[1]["role"] == "candidate", "an election")
        cluster.starts = 1
        cluster.start(1)
        expect("--join" in last_words(cluster, 2), cluster.log(2))
        cluster.starts = 2
        wipe(cluster, 2)
        cluster.join(2)
        cluster.wait_leader()
        cluster.ctl("members", "add", f"2={cluster.address(2)}")
        expect(cluster.ctl("get", "hits", "--node", "2").stdout == "5\n", "the advice works")


def test_a_leader_that_only_the_client_cannot_reach_is_still_a_leader():
    with Cluster(BIN, flags=FAST) as cluster, socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        target = cluster.wait_leader() % 3 + 1
        peers = cluster.peers().replace(cluster.address(target),
                                        f"127.0.0.1:{unused.getsockname()[1]}")
        cluster.wait_equal()
        said = cluster.ctl("transfer", str(target), peers=peers).stdout
        expect(said.startswith(f"node {target} is the leader"), said)
        said = cluster.ctl("status", peers=peers, code=3).stderr
        expect(f"follows node {target}, but this client gets no answer" in said, said)


def test_a_starting_node_is_not_taken_for_the_member_that_it_replaces():
    with Cluster(BIN, nodes=4, starts=3, flags=FAST) as cluster:
        identity_of(cluster)
        cluster.kill(3)
        shutil.rmtree(cluster.data(3))
        cluster.wait_leader()
        # A peer that never answers keeps node 3 starting for a second.
        with socket.create_server(("127.0.0.1", cluster.ports[4])):
            cluster.join(3)
            wait_for(lambda: cluster.status()[2]["role"] != "unreachable", "node 3 listens")
            replace = ("members", "replace", "3", f"3={cluster.address(3)}")
            with concurrent.futures.ThreadPoolExecutor() as pool:
                results = list(pool.map(
                    lambda command: cluster.ctl("--timeout-ms", "400", *command, code=None),
                    (replace, ("members", "move", "3", cluster.address(3)))))
            if cluster.status()[2]["role"] != "starting":
                raise TooSlow("node 3 has started before the command ended")
        for done in results:
            expect(done.returncode == 3 and "is still starting" in done.stderr, done)
        cluster.ctl(*replace)
        cluster.wait_equal()


def test_a_removed_follower_keeps_saying_that_it_is_no_member():
    with Cluster(BIN, flags=FAST) as cluster:
        removed = cluster.wait_leader() % 3 + 1
        cluster.ctl("members", "remove", str(removed))
        time.sleep(1.5)  # its election timeout passes
        wait_for(lambda: "no member" in readiness(cluster, removed), "the reason")


def test_a_node_is_ready_only_while_it_can_answer():
    slow = ("--election-timeout-ms", "2000", "--heartbeat-ms", "50", "--segment-bytes", "65536")
    with Cluster(BIN, flags=slow, nodes=4, starts=3) as cluster:
        cluster.join(4)
        wait_for(lambda: "waiting to be added" in readiness(cluster, 4), "a new node")
        leader = cluster.wait_leader()
        cluster.ctl("members", "add", f"4={cluster.address(4)}")
        wait_for(lambda: readiness(cluster, 4) == "ready", "a new member")
        cluster.ctl("members", "remove", "4")
        wait_for(lambda: readiness(cluster, 4) != "ready", "a removed node", limit=1.5)
        expect(readiness(cluster, leader) == "ready", readiness(cluster, leader))
        for node in {1, 2, 3} - {leader}:
            cluster.kill(node)
        wait_for(lambda: "too few voters" in readiness(cluster, leader), "a leader on its own")
        cluster.ctl("status", code=3)


def test_a_certificate_that_soon_expires_is_reported():
    with certificates("--days", "3") as home:
        with Cluster(BIN, nodes=1, flags=FAST, tls=home) as cluster:
            cluster.wait_leader()
            left = cluster.metric("tally_certificate_expiry_timestamp_seconds") - time.time()
            expect(2.9 < left / 86400 <= 3, f"{left} seconds are left")
            expect("expires within 72 hours" in cluster.ctl("status").stdout, "a warning")


def test_a_client_may_take_two_seconds_for_its_handshake():
    with Cluster(BIN, nodes=1, flags=FAST) as cluster:
        cluster.wait_leader()
        with socket.create_connection(("127.0.0.1", cluster.ports[1]), timeout=2) as slow:
            with contextlib.suppress(TimeoutError):
                expect(slow.recv(1), "the node has closed the connection")


def test_clients_that_close_their_sessions_are_not_refused():
    flags = (*FAST, "--groups", "counter,hosts=records", "--sessions-per-address-max", "2")
    with Cluster(BIN, nodes=1, flags=flags) as cluster:
        for number in range(12):
            cluster.ctl("--group", "hosts", "put", "hosts", f"web-{number}", "env=prod")
            wait_for(lambda: cluster.status("--group", "hosts")[0]["sessions"] == 0, "its end")
        expect(cluster.metric("tally_sessions_refused_total") == 0, "a client was refused")
