#!/usr/bin/env python3
"""Runs many seeds of the examples in examples/servers, for `./dev check --full`."""

import concurrent.futures
import os
import re
import shutil
import subprocess
import unittest

from simulated import BIN, EXAMPLES, ClusterTest

NOBODY = 65534


class FullTest(ClusterTest):
    def check_digests(self, name):
        """Repeats 50 seeds with two jobs, under load, without root, and from another folder."""
        def digests(examples, **how):
            with concurrent.futures.ThreadPoolExecutor(2) as pool:
                return list(pool.map(
                    lambda seed: self.digest(examples / name / "cluster.txtpb", seed, **how),
                    range(1, 51)))
        first = digests(EXAMPLES)
        self.assertEqual(len(set(first)), len(first))
        shutil.copytree(EXAMPLES, self.folder / "elsewhere")
        for program in "tallysim", "tallyd":
            shutil.copy(BIN / program, self.folder)
        self.folder.chmod(0o755)
        user = {"user": NOBODY, "group": NOBODY, "extra_groups": []} if os.geteuid() == 0 else {}
        load = self.enterContext(subprocess.Popen(["nice", "sh", "-c", "while :; do :; done"]))
        self.addCleanup(load.kill)
        self.assertEqual(
            first, digests(self.folder / "elsewhere", programs=self.folder, env={}, **user))

    def test_etcd_repeats(self):
        self.check_digests("etcd")

    def test_redis_repeats(self):
        self.check_digests("redis")

    def test_pysyncobj_repeats(self):
        self.check_digests("pysyncobj")

    def test_tallyd_repeats(self):
        self.check_digests("tallyd")

    def test_a_lost_write_of_pysyncobj_is_found_and_shrunk(self):
        story = self.shrunken_loss(EXAMPLES / "pysyncobj/cluster.txtpb", "1..60", "5m")
        self.assertLessEqual(story.count("fault {"), 3, story)
        self.assertLessEqual(story.count("operation {"), 10, story)

    def test_redis_loses_nothing_if_it_always_syncs(self):
        self.sim("sweep", "--cluster", EXAMPLES / "redis/always.txtpb", "--seeds", "1..500")

    def test_tallyd_passes(self):
        for name in "cluster", "tls":
            self.sim("sweep", "--cluster", EXAMPLES / f"tallyd/{name}.txtpb", "--seeds", "1..500")

    def test_tallyd_passes_its_whole_life(self):
        shutil.copytree(EXAMPLES / "tallyd", self.folder / "tallyd")
        shutil.copy(f"{os.environ['TALLY_OLD_BIN_DIR']}/tallyd", self.folder / "tallyd/old")
        file = self.folder / "tallyd/life.txtpb"
        text, count = re.subn(r'( run: "(sh \S+ )?)tallyd ', r"\1{here}/old ", file.read_text())
        self.assertEqual(count, 2)
        file.write_text(text)
        summary = self.results("sweep", "--cluster", file, "--seeds", "1..300")[-1]
        for what in ("a node is upgraded", "a server stops after damage, and gets a new disk",
                     "the action add succeeds", "the action remove succeeds"):
            self.assertIn(what, summary["remarks"])

    def test_postgresql_passes(self):
        self.sim("sweep", "--cluster", EXAMPLES / "postgresql/cluster.txtpb", "--seeds", "1..10")

    def test_zookeeper_runs(self):
        summary = self.results("sweep", "--cluster", EXAMPLES / "zookeeper/cluster.txtpb",
                               "--seeds", "1..6", codes=(0, 1))[-1]
        self.assertEqual((summary["seeds"], summary["unsupported"]), (6, 0))
        self.assertGreater(summary["ok"], 0)

    def test_a_lost_write_of_nats_is_found(self):
        self.shrunken_loss(EXAMPLES / "nats/cluster.txtpb", "1..30", "1m")


if __name__ == "__main__":
    unittest.main()
