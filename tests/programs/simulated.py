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
# A change of the simulator may give every seed another run. With this many seeds, a sweep misses a
# failure that 5 % of all seeds have after only one in 28,000 such changes.
SEARCH_SEEDS_MAX = 200
ENOUGH_SEEDS = f"1..{SEARCH_SEEDS_MAX}"
# With several jobs, real time would decide which failure is the first.
UNTIL_FOUND = "--stop-at-first", "--jobs", 1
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
    prefix = ()  # of each command line

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, text):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        return path

    def sim(self, *arguments, codes=(0,), programs=BIN, **how):
        """Runs tallysim in the test's folder, and returns its output with long lines whole."""
        done = subprocess.run([*self.prefix, programs / "tallysim", *map(str, arguments)],
                              cwd=self.folder, capture_output=True, text=True, check=False, **how)
        output = done.stdout + done.stderr
        self.assertIn(done.returncode, codes, output[-3000:])
        return unwrapped(output)

    def results(self, verb, *arguments, **how):
        lines = self.sim(verb, "--json", *arguments, **how).splitlines()
        return [json.loads(line) for line in lines if line.startswith("{")]

    def digest(self, cluster, seed, **how):
        return self.results("run", "--cluster", cluster, "--seed", seed, "--trace", "off",
                            codes=(0, 1), **how)[-1]["digest"]

    def check_sharing(self, cluster, seeds, copy=None, codes=(0, 1), **how):
        """Checks that a sweep, perhaps of a copy of the file, has the runs of its seeds alone."""
        summary = self.results("sweep", "--cluster", copy or cluster, "--jobs", 2, "--seeds",
                               f"{seeds[0]}..{seeds[-1]}", codes=codes, **how)[-1]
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

    def first_loss(self, cluster, words=LOST_WRITE, out="found"):
        """Sweeps past other failures until one has these words, and returns its capsule."""
        seed = 0
        while seed < SEARCH_SEEDS_MAX:
            found = self.results("sweep", "--cluster", cluster, "--out", out, "--seeds",
                                 f"{seed + 1}..{SEARCH_SEEDS_MAX}", *UNTIL_FOUND, codes=(1,))
            failures = [one for one in found if "seed" in one]
            self.assertTrue(failures, found)
            seed = failures[-1]["seed"]
            if words in str(failures[-1]):
                return self.folder / out / f"seed-{seed}.capsule"
        self.fail(f"no failure has '{words}'")

    def shrunken_loss(self, cluster, time, words=LOST_WRITE):
        """Sweeps, shrinks the first wrong answer into story.txtpb, and returns that text."""
        self.sim("shrink", self.first_loss(cluster, words), "--for", time, "--out", "story.txtpb")
        return (self.folder / "story.txtpb").read_text()
