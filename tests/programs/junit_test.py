"""Tests what a sweep leaves for a CI system: its report, its stories and its progress."""

import json
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
from xml.etree import ElementTree

from simulated import BIN, TOP, ClusterTest

FORGETFUL = ("--cluster", "forgetful/cluster.txtpb")
LOSS = "always: data <stays> ]]>"
COMPLETE = "the sweep is complete"
HANG = "hang: the run has too many events"
HANGS = ("--set", "event_count_max=1000", "--level", "node")


class JunitTest(ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        shutil.copytree(TOP / "tests/programs/forgetful", self.folder / "forgetful")

    def cases(self, code: int) -> dict[str, ElementTree.Element]:
        """Returns the only child of each case in junit.xml, which must agree with the exit code."""
        root = ElementTree.parse(self.folder / "junit.xml").getroot()
        cases = {case.attrib["name"]: case[0] for case in root.iter("testcase")}
        tags = [child.tag for child in cases.values()]
        counts = {"tests": len(tags), "failures": tags.count("failure"),
                  "errors": tags.count("error")}
        skipped = {"skipped": tags.count("skipped")}
        for totals, wanted in (root, counts), (root[0], counts | skipped):
            self.assertEqual({name: int(value) for name, value in totals.items()
                              if name not in ("name", "time")}, wanted)
        self.assertEqual("failure" in tags or "error" in tags, code != 0)
        return cases

    def report(self, *arguments: object, code: int) -> dict[str, ElementTree.Element]:
        self.sim(*arguments, "--junit", "junit.xml", codes=(code,))
        return self.cases(code)

    def outcomes(self, *arguments: object, code: int) -> dict[str, str]:
        return {name: child.tag for name, child in self.report(*arguments, code=code).items()}

    def run_printed(self, label: str, text: str) -> str:
        return self.sim(*shlex.split(re.findall(f"{label}: tallysim (.*)", text)[0]), codes=(1,))

    def results_file(self, name: str, *lines: object) -> pathlib.Path:
        return self.write(name, "".join(json.dumps(line) + "\n" for line in lines))

    def test_each_property_has_one_case_and_a_failed_one_has_its_story(self) -> None:
        # One seed must fail and one must pass. Two in three fail.
        cases = self.report("sweep", *FORGETFUL, "--seeds", "1..24", "--out", "found",
                            "--set", "disk.written_back=false", "--shrink", "2m", code=1)
        self.assertEqual({name: child.tag for name, child in cases.items()}, {
            LOSS: "failure", "always: it starts": "system-out", "sometimes: pigs fly": "skipped",
            COMPLETE: "system-out"})
        text = str(cases[LOSS].text)
        self.assertIn(r'| error: ]]> <b a="1">&amp; \x1b[31m \x01 \xff \xef\xbf\xbe ä', text)
        self.assertIn("VIOLATION of assertion", self.run_printed("replay", text))
        story = self.run_printed("to repeat the shrunk run", text)
        loss = re.findall(".*the power loss takes.*", story)[0]
        self.assertIn(loss, text)
        # A merge runs nothing, and so works on any computer.
        shutil.rmtree(self.folder / "forgetful")
        self.assertEqual(self.report("merge", "found", code=1)[LOSS].text, text)
        self.assertIn(loss, self.sim("merge", "found", codes=(1,)))

    def test_a_report_has_stories_without_shrinking_and_without_a_folder(self) -> None:
        cases = self.report("sweep", "--seeds", "1..3", *HANGS, code=1)
        self.assertEqual(list(cases), [HANG])
        self.assertRegex(str(cases[HANG].text), r"(?s)^3 of 3 runs.*story of seed \d: .*FAIL  ")

    def test_a_sweep_prints_the_shrunken_story_and_has_it_in_its_json(self) -> None:
        sweep = ("sweep", "--seeds", "1..1", *HANGS, "--out", "found", "--shrink", "1s")
        self.assertIn("too many events (hang), shrunk from", self.sim(*sweep, codes=(1,)))
        failure, summary = map(json.loads, self.sim(*sweep, "--json", codes=(1,)).splitlines())
        (story,) = summary["stories"]
        self.assertIn("has not ended", story.pop("story"))
        self.assertEqual(story, {"fingerprint": HANG, "seed": failure["seed"],
                                 "explain": "tallysim explain found/story-1.txtpb"})

    def test_a_run_that_cannot_be_shrunk_keeps_its_story(self) -> None:
        (self.folder / "found/story-1.txtpb").mkdir(parents=True)
        cases = self.report("sweep", "--seeds", "1..1", *HANGS, "--out", "found", "--shrink", "1s",
                            code=1)
        self.assertRegex(str(cases[HANG].text), "(?s)not be shrunk: .*Is a directory.*FAIL  ")

    def test_an_expectation_that_fails_is_a_failure(self) -> None:
        self.write("hopeful.txtpb", "expect { committed_min: 10000000 }")
        (case,) = self.report("sweep", "--seeds", "1..1", "--scenario", "hopeful.txtpb",
                              code=1).values()
        self.assertRegex(str(case.text), "story of seed 1: .*\nan expectation does not hold: the")

    def test_only_a_sweep_that_proves_something_is_green(self) -> None:
        calm = ("sweep", *FORGETFUL, "--seeds", "1..1")
        self.assertEqual(self.outcomes(*calm, "--scenario", "no-faults", code=0)[COMPLETE],
                         "system-out")
        self.assertEqual(self.outcomes("sweep", "--seeds", "7..7", "--level", "node", "--set",
                                       "workload.clients=0", code=4), {"vacuous runs": "error"})
        self.assertEqual(self.outcomes(*calm, "--for", "1ms", code=4), {COMPLETE: "error"})
        self.write("forgetful/server.sh", "echo 'no <config>'; exit 1")
        self.assertIn("| no <config>", str(self.report(*calm, code=1)[COMPLETE].text))
        self.write("forgetful/server.sh", """[[ -e /data/old ]] && exec perl -e 'semget(0, 1, 0)'
                                             : >/data/old; sync; exec sleep 1000""")
        cases = self.report("sweep", *FORGETFUL, "--seeds", "1..8", code=5)  # 90 % restart it
        self.assertEqual(cases["unsupported runs"].tag, "error")
        self.assertRegex(str(cases["unsupported runs"].text), r"semget.*\nreplay: tallysim run")

    def test_a_merge_is_only_green_if_the_whole_sweep_is(self) -> None:
        def shard(number: int, **more: object) -> pathlib.Path:
            swept = {"flags": "", "range": [number, number],
                     "shard": {"part": f"{number}/2", "of": [1, 2]}}
            return self.results_file(f"{number}.json", {"seeds": 1, "ok": 1, "swept": swept} | more)

        first = shard(1, never_seen=["x"])
        self.report("merge", first, shard(2), code=0)
        self.report("merge", first, shard(2, required=["x"], seen={"x": 1}), code=0)
        for fields, code, words in (({"required": ["x"]}, 4, "the required x"),
                                    ({"interrupted": True}, 4, "interrupted"),
                                    ({"ok": 0, "violations": 1}, 1, "lines are missing")):
            self.assertIn(words, self.report("merge", first, shard(2, **fields),
                                             code=code)[COMPLETE].attrib["message"])
        self.assertEqual(self.report("merge", first, code=4)[COMPLETE].attrib["message"],
                         "shard 2/2 of seeds 1..2 is missing")

    def test_a_merge_names_the_run_whose_story_it_tells(self) -> None:
        runs = [{"verdict": "violation", "seed": seed, "events": seed, "replay": f"run {seed}",
                 "violation": {"fingerprint": "x", "message": "y"}} for seed in (1, 2)]
        told = {"stories": [{"fingerprint": "x", "seed": 2, "story": "z"}]}
        for more, seed in ({}, 1), (told, 2):
            path = self.results_file("a.json", *runs, {"seeds": 2, "violations": 2} | more)
            self.assertIn(f"replay: run {seed}", self.sim("merge", path, codes=(1,)))
            self.assertIn(f"replay: run {seed}", str(self.report("merge", path, code=1)["x"].text))

    def test_any_text_stays_text(self) -> None:
        text = "]]></failure>\"&\0\x1b\r\t\ufffe\uffffä\nnext"
        path = self.results_file("a.json", {"verdict": "violation", "seed": 1, "replay": text,
                                            "violation": {"fingerprint": text, "message": text}},
                                 {"seeds": 1, "violations": 1})
        shown = ']]></failure>"&\\x00\\x1b\\x0d\t\\xef\\xbf\\xbe\\xef\\xbf\\xbfä\nnext'
        self.assertIn(shown, str(self.report("merge", path, code=1)[shown].text))
        self.assertNotIn("\x1b", self.sim("merge", path, codes=(1,)))

    def test_a_log_gets_progress_and_a_cancelled_sweep_still_reports(self) -> None:
        for arguments, progress, name in (
                (("--seeds", "1..9999999", "--level", "node"), r"\d+ of 9999999 seeds", COMPLETE),
                (("--seeds", "1..1", "--set", "event_count_max=2000", "--level", "server", "--out",
                  "found", "--shrink", "1h"), "shrinking seed 1", HANG)):
            with subprocess.Popen([BIN / "tallysim", "sweep", *arguments, "--jobs", "1", "--junit",
                                   "junit.xml", "--progress", "1ms"], cwd=self.folder, text=True,
                                  stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as sweep:
                self.addCleanup(sweep.kill)
                self.assertTrue(any(re.match(rf"tallysim: \[\d+:\d\d\] {progress}", line)
                                    for line in sweep.stderr or ()))
                sweep.terminate()
                sweep.communicate(timeout=60)
            self.assertEqual(sweep.returncode, 128 + signal.SIGTERM)
            self.assertIn(self.cases(sweep.returncode)[name].tag, ("error", "failure"))

    def test_bad_input_is_refused_at_once_and_leaves_no_old_report(self) -> None:
        endless = ("sweep", "--seeds", "1..999999999")
        self.results_file("sum.json", {"seeds": 2, "ok": 1})
        for name, part in ("zero", "0/2"), ("word", "all"), ("huge", f"1/{2**50}"):
            self.results_file(f"{name}.json", {"seeds": 0, "swept": {
                "range": [1, 1], "shard": {"part": part, "of": [1, 2]}}})
        for arguments, code, words in (
                ((*endless, "--shrink", "1m"), 2, "needs --out"),
                ((*endless, "--shrink", "", "--out", "found"), 2, "--shrink"),
                ((*endless, "--progress", "0s"), 2, "--progress 0s: give a time"),
                ((*endless, "--junit", ""), 2, "--junit"),
                ((*endless, "--junit", "forgetful"), 3, "Is a directory"),
                (("merge",), 2, "results"), (("merge", "gone"), 2, "No such file"),
                (("merge", "forgetful"), 2, "no file sweep*.json"),
                (("merge", "sum.json"), 2, "do not add up"),
                (("merge", "zero.json"), 2, "shard is not valid"),
                (("merge", "word.json"), 2, "shard is not valid"),
                (("merge", "huge.json"), 2, "at most 1,000,000")):
            self.assertIn(words, self.sim(*arguments, codes=(code,), timeout=60))
        for arguments in (*endless, "--cluster", "gone"), ("merge", "gone"):
            old = self.write("junit.xml", "<testsuites/>")
            self.sim(*arguments, "--junit", old, codes=(2,))
            self.assertFalse(old.exists())
        self.sim("sweep", "--seeds", "1..1", "--out", "found")
        self.sim(*endless, "--cluster", "gone", "--out", "found", codes=(2,))
        self.assertIn("no file sweep*.json", self.sim("merge", "found", codes=(2,)))
