"""Tests the page that `sweep --out`, `merge --out` and `report --sweep` write."""

import html
import json
import pathlib
import re
import shlex
import tempfile
import unittest

from report_test import Browser, tallysim
import testing

HANGS = ("--jobs", "1", "--set", "event_count_max=1000")


def states(page):
    """Returns the state of each checker and assertion."""
    rows = re.findall(r'<td><span class="state \w+">([\w ]+)</span><t[hd]>([^<]+)', page)
    return {name: state for state, name in rows}


def failure(seed, kind, text="wrong"):
    return {"verdict": "violation", "seed": seed, "replay": text,
            "violation": {"fingerprint": kind, "message": text}}


class SweepPage(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.folder = pathlib.Path(directory.name)
        self.found = self.folder / "my failures"
        self.results = self.folder / "results.json"

    def page_of(self, *command, code, out=None):
        done = tallysim(*command, "--out", out or self.found)
        self.assertEqual(done.returncode, code, done.stderr)
        return ((out or self.found) / "index.html").read_text("utf-8")

    def report(self, source):
        done = tallysim("report", "--sweep", source, "--out", self.folder / "page.html")
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return (self.folder / "page.html").read_text("utf-8")

    def report_of(self, *lines):
        self.results.write_text("".join(json.dumps(line) + "\n" for line in lines))
        return self.report(self.results)

    def expect_timeline(self, page, folder):
        (link,) = re.findall('class="timeline" href="([^"]+)"', page)
        self.assertIn("<canvas", (folder / link).read_text("utf-8"))

    @testing.needs("chromedriver")
    def test_a_failure_leads_to_its_timeline(self):
        self.page_of("sweep", "--seeds", "1..3", "--json", *HANGS, code=1)
        browser = Browser()
        self.addCleanup(browser.close)
        browser.open(self.found.rename(self.folder / "artifact") / "index.html")
        self.assertEqual(browser.text("#verdict"), "FAILED")
        self.assertIn("too many events", browser.text(".failure h3"))
        self.assertIn("n1", browser.text(".story"))
        browser.click(".timeline")
        self.assertEqual(browser.text("#verdict"), "violation")
        self.assertEqual(browser.errors(), [])

    def test_shards_in_one_folder_share_the_page(self):
        sweep = ("sweep", "--seeds", "1..5", *HANGS, "--shard")
        self.page_of("sweep", "--seeds", "11..12", *HANGS, "--shard", "2/2", code=1)
        self.assertIn("only 1 of 2 shards", self.page_of(*sweep, "1/2", code=1))
        page = self.page_of(*sweep, "2/2", code=1)
        self.assertIn("5 of 5 seeds failed", page)
        self.assertEqual(self.report(self.found), page)
        self.assertEqual(self.page_of("merge", self.found, code=1), page)
        self.expect_timeline(page, self.found)
        replay = re.findall("<code>tallysim (replay [^<]+)</code>", page)[0]
        self.assertEqual(tallysim(*shlex.split(html.unescape(replay))).returncode, 1)

    def test_a_merge_copies_timelines_and_runs_nothing(self):
        shards = [self.folder / name for name in "12"]
        for out in shards:
            self.page_of("sweep", "--seeds", "1..2", "--shard", f"{out.name}/2", *HANGS, code=1,
                         out=out)
            (out / f"seed-{out.name}.capsule").unlink()
        self.expect_timeline(self.page_of("merge", *shards, code=1), self.found)
        self.assertIn("2/2 of seeds 1..2 is missing", self.page_of("merge", shards[0], code=1))

    def test_a_command_that_ends_early_leaves_no_old_page(self):
        for command in ("sweep", "--seeds", "1..1", "--scenario", "none"), ("merge", self.results):
            self.page_of("sweep", "--seeds", "1..1", *HANGS, code=1)
            self.assertEqual(tallysim(*command, "--out", self.found).returncode, 2)
            self.assertFalse((self.found / "index.html").exists())

    def test_shows_what_was_tested(self):
        page = self.page_of("sweep", "--seeds", "1..8", "--jobs", "2", code=0)
        self.assertEqual(self.report(self.found), page)
        self.assertIn(">PASSED<", page)
        self.assertEqual(states(page)["election safety"], "passed")
        self.assertFalse({"isolation", "readiness"} & set(states(page)))
        summary = json.loads((self.found / "sweep.json").read_text())
        self.assertGreater(len(summary["coincided"]), 10)
        self.assertCountEqual(map(int, re.findall(r'<td title="[^>]+>(\d+)', page)),
                              summary["coincided"].values())
        for name in summary["never_seen"]:
            self.assertIn(f'<li title="{name}">', page)

    def test_an_inconclusive_sweep_fails_with_its_reason(self):
        page = self.report_of({"verdict": "vacuous", "seed": 2, "reason": "nobody asks"},
                              {"seeds": 2, "ok": 1, "vacuous": 1, "excused": {"rain": 1200}})
        self.assertRegex(page, '(?s)<body class="unknown">.*>FAILED<.*nobody asks.*<nav>')
        self.assertIn("<li><b>1,200</b> rain</li>", page)

    def test_each_assertion_has_its_state(self):
        runs = {"up": (1, 0), "down": (0, 1), "old": (0, 1), "far": (0, 0)}
        properties = [{"message": name, "kind": "always", "true_runs": true, "false_runs": false}
                      for name, (true, false) in runs.items()]
        page = self.report_of(failure(1, "assertion: down"), {
            "seeds": 2, "violations": 1, "known": {"old": 1}, "properties": properties})
        self.assertEqual([states(page)[f"always: {name}"] for name in runs],
                         ["passed", "failed", "known", "never exercised"])

    def crowded_page(self, text, seed_count, name_count):
        """Returns a page that has `text` wherever results can have a text."""
        names = [f"{i}{text}" for i in range(name_count)]
        counts = dict.fromkeys(names, 1)
        rows = dict.fromkeys(names, {"answered": 1, "fired": 2, "idle": 1, "checked": 1})
        steps = {name: {"faults": {name: 1} if i % 2 else {}} for i, name in enumerate(names)}
        summary = {
            "seeds": seed_count, "violations": seed_count, "shortfalls": names,
            "never_seen": ["no " + name for name in names],
            "checkers": [{"name": name, "state": "passed"} for name in names],
            "properties": [{"message": name, "kind": "always"} for name in names],
            "stories": [{"fingerprint": name, "story": text * 500, "explain": text}
                        for name in sorted(names)[:50]],
            "work": {"steps": steps,
                     **dict.fromkeys(("requests", "actions", "faults", "checks"), rows)},
            **dict.fromkeys(("seen", "known", "excused", "remarks", "coincided"), counts)}
        shards = [{"seeds": 0, "swept": {"flags": name, "range": [1, 1],
                                         "shard": {"part": "1/9", "of": [1, 9]}}} for name in names]
        return self.report_of(*(failure(i, f"{i}{text}", text) for i in range(seed_count)),
                              summary, *shards)

    def test_any_text_stays_text(self):
        page = self.crowded_page('"><img src=x>\x1b', 50, 4)
        self.assertNotRegex(page, "<img|\x1b")
        self.assertIn("&quot;&gt;&lt;img src=x&gt;\\x1b", page)

    def test_the_page_stays_small(self):
        for shape in ("&" * 150, 100_000, 3000), ("'ä" * 400, 500, 500):
            page = self.crowded_page(*shape)
            self.assertLess(len(page.encode()), 2_000_000)
            self.assertIn("more, which the JSON results list", page)

    def test_says_what_is_wrong(self):
        report = ("report", "--out", self.folder / "page.html", "--sweep")
        summary = '{"seeds":1,"ok":1,"swept":{"flags":"","range":[7,9]}}\n'
        for text, told in [("", "summary of the sweep is missing"), ("{}\nnonsense\n", ":2: "),
                           (2 * summary, "seed 7, which would count twice")]:
            self.results.write_text(text)
            done = tallysim(*report, self.results)
            self.assertEqual(done.returncode, 2)
            self.assertIn(str(self.results), done.stderr)
            self.assertIn(told, done.stderr)
        done = tallysim(*report, self.folder)
        self.assertEqual(done.returncode, 2)
        self.assertIn("contains no file sweep.json", done.stderr)
        self.assertEqual(tallysim(*report, self.folder, "--seed", "1").returncode, 2)
        self.results.write_text(summary)
        self.assertEqual(tallysim("merge", self.results, "--out", self.results).returncode, 3)
