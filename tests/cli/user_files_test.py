"""Gives the programs files and flags as people save and type them. Each must have the same result
as its clean form, or be refused at once with a message that names the cause.
"""

import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from cluster import Cluster, free_ports
import testing

BIN = testing.BIN
# Sanitizers reserve terabytes of addresses, so they cannot run under a cap on memory.
CAPS = [] if "TALLY_SANITIZE" in os.environ else ["prlimit", "--as=1000000000", "--cpu=30"]

SCENARIO = """# A short run ü
seed: 10
params { nodes: 3 duration_ms: 1000 raft { deferral_us: 2000 } }
healed: [1, 2]
fault { kind: CRASH trigger { at_ms: 700 } target { node: 1 } duration_ms: 100 }
"""
# In protobuf's notation: a line break, colour, a window title, and the control character U+009B.
NASTY = r"X\n\033[31m\033]0;T\007\302\233Y"
CONTROL = re.compile("[\x00-\x09\x0b-\x1f\x7f-\x9f]|X\n")


def saved_forms(text):
    """Returns `text` as various editors save it."""
    windows = text.replace("\n", "\r\n")
    return {"mark": text.encode("utf-8-sig"), "crlf": windows.encode(),
            "cr": text.replace("\n", "\r").encode(), "utf-16": windows.encode("utf-16"),
            "no final newline": text.rstrip("\n").encode(),
            "blank lines": f"\n{text} \n\n".encode()}


class UserFilesTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.home = pathlib.Path(folder.name)

    def save(self, content, name="file"):
        (self.home / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return name

    def ran(self, program, *words, code=0, caps=()):
        """Returns all that the program has printed."""
        done = subprocess.run([*caps, BIN / program, *words], cwd=self.home, timeout=200,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False)
        said = (done.stdout + done.stderr).decode()
        self.assertEqual(done.returncode, code, f"{words}: {said[-1000:]}")
        return said

    def refused(self, cause, program, *words):
        self.assertIn(cause, self.ran(program, *words, code=2, caps=CAPS))

    def digest(self, scenario, *flags):
        said = self.ran("tallysim", "run", "--json", "--scenario", self.save(scenario), *flags)
        return json.loads(said.splitlines()[-1])["digest"]

    def test_scenarios_give_the_same_run_in_every_form(self):
        clean = self.digest(SCENARIO)
        forms = saved_forms(SCENARIO) | {
            "zeros": SCENARIO.replace("10", "010").replace("700", "0700"),
            "units": SCENARIO.replace("1000", "1s").replace("2000", "2 ms"),
            "no-break spaces": SCENARIO.replace(": ", ":\u00a0"),
            "old names": SCENARIO.replace("healed", "core").replace("deferral", "spare_delay")}
        for name, form in forms.items():
            with self.subTest(name):
                self.assertEqual(self.digest(form), clean)
        other = SCENARIO.replace("2000", "1")
        self.assertNotEqual(self.digest(other), clean)
        self.assertEqual(self.digest(other, "--set", "raft.deferral_us = 2ms"), clean)

    def test_a_bridge_without_a_peer_runs(self):
        self.digest(SCENARIO + "fault { kind: BRIDGE trigger { at_ms: 5 } target { node: 1 } "
                               "duration_ms: 5 }")

    def test_numbers_in_flags_are_decimal(self):
        def trace(*flags):
            said = self.ran("tallysim", "run", "--scenario", self.save(SCENARIO), *flags)
            return [line for line in said.splitlines() if " ms  " in line]
        clean = trace("--from", "700", "--to", "800")
        self.assertTrue(clean)
        self.assertEqual(trace("--from", "0700", "--to", "0.8s"), clean)
        self.ran("tallysim", "sweep", "--scenario", "file", "--seeds", "1..1", "--for", "60")

    def test_a_failed_expectation_is_reproduced_in_every_form(self):
        self.save(SCENARIO + "expect { committed_min: 1000000 }")
        self.ran("tallysim", "sweep", "--scenario", "file", "--seeds", "1..1", "--out", ".", code=1)
        capsule = (self.home / "seed-1.capsule").read_text("utf-8")
        for name, form in saved_forms(capsule).items():
            with self.subTest(name):
                self.assertIn("reproduced", self.ran("tallysim", "replay", self.save(form), code=1))
        met = capsule.replace("committed_min: 1000000", "committed_min: 1")
        self.assertIn("gone", self.ran("tallysim", "replay", self.save(met)))
        unknown = re.sub(r"expect \{.*\}|message: .*", "", capsule)
        self.assertIn("diverged", self.ran("tallysim", "replay", self.save(unknown), code=4))

    def test_a_failure_can_be_expected_by_its_id(self):
        hangs = "params { event_count_max: 1000 }"
        said = self.ran("tallysim", "run", "--json", "--scenario", self.save(hangs), code=1)
        failure = json.loads(said.splitlines()[-1])["violation"]["id"]
        self.assertEqual(failure, "hang/the-run-has-too-many-events")
        for clause in (failure, "the event budget is spent"):
            self.digest(f'{hangs} expect {{ violation: "hang" clause: "{clause}" }}')

    def test_bad_scenarios_are_refused_with_the_cause(self):
        for content, cause in (("# nothing here\n", "empty except for comments"),
                               (b"\xef\xbb\xbf\r\n", "the file is empty"),
                               (b"\x1f\x8b\x08\0", "gzip"),
                               ("seed: 1\nname: “a”", "file:2:7: “ is a curly quote"),
                               ("format_version: 2 " + "a { " * 200_000, "more than 32 deep"),
                               ("format_version: 2 a: " + "[" * 200_000, "more than 32 deep"),
                               ("fault {}" * 500_001, "more than 500000 blocks"),
                               ("#" * (33 << 20), "larger than the limit")):
            with self.subTest(cause):
                self.refused(cause, "tallysim", "run", "--scenario", self.save(content))
        self.refused("not a regular file", "tallysim", "replay", "/dev/zero")
        self.refused("zero byte", "tallysim", "report", "--sweep", "/dev/zero", "--out", "page")

    def test_list_survives_unreadable_files(self):
        (self.home / "scenarios" / "folder.txtpb").mkdir(parents=True)
        self.save("story: 'Fine.'", "scenarios/good.txtpb")
        self.save("nonsense {", "scenarios/bad.txtpb")
        self.assertRegex(self.ran("tallysim", "list"), r"(?s)good +Fine.*not listed: .*bad.txtpb:1")

    def test_configurations_are_read_in_every_form(self):
        # The error shows which values were read, without a node having to start.
        text = ('# ü\nid: 1\ndata: "data"\npeers { id: 1 address: "127.0.0.1:1" }\n'
                "election_timeout_ms: 0150\n")
        for name, form in saved_forms(text).items():
            with self.subTest(name):
                self.refused(": 150 ms is too short", "tallyd", "--config", self.save(form))
        self.refused("zero byte", "tallyd", "--config", "/dev/zero")
        self.refused("larger than the limit", "tallyd", "--config", self.save("#" * (2 << 20)))

    def test_lists_of_users_are_read_in_every_form(self):
        # The second line is reached only if the first was understood.
        text = f"user\u00a0a on #{'AB' * 32} +@read\nuser a off\n"
        node = ("tallyd", "--id", "1", "--data", "data", "--bootstrap", "--peers",
                f"1=127.0.0.1:{free_ports(1)[0]}", "--redis-listen", str(free_ports(1)[0]),
                "--insecure")
        for name, form in saved_forms(text).items():
            with self.subTest(name):
                self.assertIn("user a is defined twice",
                              self.ran(*node, "--redis-users", self.save(form), code=3))
        self.assertIn("too large", self.ran(*node, "--redis-users", "/dev/zero", code=3))

    def test_lists_of_counters_are_read_in_every_form(self):
        with Cluster(BIN, nodes=1) as cluster:
            ctl = ("tallyctl", "--peers", f" {cluster.peers()},", "--timeout-ms", "1m")
            remove = (*ctl, "counters", "--remove", "--yes", "--file")
            text = "5\tjunk \n05\t\\x5cü\n5\tjunk \n"
            for name, form in saved_forms(text).items():
                with self.subTest(name):
                    for counter in ("junk ", "\\ü"):
                        self.ran(*ctl, "inc", counter, "5")
                    self.assertIn("removed 2 of 2", self.ran(*remove, self.save(form)))
                    self.assertEqual(self.ran(*ctl, "counters"), "")
            self.assertIn("'gone '", self.ran(*remove, self.save("5\tgone \n"), code=3))
            for content, cause in (("value\tname", "line 1 of file: 'value' is not a whole number"),
                                   ("\n5,a", "line 2 of file: '5,a' has no tab"),
                                   ("5\ta\tb", "more than two columns"), ("5\ta\\b41", "\\x5c"),
                                   (b"5\t\xfc", "not valid UTF-8")):
                self.refused(cause, *remove, self.save(content))
            self.refused("zero byte", *remove, "/dev/zero")

    def test_text_stays_text(self):
        (self.home / "scenarios").mkdir()
        file = self.save(
            f'name: "{NASTY}" story: "{NASTY}" params {{ duration_ms: 900 }} '
            f'operation {{ client: 0 at_us: 600000 counter: "{NASTY}" add: 10 }} '
            f'expect {{ value {{ counter: "{NASTY}" equals: 7 }} }}', "scenarios/a\x1b[1m.txtpb")
        run = ("--scenario", file)
        said = [self.ran("tallysim", *words, code=1) for words in (
            ("run", *run, "--trace", "text", "--trail", "1..9999", "--emit-plan", "out.plan",
             "--history", "out.history"),
            ("run", *run, "--json"), ("sweep", *run, "--seeds", "1..1", "--out", "."),
            ("replay", "seed-1.capsule"))]
        self.assertIn(r"increment X\x0a\x1b[31m\x1b]0;T\x07\xc2\x9bY by 10", said[0])
        said += [self.ran("tallysim", "list"), self.ran("tallysim", "explain", file, code=1),
                 self.ran("tallysim", "run", "--set", "\x1b[1m=1", code=2),
                 self.ran("tallysim", "run", "--\x1b[1m", code=2),
                 self.ran("tallyctl", "get", "a", "--at-least", "\x1b[1m", code=2)]
        for kind in ("html", "jsonl", "chrome", "shiviz", "mermaid"):
            self.ran("tallysim", "report", *run, "--format", kind, "--out", f"out.{kind}")
        said += [path.read_text("utf-8") for path in self.home.iterdir() if path.is_file()]
        for text in said:
            self.assertIsNone(CONTROL.search(text), text[:300])
