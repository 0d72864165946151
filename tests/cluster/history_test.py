"""Tests that copying, growing and recovering a cluster give it no second history."""

import shutil
import time

from cluster import Cluster, expect, wait_for
from identity_test import BIN, FAST, identity_of, last_words, wipe

PROCESSES = 2


def through(cluster, *nodes):
    return ",".join(f"{node}={cluster.address(node)}" for node in nodes)


def inc(cluster, *nodes, by=1):
    return int(cluster.ctl("--timeout-ms", "30000", "inc", "hits", str(by),
                           peers=through(cluster, *nodes)).stdout)


def copy_of(cluster, node):
    # A running node may rename its temporary files at any moment.
    return shutil.copytree(cluster.data(node), cluster.home / f"copy{node}",
                           ignore=shutil.ignore_patterns("*.new"))


def put_back(cluster, node, copy):
    wipe(cluster, node)
    shutil.copytree(copy, cluster.data(node))


def add(cluster, *nodes):
    for node in nodes:
        cluster.join(node)
        cluster.ctl("--timeout-ms", "30000", "members", "add", through(cluster, node))


def wait_until_logged(cluster, node, text):
    wait_for(lambda: text in cluster.log(node)[cluster.log_began[node]:], f"'{text}' of {node}")


def wait_for_receipt(cluster, node):
    """Waits until a peer has the receipt for all that is committed. An answer does not prove that,
    because the others can commit before this node has synced."""
    committed = cluster.wait_equal()[0]["applied_index"]
    wait_for(lambda: cluster.status()[node - 1].get("durable_index", 0) >= committed, "its sync")
    # A read needs a peer's answer to a new message, which the receipt precedes.
    cluster.ctl("--timeout-ms", "30000", "get", "hits", peers=through(cluster, node))


def grow_and_restore_the_first_node(cluster):
    inc(cluster, 1, by=5)
    cluster.stop(1)
    copy = copy_of(cluster, 1)
    cluster.start(1)
    inc(cluster, 1)
    add(cluster, 2, 3)
    expect(inc(cluster, 1, by=1000) == 1006, "the grown cluster counts")
    put_back(cluster, 1, copy)


def test_a_copy_from_before_the_cluster_grew_is_repaired():
    with Cluster(BIN, flags=FAST, starts=1) as cluster:
        grow_and_restore_the_first_node(cluster)
        cluster.start(1)
        expect(inc(cluster, 1) == 1007, "the copy has counted on its own")
        cluster.starts = 3
        cluster.wait_equal()


def test_a_copy_that_has_counted_alone_stops_when_a_member_returns():
    with Cluster(BIN, flags=FAST, starts=1) as cluster:
        grow_and_restore_the_first_node(cluster)
        cluster.stop(2)
        cluster.stop(3)
        cluster.start(1)
        inc(cluster, 1)
        cluster.ctl("bench", "--clients", "1", "--operations", "200")  # more than it has lost
        cluster.ctl("snapshot")
        cluster.stop(1)
        cluster.start(1)
        inc(cluster, 1)
        cluster.start(2)
        expect("older copy" in last_words(cluster, 1), cluster.log(1))
        cluster.stop(2)
        cluster.start(1)
        wait_for(lambda: cluster.status()[0].get("repairing"), "it remembers without a witness")
        cluster.start(2)
        cluster.start(3)
        expect("keep NODE" in last_words(cluster, 1), cluster.log(1))
        for file in [*cluster.data(1).glob("wal-*"), *cluster.data(1).glob("snapshot-*")]:
            file.unlink()
        cluster.start(1)
        expect(inc(cluster, 1) == 1007, "the advice works")


def test_a_learner_exposes_a_copy_that_has_counted_alone():
    with Cluster(BIN, flags=FAST, starts=1) as cluster:
        inc(cluster, 1)
        cluster.stop(1)
        copy = copy_of(cluster, 1)
        cluster.start(1)
        cluster.join(2)
        cluster.ctl("--timeout-ms", "30000", "members", "add", through(cluster, 2), "--learner")
        inc(cluster, 2)
        cluster.stop(2)
        put_back(cluster, 1, copy)
        cluster.start(1)
        inc(cluster, 1)
        cluster.ctl("bench", "--clients", "1", "--operations", "200")  # more than it has lost
        cluster.stop(1)
        cluster.start(1)
        inc(cluster, 1)
        cluster.start(2)
        expect("older copy" in last_words(cluster, 1), cluster.log(1))


def test_a_copy_that_lacks_one_increment_is_exposed():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        inc(cluster, leader)
        identity_of(cluster)  # a node signs nothing until it has stored its file NODE
        wait_for_receipt(cluster, leader)
        copy = copy_of(cluster, leader)
        inc(cluster, leader)
        wait_for_receipt(cluster, leader)
        put_back(cluster, leader, copy)
        cluster.start(leader)
        wait_until_logged(cluster, leader, "older copy")


def test_a_peer_that_keeps_reconnecting_causes_few_writes_of_the_node_file():
    with Cluster(BIN, flags=FAST, proxied=True) as cluster:
        leader = cluster.wait_leader()
        identity_of(cluster)
        contents = set()
        for _ in range(12):
            inc(cluster, leader)
            cluster.proxy(f"cut {leader % 3 + 1}-{leader}")
            cluster.heal()
            time.sleep(0.2)
            contents.add((cluster.data(leader) / "NODE").read_text())
        expect(len(contents) <= 6, f"NODE was written {len(contents)} times")


def expect_that_two_stay_out(cluster):
    """Nodes 2 and 3 meet node 1, and are restarted while it is down. Then it returns."""
    for node in (2, 3):
        cluster.start(node)
        last_words(cluster, node)
    cluster.stop(1)
    for node in (2, 3):
        cluster.start(node)
    said = cluster.ctl("--timeout-ms", "2000", "inc", "hits", code=None)
    expect(said.returncode != 0, f"a second cluster has answered {said.stdout}")
    wait_until_logged(cluster, 2, "REFUSED")
    cluster.start(1)
    for node in (2, 3):
        last_words(cluster, node)


def test_growing_from_one_template_keeps_the_counter():
    with Cluster(BIN, flags=FAST, starts=1) as cluster:
        inc(cluster, 1, by=100)
        cluster.starts = 3
        expect_that_two_stay_out(cluster)
        expect(inc(cluster, 1) == 101, "node 1 runs with the longer list")
        add(cluster, 2, 3)
        expect(not (cluster.data(2) / "REFUSED").exists(), "a member is not turned away")


def test_wiped_nodes_remember_that_they_had_data():
    with Cluster(BIN, flags=FAST) as cluster:
        identity_of(cluster)
        wipe(cluster, 2, 3)
        expect_that_two_stay_out(cluster)


def test_a_node_that_missed_all_changes_takes_the_current_peers():
    with Cluster(BIN, flags=FAST, nodes=5, starts=3) as cluster:
        inc(cluster, 1)
        identity_of(cluster)
        cluster.stop(1)
        add(cluster, 4, 5)
        cluster.starts = 5
        for node in (2, 3):
            cluster.ctl("--timeout-ms", "30000", "members", "remove", str(node))
            cluster.kill(node)
        cluster.ids = [1, 4, 5]
        cluster.start(1)
        expect(inc(cluster, 1) == 2, "node 1 has found its cluster")


def test_a_recovered_cluster_has_its_own_identity_and_the_lost_nodes_stay_out():
    with Cluster(BIN, flags=FAST) as cluster:
        inc(cluster, 1)
        cluster.wait_equal()
        abandoned = identity_of(cluster)
        for node in cluster.ids:
            cluster.stop(node)
        cluster.ctl("unsafe-recover", str(cluster.data(1)), "--accept-data-loss")
        cluster.start(1)
        expect(inc(cluster, 1) == 2 and identity_of(cluster) != abandoned, "a new identity")
        expect_that_two_stay_out(cluster)
        expect(inc(cluster, 1) == 3, "one history")


def test_emptied_former_members_are_told_to_join():
    with Cluster(BIN, flags=FAST) as cluster:
        def expect_advice_for(node):
            cluster.start(1)
            wait_until_logged(cluster, 1, "has read its disk")
            wipe(cluster, node)
            cluster.join(node)
            wait_until_logged(cluster, node, "refuses the connection")
            expect("its group has no node" in cluster.log(node)[cluster.log_began[node]:] and
                   "Restore" not in cluster.log(node), cluster.log(node))
            cluster.stop(1)
            cluster.kill(node)

        inc(cluster, 1)
        cluster.ctl("members", "remove", "3")
        inc(cluster, 1)
        for node in cluster.ids:
            cluster.stop(node)
        # Without an election, node 1 does not learn again what is committed.
        cluster.flags = ["--election-timeout-ms", "60000", "--segment-bytes", "65536"]
        expect_advice_for(3)
        cluster.ctl("unsafe-recover", str(cluster.data(1)), "--accept-data-loss")
        expect_advice_for(2)


def test_a_node_file_from_before_a_recovery_is_refused():
    with Cluster(BIN, flags=FAST) as cluster:
        inc(cluster, 1)
        cluster.wait_equal()
        abandoned = identity_of(cluster)
        for node in cluster.ids:
            cluster.stop(node)
        file = cluster.data(1) / "NODE"
        old = file.read_bytes()
        for value in (2, 3):
            cluster.ctl("unsafe-recover", str(cluster.data(1)), "--accept-data-loss")
            cluster.start(1)
            expect(inc(cluster, 1) == value and identity_of(cluster) != abandoned, "a new identity")
            cluster.ctl("snapshot", peers=through(cluster, 1))
            cluster.stop(1)
            file.write_bytes(old)
            cluster.start(1)
            expect("from before the last" in last_words(cluster, 1), cluster.log(1))
