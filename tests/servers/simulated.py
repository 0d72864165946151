"""What the tests of cluster files share."""

import concurrent.futures
import json
import pathlib
import platform
import subprocess
import sys
import tempfile
import unittest

from computers import ELSEWHERE, programs_on
from wrapping import unwrapped

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
import testing  # noqa: E402
from testing import BIN, TOP  # noqa: E402

EXAMPLES = TOP / "examples/servers"
LOST_WRITE = "no order explains what clients saw"
# What the folders of EXAMPLES need, unless that is only the program with the folder's name.
NEEDS = {
    "dqlite": ("dqlite-demo", "curl"),
    "nats": ("nats-server", "curl"),
    "ovsdb": (TOP / "build/unstable",),
    "postgresql": ("/usr/lib/postgresql/15", "python:psycopg2"),
    "pysyncobj": ("python:pysyncobj",),
    "redis": ("redis-server", "redis-cli"),
    "seaweedfs": ("weed",),
    "tallyd": ("openssl",),
    "valkey": (TOP / "build/unstable",),
    "zookeeper": ("/usr/share/java/zookeeper.jar", "python:kazoo"),
}


def example(name):
    """Returns the file of an example such as redis/cluster, or skips if its server is missing."""
    server = name.partition("/")[0]
    testing.require(*NEEDS.get(server, (server,)))
    return EXAMPLES / f"{name}.txtpb"


@unittest.skipUnless(platform.machine() == "x86_64", "real programs need x86-64")
class ClusterTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, text):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        return path

    def sim(self, *arguments, codes=(0,), programs=BIN, **how):
        """Runs tallysim in the test's folder, and returns its output with long lines whole."""
        done = subprocess.run([programs / "tallysim", *map(str, arguments)], cwd=self.folder,
                              capture_output=True, text=True, check=False, **how)
        output = done.stdout + done.stderr
        self.assertIn(done.returncode, codes, output[-3000:])
        return unwrapped(output)

    def results(self, verb, *arguments, **how):
        lines = self.sim(verb, "--json", *arguments, **how).splitlines()
        return [json.loads(line) for line in lines if line.startswith("{")]

    def digest(self, cluster, seed, **how):
        return self.results("run", "--cluster", cluster, "--seed", seed, "--trace", "off",
                            codes=(0, 1), **how)[-1]["digest"]

    def check_sharing(self, cluster, seeds, copy=None, **how):
        """Checks that a sweep, perhaps of a copy of the file, has the runs of its seeds alone."""
        summary = self.results("sweep", "--cluster", copy or cluster, "--jobs", 2, "--seeds",
                               f"{seeds[0]}..{seeds[-1]}", codes=(0, 1), **how)[-1]
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            alone = set(pool.map(lambda seed: self.digest(cluster, seed), seeds))
        self.assertEqual(len(alone), len(seeds))
        self.assertEqual(int(summary["digest"], 16), sum(int(one, 16) for one in alone) % 2**64)
        return summary

    def on(self, kinds):
        return programs_on(kinds, BIN, self.folder)

    def missed_cpuid_count(self, cluster):
        return self.sim("run", "--cluster", cluster, "--scenario", "no-faults", "--calls",
                        codes=(0, 1)).count("needs cpuid_fault")

    def check_elsewhere(self, cluster):
        """Checks that a sweep on another computer has the runs that its seeds have here."""
        summary = self.results("sweep", "--cluster", cluster, "--seeds", "1..2", "--jobs", 1,
                               codes=(0, 1), programs=self.on(ELSEWHERE))[-1]
        self.assertNotIn("boots anew", str(summary["remarks"]))
        self.assertEqual(int(summary["digest"], 16),
                         sum(int(self.digest(cluster, seed), 16) for seed in (1, 2)) % 2**64)
        self.assertEqual(self.missed_cpuid_count(cluster), 0)
        return summary

    def shrunken_loss(self, cluster, seeds, time, words=LOST_WRITE):
        """Sweeps, shrinks the first wrong answer into story.txtpb, and returns that text."""
        found = self.results("sweep", "--cluster", cluster, "--seeds", seeds, "--out", "found",
                             codes=(1,))
        losses = [one["seed"] for one in found if "seed" in one and words in str(one)]
        self.assertTrue(losses, found)
        self.sim("shrink", f"found/seed-{min(losses)}.capsule", "--for", time,
                 "--out", "story.txtpb")
        return (self.folder / "story.txtpb").read_text()
