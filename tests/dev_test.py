#!/usr/bin/env python3
"""Tests which tests and steps `./dev test` and `./dev check` run. A copy of ./dev does so, in which
nothing is installed or built.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

TOP = pathlib.Path(__file__).resolve().parents[1]
BUILD = pathlib.Path(os.environ["TALLY_BIN_DIR"]).resolve().parent
CHECKS = "tools/dev/checks.sh"
# Each step says its name, and fails in its middle if the variable FAILS has this name.
STEPS = """
for one in "${steps_of_ci[@]}" "${steps_of_full[@]}"; do
  declare -F "check_$one" >/dev/null
  eval "check_$one() { echo begins $one; [[ \\${FAILS:-} != $one ]] || (exit 3); echo ends $one; }"
done
"""
SCRIPTS = {
    "methods": """import unittest
class Some(unittest.TestCase):
    def test_good(self): print("ran methods.good")
    def test_good_too(self): print("ran methods.good_too")
    def test_bad(self): self.fail()
unittest.main()
""",
    "functions": f"""import pathlib, sys
sys.path.append({str(TOP / "tests/cluster")!r})
from cluster import run_tests
def test_good(): print("ran functions.good")
def test_other(): print("ran functions.other")
sys.exit(run_tests(pathlib.Path({str(BUILD / "bin")!r}), globals()))
"""}


class DevTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for folder in "tools/dev", "build/release", "tests":
            (self.home / folder).mkdir(parents=True)
        for name in "dev", CHECKS, "tools/dev/named_test.py":
            shutil.copy(TOP / name, self.home / name)
        self.append(CHECKS, "need() { :; }; need_suite() { :; }; build() { :; }\n")

    def append(self, name, text):
        with open(self.home / name, "a", encoding="utf-8") as file:
            file.write(text)

    def dev(self, *words, code=0, **environment):
        done = subprocess.run(["./dev", *words], cwd=self.home, env=os.environ | environment,
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              check=False)
        self.assertEqual(done.returncode, code, done.stdout[-3000:])
        return done.stdout


class Tiers(DevTest):
    @unittest.skipIf("TALLY_SANITIZE" in os.environ, "only release builds have tiers")
    def test_the_quick_and_the_slow_tests_are_all_tests(self):
        self.append("build/release/CTestTestfile.cmake", f'subdirs("{BUILD}")')
        self.append(CHECKS, 'ctest() { command ctest --show-only "$@"; }\n')
        said = [self.dev(*words.split()) for words in ("test", "check tests", "test --all")]
        quick, slow, every = (re.findall(r"Test +#\d+: (\S+)", text) for text in said)
        self.assertTrue(quick and slow)
        self.assertEqual(sorted(quick + slow), sorted(every))
        expected = [path.name.removesuffix("_test.py") for path in TOP.glob("tests/**/*_test.py")]
        for program in "tally_tests", "sim_tests":
            listed = subprocess.check_output([BUILD / "bin" / program, "--gtest_list_tests"],
                                             cwd=TOP, text=True)
            expected += re.findall(r"(?m)^  \S", listed)
        self.assertEqual(len(every), len(expected))
        self.assertRegex(said[0].splitlines()[-1], r"^left to ./dev check: the scripts .*library")


class Names(DevTest):
    def setUp(self):
        super().setUp()
        tests = {"Suite.Good": "true", "Suite.GoodToo": "true", "Some/Other.Bad/0": "false"}
        for name, text in SCRIPTS.items():
            self.append(f"tests/{name}_test.py", text)
            tests[name] = f'"{sys.executable}" -B "{self.home}/tests/{name}_test.py"'
        for name, command in tests.items():
            self.append("build/release/CTestTestfile.cmake", f"""add_test({name} {command})
                set_tests_properties({name} PROPERTIES ENVIRONMENT A=1 WORKING_DIRECTORY /)\n""")

    def test_tests_suites_and_scripts_are_found(self):
        for name, code, wanted in (
                ("Suite.Good", 0, ["Suite.Good"]), ("Suite", 0, ["Suite.Good", "Suite.GoodToo"]),
                ("Other.Bad", 1, ["Some/Other.Bad/0"]), ("methods", 1, ["methods"]),
                ("functions_test.py", 0, ["functions"]),
                ("./tests/functions_test.py", 0, ["functions"])):
            self.assertEqual(re.findall(r"Start +\d+: (\S+)", self.dev("test", name, code=code)),
                             wanted)

    def test_functions_of_scripts_run_alone(self):
        for name, wanted in (("test_good", ["methods.good", "functions.good"]),
                             ("methods.test_good", ["methods.good"]),
                             ("test_other", ["functions.other"])):
            said = self.dev("test", name)
            self.assertEqual(re.findall(r"ran (\S+)", said), wanted)
            self.assertIn(f"{len(wanted)} passed, 0 failed", said)
        self.assertIn("0 passed, 1 failed", self.dev("test", "test_bad", code=1))

    def test_unknown_names_and_flags_are_refused(self):
        self.assertRegex(self.dev("test", "Suite.Goo", code=2), "called 'Suite.Goo'.*Suite.Good")
        for words in ["--al"], [""], ["Suite", "methods"]:
            self.assertIn("one name, or --all", self.dev("test", *words, code=2))

    def test_a_failed_test_fails_the_run(self):
        self.assertIn("2 tests failed out of 5", self.dev("test", code=1))


class Steps(DevTest):
    def setUp(self):
        super().setUp()
        self.append(CHECKS, STEPS)

    def steps(self, *words):
        said = self.dev("check", *words)
        ended = re.findall(r"ends (\w+)", said)
        self.assertEqual(re.findall(r"(\w+) took \d+:\d\d", said), ended)
        return ended

    def test_each_step_is_in_a_list_and_in_the_manual(self):
        usual, full = self.steps(), self.steps("--full")
        self.assertIn("tests", usual)
        self.assertEqual(full[:len(usual)], usual)
        self.assertCountEqual(full, re.findall(r"(?m)^check_(\w+)\(", (TOP / CHECKS).read_text()))
        manual = (TOP / "docs/testing.md").read_text("utf-8")
        self.assertEqual([step for step in full if f"`{step}`" not in manual], [])

    def test_one_step_runs_alone(self):
        for word in "lint", "tsan", "--debian13", "--archive":
            self.assertEqual(self.steps(word), [word.lstrip("-")])

    def test_a_failure_ends_the_check_and_says_how_to_go_on(self):
        for flags, failing in ((), "asan"), (("--full",), "asan"), (("--full",), "tsan"):
            whole = self.steps(*flags)
            said = self.dev("check", *flags, code=3, FAILS=failing)
            again = re.search(r"to go on there: ./dev check (.*)\n\Z", said)[1].split()
            self.assertEqual(re.findall(r"ends (\w+)", said) + self.steps(*again), whole)

    def test_unknown_steps_and_flags_are_refused(self):
        for words in "gone", "--from gone", "--from tsan", "--from", "--full lint", "--lint", "a b":
            self.assertNotIn("begins", self.dev("check", *words.split(), code=2))


if __name__ == "__main__":
    unittest.main()
