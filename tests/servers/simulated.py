"""What the tests of cluster files share."""

import json
import os
import pathlib
import platform
import subprocess
import tempfile
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
BIN = pathlib.Path(os.environ.get("TALLY_BIN_DIR", TOP / "build/release/bin")).resolve()
EXAMPLES = TOP / "examples/servers"
LOST_WRITE = "no order explains what clients saw"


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
        """Runs tallysim in the test's folder, and returns its output."""
        done = subprocess.run([programs / "tallysim", *map(str, arguments)], cwd=self.folder,
                              capture_output=True, text=True, check=False, **how)
        output = done.stdout + done.stderr
        self.assertIn(done.returncode, codes, output[-3000:])
        return output

    def results(self, *arguments, **how):
        lines = self.sim(*arguments, "--json", **how).splitlines()
        return [json.loads(line) for line in lines if line.startswith("{")]

    def digest(self, cluster, seed, **how):
        return self.results("run", "--cluster", cluster, "--seed", seed, "--trace", "off",
                            codes=(0, 1), **how)[-1]["digest"]

    def shrunken_loss(self, cluster, seeds, time):
        """Sweeps, shrinks the first wrong answer into story.txtpb, and returns that text."""
        found = self.results("sweep", "--cluster", cluster, "--seeds", seeds, "--out", "found",
                             codes=(1,))
        losses = [one["seed"] for one in found if "seed" in one and LOST_WRITE in str(one)]
        self.assertTrue(losses, found)
        self.sim("shrink", f"found/seed-{min(losses)}.capsule", "--for", time,
                 "--out", "story.txtpb")
        return (self.folder / "story.txtpb").read_text()
