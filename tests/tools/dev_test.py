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

import testing

TOP = pathlib.Path(__file__).resolve().parents[2]
BUILD = testing.BUILD
CHECKS = "tools/dev/checks.sh"
LAYERS = "core", "storage", "checker", "sim", "net", "server", "programs"
# Each step says its name, and fails in its middle if the variable FAILS has this name.
STEPS = """
for one in "${steps_of_ci[@]}" "${steps_of_full[@]}"; do
  declare -F "check_$one" >/dev/null
  eval "check_$one() { echo begins $one; [[ \\${FAILS:-} != $one ]] || (exit 3); echo ends $one; }"
done
"""
NO_INSTALLATION = """
need() { echo "needs ${*:2}"; }; need_servers() { need "$@"; }; need_node_clients() { need - npm; }
need_conda() { :; }; build() { echo "builds $*"; }
"""
SCRIPTS = {
    "methods": """import unittest
class Some(unittest.TestCase):
    def test_good(self): print("ran methods.good")
    def test_bad(self): self.fail("a wrong sum")
""",
    "functions": """import testing
def test_good(): print("ran functions.good")
def test_other(): print("ran functions.other")
def test_skips(): testing.skip("no moon")
"""}
# In place of running the tests, ctest lists them.
ONLY_NAMES = """
ctest() { command ctest --show-only "$@" | sed -E 's/^ *Test +#[0-9]+:/runs/'; }
"""


class DevTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for folder in "tools/dev", "build/release", "tests":
            (self.home / folder).mkdir(parents=True)
        for name in ("dev", CHECKS, "tests/testing.py", "tests/conftest.py", "tests/pytest.ini"):
            shutil.copy(TOP / name, self.home / name)
        self.append(CHECKS, NO_INSTALLATION)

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
    def setUp(self):
        super().setUp()
        self.append("build/release/CTestTestfile.cmake", f'subdirs("{BUILD}")')
        shutil.rmtree(self.home / "tests")
        (self.home / "tests").symlink_to(TOP / "tests")
        self.append(CHECKS, ONLY_NAMES)

    def test_the_two_commands_run_all_tests(self):
        quick, rest, every = (re.findall(r"(?m)^runs (.*)", self.dev(*words.split()))
                              for words in ("test", "check tests", "test --all"))
        scripts = ["scripts/" + path.name.removesuffix("_test.py")
                   for path in TOP.glob("tests/**/*_test.py")]
        cpp = [name for name in quick + rest if not name.startswith("scripts/")]
        self.assertCountEqual([name for name in rest if name not in cpp], scripts)
        self.assertCountEqual(cpp + scripts, every)
        self.assertEqual(len(cpp), len(re.findall(r"(?m)^  \S", "".join(map(self.listed, LAYERS)))))
        self.assertEqual([name for name in quick if name not in cpp], [])

    def listed(self, layer):
        return subprocess.check_output([BUILD / f"bin/{layer}_tests", "--gtest_list_tests"],
                                       cwd=self.home, text=True)

    def test_a_name_builds_only_what_its_tests_need(self):
        for name, wanted in (("", "checker_tests core_tests sim_tests storage_tests"),
                             ("RaftPaper", "core_tests"), ("net", "net_tests"), ("structure", ""),
                             ("RecoveryFuzz.Mutations", "storage_tests"),
                             ("play_test.py", "tallysim"),
                             ("test_appends_keep_a_prefix", "run_simulated static_probe")):
            built = re.search("builds release test_list ?(.*)", self.dev("test", *name.split()))[1]
            self.assertEqual(built, wanted, name)

    def test_every_suite_leads_to_its_program(self):
        script = f"source {CHECKS}; for suite; do echo $(targets_of_test $suite); done"
        for layer in LAYERS:
            suites = re.findall(r"(?m)^(\S+)\.", self.listed(layer))
            built = subprocess.check_output(["bash", "-c", script, "-", *suites], text=True)
            for suite, targets in zip(suites, built.splitlines(), strict=True):
                self.assertIn(f"{layer}_tests", targets, suite)

    def test_only_the_other_scripts_install_a_browser_and_npm(self):
        for words, count in ("test", 0), ("test Wal", 0), ("test play", 2), ("check tests", 2):
            needs = re.findall(r"(?m)^needs.* (chromium|npm)\b", self.dev(*words.split()))
            self.assertEqual(len(needs), count, words)


class Names(DevTest):
    def setUp(self):
        super().setUp()
        tests = {"core/Suite.Good": "true", "core/Suite.GoodToo": "true",
                 "core/Some/Other.Bad/0": "false"}
        for name, text in SCRIPTS.items():
            self.append(f"tests/{name}_test.py", text)
            script = self.home / f"tests/{name}_test.py"
            tests[f"scripts/{name}"] = f'"{sys.executable}" -B -m pytest -s "{script}"'
        for name, command in tests.items():
            self.append("build/release/CTestTestfile.cmake", f"add_test({name} {command})\n")

    def logged(self, pattern):
        log = self.home / "build/release/Testing/Temporary/LastTest.log"
        return sorted(re.findall(pattern, log.read_text()))

    def test_tests_suites_and_scripts_are_found(self):
        for name, code, wanted in (
                ("Suite.Good", 0, ["Suite.Good"]), ("core/Suite.Good", 0, ["Suite.Good"]),
                ("Suite", 0, ["Suite.Good", "Suite.GoodToo"]),
                ("Other.Bad", 1, ["Some/Other.Bad/0"]), ("methods", 1, ["methods"]),
                ("functions_test.py", 0, ["functions"]),
                ("./tests/functions_test.py", 0, ["functions"])):
            self.dev("test", name, code=code)
            self.assertEqual(self.logged(r"Testing: \w+/(\S+)"), wanted)

    def test_functions_of_scripts_run_alone(self):
        for name, wanted in (("test_good", ["functions.good", "methods.good"]),
                             ("methods.test_good", ["methods.good"]),
                             ("test_other", ["functions.other"])):
            self.dev("test", name)
            self.assertEqual(self.logged(r"ran (\S+)"), wanted)

    def test_unknown_names_and_flags_are_refused(self):
        self.assertIn("called 'Suite.Goo'", self.dev("test", "Suite.Goo", code=2))
        for words in ["--al"], [""], ["Suite", "methods"]:
            self.assertIn("one name, or --all", self.dev("test", *words, code=2))

    def test_the_end_explains_failures_and_skips(self):
        said = self.dev("test", "--all", code=1)
        self.assertNotIn("Suite.Good", said)
        end = said.partition("2 tests failed out of 5")[2]
        for words in "Other.Bad/0", "test_bad", "no moon":
            self.assertIn(words, end)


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
        self.assertLessEqual({"tests", "bugs"}, set(usual))
        self.assertEqual(full[:len(usual)], usual)
        self.assertCountEqual(full, re.findall(r"(?m)^check_(\w+)\(", (TOP / CHECKS).read_text()))
        manual = (TOP / "tests/README.md").read_text("utf-8")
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
