"""Tests the command line of tallysim as scripts use it: its exit codes, its output on stdout and
stderr, and the fields of its JSON lines. tallysim also prints commands that repeat a run. These
commands must lead to the same run.

The last tests check the plans of tallyctl for changes of the members, and the error messages of all
programs after a mistake on the command line.

TALLY_BIN_DIR names the directory of the programs.
"""

import contextlib
import fcntl
import json
import os
import pathlib
import pty
import re
import shlex
import signal
import socket
import struct
import subprocess
import tempfile
import termios
import time
import unittest
import unittest.mock

from cluster import Cluster, wait_for
from wrapping import unwrapped
import testing

BIN = testing.BIN
TALLYSIM = str(BIN / "tallysim")

OK, VIOLATION, USAGE, ENVIRONMENT, UNDECIDED = range(5)

# Pass these options to tallysim to keep a run short (about 20 ms).
SMALL = ["--set", "workload.names=3"]
# Limits a run to 1000 events, which is too few for any run to finish. So the simulator reports
# every run as a violation of the kind `hang`.
HANGS = ["--set", "event_count_max=1000"]
# With these parameters, the run of seed 1 takes several seconds.
LONG = ["--set", "duration_ms=2000000", "--set", "event_count_max=1000000000"]

NUMBER, TEXT, OBJECT, LIST = int, str, dict, list
OR_NULL = type(None)
RUN_FIELDS = {
    "verdict": TEXT, "seed": NUMBER, "digest": TEXT, "events": NUMBER, "sim_ns": NUMBER,
    "wall_ns": NUMBER, "ops": OBJECT, "violation": (OBJECT, OR_NULL), "replay": TEXT,
    # "reason" is null unless the run was inconclusive, in which case it says why. "faults" looks
    # like {"fired": 5, "idle": 2}: five planned faults took effect, and two did not.
    "reason": (TEXT, OR_NULL), "faults": OBJECT, "excused": OBJECT, "remarks": OBJECT,
    "activity": LIST, "properties": LIST, "work": OBJECT,
}
OPS_FIELDS = {"ok": NUMBER, "unknown": NUMBER, "rejected": NUMBER, "failed": NUMBER}
VIOLATION_FIELDS = {"oracle": TEXT, "message": TEXT, "event": NUMBER, "fingerprint": TEXT,
                    "id": TEXT}
SWEEP_FIELDS = {
    "seeds": NUMBER, "ok": NUMBER, "violations": NUMBER, "vacuous": NUMBER, "undecided": NUMBER,
    "events": NUMBER, "wall_ns": NUMBER, "cpu_ns": NUMBER, "seen": OBJECT, "never_seen": LIST,
    "events_median": NUMBER, "swept": OBJECT, "coincided": OBJECT, "excused": OBJECT,
    "answers": NUMBER, "answers_judged": NUMBER, "raft_runs": NUMBER, "raft_cpu_ns": NUMBER,
    "unsupported": NUMBER, "remarks": OBJECT, "activity": LIST, "properties": LIST, "digest": TEXT,
    "interrupted": bool, "required": LIST, "stories": LIST, "checkers": LIST,
    "known": OBJECT, "shortfalls": LIST, "work": OBJECT,
    "without_service_ns": (NUMBER, OR_NULL), "without_service_seed": (NUMBER, OR_NULL),
}
REPLAY_FIELDS = {
    "outcome": TEXT, "seed": NUMBER, "fingerprint": TEXT, "recorded": TEXT,
    "differs_at": (LIST, OR_NULL), "differing_event": (TEXT, OR_NULL), "events": NUMBER,
    "digest": TEXT, "commit": TEXT, "replay": TEXT, "changed_inputs": LIST,
}
SHRINK_FIELDS = {
    "fingerprint": TEXT, "message": TEXT, "before": OBJECT, "after": OBJECT, "runs": NUMBER,
    "cpu_ns": NUMBER, "out": TEXT, "replay": TEXT,
}
CHECK_FIELDS = {
    "verdict": TEXT, "ops": NUMBER, "unknown_used": NUMBER, "unknown_unspent": NUMBER,
    "reason": (TEXT, OR_NULL), "bad_keys": list, "assumed": dict,
}

ADD = ('{"client":1,"seq":1,"op":"add","counter":"a","delta":5,"invoke":10,"return":20,'
       '"status":"ok","value":5}\n')
GET = '{"client":2,"seq":1,"op":"get","counter":"a","invoke":30,"return":40,"status":"ok",%s}\n'
GOOD_HISTORY = ADD + GET % '"value":5'
BAD_HISTORY = ADD + GET % '"value":0'


def without_marks(capsule):
    """Removes the `marks` lines from a capsule (the record of a failing run), as if an older
    version had written it.
    """
    return re.sub(r'^marks: ".*"\n', "", capsule, flags=re.M)


class Ran:
    def __init__(self, *args, stdin=None):
        done = subprocess.run([TALLYSIM, *args], input=stdin, capture_output=True, text=True,
                              timeout=120)
        self.code, self.out, self.err = done.returncode, unwrapped(done.stdout), done.stderr

    def json(self):
        """Parses the last line of the output, which is JSON for other programs."""
        return json.loads(self.out.splitlines()[-1])


class CliTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)

    def write(self, name, text):
        path = self.directory / name
        path.write_text(text)
        return str(path)

    def expect_usage(self, ran, *named):
        """Checks that the program rejected the command as a usage error, and that the message on
        stderr contains all texts in `named`.
        """
        self.assertEqual(ran.code, USAGE, ran.out + ran.err)
        self.assertEqual(ran.out, "")
        for name in named:
            self.assertIn(name, ran.err)

    def expect_fields(self, value, fields):
        self.assertEqual(set(value), set(fields))
        for name, kind in fields.items():
            self.assertIsInstance(value[name], kind, name)
            self.assertEqual(isinstance(value[name], bool), kind is bool, name)

    def expect_run(self, value):
        self.expect_fields(value, RUN_FIELDS)
        self.expect_fields(value["ops"], OPS_FIELDS)
        self.assertIn(value["verdict"], ("ok", "violation", "vacuous", "undecided"))
        self.assertRegex(value["digest"], r"^[0-9a-f]{16}$")
        if value["violation"] is not None:
            self.expect_fields(value["violation"], VIOLATION_FIELDS)

    # ---- invalid input

    def test_dump_reports_damaged_missing_and_unreadable_files(self):
        noise = self.write("wal-0000000000000001",
                           "no log at all, but forty-eight bytes of a text!!")
        ran = Ran("dump", noise)
        self.assertEqual(ran.code, VIOLATION)
        self.assertIn("2 places marked !!", ran.out)
        self.assertIn("!!     48  the file ends here, and is too short for a segment", ran.out)
        self.write("wal-0000000000000004", "x" * 48)
        ran = Ran("dump", str(self.directory))
        self.assertIn("!! missing: wal-0000000000000002 to wal-0000000000000003\n", ran.out)
        self.assertIn("48 bytes that are not a record", ran.out)
        empty = Ran("dump", self.write("empty", ""))
        self.assertEqual((empty.code, empty.err), (OK, ""))
        self.expect_usage(Ran("dump", str(self.directory / "missing")), "missing cannot be read")
        # /proc/self/mem can be opened, but not read, like a file on a damaged disk.
        self.expect_usage(Ran("dump", "/proc/self/mem"), "/proc/self/mem cannot be read")

    def test_unknown_flags_and_subcommands_are_rejected(self):
        self.expect_usage(Ran("run", "--sed", "1"), "--sed")
        self.expect_usage(Ran("fly"), "fly")
        self.expect_usage(Ran(), "subcommand")
        self.expect_usage(Ran("run", "--trace", "loud"),
                          "--trace: 'loud': give one of these: text, off")

    def test_seeds_out_of_range(self):
        for seed in ("-1", "9007199254740992", "18446744073709551616", "x", "1.5", ""):
            with self.subTest(seed=seed):
                self.expect_usage(Ran("run", "--seed", seed), "--seed")
        self.assertEqual(Ran("run", "--seed", "9007199254740991", *SMALL).code, OK)
        self.expect_usage(Ran("replay", "9007199254740992"), "9007199254740992")

    def test_invalid_seed_ranges_are_rejected(self):
        for seeds in ("1", "1..", "..2", "2..1", "1...2", "a..b", "-1..2", "1..9007199254740992"):
            with self.subTest(seeds=seeds):
                self.expect_usage(Ran("sweep", f"--seeds={seeds}"), "--seeds")
        self.expect_usage(Ran("sweep"), "--seeds")

    def test_invalid_durations_and_job_counts_are_rejected(self):
        for time in ("0s", "0", "x", "5w", "-1s", "s", "99999999999999999999s"):
            with self.subTest(time=time):
                self.expect_usage(Ran("sweep", "--seeds", "1..2", f"--for={time}"), "--for")
        self.expect_usage(Ran("sweep", "--seeds", "1..2", "--jobs", "0"), "--jobs")

    def test_invalid_set_options_are_rejected(self):
        for text, named in (("nodes", "nodes"), ("nodes=x", "x"), ("nodes=0", "1 .. 9"),
                            ("no.such=1", "no"), ("network.no_such=1", "no_such")):
            with self.subTest(text=text):
                self.expect_usage(Ran("run", "--seed", "1", "--set", text), named)
                self.expect_usage(Ran("sweep", "--seeds", "1..2", "--set", text), named)

    def test_conflicting_parameters_are_rejected(self):
        both = ["--set", "raft.election_timeout_ms=100", "--set", "raft.heartbeat_ms=200"]
        self.expect_usage(Ran("run", "--seed", "1", *both), "heartbeat_ms", "election_timeout_ms")
        self.expect_usage(Ran("sweep", "--seeds", "1..2", *both), "heartbeat_ms")

    def test_seeds_with_conflicting_parameters_are_undecided(self):
        # Each seed picks a random election timeout, and some timeouts are too short for a heartbeat
        # interval of 60 ms. tallysim must report those seeds, not silently skip them.
        for first in range(1, 40):
            ran = Ran("sweep", "--seeds", f"{first}..{first + 5}", "--json", "--set",
                      "raft.heartbeat_ms=60", *SMALL)
            # We do not know in advance which seeds produce the exit code that we want to test. So
            # try until we get it.
            if ran.code == UNDECIDED:
                break
        self.assertEqual(ran.code, UNDECIDED, ran.err)
        self.assertEqual(ran.json()["seeds"], 6)
        self.assertGreater(ran.json()["undecided"], 0)
        self.assertIn("raft.heartbeat_ms", json.loads(ran.out.splitlines()[0])["reason"])

    def test_missing_or_invalid_scenarios_are_rejected(self):
        self.expect_usage(Ran("run", "--scenario", "no-such-scenario"), "no-such-scenario", "list")
        # A shell script may pass an empty scenario name by mistake, because one of its variables is
        # not set. The program must then report an error, and must not fall back to a default
        # scenario.
        for command in (["run", "--scenario"], ["sweep", "--seeds", "1..2", "--scenario"]):
            self.expect_usage(Ran(*command, ""), "the name is empty")
        broken = self.write("broken.txtpb", 'name: "x"\nfault { kind: MELTDOWN }\n')
        for command in (["run", "--scenario"], ["sweep", "--seeds", "1..2", "--scenario"]):
            self.expect_usage(Ran(*command, broken), "broken.txtpb:2:", "MELTDOWN")
        misfit = self.write("misfit.txtpb", "healed: 7\n")
        self.expect_usage(Ran("run", "--scenario", misfit), "misfit.txtpb", "node 7")

    def test_check_rejects_missing_or_malformed_history_files(self):
        self.expect_usage(Ran("check", str(self.directory / "none.jsonl")), "none.jsonl")
        bad = self.write("bad.jsonl", GOOD_HISTORY + "{}\n")
        self.expect_usage(Ran("check", bad), "bad.jsonl:3")

    def test_unwritable_output_paths_are_environment_errors(self):
        self.assertEqual(
            Ran("sweep", "--seeds", "1..1", "--out", "/proc/none/such", *SMALL).code, ENVIRONMENT)
        self.assertEqual(
            Ran("run", "--seed", "1", "--history", "/proc/none/such", *SMALL).code, ENVIRONMENT)

    # ---- run

    def test_run_prints_the_seed_first_and_the_replay_line_last(self):
        ran = Ran("run", "--seed", "7", *SMALL)
        self.assertEqual(ran.code, OK)
        self.assertEqual(ran.err, "")
        lines = ran.out.splitlines()
        self.assertRegex(lines[0], r"^seed 7, commit ")
        self.assertRegex("\n".join(lines[1:-2]),
                         r"(?s)^simulated: \d+ nodes?.*\nfaults: \d+ x .* checked: .*\nnext: ")
        self.assertLess(ran.out.count("\n"), 45)
        self.assertRegex(Ran("run", "--seed", "7", "--parameters", *SMALL).out,
                         r"(?s)\n  nodes: \d.* names: 3 ")
        self.assertRegex(lines[-2], r"^verdict ok, digest [0-9a-f]{16}$")
        self.assertEqual(lines[-3], "replay: tallysim run --seed 7 --set workload.names=3")

    def test_run_json(self):
        ran = Ran("run", "--seed", "7", "--json", *SMALL)
        self.assertEqual((ran.code, ran.err), (OK, ""))
        for line in ran.out.splitlines():
            json.loads(line)
        value = ran.json()
        self.expect_run(value)
        self.assertEqual((value["verdict"], value["seed"], value["violation"]), ("ok", 7, None))

    def test_run_json_of_a_violation(self):
        ran = Ran("run", "--seed", "7", "--json", *HANGS)
        self.assertEqual(ran.code, VIOLATION)
        value = ran.json()
        self.expect_run(value)
        self.assertEqual(value["violation"]["oracle"], "hang")
        self.assertEqual(value["violation"]["event"], 1000)

    def test_run_json_of_a_vacuous_run(self):
        ran = Ran("run", "--seed", "7", "--json", "--set", "workload.clients=0")
        self.assertEqual(ran.code, UNDECIDED)
        self.expect_run(ran.json())
        self.assertEqual(ran.json()["verdict"], "vacuous")
        self.assertTrue(ran.json()["reason"])

    def test_the_printed_replay_command_repeats_the_run(self):
        first = Ran("run", "--seed", "11", "--json", "--set", "nodes=5", *SMALL).json()
        command = first["replay"].split()
        self.assertEqual(command[0], "tallysim")
        again = Ran(*command[1:], "--json").json()
        self.assertEqual(again["digest"], first["digest"])
        self.assertEqual(again["events"], first["events"])

    def test_replay_of_a_seed(self):
        self.assertEqual(Ran("replay", "5", "--json", *SMALL).json()["digest"],
                         Ran("run", "--seed", "5", "--json", *SMALL).json()["digest"])

    def test_unwritable_stdout_is_an_environment_error(self):
        for command in (["run", "--seed", "7"], ["run", "--seed", "7", "--json"], ["list"],
                        ["sweep", "--seeds", "1..2"]):
            with self.subTest(command=command), open("/dev/full", "w") as full:
                done = subprocess.run([TALLYSIM, *command], stdout=full, stderr=subprocess.PIPE,
                                      text=True)
                self.assertEqual(done.returncode, ENVIRONMENT, done.stderr)
                self.assertIn("stdout", done.stderr)

    def test_out_must_be_a_directory(self):
        path = self.write("a-file", "")
        ran = Ran("sweep", "--seeds", "1..2", "--out", path)
        self.assertEqual(ran.code, ENVIRONMENT)
        self.assertIn("--out", ran.err)

    def test_a_seed_is_a_decimal_number(self):
        for seed in ("010", "1e3", "0x10", "-1", "1.5", "", "9007199254740993"):
            with self.subTest(seed=seed):
                self.expect_usage(Ran("run", f"--seed={seed}"), "--seed")

    def test_replay_rejects_an_empty_argument(self):
        self.expect_usage(Ran("replay", ""), "a capsule", "a seed")

    def test_replay_rejects_a_seed_that_is_too_large(self):
        for seed in ("9007199254740992", "18446744073709551616", "99999999999999999999999"):
            with self.subTest(seed=seed):
                self.expect_usage(Ran("replay", seed), seed, "2^53")

    def test_trace_with_json_goes_to_stderr_and_keeps_the_digest(self):
        plain = Ran("run", "--seed", "3", "--json", *SMALL)
        traced = Ran("run", "--seed", "3", "--json", "--trace", "text", *SMALL)
        self.assertEqual(traced.json()["digest"], plain.json()["digest"])
        self.assertEqual(len(traced.out.splitlines()), len(plain.out.splitlines()))
        self.assertIn("elected leader of term", traced.err)

    def test_a_failure_at_the_server_level_can_be_replayed_shrunk_and_explained(self):
        slow = ["--set", "network.latency_us_min=8000000", "--set", "duration_ms=5000",
                "--set", "network.latency_us_max=9000000"]
        swept = Ran("sweep", "--seeds", "1..1", "--level", "server", *slow, "--out", self.directory,
                    "--verbose")
        self.assertEqual(swept.code, VIOLATION, swept.out + swept.err)
        self.assertRegex(swept.out, r"commit \S+, server level")
        capsule = self.directory / "seed-1.capsule"
        self.assertIn("reproduced", Ran("replay", capsule).out)
        small = self.directory / "small.txtpb"
        self.assertEqual(Ran("shrink", capsule, "--for", "1s", "--out", small).code, OK)
        self.assertIn("level: SERVER", small.read_text())
        self.assertEqual(Ran("explain", small).code, VIOLATION)
        self.assertEqual(Ran("report", small, "--out", self.directory / "run.html").code, OK)

    def test_a_trace_can_be_filtered(self):
        all_lines = Ran("run", "--seed", "3", "--trace", "text", *SMALL).out.splitlines()

        def trace(*filters):
            ran = Ran("run", "--seed", "3", *filters, *SMALL)
            self.assertEqual(ran.code, OK)
            # Keep only the lines of the trace, which begin with a time. The output also has other
            # lines, such as the verdict.
            lines = [line for line in ran.out.splitlines()
                     if re.match(r" *\d+\.\d{3} ms  ", line)]
            self.assertTrue(lines, filters)
            self.assertLess(len(lines), len(all_lines))
            self.assertTrue(set(lines) <= set(all_lines))
            return lines

        for line in trace("--from", "500", "--to", "700"):
            self.assertTrue(500 <= float(line.split()[0]) < 701, line)
        who = {line.split()[2] for line in trace("--node", "2", "--node", "3")}
        others = {"fault", "phase", "world", "excuse"}
        self.assertEqual(who - others, {"n2", "n3"})
        self.assertEqual(trace("--node", "n2"), trace("--node", "2"))
        self.expect_usage(Ran("run", "--node", "n0", *SMALL), "'n0' is not a node")
        self.expect_usage(Ran("run", "--node", "9", "--set", "nodes=3"), "only 3 nodes")
        for line in trace("--grep", "elected (leader|king)"):
            self.assertIn("elected leader", line)
        self.expect_usage(Ran("run", "--grep", "(", *SMALL), "--grep '('")
        self.expect_usage(Ran("run", "--from", "5", "--to", "4", *SMALL),
                          "--from 5 is after --to 4")
        for flag, time_ms in (("--from", "x"), ("--to", "-1")):
            self.expect_usage(Ran("run", flag, time_ms),
                              f"{flag}: '{time_ms}': give a time in milliseconds, 0 or more")

    def test_only_a_terminal_gets_colours(self):
        command = [TALLYSIM, "run", "--seed", "3", "--grep", "elected leader"]
        plain = subprocess.run(command, capture_output=True, text=True, check=True).stdout

        def on_terminal(**environment):
            ours, theirs = pty.openpty()
            fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 50, 70, 0, 0))
            kept = {key: value for key, value in os.environ.items() if key != "NO_COLOR"}
            with subprocess.Popen(command, stdout=theirs, env=dict(kept, **environment)) as run:
                os.close(theirs)
                text = b""
                with contextlib.suppress(OSError):  # the program has ended
                    while part := os.read(ours, 65536):
                        text += part
                os.close(ours)
                self.assertEqual(run.wait(), OK)
            return text.decode().replace("\r\n", "\n")

        times = r"\(\d+ ms real\)"
        self.assertNotIn("\033", plain)
        self.assertEqual(re.sub(times, "", on_terminal(TERM="xterm", NO_COLOR="1")),
                         re.sub(times, "", plain))
        coloured = on_terminal(TERM="xterm")
        self.assertRegex(coloured, "\033\\[[0-9]+mn[0-9]\033\\[0m")
        lines = re.sub("\033\\[[0-9;]*m", "", coloured).splitlines()
        wrapped = [line for line in lines if line.startswith(" " * 25)]
        self.assertTrue(wrapped)
        self.assertLessEqual(max(map(len, wrapped)), 70)

    def test_every_scenario_is_listed_and_runs_by_name(self):
        listed = Ran("list", "--json")
        self.assertEqual(listed.code, OK)
        names = [json.loads(line)["name"] for line in listed.out.splitlines()]
        files = sorted(path.stem for path in pathlib.Path("scenarios").glob("*.txtpb"))
        self.assertEqual(sorted(names), files)
        self.assertIn("bridge-node", names)
        ran = Ran("run", "--scenario", "bridge-node", "--json")
        self.assertEqual(ran.code, OK)
        self.assertIn("--scenario bridge-node", ran.json()["replay"])

    def test_scenarios_are_found_outside_of_the_source_tree(self):
        def elsewhere(*arguments):
            return subprocess.run([os.path.abspath(TALLYSIM), *arguments], cwd=self.directory,
                                  capture_output=True, text=True, check=True).stdout

        self.assertEqual(elsewhere("list"), Ran("list").out)
        self.assertIn("verdict ok", elsewhere("run", "--scenario", "bridge-node"))
        pathlib.Path(self.directory, "scenarios").mkdir()
        self.write("scenarios/my-own.txtpb", 'name: "my-own"\n')
        for name in "my-own", "bridge-node":
            self.assertIn(name, elsewhere("list"))

    def test_scenarios_are_listed_by_group(self):
        listed = [json.loads(line) for line in Ran("list", "--json").out.splitlines()]
        groups = [line["group"] for line in listed]
        self.assertEqual(groups, sorted(groups))
        self.assertNotIn("other", groups)
        text = Ran("list").out.splitlines()
        self.assertEqual([line for line in text if not line.startswith(" ")], sorted(set(groups)))
        self.assertEqual(len(text), len(listed) + len(set(groups)))

    def test_paths_in_the_replay_command_are_shell_quoted(self):
        path = self.write("it's a scenario.txtpb", "swarm: true\n")
        replay = Ran("run", "--scenario", path, "--seed", "1", "--json", *SMALL).json()["replay"]
        self.assertEqual(shlex.split(replay),
                         ["tallysim", "run", "--seed", "1", "--scenario", path, *SMALL])

    def test_json_is_valid_utf_8_even_if_a_file_name_is_not(self):
        path = os.fsencode(self.directory) + b"/\xff.txtpb"
        with open(path, "wb") as file:
            file.write(b"swarm: true\n")
        ran = subprocess.run([TALLYSIM, "run", "--scenario", path, "--seed", "1", "--json", *SMALL],
                             stdin=subprocess.DEVNULL, capture_output=True, check=False)
        replay = json.loads(ran.stdout.decode("utf-8").splitlines()[-1])["replay"]
        self.assertIn("\\xff.txtpb", replay)

    @unittest.skipIf(os.geteuid() == 0, "root may read everything")
    def test_a_permission_error_names_the_file(self):
        path = self.write("secret.txtpb", "swarm: true\n")
        os.chmod(path, 0)
        self.expect_usage(Ran("run", "--scenario", path), f"{path}: Permission denied")

    def test_an_unmet_expectation_is_a_violation(self):
        path = self.write("hopeful.txtpb", 'swarm: true\nexpect { committed_min: 10000000 }\n')
        ran = Ran("run", "--scenario", path, "--seed", "1", "--json", *SMALL)
        self.assertEqual(ran.code, VIOLATION)
        self.assertEqual(ran.json()["violation"]["oracle"], "expectation")

    def test_an_expected_violation_is_fine(self):
        path = self.write("hung.txtpb", 'swarm: true\nexpect { violation: "hang" }\n')
        ran = Ran("run", "--scenario", path, "--seed", "1", "--json", *HANGS)
        self.assertEqual((ran.code, ran.json()["verdict"]), (OK, "ok"))

    # ---- history and check

    def test_the_history_of_a_run_passes_the_check(self):
        path = str(self.directory / "history.jsonl")
        value = Ran("run", "--seed", "2", "--json", "--history", path).json()
        checked = Ran("check", path, "--json")
        self.assertEqual(checked.code, OK, checked.out + checked.err)
        self.expect_fields(checked.json(), CHECK_FIELDS)
        self.assertEqual(checked.json()["verdict"], "ok")
        self.assertGreaterEqual(checked.json()["ops"], value["ops"]["ok"])

    def test_check_of_a_good_and_a_bad_history(self):
        good = Ran("check", self.write("good.jsonl", GOOD_HISTORY), "--json")
        self.assertEqual((good.code, good.json()["verdict"]), (OK, "ok"))
        self.assertEqual((good.json()["ops"], good.json()["reason"]), (2, None))
        bad = Ran("check", self.write("bad.jsonl", BAD_HISTORY), "--json")
        self.assertEqual((bad.code, bad.json()["verdict"]), (VIOLATION, "violation"))
        self.expect_fields(bad.json(), CHECK_FIELDS)
        self.assertEqual(Ran("check", "-", stdin=GOOD_HISTORY).code, OK)
        self.assertEqual(Ran("check", "-", "--initial", "1", stdin=GOOD_HISTORY).code, VIOLATION)

    # ---- sweep

    def test_a_clean_sweep_prints_only_the_summary(self):
        ran = Ran("sweep", "--seeds", "1..6", "--jobs", "2", "--verbose", *SMALL)
        self.assertEqual((ran.code, ran.err), (OK, ""))
        lines = ran.out.split("\n\n")[0].splitlines()[1:]
        self.assertEqual(lines[0], "6 seeds: 6 ok, 0 violations, 0 vacuous, 0 undecided")
        self.assertRegex(lines[1], r"^[\d,]+ events \(median [\d,]+ per seed\)")
        for line in lines[2:]:
            self.assertRegex(line, "^(declined or excused|not tested, because it happened in no)"
                                   "|^[0-9]+ of [0-9]+ steps met a fault|^steps that met none: "
                                   "|^[0-9,]+ answers were checked; [0-9,]+ came after the "
                                   "recovery, when no request may fail$")

    def test_a_sweep_ends_if_its_launcher_ignores_sigchld(self):
        subprocess.run(["env", "--ignore-signal=CHLD", TALLYSIM, "sweep", "--seeds", "1..3"],
                       capture_output=True, timeout=120, check=True)

    def test_sweep_json(self):
        ran = Ran("sweep", "--seeds", "1..6", "--jobs", "2", "--json", *SMALL)
        self.assertEqual((ran.code, ran.err, len(ran.out.splitlines())), (OK, "", 1))
        value = ran.json()
        self.expect_fields(value, SWEEP_FIELDS)
        self.assertEqual((value["seeds"], value["ok"]), (6, 6))
        self.assertGreater(value["seen"]["became_leader"], 5)
        self.assertFalse(set(value["seen"]) & set(value["never_seen"]))
        for name in ("fault_crash", "fault_write_lost", "fault_write_torn", "fault_name_lost"):
            self.assertIn(name, set(value["seen"]) | set(value["never_seen"]))

    def test_only_a_default_sweep_adds_runs_of_raft_alone(self):
        default = Ran("sweep", "--seeds", "1..3", "--json").json()
        self.assertEqual((default["seeds"], default["raft_runs"]), (3, 36))
        self.assertLess(default["raft_cpu_ns"], default["cpu_ns"])
        chosen = Ran("sweep", "--seeds", "1..3", "--level", "node", "--json").json()
        self.assertEqual(chosen["raft_runs"], 0)

    def test_sweep_totals_do_not_depend_on_the_number_of_jobs(self):
        one, three = (Ran("sweep", "--seeds", "1..4", "--jobs", jobs, "--json", *SMALL).json()
                      for jobs in ("1", "3"))
        for name in ("seeds", "ok", "events", "events_median", "seen", "never_seen"):
            self.assertEqual(one[name], three[name], name)

    def test_sweep_reports_each_failure_with_its_replay(self):
        ran = Ran("sweep", "--seeds", "5..7", "--jobs", "2", "--json", *HANGS)
        self.assertEqual(ran.code, VIOLATION)
        failures = [json.loads(line) for line in ran.out.splitlines()[:-1]]
        self.assertEqual(sorted(failure["seed"] for failure in failures), [5, 6, 7])
        for failure in failures:
            self.expect_fields(failure["violation"], VIOLATION_FIELDS)
            self.assertEqual(failure["replay"],
                             f"tallysim run --seed {failure['seed']} --set event_count_max=1000")
        self.assertEqual(ran.json()["violations"], 3)

    def test_sweep_stops_at_the_first_violation_when_told(self):
        for jobs in "1", "32":
            ran = Ran("sweep", "--seeds", "1..100000", "--stop-at-first", "--jobs", jobs, "--json",
                      *HANGS)
            self.assertEqual((ran.code, ran.json()["seeds"]), (VIOLATION, 1))

    def test_sweep_stops_at_its_time_limit(self):
        ran = Ran("sweep", "--seeds", "1..9007199254740991", "--for", "1s", "--json", *HANGS)
        self.assertEqual(ran.code, VIOLATION)
        self.assertGreater(ran.json()["seeds"], 0)
        self.assertGreaterEqual(ran.json()["wall_ns"], 1_000_000_000)

    def test_capsules_written_by_a_sweep_reproduce_its_failures(self):
        out = self.directory / "failures"
        ran = Ran("sweep", "--seeds", "21..24", "--out", str(out), *HANGS)
        self.assertEqual(ran.code, VIOLATION)
        self.assertEqual(sorted(path.name for path in out.iterdir() if path.suffix != ".html"),
                         [f"seed-{seed}.capsule" for seed in range(21, 25)] + ["sweep.json"])
        record = [json.loads(line) for line in (out / "sweep.json").read_text().splitlines()]
        self.assertEqual(sorted(line["seed"] for line in record[:-1]), list(range(21, 25)))
        self.expect_fields(record[-1], SWEEP_FIELDS)
        for seed in range(21, 25):
            path = str(out / f"seed-{seed}.capsule")
            drawn = Ran("run", "--seed", str(seed), "--json", *HANGS)
            spelled = Ran("run", "--scenario", path, "--json")
            self.assertEqual(spelled.json()["digest"], drawn.json()["digest"])
            self.assertEqual(spelled.code, VIOLATION)
            replayed = Ran("replay", path, "--json")
            self.assertEqual(replayed.code, 1)
            self.expect_fields(replayed.json(), REPLAY_FIELDS)
            self.assertEqual(replayed.json()["outcome"], "reproduced")
            self.assertIsNone(replayed.json()["differs_at"])
            self.assertEqual(replayed.json()["digest"], drawn.json()["digest"])

    # ---- diverge

    def test_diverge_pinpoints_an_event_delayed_by_a_nanosecond(self):
        disturbed = pathlib.Path(TALLYSIM).parent.parent / "tests" / "tallysim_disturbed"
        for what in (["--seed", "3"], ["--scenario", "bridge-node"]):
            with self.subTest(what=what):
                ran = Ran("diverge", TALLYSIM, str(disturbed), *what)
                self.assertEqual((ran.code, ran.err), (VIOLATION, ""))
                lines = ran.out.splitlines()
                # The program `disturbed` was built with the patch tests/sim/one-byte.patch, which
                # makes event 1500 happen one nanosecond later.
                self.assertEqual(lines[0], "the first event that differs is 1500")
                a, b = (re.fullmatch(rf"{side}  [0-9a-f]{{16}}  at (\d+) ns: (.*)", line).groups()
                        for side, line in zip("AB", lines[2:], strict=True))
                self.assertEqual(int(b[0]) - int(a[0]), 1)
                self.assertEqual(a[1], b[1])

    def test_replay_names_the_first_event_that_differs(self):
        disturbed = pathlib.Path(TALLYSIM).parent.parent / "tests" / "tallysim_disturbed"
        out = self.directory / "longer"
        Ran("sweep", "--seeds", "3..3", "--out", str(out), "--set", "event_count_max=3000")
        text = (out / "seed-3.capsule").read_text()

        def replay(name, text, *flags):
            ran = subprocess.run([disturbed, "replay", self.write(name, text), *flags],
                                 capture_output=True, text=True, check=False)
            self.assertEqual((ran.returncode, ran.stderr), (VIOLATION, ""))
            return ran.stdout

        told = replay("a.capsule", text)
        # We replayed the run with a patched simulator that delays event 1500 by one nanosecond (see
        # tests/sim/one-byte.patch). The output must name this event as the first one that differs
        # from the recording.
        self.assertIn("from event 1500 on", unwrapped(told))
        before, today = re.search(r"  event 1499, in both runs: at (\d+) ns: .*\n"
                                  r"  event 1500, in this run:  at (\d+) ns: ", told).groups()
        self.assertLessEqual(int(before), int(today))
        line = json.loads(replay("a.capsule", text, "--json").splitlines()[-1])
        self.assertEqual(line["differs_at"], [1500, 1500])
        self.assertIn(f"at {today} ns: ", line["differing_event"])
        # Older versions of tallysim recorded a hash only for every 64th event. Their files must
        # still be accepted, but tallysim can then narrow a difference down only to a range of 64
        # events.
        told = replay("old.capsule", without_marks(text))
        self.assertIn("from events 1473..1536 on", unwrapped(told))
        self.assertIn("--trail 1473..1536", told)

    def test_a_capsule_replays_after_unrelated_code_changes(self):
        """Repeats a run with a program that differs from tallysim in details that no run should
        notice: it knows one more kind of event, and has one more statistic and one more random
        choice. The run must be the same. The program must also accept capsules with fields that it
        does not know.
        """
        unrelated = pathlib.Path(TALLYSIM).parent.parent / "tests" / "tallysim_unrelated"
        self.assertNotEqual(pathlib.Path(TALLYSIM).read_bytes(), unrelated.read_bytes())
        path = self.write("old.capsule", self.capsule() + "novelty { of: 3 }\nfuture_field: 12\n")
        ran = subprocess.run([unrelated, "replay", path, "--json"], stdin=subprocess.DEVNULL,
                             capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, VIOLATION, ran.stderr)
        line = json.loads(ran.stdout.splitlines()[-1])
        self.assertEqual((line["outcome"], line["differs_at"]), ("reproduced", None))
        ran = Ran("diverge", TALLYSIM, str(unrelated), "--seed", "3")
        self.assertEqual((ran.code, ran.err), (OK, ""))

    def test_diverge_finds_nothing_between_equal_programs(self):
        ran = Ran("diverge", TALLYSIM, TALLYSIM, "--seed", "3")
        self.assertEqual((ran.code, ran.err), (OK, ""))
        self.assertIn("no difference", ran.out)

    def test_diverge_compares_capsules(self):
        text = self.capsule()
        a = self.write("a.capsule", text)
        self.assertEqual(Ran("diverge", a, a).code, OK)
        checkpoints = re.findall(r'^checkpoint: "(.*)"', text, re.M)
        for checkpoint in checkpoints[4:]:
            text = text.replace(checkpoint, checkpoint[::-1])
        ran = Ran("diverge", a, self.write("b.capsule", without_marks(text)))
        self.assertEqual(ran.code, VIOLATION)
        self.assertIn("is one of 257..320", ran.out)
        # Change the hash of one event in a copy of the recording. `tallysim diverge` must name
        # exactly that event as the first difference. Each `marks` line holds 64 hashes of four
        # hexadecimal digits.
        marks = re.findall(r'^marks: "(.*)"', text, re.M)
        other = marks[4][:40] + ("ffff" if marks[4][40:44] == "0000" else "0000") + marks[4][44:]
        ran = Ran("diverge", a, self.write("b.capsule", text.replace(marks[4], other)))
        self.assertEqual(ran.code, VIOLATION)
        self.assertIn(f"the first event that differs is {4 * 64 + 11}\n", ran.out)

    def test_diverge_defaults_to_seed_1_and_says_so(self):
        ran = Ran("diverge", TALLYSIM, TALLYSIM)
        self.assertEqual(ran.code, OK)
        self.assertIn("seed 1,", ran.err)

    def test_diverge_refuses_what_cannot_be_compared(self):
        a = self.write("a.capsule", self.capsule())
        changed = self.capsule().replace("heartbeat_ms: 5", "heartbeat_ms: 6")
        other = self.write("b.capsule", changed)
        ran = Ran("diverge", a, other)
        # The two recordings have identical events, so the comparison succeeds. But it must warn
        # that their heartbeat settings differ.
        self.assertEqual(ran.code, OK)
        self.assertIn("the capsules describe different runs", ran.out)
        self.assertIn("heartbeat_ms: 6", ran.out)
        self.expect_usage(Ran("diverge", a, TALLYSIM), "one of each")
        self.expect_usage(Ran("diverge", a, "no-such-file"), "no-such-file")
        self.expect_usage(Ran("diverge", a, "scenarios/bridge-node.txtpb"), "neither")
        self.assertEqual(Ran("diverge", "/bin/false", TALLYSIM, "--seed", "1").code, ENVIRONMENT)

    # ---- shards

    def seeds_of(self, *flags, environment=None):
        ran = subprocess.run([TALLYSIM, "sweep", "--json", *flags, *HANGS], text=True,
                             capture_output=True, env={**os.environ, **(environment or {})})
        self.assertEqual(ran.returncode, VIOLATION, ran.stderr)
        return sorted(json.loads(line)["seed"] for line in ran.stdout.splitlines()[:-1])

    def test_shards_cover_each_seed_exactly_once(self):
        shards = [self.seeds_of("--seeds", "10..20", "--shard", f"{i}/3") for i in (1, 2, 3)]
        self.assertEqual(sum(shards, []), list(range(10, 21)))
        self.assertEqual(self.seeds_of("--seeds", "10..20", "--shard", "1/1"),
                         list(range(10, 21)))

    def test_auto_shard_is_taken_from_the_array_job_environment(self):
        def part(shard, **environment):
            return self.seeds_of("--seeds", "10..20", "--shard", shard, environment=environment)

        def slurm(first, last, step=1):
            """Returns the environment variables that Slurm sets for each task of an array job."""
            ids = range(first, last + 1, step)
            return [{"SLURM_ARRAY_TASK_ID": str(i), "SLURM_ARRAY_TASK_MIN": str(ids[0]),
                     "SLURM_ARRAY_TASK_MAX": str(ids[-1]), "SLURM_ARRAY_TASK_STEP": str(step),
                     "SLURM_ARRAY_TASK_COUNT": str(len(ids))} for i in ids]

        thirds = [self.seeds_of("--seeds", "10..20", "--shard", f"{i}/3") for i in (1, 2, 3)]
        for tasks in (slurm(1, 3), slurm(0, 2), slurm(1, 5, 2)):
            self.assertEqual([part("auto", **task) for task in tasks], thirds, tasks)
        self.assertEqual([part("auto/3", **task) for task in slurm(1, 3)], thirds)
        self.assertEqual(part("auto/3", JOB_COMPLETION_INDEX="1"), thirds[1])
        # A Slurm job runs three tasks, each with a third of the seeds. Suppose that task 3 fails
        # and is rerun alone. It must get the same third as before.
        self.assertEqual(part("auto/3", **slurm(3, 3)[0]), thirds[2])

        def refused(shard, *named, **environment):
            ran = subprocess.run([TALLYSIM, "sweep", "--seeds", "10..20", "--shard", shard],
                                 text=True, capture_output=True, env={**os.environ, **environment})
            self.assertEqual((ran.returncode, ran.stdout), (USAGE, ""))
            for name in (f"--shard {shard}: ", *named):
                self.assertIn(name, ran.stderr)

        refused("auto", "give auto/N", **slurm(3, 3)[0])
        refused("auto", "give auto/N", **{**slurm(1, 3)[0], "SLURM_ARRAY_TASK_MAX": "5"})
        refused("auto/3", "--array=1-3", **slurm(0, 2)[0])
        refused("auto/3", "--array=1-3", **slurm(1, 4)[3])
        refused("auto/3", "--array=1-3", **slurm(1, 5, 2)[1])
        refused("auto/3", "SLURM_ARRAY_TASK_ID is 'three', which is not a number",
                SLURM_ARRAY_TASK_ID="three")
        refused("auto/3", "JOB_COMPLETION_INDEX is '', which is not a number",
                JOB_COMPLETION_INDEX="")

    def test_invalid_shards_are_rejected(self):
        for shard in ("0/3", "4/3", "1", "1/0", "x/3", "1/x", "/", "auto", "1/12", "-1/3"):
            with self.subTest(shard=shard):
                self.expect_usage(Ran("sweep", "--seeds", "10..20", f"--shard={shard}"), "--shard")

    def test_a_commit_hash_selects_a_fixed_range_of_seeds(self):
        first = self.seeds_of("--seeds", "0123abcd+3")
        self.assertEqual(first, self.seeds_of("--seeds", "0123abcdef99+3"))
        self.assertEqual(first, list(range(first[0], first[0] + 3)))
        self.assertNotEqual(first, self.seeds_of("--seeds", "fedcba98+3"))
        for seeds in ("0123abc", "0123+5", "0123abcd+0", "0123abcd+", "0123abcg+1", "+3"):
            with self.subTest(seeds=seeds):
                self.expect_usage(Ran("sweep", f"--seeds={seeds}"), "--seeds")

    def test_the_sources_select_a_range_of_seeds(self):
        built = (BIN.parent / "generated/tally_commit.cpp").read_text()
        sources = re.search(r'sources_id\(\) { return "(\w+)"', built)[1]
        self.assertEqual(self.seeds_of("--seeds", "sources+3"),
                         self.seeds_of("--seeds", f"{sources}+3"))
        failure = Ran("sweep", "--seeds", "sources+1", *HANGS).out
        self.assertRegex(failure, r"(?s)FAIL  seed (\d+): .*details: tallysim explain \1 ")

    def test_merge_sums_shards_and_groups_identical_failures(self):
        paths = [self.write(f"{i}.json",
                            Ran("sweep", "--seeds", "10..20", "--shard", f"{i}/2", "--json",
                                *HANGS).out) for i in (1, 2)]
        merged = subprocess.run([TALLYSIM, "merge", "--json", *paths],
                                text=True, capture_output=True)
        self.assertEqual((merged.returncode, merged.stderr), (VIOLATION, ""))
        kind, total = (json.loads(line) for line in merged.stdout.splitlines())
        self.assertEqual((kind["fingerprint"], kind["count"]),
                         ("hang: the run has too many events", 11))
        whole = Ran("sweep", "--seeds", "10..20", "--json", *HANGS).json()
        for name in ("seeds", "violations", "events", "seen", "never_seen", "coincided",
                     "excused", "without_service_ns"):
            self.assertEqual(total[name], whole[name], name)
        self.assertEqual(total["missing"], [])
        self.assertEqual(set(SWEEP_FIELDS) ^ set(total),
                         {"swept", "events_median", "digest", "activity", "missing"})

        def merge(*paths):
            return subprocess.run([TALLYSIM, "merge", "--json", *paths],
                                  text=True, capture_output=True)

        alone = merge(paths[1])
        self.assertEqual(json.loads(alone.stdout.splitlines()[-1])["missing"],
                         ["1/2 of seeds 10..20"])
        self.assertIn("shard 1/2 of seeds 10..20 is missing", alone.stderr)
        fine = self.write("fine.json",
                          Ran("sweep", "--seeds", "10..20", "--shard", "2/11", "--json").out)
        self.assertEqual(merge(fine).returncode, UNDECIDED)
        # One seed appears in two of these result files, but the sweeps had different flags. So the
        # merge must not refuse the files. It must report the bug that one sweep has found.
        mixed = merge(*paths, fine)
        self.assertEqual(mixed.returncode, VIOLATION)
        twice = merge(*paths, paths[0])
        self.assertEqual((twice.returncode, twice.stdout), (USAGE, ""))
        self.assertIn(f"{paths[0]} also contains seed 10,", twice.stderr)
        bad = self.write("bad.json", '{"verdict":"ok"}\nnonsense\n')
        merged = subprocess.run([TALLYSIM, "merge", "--json", bad],
                                text=True, capture_output=True)
        self.assertEqual(merged.returncode, USAGE)
        self.assertIn(f"{bad}:2: this line is not a JSON object", merged.stderr)

    # ---- runs and failures as files

    def capsule(self):
        """Returns the text of a capsule, which is the record of a failing run. If this run is
        repeated, it fails again.
        """
        out = self.directory / "one"
        Ran("sweep", "--seeds", "21..21", "--out", str(out), *HANGS)
        return (out / "seed-21.capsule").read_text()

    def test_emit_plan_writes_the_whole_run(self):
        for what in (["--seed", "8"], ["--scenario", "bridge-node"]):
            with self.subTest(what=what):
                path = str(self.directory / "plan.txtpb")
                drawn = Ran("run", *what, "--emit-plan", path, "--json")
                self.assertEqual(drawn.code, OK)
                again = Ran("run", "--scenario", path, "--json")
                self.assertEqual(again.code, OK)
                self.assertEqual(again.json()["digest"], drawn.json()["digest"])
        self.assertEqual(Ran("run", *SMALL, "--emit-plan", "/no/such/folder/x").code, ENVIRONMENT)

    def test_replay_says_reproduced(self):
        ran = Ran("replay", self.write("a.capsule", self.capsule()))
        self.assertEqual(ran.code, 1)
        self.assertIn("reproduced: hang: the run has too many events; every event matches", ran.out)

    def test_replay_says_gone_if_the_run_no_longer_fails(self):
        text = self.capsule().replace("event_count_max: 1000", "event_count_max: 2000000")
        ran = Ran("replay", self.write("a.capsule", text))
        self.assertEqual(ran.code, 0)
        self.assertIn("gone: the run no longer fails with 'hang", ran.out)

    def test_replay_says_diverged_if_the_failure_is_different(self):
        text = self.capsule().replace('clause: "the run', 'clause: "another')
        ran = Ran("replay", self.write("a.capsule", text))
        self.assertEqual(ran.code, 4)
        self.assertIn("diverged: this run ends with 'hang", ran.out)

    def test_replay_ignores_unknown_fields_in_a_capsule(self):
        text = self.capsule() + "weather: \"fair\"\nnew_note { times: 3 }\n"
        self.assertEqual(Ran("replay", self.write("a.capsule", text)).code, 1)

    def test_replay_rejects_invalid_capsules(self):
        text = self.capsule()
        place = next(number for number, line in enumerate(text.splitlines(), 1)
                     if line.startswith("format_version"))
        for old, new, named in (
                ("format_version: 2", "format_version: 3", [f":{place}:1: ", "is 3", "up to 2"]),
                ("events: 1000", "events: soon", [f":{place + 7}:9: "]),
                ("nodes: 5", "nodes: 50", [":", "nodes is 50", "1 .. 9"]),
                ("scenario {", "scenario { fault { kind: CRASH }", ["fault 1", "targets"])):
            with self.subTest(new=new):
                path = self.write("a.capsule", text.replace(old, new, 1))
                self.expect_usage(Ran("replay", path), path + ":", *named)

    def test_an_empty_capsule_or_scenario_is_rejected(self):
        path = self.write("empty.capsule", "\n")
        for command in (("replay", path), ("run", "--scenario", path)):
            self.expect_usage(Ran(*command), f"{path}: the file is empty")

    def test_scenario_errors_give_the_line_and_column(self):
        path = self.write("a.txtpb", "name: \"a\"\n  fault {\n  kind: CRASH target { node: 9 }\n"
                                     "  trigger { at_ms: 3 } }\n")
        self.expect_usage(Ran("run", "--scenario", path), f"{path}:3:24: fault 1", "node 9")
        path = self.write("b.txtpb", "params {\n network {\n\n    loss_ppm: -1 } }\n")
        self.expect_usage(Ran("run", "--scenario", path), f"{path}:4:5: network.loss_ppm is -1")

    # ---- shrink

    def test_shrink_writes_a_scenario_that_expects_the_failure(self):
        scenario = str(self.directory / "short-scenario.txtpb")
        ran = Ran("shrink", "--seed", "22", *HANGS, "--for", "10s", "--json", "--out", scenario)
        self.assertEqual((ran.code, ran.err), (OK, ""))
        value = ran.json()
        self.expect_fields({name: value[name] for name in value if name != "minimal"},
                           SHRINK_FIELDS)
        self.assertEqual(value["fingerprint"], "hang: the run has too many events")
        self.assertLess(value["after"]["faults"], value["before"]["faults"])
        self.assertLessEqual(value["after"]["ops"], value["before"]["ops"])
        text = pathlib.Path(scenario).read_text()
        self.assertIn('name: "short-scenario"', text)
        self.assertIn('expect { violation: "hang" clause: "the run has too many events" }', text)
        ran = Ran("run", "--scenario", scenario, "--json")
        self.assertEqual((ran.code, ran.json()["verdict"]), (OK, "ok"))
        self.expect_usage(Ran("replay", scenario), "expects a violation", "run --scenario")

    def test_shrink_keeps_a_note_that_must_not_be_seen(self):
        path = self.write("calm.txtpb", """params { duration_ms: 1000 }
            fault { kind: PAUSE trigger { at_ms: 500 } target { node: 1 } duration_ms: 10 }
            expect { committed_min: 1 } expect { never_seen: "became_leader" }""")
        scenario = str(self.directory / "short.txtpb")
        ran = Ran("shrink", path, "--for", "10s", "--json", "--out", scenario)
        self.assertEqual((ran.code, ran.json()["after"]["faults"]), (OK, 0))
        ran = Ran("run", "--scenario", scenario)
        self.assertEqual(ran.code, VIOLATION)
        self.assertIn("note became_leader was reported", ran.out)

    def test_shrink_gives_a_file_without_a_seed_the_seed_of_run(self):
        path = self.write("calm.txtpb",
                          'params { duration_ms: 1000 } expect { never_seen: "became_leader" }')
        scenario = self.directory / "short.txtpb"
        self.assertEqual(Ran("shrink", path, "--for", "10s", "--out", str(scenario)).code, OK)
        self.assertIn("from seed 1 ", scenario.read_text())

    def test_shrink_and_report_know_an_expectation_that_nothing_has_met(self):
        path = self.write("hopeful.txtpb",
                          'params { duration_ms: 1000 } expect { seen: "transfer_sent" }')
        ran = Ran("shrink", path, "--out", str(self.directory / "short.txtpb"))
        self.assertEqual(ran.code, UNDECIDED)
        self.assertIn("does not hold: note transfer_sent was expected", ran.err)
        ran = Ran("report", path, "--out", str(self.directory / "run.html"))
        self.assertIn("verdict violation", ran.out)

    def test_shrink_takes_a_capsule(self):
        path = self.write("a.capsule", self.capsule())
        scenario = str(self.directory / "b.txtpb")
        ran = Ran("shrink", path, "--for", "2s", "--out", scenario)
        self.assertEqual((ran.code, ran.err), (OK, ""))
        self.assertIn(f"replay: tallysim run --scenario {scenario}", ran.out)
        ran = Ran("explain", scenario)
        self.assertEqual(ran.code, VIOLATION)
        self.assertNotIn("shorter story", ran.out)

    def test_explain_summarises_a_violation_if_there_is_one(self):
        for ran in (Ran("explain", "--seed", "21", *HANGS),
                    Ran("explain", self.write("a.capsule", self.capsule()))):
            self.assertEqual((ran.code, ran.err), (VIOLATION, ""))
            self.assertIn("rule: a run ends within its event budget", ran.out)
            self.assertIn("(hang)\n  the run has not ended after 1000 events", ran.out)
            self.assertIn("shorter story: tallysim shrink ", ran.out)
            self.assertRegex(ran.out, r"\nFAILED  seed \d+: .* too many events \(hang\)\n$")
            self.assertLess(ran.out.count(" ms  "), 90)
        ran = Ran("explain", "--seed", "1", *SMALL)
        self.assertEqual(ran.code, OK)
        self.assertRegex(ran.out, r"(?s)leads term 1.*no checker has found a violation")
        self.expect_usage(Ran("explain"), "needs a run")

    def test_shrink_refuses_what_it_cannot_shrink(self):
        scenario = str(self.directory / "c.txtpb")
        self.expect_usage(Ran("shrink", "--out", scenario), "needs a run")
        self.expect_usage(Ran("shrink", "2", "--seed", "1", "--out", scenario), "either")
        self.expect_usage(Ran("shrink", "--seed", "1"), "--out")
        self.expect_usage(Ran("shrink", "no-such-file", "--out", scenario), "no-such-file")
        unwritable = Ran("shrink", "--seed", "1", *SMALL, "--out", "/proc/none/such")
        self.assertEqual(unwritable.code, ENVIRONMENT, "told before anything is run")
        self.assertIn("/proc/none/such", unwritable.err)
        ran = Ran("shrink", "--seed", "1", *SMALL, "--out", scenario)
        self.assertEqual((ran.code, ran.out), (UNDECIDED, ""))
        self.assertIn("the verdict of the run is ok", ran.err)
        text = self.capsule().replace('clause: "the run', 'clause: "another')
        ran = Ran("shrink", self.write("d.capsule", text), "--out", scenario)
        self.assertEqual(ran.code, UNDECIDED)
        self.assertIn("not with the expected 'hang: another", ran.err)

    def interrupt(self, sweep):
        """Sends Ctrl-C to a sweep, and returns the summary that the sweep then prints."""
        sweep.send_signal(signal.SIGINT)
        out, err = sweep.communicate(timeout=60)
        self.assertIn("interrupted", err)
        summary = json.loads(out.splitlines()[-1])
        self.assertTrue(summary["interrupted"])
        self.expect_fields(summary, SWEEP_FIELDS)
        return summary

    def test_ctrl_c_stops_a_sweep_and_prints_a_partial_summary(self):
        # A second is enough for dozens of seeds.
        sweep = self.start_endless_sweep(*SMALL, busy_seconds=1)
        self.assertGreater(self.interrupt(sweep)["ok"], 0)
        self.assertEqual(sweep.returncode, UNDECIDED)

    def test_a_sweep_interrupted_in_its_first_seed_is_undecided(self):
        sweep = self.start_endless_sweep(*LONG)
        self.assertEqual(self.interrupt(sweep)["seeds"], 0)
        self.assertEqual(sweep.returncode, UNDECIDED)

    def test_a_killed_worker_is_a_crash_and_the_sweep_goes_on(self):
        sweep = self.start_endless_sweep(*LONG)
        killed = self.children(sweep.pid)[0]
        # It is safe to kill this process: it is a child of the `tallysim sweep` that this test has
        # started.
        os.kill(killed, signal.SIGKILL)
        first = json.loads(sweep.stdout.readline())
        self.assertEqual(self.interrupt(sweep)["violations"], 1)
        self.assertEqual(sweep.returncode, VIOLATION)
        self.assertEqual(first["violation"]["oracle"], "crash")
        self.assertIn("signal 9", first["violation"]["fingerprint"])

    def start_endless_sweep(self, *flags, busy_seconds=0.05):
        """Starts a sweep, and waits until its worker has used this much processor time."""
        sweep = subprocess.Popen(
            [TALLYSIM, "sweep", "--seeds", "1..1000000", "--jobs", "1", "--json", *flags],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(sweep.stdout.close)
        self.addCleanup(sweep.stderr.close)
        self.addCleanup(sweep.wait)
        self.addCleanup(sweep.kill)
        while self.worker_seconds(sweep.pid) < busy_seconds:
            self.assertIsNone(sweep.poll(), "the sweep ended at once")
            time.sleep(0.01)
        return sweep

    @staticmethod
    def children(pid):
        text = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text()
        return [int(child) for child in text.split()]

    def worker_seconds(self, pid):
        """Returns how much processor time the worker processes of a sweep have used."""
        try:
            stats = [pathlib.Path(f"/proc/{child}/stat").read_text() for child in
                     self.children(pid)]
        except FileNotFoundError:
            return 0
        ticks = sum(int(re.sub(r"^.*\) ", "", stat).split()[11]) for stat in stats)
        return ticks / os.sysconf("SC_CLK_TCK")


class PlanTest(unittest.TestCase):
    """Tests the plan of a change of the members, as scripts read it. Starts two real nodes."""

    def test_a_membership_change_plan_is_printed_as_json(self):
        with Cluster(BIN, nodes=2, starts=1) as cluster:
            cluster.wait_leader()
            cluster.join(2)

            def plan(*change):
                said = cluster.ctl("--json", "members", *change, "--plan").stdout
                self.assertEqual(said.count("\n"), 1, said)
                return json.loads(said)

            new = f"2={cluster.address(2)}"
            alone = {"voters": [1], "learners": [], "majority": 1, "may_fail": 0}
            learning = {"voters": [1], "learners": [2], "majority": 1, "may_fail": 0,
                        "may_fail_during": 0, "moved": []}
            both = {"voters": [1, 2], "learners": [], "majority": 2, "may_fail": 0,
                    "may_fail_during": 0, "moved": []}
            self.assertEqual(plan("add", new), {
                "outcome": "planned", "now": alone, "steps": [learning, both], "silent": [],
                "behind": []})
            self.assertEqual(plan("promote", "1")["steps"], [])
            # We want to test changing a node's address. The command refuses an address at which the
            # node does not answer. So we "move" node 1 from 127.0.0.1 to localhost, where it
            # answers too.
            address = f"localhost:{cluster.ports[1]}"
            moved = plan("move", "1", address)["steps"]
            self.assertEqual([step["moved"] for step in moved], [[{"id": 1, "address": address}]])
            members = json.loads(cluster.ctl("--json", "members").stdout)["members"]
            self.assertEqual([member["id"] for member in members], [1], "a plan changes nothing")


class MistakesTest(unittest.TestCase):
    """After a mistake on the command line, each program must print a single line that says what
    is wrong and what to do.
    """

    def expect(self, command, *words):
        with self.subTest(command=command):
            program, *arguments = shlex.split(command)
            done = subprocess.run([str(BIN / program), *arguments], capture_output=True, text=True,
                                  timeout=20)
            self.assertEqual((done.returncode, done.stdout), (USAGE, ""), done.stderr)
            self.assertTrue(done.stderr.startswith(f"{program}: "), done.stderr)
            self.assertEqual(done.stderr.count("\n"), 1, done.stderr)
            for word in words:
                self.assertIn(word, done.stderr)

    def test_unknown_arguments_are_reported_with_suggestions(self):
        self.expect("tallyctl incr hits", "no subcommand 'incr'", "Did you mean 'inc'?")
        self.expect("tallyctl log dmp", "no subcommand 'dmp'", "'dump'", "tallyctl log --help")
        self.expect("tallyctl inc hits --mim 0", "no flag '--mim'", "Did you mean '--min'?")
        self.expect("tallyctl inc hits 5 6", "unexpected argument '6'")
        self.expect("tallyd --heart=5", "no flag '--heart'", "Did you mean '--heartbeat-ms'?")
        self.expect("tallysim run --sed 1", "no flag '--sed'", "Did you mean '--seed'?")
        self.expect("tallysim fly", "no subcommand 'fly'", "tallysim --help")
        self.expect("tallyproxy --contrl x", "no flag '--contrl'", "'--control'")

    def test_missing_arguments_are_named(self):
        self.expect("tallyctl", "a subcommand is missing", "inc, outcome, get")
        self.expect("tallyctl inc", "'name' is missing", "tallyctl inc --help")
        self.expect("tallyctl --timeout-ms", "--timeout-ms needs a value")
        self.expect("tallysim sweep", "'--seeds' is missing")
        self.expect("tallyd", "--id is missing")
        self.expect("tallyd --id 1", "--data is missing")
        for flag in ("--restore", "--redis-users", "--tls"):
            self.expect(f"tallyd --id 1 {flag} ''", f"{flag}: the path is empty")
        self.expect("tallyd --id 1 --data x", "--peers is missing", "1=HOST:PORT")
        # Some of the error messages above tell the user to run --help. So check that the help texts
        # are readable too.
        for command, line in (("tallyctl", r"--group NAME +The name of the group \[counter\]"),
                              ("tallyctl", r"--no-forward +Connect"),
                              ("tallyctl bench", r"--no-retry +Do not"),
                              ("tallysim sweep", r"--jobs N +How many .* \[\d+\]"),
                              ("tallysim dump", r"path FILE \.\.\. REQUIRED")):
            program, *arguments = command.split()
            done = subprocess.run([str(BIN / program), *arguments, "--help"], capture_output=True,
                                  text=True, timeout=20)
            self.assertRegex(done.stdout, line)

    def use_default_addresses(self):
        """Makes tallyctl use its default addresses, and returns their ports. Skips the test if
        they are in use.
        """
        default_ports = (8081, 8082, 8083)
        for port in default_ports:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    self.skipTest(f"a program listens on port {port}")
        self.enterContext(unittest.mock.patch.dict(os.environ))
        os.environ.pop("TALLY_PEERS", None)
        return default_ports

    def test_tallyctl_asks_for_peers_if_no_local_cluster_runs(self):
        self.use_default_addresses()
        for words in ("inc hits", "get hits", "counters", "members", "snapshot", "transfer",
                      "bench"):
            self.expect(f"tallyctl {words}", "--peers is missing", "TALLY_PEERS")

    def test_the_outcome_is_unknown_if_the_local_cluster_dies_during_an_increment(self):
        ports = self.use_default_addresses()
        # On a loaded host, tallyctl must still start before the lone leader steps down.
        cluster = Cluster(BIN, flags=("--election-timeout-ms", "5000"))
        cluster.ports = dict(zip(cluster.ids, ports))
        with cluster:
            leader = cluster.wait_leader()
            for node in set(cluster.ids) - {leader}:
                cluster.kill(node)
            with subprocess.Popen([BIN / "tallyctl", "--timeout-ms", "3000", "inc", "hits"],
                                  stderr=subprocess.PIPE, text=True) as increment:
                wait_for(lambda: cluster.status()[leader - 1]["waiting"] > 0, "a waiting request")
                cluster.kill(leader)
                self.assertIn("outcome unknown", increment.stderr.read())

    def test_tallyctl_fails_early_on_unresolvable_host_names(self):
        for words in ("inc hits", "get hits", "counters"):
            began = time.monotonic()
            self.expect(f"tallyctl --timeout-ms 19000 --peers 1=nohost.invalid:1 {words}",
                        "--peers: node 1 at nohost.invalid:1: cannot look up")
            self.assertLess(time.monotonic() - began, 19, "tallyctl waits for the timeout")

    def test_invalid_or_conflicting_values_are_explained(self):
        node = "tallyd --id 1 --data x --peers 1=127.0.0.1:9"
        self.expect(f"{node} --id 2", "--id was given twice")
        self.expect(f"{node},2=127.0.0.1", "--peers: node 2: '127.0.0.1' has no port", "HOST:PORT")
        self.expect(f"{node},1=127.0.0.1:8", "--peers: node 1 is listed twice")
        self.expect("tallyd --id 2 --data x --peers 1=127.0.0.1:9", "--peers: node 2 is missing")
        self.expect(f"{node} --election-timeout-ms 50", "--election-timeout-ms: 50 ms",
                    "at least 200", "--heartbeat-ms")
        self.expect(f"{node} --listen 8081", "--listen: '8081' has no port")
        self.expect(f"{node} --redis-advertise a:1", "--redis-advertise: ", "--redis-listen")
        self.expect(f"{node} --config /no/such/file", "--config: ", "/no/such/file")
        self.expect(f"{node} --join --bootstrap", "--join", "--bootstrap",
                    "cannot be used together")
        self.expect("tallyctl --peers 1=x get hits", "--peers: node 1: 'x' has no port")
        self.expect("tallyctl inc hits 1 --min 5 --max 4", "--min 5 is above --max 4")
        self.expect("tallyctl inc hits 1x", "delta: '1x' is not a whole number")
        # --remove must refuse an empty name prefix, because that matches all counters. Otherwise, a
        # script that passes an unset variable as the prefix would remove them all.
        self.expect("tallyctl counters '' --remove --yes", "--remove: say which counters")
        self.expect("tallyctl counters a --yes", "--yes requires --remove")
        self.expect(f"tallyctl counters {256 * 'a'}", "the prefix is 256 bytes")

    def test_mistakes_in_the_configuration_file(self):
        with tempfile.NamedTemporaryFile("w", suffix=".txtpb") as file:
            for text, *words in (
                    ("heartbeat: 5", ":1:10: there is no option 'heartbeat'", "'heartbeat_ms'"),
                    ("\nheartbeat_ms: x", ":2:15: heartbeat_ms: 'x' is not a whole number"),
                    ("\n\nsessions_max: 0", ":3:1: sessions_max: '0' is not a whole number from 1"),
                    ("heartbeat_ms: 100 election_timeout_ms: 50", ":1:19: election_timeout_ms: 50"),
                    ("listen: '80'", ":1:1: listen: '80' has no port")):
                file.seek(0)
                file.truncate()
                file.write(text)
                file.flush()
                self.expect(f"tallyd --id 1 --data x --peers 1=127.0.0.1:9 --config {file.name}",
                            *(file.name + word if word[0] == ":" else word for word in words))
