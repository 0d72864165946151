"""Tests what `run` and `explain` tell about a run. TALLY_REWRITE writes the golden files."""

import os
import pathlib
import pty
import re
import subprocess
import tempfile
import unittest

import testing
from testing import BIN, TOP

GOLDEN = TOP / "tests/data/golden"
REWRITES = testing.REWRITES
UNSTEADY = re.compile(r"(?<=commit )[^,]+(?=, \w+ level)|[\d,]+(?= ms real)")
LINE_COUNT_MAX = 48
# A leader with a lease answers an old value, because the clocks of the others have jumped.
FAILURE = re.sub(r"(?ms)^expect.*", "",
                 (TOP / "scenarios/lease-with-wrong-clocks.txtpb").read_text("utf-8"))


class Overview(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "failure.txtpb").write_text(FAILURE)

    def output(self, command, code=0):
        done = subprocess.run([BIN / "tallysim", *command.split()], cwd=self.folder, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def scenario(self, text, command="run", code=0):
        (self.folder / "mine.txtpb").write_text(text)
        return self.output(f"{command} mine.txtpb", code)

    def test_golden_files(self):
        for name, command, code in (("scenario", "run --scenario figure-8", 0),
                                    ("scenario-explained", "explain figure-8", 0),
                                    ("seed", "run --seed 4", 0), ("servers", "run --seed 10", 0),
                                    ("failure", "run failure.txtpb", 1)):
            text = UNSTEADY.sub("...", self.output(command, code))
            if REWRITES:
                (GOLDEN / f"{name}.txt").write_text(text, "utf-8")
            self.assertMultiLineEqual(text, (GOLDEN / f"{name}.txt").read_text("utf-8"),
                                      "`./dev tutorial` writes the golden files")

    def test_every_scenario_and_long_runs_of_seven_nodes_fit_a_screen(self):
        commands = [f"run {path.stem}" for path in TOP.glob("scenarios/*.txtpb")]
        commands += [f"run {seed} --set nodes=7 --set duration_ms=60000 --set workload.clients=2"
                     for seed in (1, 3, 4)]
        for command in commands:
            lines = self.output(command).splitlines()
            self.assertLessEqual(len(lines), LINE_COUNT_MAX, command)
            self.assertEqual([line for line in lines
                              if len(line) > 100 and not re.match("next:|replay:", line)], [])

    def test_a_terminal_gets_the_same_text_with_colours(self):
        ours, theirs = pty.openpty()
        environment = {name: value for name, value in os.environ.items() if name != "NO_COLOR"}
        with subprocess.Popen([BIN / "tallysim", "run", "figure-8"], stdout=theirs,
                              env=environment | {"TERM": "xterm"}):
            os.close(theirs)
            shown = b""
            while b"PASSED" not in shown or not shown.endswith(b"\n"):
                shown += os.read(ours, 65536)
        os.close(ours)
        text = shown.decode().replace("\r", "")
        self.assertRegex(text, "\x1b\\[1;31mx+\x1b\\[0m")
        self.assertEqual(UNSTEADY.sub("", re.sub("\x1b\\[[\\d;]+m", "", text)),
                         UNSTEADY.sub("", self.output("run figure-8")))

    def test_the_progress_of_a_sweep_does_not_count_vacuous_seeds_as_failed(self):
        ours, theirs = pty.openpty()
        command = "sweep --seeds 1..1000000 --jobs 1 --level node --set workload.clients=0"
        with subprocess.Popen([BIN / "tallysim", *command.split()], cwd=self.folder,
                              stdout=subprocess.DEVNULL, stderr=theirs) as sweep:
            os.close(theirs)
            shown = b""
            while not (line := re.search(rb"[1-9]\d* of 1000000 seeds, .*? (\d+) failed", shown)):
                shown += os.read(ours, 65536)
            sweep.terminate()
        os.close(ours)
        self.assertEqual(line[1], b"0")

    def test_a_failing_run_marks_its_violation_in_the_lanes(self):
        for command in "run", "explain":
            self.assertRegex(self.output(f"{command} failure.txtpb", 1),
                             r"\nn3 +\S+\n +violation at \d+ ms \^\n")

    def test_explain_tells_more_than_run_and_all_folds_nothing(self):
        texts = [self.output(command) for command in ("run 4", "explain 4", "explain 4 --all")]
        brief, detailed, whole = (len(re.findall(r"(?m)^ *\d+ ms  ", text)) for text in texts)
        self.assertLess(brief, detailed)
        self.assertLess(detailed, whole)
        self.assertNotRegex(texts[2], r"\(\+\d+ more|minor event|other fault")

    def test_an_outage_is_told_with_its_fault_and_its_end(self):
        text = " ".join(self.scenario(
            "params { duration_ms: 3000 } "
            "fault { kind: PAUSE trigger { at_ms: 700 } target { role: FOLLOWER } duration_ms: 5 } "
            "fault { kind: PAUSE trigger { at_ms: 1500 } target { role: LEADER } duration_ms: 999 }"
        ).split())
        self.assertRegex(text, r"outage: \w+ wait for [^;]*with the fault of 1500 ms \(pause n\d "
                               r"for 999 ms\); answered at \d+ ms, after n\d is elected in term 2")

    def test_no_fold_hides_a_leader(self):
        for seed in 48213, 31337, 7731:
            elected = re.findall(r"ms  (n\d) .*elected leader of",
                                 self.output(f"run {seed} --trace text"))
            text = " ".join(self.output(f"run {seed}").split())
            told = re.findall(r"(n\d): leads|next leaders: ((?:n\d(?: at \d+ ms)?,? )+)", text)
            self.assertTrue(elected)
            self.assertEqual(re.findall(r"n\d", str(told)), elected)

    def test_a_disk_fails_before_its_node_stops(self):
        text = self.scenario("params { duration_ms: 1500 } fault { kind: SYNC_FAILS trigger { "
                             "at_ms: 900 } target { node: 1 } duration_ms: 300 }", "explain")
        self.assertRegex(text, r"n1: a call to its disk fails\n.* n1: stops itself")

    def test_the_marks_are_at_the_entries_that_the_verdict_names(self):
        text = " ".join(self.output("explain failure.txtpb", 1).split())
        old, new = re.search(r"commit index (\d+), but .*? committed entry (\d+)", text).groups()
        self.assertRegex(text, rf"committed up to {new};[^>]*<- contradicted later")
        self.assertRegex(text, rf"its state after entry {old} <- wrong answer")

    def test_a_frozen_node_is_named_also_beside_a_trace(self):
        for command in "run", "explain", "run --grep nothing":
            self.assertIn("\nfrozen: n2 ", self.scenario("healed: [1, 3]", command))
        self.assertNotIn("frozen", self.scenario("seed: 1"))

    def test_a_fault_and_an_operation_that_never_happen_are_named(self):
        text = self.scenario(
            'params { duration_ms: 1000 } operation { at_us: 500000 request: "add hits 1" } '
            'operation { at_us: 2000000 request: "add hits 10" } '
            'fault { kind: PAUSE trigger { at_ms: 700 } target { node: 1 } duration_ms: 1 } '
            'fault { kind: KILL trigger { when { committed: 99 } } target { node: 1 } }')
        self.assertIn("operation 2 was never sent", text)
        self.assertIn("has not happened: kill n1, as soon as entry 99 is committed", text)

    def test_a_fault_follows_the_event_that_triggers_it_and_precedes_its_effects(self):
        text = self.scenario("params { duration_ms: 1000 } fault { kind: BIT_ROT trigger { when { "
                             'note { name: "became_leader" } } } target { role: SUBJECT } }')
        self.assertRegex(text, r"leads term 1.*\n.*fault: flip a bit.*\n.*a bit flips")

    def test_a_cluster_file_gets_lanes_with_its_names(self):
        (self.folder / "cluster.txtpb").write_text(
            'nodes { name: "db" count: 1 run: "sleep 1000" }\n'
            'nodes { name: "web" count: 1 run: "sleep 1000" }\nmodel: "none"')
        text = self.scenario('cluster: "cluster.txtpb" params { duration_ms: 2000 } fault { '
                             'kind: KILL trigger { at_ms: 500 } target { node: 2 } '
                             'duration_ms: 400 }')
        self.assertRegex(text, r"\ndb +-+\nweb +-+x+-+\n +- running   x not running\n")
        self.assertIn("ms  fault: kill web for 400 ms\n", text)

    def test_the_line_that_a_refusal_shows_keeps_what_was_right_and_is_accepted(self):
        for wrong, kept in (
                ("fault { kind: FLAP duration_ms: 700 }", "duration_ms: 700 kind: FLAP"),
                ("fault { kind: ISOLATE trigger { at_ms: 5 } }", "ISOLATE_LEADER"),
                ("fault { kind: KILL trigger { at_ms: 900 } target { node: 7 } }", "at_ms: 900"),
                ('operation { client: 9 at_us: 700000 request: "add mine 3" }', "add mine 3"),
                ('operation { at_us: 700000 request: "inc hits" }', "add hits 1"),
                ("params { raft { heartbeat_ms: 5000 } }", "params { raft { heartbeat_ms: "),
                ("nodes: 5", "params { nodes: 5 }"),
                ("params { clients: 2 }", "params { workload { clients: 2 } }"),
                ("seed: 1 operation { at_ms: 5 }", "operation { client: 0 at_us"),
                ('expect { seen: "comitted" }', 'seen: "committed"'),
                ("fault { kind: KILL trigger { at_ms: 11000 } target { node: 1 } }",
                 "params { duration_ms: 12000 }"),
                ("healed: 1", "healed: 3"), ("# empty", "fault")):
            line = self.scenario(wrong, code=2).partition(" Write for example: ")[2]
            self.assertIn(kept, line)
            self.scenario(line)
