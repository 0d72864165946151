"""Runs a few seeds of each example in examples/servers. full.py runs many."""

import os
import subprocess
import tempfile
import unittest

from images import save_redis
from simulated import EXAMPLES, ClusterTest, example, testing

# With several clients, a conditional write of NATS 2.9 can overwrite a concurrent write.
KILLED_LEADER = """params { duration_ms: 20000 workload { clients: 1 think_us_max: 500000 } }
fault { kind: KILL trigger { at_ms: 3000 } duration_ms: 12000 target { role: LEADER } }"""


class ServersTest(ClusterTest):
    def sweep(self, name, seeds, *more, codes=(0,)):
        # A sweep also checks that a run without faults passes and repeats.
        lines = self.results("sweep", "--cluster", example(f"{name}"), "--seeds", seeds,
                             *more, codes=codes)
        self.assertEqual(lines[-1]["unsupported"], 0)
        return lines

    def check_lossy_server(self, name):
        """Such a server must survive the kill of its leader. With all faults, it may fail, but its
        set-up and its clients may not.
        """
        summary = self.sweep(name, "1..1", "--scenario", self.write("k.txtpb", KILLED_LEADER))[-1]
        self.assertEqual((summary["ok"], summary["seen"]["fault_kill"]), (1, 1))
        self.assertGreaterEqual(summary["seen"]["became_leader"], 2)
        *failures, summary = self.sweep(name, "1..1", codes=(0, 1))
        self.assertEqual(summary["ok"] + summary["violations"], 1)
        for failure in failures:
            self.assertIn(failure["violation"]["oracle"],
                          ("linearizability", "process", "liveness"))

    def test_a_lost_write_of_redis_is_found_shrunk_and_explained(self):
        story = self.shrunken_loss(example("redis/cluster"), "100s")
        self.assertEqual(story.count("fault {"), 1, story)
        self.assertLessEqual(story.count("operation {"), 2, story)
        self.assertIn("incr.aof", self.sim("explain", "story.txtpb", codes=(0, 1)))

    @testing.needs("redis-server", "redis-check-aof")
    def test_redis_loses_nothing_if_it_always_syncs_and_its_start_repairs(self):
        cluster = self.write("cluster.txtpb", (EXAMPLES / "../ci/cluster.txtpb").read_text())
        save_redis(self.folder / "server.tar")
        with tempfile.TemporaryDirectory() as cache:
            self.sim("sweep", "--cluster", cluster, "--seeds", "1..12",
                     env={**os.environ, "XDG_CACHE_HOME": cache})

    def test_etcd(self):
        self.sweep("etcd/cluster", "1..1")

    @testing.needs("etcd")
    def test_the_stale_read_of_etcd(self):
        if "3.4.23" not in subprocess.check_output(["etcd", "--version"], text=True):
            self.skipTest("the scenario is written for etcd 3.4.23")
        output = self.sim("run", "--scenario", example("etcd/stale-read"))
        self.assertIn('read k0 → "1"', output)

    def test_nats(self):
        self.check_lossy_server("nats/cluster")

    def test_the_power_loss_of_nats(self):
        output = self.sim("run", "--scenario", example("nats/one-power-loss"))
        self.assertIn("as expected: log: ", output)

    def test_the_other_scenarios_of_the_gallery(self):
        for name, words in (("nats/all-lose-power", "an item is lost"),
                            ("nats/stream-is-gone", "no responders"),
                            ("pysyncobj/lost-write", "no order explains"),
                            ("redis/unsynced-restart", "no order explains"),
                            ("redis/zeros-in-the-log", "Bad file format")):
            with self.subTest(name):
                self.assertIn(words, self.sim("run", "--scenario", example(f"{name}")))

    def test_redis_with_sentinel(self):
        self.sweep("redis/sentinel", "1..2")

    def test_pysyncobj(self):
        self.check_lossy_server("pysyncobj/cluster")

    @unittest.skipIf(os.environ.get("TALLY_SANITIZE"), "sanitizers need the real /proc")
    def test_tallyd(self):
        self.sweep("tallyd/cluster", "1..4")
        self.sweep("tallyd/tls", "1..1")
        self.sweep("tallyd/life", "1..32")  # so that each action also runs between faults
