"""Tests that a large job gets progress or a quick refusal, and never a false violation or an abort.
"""

import json
import os
import pathlib
import pty
import resource
import socket
import subprocess
import sys
import tempfile
import unittest

import testing
from testing import BIN, TOP

sys.path.append(str(TOP / "tools/bench/commands"))
import commands_bench  # noqa: E402
import histories  # noqa: E402
from costs import Cost  # noqa: E402
from simulator_rows import FAILURE, RESTARTS  # noqa: E402

ENDLESS = ("--scenario", "no-faults", "--set", "duration_ms=10000000")


class Costs(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def within(self, megabytes, program, *words):
        if "TALLY_SANITIZE" in os.environ:
            testing.skip("sanitizers need unlimited addresses")
        done = subprocess.run(
            [BIN / program, *words], cwd=self.home, text=True, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, timeout=100, check=False,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (megabytes << 20,) * 2))
        return done.returncode, " ".join(done.stdout.split())

    def test_a_report_keeps_one_copy_of_the_trace(self):
        (self.home / "long.txtpb").write_text(FAILURE % {"at": 20_000, "end": 23_000})
        code, said = self.within(200, "tallysim", "report", "long.txtpb", "--out", "long.html")
        self.assertEqual(code, 0, said)
        self.assertIn("verdict violation", said)

    def test_a_limit_on_memory_is_named_and_is_no_violation(self):
        code, said = self.within(120, "tallysim", "explain", *ENDLESS)
        self.assertEqual(code, 3, said)
        self.assertIn("may use only 120 MiB", said)
        code, said = self.within(100, "tallysim", "sweep", "--seeds", "1..1", *ENDLESS)
        self.assertEqual(code, 5, said)
        self.assertIn("more memory than ulimit allows", said)

    def test_a_limit_on_time_is_named_and_is_no_violation(self):
        done = subprocess.run(
            [BIN / "tallysim", "sweep", "--seeds", "1..1", *ENDLESS], cwd=self.home, text=True,
            capture_output=True, check=False,
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CPU, (1, 1)))
        self.assertEqual(done.returncode, 5, done)
        self.assertIn("(ulimit -t)", " ".join(done.stdout.split()))

    def test_a_read_between_the_steps_of_a_counter_needs_no_search(self):
        operations = histories.counter(3000, [-10, -6, -2, 2, 4, 8])
        next(one for one in reversed(operations) if one["op"] == "get")["value"] += 1
        (self.home / "odd.json").write_text(json.dumps(operations))
        code, said = self.within(200, "tallysim", "check", "odd.json", "--budget", "1")
        self.assertEqual(code, 1, said)
        self.assertIn("each add is a multiple of 2", said)

    def test_tallyctl_says_on_a_terminal_that_it_waits(self):
        ours, theirs = pty.openpty()
        with socket.create_server(("127.0.0.1", 0)) as mute, subprocess.Popen(
                [BIN / "tallyctl", "--peers", f"1=127.0.0.1:{mute.getsockname()[1]}", "inc", "a"],
                stderr=theirs) as run:
            os.close(theirs)
            said = os.read(ours, 1000)
            run.kill()
        os.close(ours)
        self.assertIn(b"still waiting", said)

    def test_a_huge_file_is_refused_by_its_beginning_or_its_size(self):
        node = "--id 1 --peers 1=127.0.0.1:1 --data data --bootstrap --restore"
        for start, command, cause in (
                (b"TALLYBAK", f"tallyd {node}", "offset 8 is damaged"),
                (b"text", "tallysim dump", "neither a log file nor a snapshot"),
                (b'[{"seq":1,"status":1},', "tallysim check", "(element 1 of the array)"),
                (b'[{"process":1},', "tallysim check", "huge:1: the event has no"),
                (b"text", "tallysim merge", "zero byte"),
                (b"text\n" * 100_000, "tallysim merge", "larger than the limit"),
                (b"text\n" * 100_000, "tallyctl --peers 1=127.0.0.1:1 counters --remove --file",
                 "larger than the limit")):
            with self.subTest(command), open(self.home / "huge", "wb") as file:
                file.write(start)
                file.truncate(1 << 30)
                file.flush()
                self.assertIn(cause, self.within(200, *command.split(), "huge")[1])

    def test_a_long_run_shows_progress_on_a_terminal(self):
        ours, theirs = pty.openpty()
        with subprocess.Popen([BIN / "tallysim", "run", *ENDLESS], stdout=subprocess.DEVNULL,
                              stderr=theirs) as run:
            os.close(theirs)
            said = os.read(ours, 1000)
            run.kill()
        os.close(ours)
        self.assertRegex(said, rb"simulated \d+ s, [\d,]+ events")

    def test_an_indented_array_gets_the_verdict_of_its_lines(self):
        operations = histories.counter(3000, [-1, 1])
        next(one for one in reversed(operations) if one["op"] == "get")["value"] = 10 ** 6
        verdicts = [
            subprocess.run([BIN / "tallysim", "check", "--json", "-"], input=text, text=True,
                           capture_output=True, check=False).stdout.partition("See line")[0]
            for text in ("\n".join(map(json.dumps, operations)), json.dumps(operations, indent=2))]
        self.assertEqual(verdicts[0], verdicts[1])
        self.assertIn("is too high", verdicts[0])

    def test_the_benchmark_wants_a_reason_for_steep_growth(self):
        for name, large, is_good in (("a", Cost(15, 1), True), ("a", Cost(16, 1), False),
                                     ("a", Cost(1, 16), False), (RESTARTS, Cost(16, 1), True)):
            self.assertEqual(commands_bench.line_of(name, "", Cost(1, 1), large)[1], is_good)
