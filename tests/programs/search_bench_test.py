"""Tests `./dev bench search`: its mutants, its arithmetic, and short real sweeps."""

import dataclasses
import importlib
import json
import os
import re
import subprocess
import sys
import unittest

from simulated import BIN, TOP, ClusterTest, testing

sys.path.append(str(TOP / "tools/bench/search"))
hunts, real_bugs, sync_mutants = map(importlib.import_module,
                                     ("hunts", "real_bugs", "sync_mutants"))
LIBRARY = BIN.parent / "bench/mutate_sync.so"
ZEROS = "process: a server does not start again: Bad file format"


def failure(fingerprint, faults=("CRASH",), strategies=("plain",)):
    return hunts.Failure(7, fingerprint, "", list(faults), list(strategies))


@unittest.skipIf(os.getenv("TALLY_SANITIZE"), "a build with sanitizers has no library to preload")
class SearchBenchTest(ClusterTest):
    def bench(self, *arguments, code=0):
        done = subprocess.run([sys.executable, "-B", TOP / "tools/bench/search/search_bench.py",
                               BIN / "tallysim", LIBRARY, "work", "--round", "1", *arguments],
                              cwd=self.folder, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return re.sub(" +", " ", done.stdout + done.stderr)

    def saved(self, outcomes):
        return "--save", self.write("saved", "".join(
            json.dumps([name, dataclasses.asdict(one)]) + "\n" for name, one in outcomes.items()))

    def test_it_knows_each_bug_of_the_gallery(self):
        page = (TOP / "docs/bugs/gallery.md").read_text()
        names = [bug.name for bugs in real_bugs.GALLERY.values() for bug in bugs]
        self.assertCountEqual([*names, *real_bugs.LEFT_OUT],
                              re.findall(r"\(\.\./\.\./examples/servers/(\S+)\.txtpb\)", page))
        for hunt in real_bugs.real_hunts(self.folder):
            self.assertNotIn("known:", hunt.cluster.read_text())

    def test_each_sync_and_each_pair_of_steps_gets_its_mutants(self):
        source = "def f():\n if x:\n  write(log)\n  os.fsync(log)\n  y = 1\n  confirm()"
        self.assertEqual({name: " ".join(text.split()[4:-4])
                          for name, text in sync_mutants.toy_mutants(source)}, {
            "f/fsync-log-before-write": "os.fsync(log) write(log)",
            "f/drop-fsync-log": "write(log) pass",
            "f/ignore-fsync-log": "write(log) try: os.fsync(log) except OSError: pass"})
        names = {hunt.name for hunt in sync_mutants.mutant_hunts(self.folder, LIBRARY) if hunt.bugs}
        self.assertLessEqual(sync_mutants.never_caught(), names)
        self.assertGreaterEqual(len(names - sync_mutants.never_caught()), 40)

    def test_the_library_breaks_only_the_named_sync(self):
        # A sync of a pipe fails, unless it is mutated.
        script = ("import os; os.mkfifo('a-12.x'); file = os.open('a-12.x', os.O_RDWR)\n"
                  "os.remove('a-12.x'); os.fsync(file)")
        for mutation, code in (("", 1), ("drop-fsync-file-a.x", 0), ("ignore-fsync-file-*", 0),
                               ("drop-fsync-file-a", 1), ("ignore-fdatasync-file-a.x", 1)):
            done = subprocess.run([sys.executable, "-c", script], cwd=self.folder, check=False,
                                  env={"LD_PRELOAD": LIBRARY, "MUTATION": mutation},
                                  capture_output=True)
            self.assertEqual(done.returncode, code, mutation)

    @testing.needs("redis-server", "redis-cli")
    def test_correct_servers_pass(self):
        for hunt in sync_mutants.mutant_hunts(self.folder, LIBRARY):
            if not hunt.bugs:
                summary = self.results("sweep", "--cluster", hunt.cluster, "--seeds", "1..3")[-1]
                reached = [one["message"] for one in summary["properties"]]
                self.assertEqual(bool(reached), hunt.cluster.stem in sync_mutants.SITES)
                self.assertEqual(sync_mutants.missing_sites(hunt.cluster.stem, reached), [])

    def test_mutants_are_caught_and_their_seeds_replay(self):
        names = "mutant/store/change/drop-fsync-log", "mutant/sqlite/drop-fdatasync-file-db-wal"
        aimed = ("--set=faults.crash=99", "--set=faults.rare_paths=3",
                 "--set=workload.think_us_max=400000")
        said = self.bench("--only", ",".join(names), "--save", "saved", *aimed)
        saved = dict(map(json.loads, (self.folder / "saved").read_text().splitlines()))
        for name in names:
            self.assertRegex(said, rf"{name} [\d.]+ ([1-9]\d*) \d+ \d+ .*early answer \1\b")
            found = saved[name]["failures"][0]
            again = self.results("run", "--cluster", f"work/{name}/{name.split('/')[1]}.txtpb",
                                 "--seed", found["seed"], *aimed, codes=(1,))[-1]
            self.assertEqual(again["violation"]["fingerprint"], found["fingerprint"])

    def test_one_sweep_serves_all_bugs_of_a_file(self):
        said = self.bench("--only", "redis/zeros,redis/unsynced", *self.saved({
            "redis/always": hunts.Outcome(50, 0, 240, [
                failure(ZEROS, strategies=["steps", "busy"]), failure(ZEROS, strategies=["steps"]),
                failure("linearizability: lost", faults=["KILL"])])}))
        self.assertIn("redis/zeros-in-the-log 0.5 2 50 240 steps 2, busy 1\n", said)
        self.assertIn("redis/unsynced-restart 0.0 0 50 240\n", said)
        self.assertIn("redis/always, 1 from seed 7: linearizability: lost", said)
        said = self.bench("--only", "redis/zeros", "--save", "saved")
        self.assertNotIn("unsynced", said)
        self.assertIn("real bugs - 63 % of 1\nmutants - -", said)  # 1 - 1/e

    def test_only_faults_that_have_happened_count(self):
        self.write("node.sh", "echo is up; test -e once && exit 1; : >once; sync; sleep 100")
        cluster = self.write("cluster.txtpb", 'nodes { count: 1 run: "sh {here}/node.sh" '
                             'ready_when: "is up" } model: "none" survives: [KILL, CRASH]')
        bugs = hunts.Bug("loss", needs=("CRASH",)), hunts.Bug("kill", needs=("KILL",))
        hunt = hunts.Hunt("toy", cluster, bugs, 1)
        failures = hunts.sweep(hunt, [str(BIN / "tallysim"), "sweep"], 1).failures
        self.assertEqual({hunt.cause_of(one) for one in failures}, set(bugs))
        for one in failures[:20]:
            trace = self.sim("run", one.seed, "--cluster", cluster, "--trace", "text", codes=(1,))
            losses = re.findall(r"fault \d+: .*loses power.*", trace)
            has_happened = any(not re.search("no effect|never triggered", one) for one in losses)
            self.assertEqual("CRASH" in one.faults, has_happened)

    def test_what_a_fixed_version_shows_too_does_not_count(self):
        lost = failure("linearizability: lost")
        said = self.bench("--only", "redis/lost-rename", *self.saved({
            "redis/rewrite": hunts.Outcome(50, 0, 60, 3 * [lost]),
            "redis/rewrite.fixed": hunts.Outcome(40, 0, 60, [lost])}))
        self.assertIn("lost-rename 2.0 3 50 60 plain 3, (fixed version: 1 of 40 seeds)", said)
        for hunt in real_bugs.real_hunts(self.folder):
            if hunt.fixed:
                self.assertNotEqual(hunt.fixed.cluster.read_text(), hunt.cluster.read_text())
                self.assertEqual(len(hunt.fixed.bugs), len(real_bugs.FIXED[hunt.name][1]))

    def test_no_server_is_in_both_halves(self):
        all_hunts = real_bugs.real_hunts(self.folder / "real")
        all_hunts += sync_mutants.mutant_hunts(self.folder, LIBRARY)
        halves = {(re.sub("^mutant/", "", hunt.name).split("/")[0], bug.half)
                  for hunt in all_hunts for bug in hunt.bugs}
        self.assertEqual(len(halves), len(dict(halves)))
        self.assertEqual(set(dict(halves).values()), set(hunts.HALVES))

    def test_a_mutant_that_nothing_catches_is_not_scored(self):
        name = max(sync_mutants.never_caught(), key=len)
        for failures, words in ([], "never caught, and"), ([failure(ZEROS)], "caught: remove"):
            said = self.bench("--only", name,
                              *self.saved({name: hunts.Outcome(9, 0, 30, failures)}))
            self.assertIn(words, said)
            self.assertNotIn("%", said)

    def test_false_alarms_and_unknown_syncs_fail_the_benchmark(self):
        said = self.bench("--only", "correct/redis", *self.saved({
            "correct/redis": hunts.Outcome(9, 0, 30, [failure(ZEROS)], ["fsync-file-x"])}), code=1)
        self.assertIn("correct/redis is accused", said)
        self.assertIn("add fsync-file-x to SITES", said)

    @testing.needs("redis-server", "redis-cli")
    def test_a_sweep_that_cannot_run_is_no_miss(self):
        said = self.bench("--only", "redis/zeros", "--set", "nothing=1", code=1)
        self.assertRegex(said, "redis/always was not swept: .*nothing")
        self.assertNotIn("%", said)

    def test_a_sweep_ends_at_its_limit(self):
        self.assertRegex(self.bench("--only", "correct/store", "--limit", "2"),
                         r"correct/store 0.0 0 \d+ [0-4]\b")

    def test_a_limit_that_ends_the_first_seed_is_no_error(self):
        summary = json.dumps({"swept": {}, "seeds": 0, "vacuous": 0, "undecided": 0,
                              "unsupported": 0, "properties": []})
        hunt = hunts.Hunt("slow", self.folder, (), 60)
        self.assertEqual(hunts.sweep(hunt, ["sh", "-c", f"echo '{summary}'; exit 4"], 1).error, "")
        self.assertEqual(hunts.sweep(hunt, ["sh", "-c", "exit 4"], 1).error, "exit code 4")

    def test_wrong_arguments_are_refused(self):
        self.assertIn("not a whole number", self.bench("--limit", "0", code=2))
        self.assertIn("no bug has 'etdc'", self.bench("--only", "redis,etdc", code=2))
        self.assertIn("No such file", self.bench("--save", "no/where", code=2))
        self.assertIn("has not written", self.bench("--save", self.write("notes", "mine"), code=2))
        self.assertEqual((self.folder / "notes").read_text(), "mine")
