"""Tests the text that tallysim prints for people. TALLY_REWRITE writes the golden files."""

import os
import pathlib
import pty
import re
import subprocess

from simulated import BIN, TOP, testing
from toys import ToyTest, fault, operations

GOLDEN = pathlib.Path(__file__).parent / "golden"
REWRITES = testing.REWRITES
COMMAND = re.compile(r" *(details|replay|next|report|shorter story): +\S*(tallysim |\.html)")
# The commit and the real time, and times that depend on the calls of this system's Python.
UNSTEADY = re.compile(r"(?<=commit )\S+|(?<= in )[\d.]+(?= s)")
SIMULATED_TIME = re.compile(r"\d+\.\d{3}\b")
STORE = """
    def answer(verb, key, *values):
        path = "%s/" + key
        old = open(path).read() if os.path.exists(path) else "nil"
        if verb == "read":
            return old
        if verb == "cas" and old != values[0]:
            return "failed"
        with open(path, "w") as file:
            file.write(values[-1])
        os.sync()
        return "ok"
    for line in "Welcome", "to the store", "which greets you":
        print(line)
    serve(answer)"""
HANGS = ("--set", "event_count_max=1000")


class OutputTest(ToyTest):
    def screen(self, *arguments, code=0):
        done = subprocess.run([BIN / "tallysim", *map(str, arguments)], cwd=self.folder, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        self.assertEqual([line for line in done.stdout.splitlines()
                          if len(line) > 100 and not COMMAND.match(line)], [])
        self.assertNotIn("\x1b", done.stdout)
        return done.stdout

    def store(self, folder, plan):
        self.python(STORE % folder, 'model: "register" keys: 1')
        self.story(operations("write k0 1") + plan)

    def check_golden(self, name, code):
        text = self.screen("sweep", "--cluster", "cluster.txtpb", "--scenario", "story.txtpb",
                           "--seeds", "1..4", "--jobs", 1, "--out", "found", "--progress", "1h",
                           code=code)
        text = SIMULATED_TIME.sub("T", UNSTEADY.sub("...", text))
        if REWRITES:
            (GOLDEN / name).write_text(text, "utf-8")
        self.assertEqual(text, (GOLDEN / name).read_text("utf-8"))
        merged = UNSTEADY.sub("...", self.screen("merge", "found", code=code))
        self.assertEqual(merged.splitlines()[-1], text.splitlines()[-1])

    def test_a_passing_sweep(self):
        self.store("/data", fault("CRASH", 100))
        self.check_golden("passing.txt", 0)

    def test_a_failing_sweep(self):
        self.store("/tmp", fault("CRASH", 100))
        self.check_golden("failing.txt", 1)

    def test_a_vacuous_sweep(self):
        self.store("/data", fault("DISK_FULL", 300))
        self.check_golden("vacuous.txt", 4)

    def test_a_short_story_comes_before_the_verdict(self):
        self.store("/tmp", fault("CRASH", 100))
        text = self.screen("sweep", "--cluster", "cluster.txtpb", "--scenario", "story.txtpb",
                           "--seeds", "1..4", "--out", "found", "--shrink", "3s", code=1)
        self.assertEqual(re.findall(r"(?m)^[A-Z]{4,}", text), ["FAIL", "STORY", "FAILED"])
        self.assertLessEqual(len(text.splitlines()), 30, text)
        for command in re.findall("details: tallysim (.*)", text):
            self.assertRegex(self.screen(*command.split(), code=1), r"\nFAILED .*lost write.*\n$")

    def test_long_and_odd_text_fits_and_its_known_line_can_be_pasted(self):
        error = "error: " + "überlong \\033[31m wording " * 9 + "ä" * 300
        script = f"[ -e f ] && printf '{error}\\n' && exit 1; : > f; echo is up; sleep 99"
        self.shell(script)
        run = ("--cluster", "cluster.txtpb", "--scenario", self.story(fault("KILL", 100)).name)
        for command in "run", "explain":
            self.screen(command, *run, code=1)
        self.screen("shrink", *run, "--out", "small.txtpb", "--for", "1s")
        text = self.screen("sweep", *run, "--seeds", "1..2", code=1)
        self.shell(script, re.search(r'known: ".*\n( +".*\n)+', text)[0])
        self.assertIn(": 2 known; inconclusive",
                      self.screen("sweep", *run, "--seeds", "1..2", code=4))

    def test_what_weakens_a_pass_reaches_merge_and_the_page(self):
        self.shell("[ -e f ] && exit 1; : > f; echo is up; sleep 99", count=2)
        self.story(fault("KILL", 100) + 'expect { violation: "process" }')
        swept = self.sweep("1..1", "--scenario", "story.txtpb", "--out", "found")
        for text in swept, self.sim("merge", "found", "--out", "merged"):
            self.assertRegex(text, "no traffic between n1, n2.*\n.*of process, as the scenario")
        for folder in "found", "merged":
            self.assertRegex((self.folder / folder / "index.html").read_text(),
                             "(?s)known</span><th>process.*talk to no other")

    def test_a_story_keeps_the_line_before_a_traceback(self):
        self.python("""
            if IS_RESTARTED:
                print(*["Welcome"] * 9, "skips a record", sep="\\n")
                (lambda: (lambda: (lambda: values["lost"])())())()
            serve(register)""", 'model: "kv" operations: ["get", "put"]')
        text = self.screen("explain", self.story(fault("KILL", 100)), "--cluster", "cluster.txtpb",
                           code=1)
        self.assertIn("| skips a record", text)
        self.assertNotRegex(text, r"Welcome|\^\^")

    def test_the_counter_is_brief_and_has_no_identifiers(self):
        passed = self.screen("sweep", "--seeds", "1..10")
        self.assertLessEqual(len(passed.splitlines()), 8)
        for text in passed, *(self.screen("run", seed) for seed in range(1, 11)):
            self.assertNotIn("_", text)
            self.assertRegex(text, r"\nPASSED  .*\n$")
        for more, count in ((), 1), (["--verbose"], 5):
            failed = self.screen("sweep", "--seeds", "1..5", *HANGS, *more, code=1)
            self.assertEqual(failed.count("has not ended after"), count)

    def test_each_excuse_has_plain_words(self):
        words = (TOP / "sim/explain/plain_words.cpp").read_text()
        for name in re.findall(r'= ("\w+")', (TOP / "sim/world/excuses.h").read_text()):
            self.assertIn(name, words)

    def test_a_terminal_gets_colours(self):
        for more, variables, word in (((), {}, "\x1b[1;32mPASSED"), (HANGS, {}, "\x1b[1;31mFAILED"),
                                      ((), {"NO_COLOR": "1"}, "\nPASSED")):
            ours, theirs = pty.openpty()
            with open(ours, encoding="utf-8") as terminal, open(theirs, "wb", 0) as far_end:
                subprocess.run([BIN / "tallysim", "sweep", "--seeds", "1..1", *more], check=False,
                               stdout=far_end, env={"TERM": "xterm", **variables})
                os.write(theirs, b"end\n")
                self.assertIn(word, "".join(iter(terminal.readline, "end\n")))

    def test_each_command_takes_a_run_in_each_form(self):
        self.sim("run", 4, *HANGS, "--emit-plan", "plan.txtpb", codes=(1,))
        forms = [4, *HANGS], ["--seed", 4, *HANGS], ["plan.txtpb"], ["--scenario", "plan.txtpb"]
        for form in forms:
            for command in "run", "replay", "explain":
                self.assertIn("\nFAILED  seed 4: ", self.screen(command, *form, code=1))
            self.assertIn("seed 4", self.screen("shrink", *form, "--out", "a.txtpb", "--for", "1s"))
            self.assertIn("1000 events", self.screen("report", *form, "--out", "a.html"))
            self.sim("diverge", BIN / "tallysim", BIN / "tallysim", *form)
            self.assertIn("run --seed 4", self.sim(
                "debug", *(word for word in form if word not in HANGS), "--", "-batch", codes=(2,)))
        for twice in [4, "--seed", 5], ["plan.txtpb", "--scenario", "figure-8"]:
            self.assertIn("give either", self.screen("play", *twice, code=2))

    def test_each_help_ends_with_an_example(self):
        commands = re.findall(r"(?m)^  ([a-z]+)  ", self.screen("--help"))
        self.assertGreaterEqual(len(commands), 13)
        for command in commands:
            text, example = self.sim(command, "--help").split("Example:")
            self.assertEqual(example.split()[:2], ["tallysim", command])
            for flag in re.findall(r"--\w+", example):
                self.assertIn(flag, text)
