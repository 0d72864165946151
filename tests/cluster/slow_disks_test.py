"""Tests real nodes with default options on slow disks."""

import contextlib
import tempfile
import time

from cluster import Cluster, expect, expect_within, wait_for
from slow_disks import MIB, NAMES, SlowDisks, offer
import testing

PROCESSES = 3
ON_DISK = True
BIN = testing.BIN


@contextlib.contextmanager
def slowed(sync_seconds, bytes_per_second=0):
    with tempfile.TemporaryDirectory() as folder:
        disks = SlowDisks(BIN, folder)
        with Cluster(BIN, redis=True, entry=disks.entry) as cluster:
            cluster.wait_leader()
            cluster.ctl("inc", "hits")
            cluster.wait_equal()
            disks.set(sync_seconds, bytes_per_second)
            yield cluster


def check_election(sync_seconds):
    with slowed(sync_seconds) as cluster:
        cluster.kill(cluster.wait_leader())
        began = time.monotonic()
        wait_for(lambda: cluster.metric('tally_role{role="leader"') or time.sleep(0.1), "a leader",
                 40 * sync_seconds)
        seconds = time.monotonic() - began
        print(f"a leader after {seconds / sync_seconds:.1f} syncs of {sync_seconds} s")
        expect(seconds >= sync_seconds, "the votes have waited for no sync")
        expect_within(15 * sync_seconds, seconds, "the election")
        value = cluster.ctl("--timeout-ms", "50000", "inc", "hits").stdout
        expect(value == "2\n", f"the new leader counts {value}")


def test_nodes_elect_with_syncs_of_two_seconds():
    check_election(2)


def test_nodes_elect_with_syncs_of_half_a_second():
    check_election(0.5)


def test_overload_causes_no_election_and_no_unknown():
    with slowed(0.002, 4 * MIB) as cluster:
        terms = [node["term"] for node in cluster.status()]
        served = offer(list(cluster.redis_ports.values()), clients=300, seconds=12)
        print(f"{dict(served.outcomes)} in {served.seconds:.1f} s")
        after = [node["term"] for node in cluster.wait_equal()]
        expect(after == terms, f"the terms went from {terms} to {after}")
        expect(not served.outcomes["unknown"], "load alone has caused UNKNOWN")
        expect(len(served.clients) == 300, f"only {len(served.clients)} clients were served")
        counted = sum(int(cluster.ctl("get", name).stdout) for name in NAMES)
        expect(counted == served.outcomes["ok"], f"the counters have {counted}")
        # The disks also fill the next file of the log.
        expect_within(4 * counted * len(NAMES[0]) / (4 * MIB), served.seconds, "these increments")
