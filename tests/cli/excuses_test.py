"""Tests that traces and summaries say which faults have really happened."""

import json
import pathlib
import re
import subprocess
import tempfile
import unittest

import testing

TALLYSIM = testing.BIN / "tallysim"
WIPE_ALL = "kind: WIPE target { node: 1 } target { node: 2 } target { node: 3 } duration_ms: 100"


def run(fault, *flags):
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder) / "one.txtpb"
        file.write_text('name: "one" seed: 1 params { duration_ms: 4000 } '
                        f"fault {{ trigger {{ at_ms: 1500 }} {fault} }}")
        return subprocess.run([TALLYSIM, "run", "--scenario", file, *flags], capture_output=True,
                              text=True, check=True).stdout


class ExcusesTest(unittest.TestCase):
    def test_the_json_of_a_run_counts_them(self):
        result = json.loads(run(WIPE_ALL, "--json").splitlines()[-1])
        self.assertEqual(result["excused"], {"damage_spares_quorum": 2})

    def test_what_the_oracle_of_answers_lets_off_is_counted(self):
        for name, excuse in (("orphan-meets-the-fence-late", "former_master_closes"),
                             ("one-write-fills-many-segments", "long_write")):
            said = subprocess.run([TALLYSIM, "run", "--json", "--scenario",
                                   testing.TOP / f"tests/scenarios/{name}.txtpb"],
                                  capture_output=True, text=True, check=True).stdout
            self.assertIn(excuse, json.loads(said.splitlines()[-1])["excused"])

    def test_the_trace_names_spared_targets(self):
        self.assertIn("; this has no effect on n2, n3\n", run(WIPE_ALL, "--trace", "text"))

    def test_a_permanent_fault_does_not_end(self):
        fault = "kind: DISK_FULL target { node: 1 } room_bytes: 9000000 duration_ms: 100"
        self.assertIn("ends: fault 1", run(fault, "--trace", "text"))
        self.assertNotIn("ends: fault 1", run(f"{fault} permanent: true", "--trace", "text"))

    def test_damage_to_one_of_two_voters_needs_none(self):
        for role in ("LEADER", "FOLLOWER"):
            said = run(f'kind: BIT_ROT target {{ role: {role} }} file: "wal-" place: 1000 '
                       "restart: true duration_ms: 1000", "--json", "--level", "server",
                       "--set", "nodes=2", "--set", "faults.damage_majority=1")
            self.assertEqual(json.loads(said.splitlines()[-1])["excused"], {})

    def test_any_file_can_be_lost_except_the_last_trace_of_another(self):
        lose = "kind: BIT_ROT damage: MISSING target { node: 1 } restart: true duration_ms: 500 "
        then = "} fault { trigger { at_ms: 1600 } "
        segment, bookmark = lose + "aim: NEWEST_WRITE", lose + 'aim: ANYWHERE file: "bookmark-"'
        node_file = lose + 'file: "NODE"'
        wipe = "kind: WIPE target { node: 1 } duration_ms: 400"
        for faults, excuses in ((segment, []), (bookmark, []), (node_file, ["node_file_restored"]),
                                (segment + then + bookmark, ["last_trace_kept"]),
                                (node_file + then + wipe, ["last_trace_kept"])):
            said = run(faults, "--level", "server", "--trace", "text")
            self.assertEqual(said.count(" is deleted"), 1, faults)
            self.assertEqual(re.findall(r" excuse +(\w+)", said), excuses, faults)

    def test_no_drill_is_left_out(self):
        fault = "kind: UNSAFE_RECOVER target { node: 2 } times: 5 every_ms: 300"
        self.assertIn("5 x unsafe recovery", run(fault, "--level", "server"))
