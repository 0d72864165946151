"""Tests that a cluster is founded only when all its first members have met, and are empty."""

import time

from cluster import Cluster, expect, wait_for
from identity_test import BIN, FAST, identity_of, last_words, readiness, unstarted, wipe


def expect_wait_for(cluster, missing):
    """The running nodes serve nobody, and everybody says that the node `missing` is the reason."""
    for node in cluster.processes:
        began = cluster.log_began[node]
        wait_for(lambda node=node, began=began:
                 f"waiting for node {missing}:" in cluster.log(node)[began:], f"node {node} waits")
        expect(f"missing: {missing}" in readiness(cluster, node), readiness(cluster, node))
    time.sleep(2)  # enough for an election
    cluster.ctl("--timeout-ms", "1000", "inc", "hits", code=3)
    cluster.ctl("--timeout-ms", "1000", "get", "hits", code=3)
    cluster.ctl("--timeout-ms", "1000", "get", "hits", "--stale", code=3)
    said = cluster.ctl("status", code=3)
    expect(f"wait for node {missing}." in said.stdout + said.stderr, said)


def test_a_majority_founds_nothing_but_keeps_a_founded_cluster_going():
    with unstarted() as cluster:
        cluster.start(1)
        cluster.start(2)
        expect_wait_for(cluster, 3)
        cluster.start(3)
        expect(cluster.ctl("inc", "hits").stdout == "1\n", "all have met")
        cluster.wait_equal()
        for node in cluster.ids:
            cluster.kill(node)
        cluster.start(2)
        cluster.start(3)
        expect(cluster.ctl("--timeout-ms", "30000", "inc", "hits").stdout == "2\n", "two of three")


def test_the_order_of_the_peers_does_not_matter():
    with unstarted() as cluster:
        usual = cluster.peers
        backwards = ",".join(reversed(usual().split(",")))
        cluster.peers = lambda node=None: backwards if node == 1 else usual(node)
        for node in cluster.ids:
            cluster.start(node)
        expect(cluster.ctl("inc", "hits").stdout == "1\n", "all have met")
        cluster.wait_equal()
        for node in cluster.ids:
            cluster.kill(node)
        file = cluster.data(1) / "NODE"
        file.unlink()
        cluster.ctl("unsafe-recover", str(cluster.data(1)), "--accept-data-loss", peers=backwards)
        expect("voters: 1\nvoters: 2\nvoters: 3\n" in file.read_text(), file.read_text())


def test_two_emptied_nodes_do_not_begin_at_zero():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.ctl("inc", "hits", "5")
        cluster.wait_equal()
        identity = identity_of(cluster)
        cluster.kill(1)
        wipe(cluster, 2, 3)
        cluster.start(2)
        cluster.start(3)
        expect_wait_for(cluster, 1)
        cluster.start(1)
        for node in (2, 3):
            last_words(cluster, node)
        expect(identity_of(cluster, 1) == identity, "node 1 keeps its cluster")
        cluster.stop(1)
        cluster.ctl("unsafe-recover", str(cluster.data(1)), "--accept-data-loss")
        cluster.start(1)
        said = cluster.ctl("--timeout-ms", "30000", "get", "hits", peers=f"1={cluster.address(1)}")
        expect(said.stdout == "5\n", said)


def test_a_founder_may_be_emptied_until_all_have_met():
    with unstarted() as cluster:
        cluster.start(1)
        cluster.start(2)
        cluster.wait_log(1, "peer reached id=2")
        wipe(cluster, 2)
        cluster.start(2)
        cluster.start(3)
        expect(cluster.ctl("--timeout-ms", "30000", "inc", "hits").stdout == "1\n", "founded")
        cluster.wait_equal()


def test_a_founder_that_reaches_only_one_other_follows_it():
    with unstarted(proxied=True) as cluster:
        cluster.start_proxy()
        cluster.cut(2, 3)
        for node in cluster.ids:
            cluster.start(node)
        expect(cluster.ctl("--timeout-ms", "30000", "inc", "hits").stdout == "1\n", "founded")
        cluster.heal()
        cluster.wait_equal()


def test_a_first_member_with_join_answers_no_read_and_is_told_what_to_do():
    with unstarted() as cluster:
        cluster.join(3)
        cluster.wait_log(3, "has read its disk")
        cluster.ctl("--timeout-ms", "1000", "get", "hits", "--stale", code=3)
        cluster.start(1)
        cluster.start(2)
        cluster.wait_log(1, "node 3 was started with --join, but the cluster is not founded")
        wipe(cluster, 3)
        cluster.start(3)
        expect(cluster.ctl("--timeout-ms", "30000", "inc", "hits").stdout == "1\n", "founded")
