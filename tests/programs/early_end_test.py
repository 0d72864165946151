"""A violation keeps its name if the sweep ends while a second run confirms it."""

import contextlib
import json
import os
import signal
import subprocess
import time
from xml.etree import ElementTree

from simulated import BIN
from toys import ToyTest, fault
from wrapping import unwrapped

# After a kill, it is not ready in time, and later it loops. A sweep's first run of a seed ends at
# the violation, but the second run waits for a recovery, and so never ends.
LATE = """[ -e started ] && sleep 3 && while :; do
              i=0; while [ $i != 3000 ]; do i=$((i + 1)); done; [ -e f ]; done
          : > started; echo is up; sleep 99"""
CAVEAT = "[not repeated: "
# A busy computer may need the longer times to reach the violation.
SECONDS = 1, 2, 4, 8, 16, 32


class EarlyEnd(ToyTest):
    def late_sweep(self, *more):
        self.shell(LATE)
        return ["sweep", "--cluster", "cluster.txtpb", "--seeds", "1..1", "--jobs", "1",
                "--scenario", self.story(fault("KILL", 100)), "--out", "found", *more]

    def until_found(self, sweep_for):
        """Returns the first result of `sweep_for(seconds)` that leaves a capsule."""
        for seconds in SECONDS:
            result = sweep_for(seconds)
            if (self.folder / "found/seed-1.capsule").exists():
                return result
        self.fail("the sweep has saved no capsule")

    def expect_reports(self, folder, name):
        (case,) = ElementTree.parse(self.folder / folder / "junit.xml").findall(".//*[failure]")
        self.assertEqual(case.get("name"), name)
        self.assertIn(CAVEAT, case.find("failure").text)
        self.assertIn(CAVEAT, (self.folder / folder / "index.html").read_text())

    def test_the_time_ends(self):
        sweep = self.late_sweep("--shard", "1/1", "--junit", "found/junit.xml")
        text = self.until_found(lambda s: self.sim(*sweep, "--for", f"{s}s", codes=(1, 4)))
        self.assertIn(CAVEAT, text)
        self.assertIn("1 failed", text)
        line = json.loads((self.folder / "found/sweep-1-1.json").read_text().splitlines()[0])
        name = line["violation"]["fingerprint"]
        self.assertRegex(name, "^liveness: ")
        self.expect_reports("found", line["violation"]["case"])
        self.assertIn(CAVEAT, self.sim("merge", "found", "--out", "all", "--junit", "all/junit.xml",
                                       codes=(1,)))
        self.expect_reports("all", line["violation"]["case"])
        # A replay waits for the recovery too.
        self.shell(LATE.replace("while :; do", "while false; do"))
        self.sim("replay", "found/seed-1.capsule", codes=(1,))

    def signal_after(self, seconds, number):
        with subprocess.Popen([BIN / "tallysim", *self.late_sweep()], cwd=self.folder, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              start_new_session=True) as sweep:
            with contextlib.suppress(subprocess.TimeoutExpired):
                sweep.wait(seconds)
            os.killpg(sweep.pid, number)  # as a terminal and timeout(1) do
            return unwrapped(sweep.stdout.read()), sweep.wait()

    def test_ctrl_c(self):
        text, code = self.until_found(lambda s: self.signal_after(s, signal.SIGINT))
        self.assertEqual((code, CAVEAT in text), (1, True), text)

    def test_sigterm(self):
        text, code = self.until_found(lambda s: self.signal_after(s, signal.SIGTERM))
        self.assertEqual((code, CAVEAT in text), (128 + signal.SIGTERM, True), text)

    def test_the_time_ends_between_the_runs_without_faults(self):
        self.shell("dd if=/dev/zero of=/dev/null bs=1 count=9000; echo 'fatal: no luck'; exit 1")
        sweep = "sweep", "--cluster", "cluster.txtpb", "--seeds", "1..1"
        began = time.monotonic()
        self.sim(*sweep, codes=(1,))
        seconds = (time.monotonic() - began) / 2  # of three runs
        for _ in range(30):
            text = self.sim(*sweep, "--for", f"{int(1000 * seconds)}ms", codes=(1, 4))
            if CAVEAT in text:
                break
            seconds *= 0.75 if "no luck" in text else 1.2
        self.assertIn(CAVEAT, text)
        self.assertIn("no luck", text)
