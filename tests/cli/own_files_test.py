"""No command replaces a file of the user, and each may replace what Tally has written."""

import pathlib
import shutil
import subprocess
import tempfile
import unittest

import testing

HANGS = ("--set", "event_count_max=1000")
SWEEP = ("sweep", "--seeds", "1..1", "--jobs", "1", *HANGS)
SHRINK = ("shrink", "--seed", "1", "--for", "100ms", *HANGS)
REPORT = ("report", "--seed", "1", *HANGS)
RELEASES = testing.TOP / "tests/data/releases"
MINE = "my own text\n"
OTHER_JUNIT = ('<?xml version="1.0" encoding="UTF-8"?>\n<testsuites name="jest tests">\n'
               '<testcase classname="sum" name="adds"/></testsuites>\n')


class OwnFiles(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def sim(self, *arguments, code):
        done = subprocess.run([testing.BIN / "tallysim", *arguments], cwd=self.folder,
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def write(self, name, text=MINE):
        path = self.folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        return path

    def expect_refusal(self, name, *command, text=MINE):
        path = self.write(name, text)
        done = self.sim(*command, code=2)
        self.assertIn(name, done.stderr)
        self.assertEqual((done.stdout, path.read_text()), ("", text))
        path.unlink()

    def test_a_sweep_refuses_before_it_runs(self):
        for name, text, *more in [
                ("index.html", '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">\n'),
                ("sweep.json", '{"verdict":"guilty"}\n'),
                ("sweep-1-1.json", MINE, "--shard", "1/1"),
                ("seed-1.capsule", MINE),
                ("story-1.txtpb", "seed: 4\n", "--shrink", "1s"),
                ("story-1-2.txtpb", MINE, "--shrink", "1s"),
                ("junit.xml", OTHER_JUNIT, "--junit", "junit.xml")]:
            with self.subTest(name):
                self.expect_refusal(name, *SWEEP, "--out", ".", *more, text=text)

    def test_a_sweep_leaves_other_names_alone(self):
        paths = [self.write(name) for name in (
            "seed-2.capsule", "story-1.txtpb", "timeline-1.html", "sweep-1-1.html", "sweep.json")]
        self.sim(*SWEEP, "--shard", "1/1", "--out", ".", code=1)
        self.sim("report", "--sweep", "sweep-1-1.json", "--out", "page.html", code=0)
        self.assertEqual({path.read_text() for path in paths}, {MINE})
        self.assertEqual(list(self.folder.glob("*draft*")), [])

    def test_a_link_in_the_folder_is_the_users(self):
        self.sim(*SWEEP, "--out", "old", code=1)
        for name in "index.html", "sweep.json", "seed-1.capsule":
            for target in f"old/{name}", "nowhere":
                (self.folder / name).symlink_to(target)
                self.assertIn("symbolic link", self.sim(*SWEEP, "--out", ".", code=2).stderr)
                (self.folder / name).unlink()

    def test_a_merge_keeps_the_users_files(self):
        self.sim(*SWEEP, "--out", "part", code=1)
        merge = ("merge", "part", "--out", "all")
        self.expect_refusal("all/index.html", *merge)
        self.expect_refusal("all/j.xml", *merge, "--junit", "all/j.xml", text=OTHER_JUNIT)
        timeline = self.write("all/" + next(self.folder.glob("part/timeline-*")).name)
        self.assertIn(timeline.name, self.sim(*merge, code=3).stderr)
        self.assertEqual(timeline.read_text(), MINE)

    def test_a_named_file_of_another_kind_is_kept(self):
        self.sim(*SWEEP, "--out", "found", code=1)
        for command in ((*SHRINK, "--out"), (*REPORT, "--out"), (*SWEEP, "--junit"),
                        ("report", "--sweep", "found", "--out")):
            for text in "int main() {}\n", "# a note\n", "nodes { count: 1 }\n", "<p>mine</p>\n":
                with self.subTest(command=command, text=text):
                    self.expect_refusal("mine.txt", *command, "mine.txt", text=text)

    def test_no_flag_for_output_replaces_a_history(self):
        self.sim("run", "1", "--history", "a.jsonl", code=0)
        history = (self.folder / "a.jsonl").read_text()
        self.expect_refusal("b.jsonl", "check", "--html", "b.jsonl", "a.jsonl", text=history)
        self.expect_refusal("b.jsonl", "run", "1", "--emit-plan", "b.jsonl", text=history)
        self.expect_refusal("mine.txt", "run", "1", "--history", "mine.txt")
        for _ in range(2):
            self.sim("check", "--html", "a.html", "a.jsonl", code=0)
            self.sim("run", "1", "--history", "a.jsonl", "--emit-plan", "plan.txtpb", code=0)

    def test_commands_can_be_repeated(self):
        self.write("empty", "")
        for _ in range(2):
            self.sim(*SWEEP, "--out", ".", "--shrink", "100ms", "--junit", "junit.xml", code=1)
            self.sim("merge", ".", "--out", ".", "--junit", "junit.xml", code=1)
            self.sim(*SHRINK, "--out", "story.txtpb", code=0)
        for form in "html", "jsonl", "chrome", "shiviz", "mermaid", "html":
            self.sim(*REPORT, "--format", form, "--out", "empty", code=0)

    def test_a_named_file_of_the_same_kind_is_replaced(self):
        story = self.write("story.txtpb", "params { event_count_max: 1000 }\n")
        self.sim("shrink", story, "--for", "100ms", "--out", story, code=0)
        self.assertIn("Shrunk from", story.read_text())
        self.expect_refusal("mine.txtpb", *SHRINK, "--out", "mine.txtpb", text="seed: 1\n")
        self.sim(*SWEEP, "--junit", self.write("junit.xml", OTHER_JUNIT), code=1)

    def test_a_named_file_may_be_a_link_or_a_stream(self):
        (self.folder / "link").symlink_to("new.html")
        self.sim(*REPORT, "--out", "link", code=0)
        self.assertIn("<canvas", (self.folder / "new.html").read_text())
        self.assertIn("<canvas", self.sim(*REPORT, "--out", "/dev/stdout", code=0).stdout)

    def test_the_files_of_earlier_releases_are_tallys(self):
        for release in RELEASES.glob("*/"):
            for name, pattern in [("seed-1.capsule", "*.capsule"), ("sweep.json", "sweep*.json"),
                                  ("story-1.txtpb", "*shrunken.txtpb"), ("junit.xml", "junit.xml")]:
                for path in sorted(release.rglob(pattern))[:1]:
                    shutil.copy(path, self.folder / name)
            self.sim(*SWEEP, "--out", ".", "--shrink", "1ms", "--junit", "junit.xml", code=1)
