"""Updates a real cluster from an earlier release to today's programs, one node at a time and under
load. `./dev check --full` builds that release, and runs this script.

TALLY_BIN_DIR names the folder with today's programs, and TALLY_OLD_BIN_DIR that of the release.
"""

import itertools
import json
import os
import pathlib
import threading

from release import expect, run
from cluster import Cluster, wait_for
from expiry_test import Client, ask_all
import testing

NEW = testing.BIN
OLD = pathlib.Path(os.environ["TALLY_OLD_BIN_DIR"]).resolve()
FLAGS = ("--groups", "counter=counters,metadata=records", "--segment-bytes", "1048576",
         "--kept-log-bytes", "0", "--snapshot-log-bytes", "20000")
RAISED = "feature level 4: raises the group's level"


class MixedCluster(Cluster):
    """Begins with the old release on all nodes. ctl() is the old tallyctl."""

    def __init__(self):
        self.releases = {}
        super().__init__(OLD, flags=FLAGS, redis=True)

    def command(self, node, *more):
        words = super().command(node, *more)
        words[words.index(str(OLD / "tallyd"))] = str(self.releases.get(node, OLD) / "tallyd")
        return words

    def ask(self, programs, *words):
        return run(programs / "tallyctl", "--peers", self.peers(), "--timeout-ms", "60000",
                   *words).stdout.strip()

    def switch(self, node, programs, kills=False):
        """Restarts `node` with other programs, and waits until it has caught up."""
        if kills:
            self.kill(node)
        elif node in self.processes:
            self.stop(node)
        self.releases[node] = programs
        self.start(node)
        self.ask(OLD, "get", "sum")
        wanted = max(each.get("applied_index", 0) for each in self.status())

        def has_caught_up():
            self.assert_running()
            return self.status()[node - 1].get("applied_index", 0) >= wanted
        wait_for(has_caught_up, f"node {node} catches up with {programs}", limit=60)

    def lead(self, node):
        def leads():
            self.ctl("transfer", str(node), code=None)
            return self.leader() == node
        wait_for(leads, f"node {node} leads", limit=60)

    def level_was_raised(self):
        return any(RAISED in self.log(node) for node in self.ids)


class Load:
    """Counts with the old and the new tallyctl, and stores records. No command may fail, and in the
    end each must have counted once.
    """

    def __init__(self, cluster):
        self.cluster = cluster
        self.counts = {OLD: 0, NEW: 0}
        self.errors = []
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.work, args=(each,)) for each in self.counts]

    def work(self, programs):
        try:
            while not self.stopping.wait(0.02):
                name = f"{'old' if programs == OLD else 'new'}-{self.counts[programs]}"
                self.cluster.ask(programs, "inc", "sum", "--once", name)
                self.cluster.ask(programs, "--group", "metadata", "put", "done", name, "a=b")
                self.counts[programs] += 1
        except Exception as error:  # the main thread reports it
            self.errors.append(error)

    def wait(self):
        """Waits until both clients have done some more work."""
        wanted = {programs: count + 3 for programs, count in self.counts.items()}
        wait_for(lambda: self.errors or all(self.counts[each] >= wanted[each] for each in wanted),
                 "the clients make progress", limit=120)
        expect(not self.errors, f"a client has failed: {self.errors}")

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, *_rest):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        if kind is not None:
            return
        expect(not self.errors, f"a client has failed: {self.errors}")
        self.cluster.ask(OLD, "inc", "sum", "--once", "old-0")  # a repetition
        total = sum(self.counts.values())
        for programs in self.counts:
            found = int(self.cluster.ask(programs, "get", "sum"))
            expect(found == total, f"{total} increments were acknowledged, but the sum is {found}")
            records = self.cluster.ask(programs, "--group", "metadata", "select", "done")
            expect(len(records.splitlines()) == total, f"{total} records were stored: {records}")
        self.cluster.wait_equal()
        self.cluster.assert_running()


def test_nodes_are_updated_one_at_a_time_and_can_go_back():
    with MixedCluster() as cluster, Load(cluster) as load:
        load.wait()
        for node in (1, 2):
            cluster.switch(node, NEW)
            cluster.lead(node)
            load.wait()
        # Each must read the log and the snapshot that it wrote with today's programs.
        for node, kills in ((1, False), (2, True)):
            cluster.ask(NEW, "snapshot")
            load.wait()
            cluster.switch(node, OLD, kills)
            cluster.lead(node)
            load.wait()
        for node in cluster.ids:
            expect(not cluster.level_was_raised(), "the level was raised before all had it")
            cluster.switch(node, NEW)
            load.wait()
        wait_for(cluster.level_was_raised, "the group raises its feature level")
        for node in cluster.ids:
            cluster.switch(node, NEW, kills=True)
        load.wait()


def test_an_old_follower_gets_a_snapshot_from_a_new_leader():
    with MixedCluster() as cluster, Load(cluster) as load:
        for node in (1, 2):
            cluster.switch(node, NEW)
        cluster.lead(1)
        behind = cluster.status()[2]["last_index"]
        cluster.stop(3)

        def has_compacted():
            cluster.ask(NEW, "bench", "--operations", "300", "--names", "300")
            return all(each["first_index"] > behind + 200 for each in cluster.status()[:2])
        wait_for(has_compacted, "the others drop the entries that node 3 needs", limit=120)
        cluster.switch(3, OLD)
        expect("installed" in cluster.log(3), "node 3 has got no snapshot")
        cluster.switch(3, OLD, kills=True)
        cluster.lead(3)
        load.wait()
        expect(not cluster.level_was_raised(), "the level was raised although node 3 lacks it")


def test_redis_writes_go_on_and_keep_their_zeros_after_the_last_update():
    with MixedCluster() as cluster:
        numbers = itertools.count()

        def zeros():
            """Says whether a zero exists: in its transaction, after it, and after a keyed write."""
            key, other = (f"k{next(numbers)}" for _ in range(2))
            with Client(cluster.redis_ports[1]) as client:
                inside = ask_all(client, [f"INCR {key}", f"DECR {key}", f"EXISTS {key}"], True)
                after = ask_all(client, [
                    f"INCR {key}", f"DECR {key}", f"TALLY.INCRBY {other} 1 ONCE a",
                    f"TALLY.INCRBY {other} -1 ONCE b", f"EXISTS {key}", f"EXISTS {other}"], False)
                expect(after[:4] == [b":1\r\n", b":0\r\n"] * 2, after)
                expect(client.ask("TALLY.INCRBY once 1 ONCE a") == b":1\r\n", "a repetition")
            return [each == b":1\r\n" for each in (inside[2], *after[4:])]

        old = [True, False, False]
        cluster.wait_leader()
        wait_for(lambda: zeros() == old, "the level of the old release")
        cluster.switch(1, NEW)
        for leader in (2, 1):
            cluster.lead(leader)
            expect(zeros() == old, f"the old meaning while node {leader} leads")
        cluster.switch(2, NEW)
        cluster.stop(3)
        cluster.lead(2)
        expect(zeros() == old, "the old meaning while the last old node is down")
        cluster.switch(3, NEW)
        wait_for(lambda: all(zeros()), "the new meaning")
        cluster.wait_equal()


def test_the_old_tallyctl_administers_todays_nodes():
    with Cluster(NEW, nodes=4, starts=3) as cluster:
        def old(*words):
            return run(OLD / "tallyctl", "--peers", cluster.peers(), "--timeout-ms", "60000",
                       *words).stdout.strip()
        expect(old("inc", "hits", "5", "--once", "a") == "5", "inc")
        expect(old("outcome", "hits", "--once", "a").startswith("applied"), "outcome")
        cluster.wait_equal()
        for flags in ((), ("--node", "2"), ("--stale",)):
            expect(old("get", "hits", *flags) == "5", f"get {flags}")
        expect(old("counters") == "5\thits", "counters")
        old("bench", "--operations", "100")
        old("snapshot")
        old("transfer", str(cluster.wait_leader() % 3 + 1))
        cluster.join(4)
        old("members", "replace", "3", f"4={cluster.address(4)}")
        members = json.loads(old("--json", "members"))["members"]
        expect([member["id"] for member in members] == [1, 2, 4], f"the members are {members}")
        old("counters", "hits", "--remove", "--yes")
        expect(old("get", "hits") == "0", "counters --remove")
