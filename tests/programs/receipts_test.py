"""A pass needs a receipt, a failure is who, how and where, and an end belongs to its handler."""

import os
import subprocess

from compiled import CompiledTest
from simulated import testing
from toys import fault

PYTHON = "/usr/bin/python3 -S"
UNITTEST = """
import os, unittest
class Store(unittest.TestCase):
    def test_save(self): %s
"""
GO = """package store
import ("os"; "testing")
var _ = os.Exit
func TestSave(t *testing.T) { %s }
"""
# A newer ctest asks for io_uring, and a failure right after that refusal would be in doubt.
CTEST = """add_test(save sh -c "sleep 0.2; %s")
set_tests_properties(save PROPERTIES SKIP_RETURN_CODE 77)
"""
REST = "echo is up; exec sleep 1000"


class Runners(CompiledTest):
    def check(self, command, in_shell, code, text):
        """Compares the verdict on a command with its exit code in the shell."""
        with self.subTest(text=text):
            output = self.sim("run", "no-faults", "--", *command.split(), codes=(code,))
            self.assertIn(text, output)
            done = subprocess.run(command.split(), cwd=self.folder, capture_output=True,
                                  check=False)
            self.assertEqual(done.returncode != 0, in_shell == "fails")

    def test_unittest(self):
        for body, *expected in (
                ("pass", "passes", 0, "PASSED"),
                ("self.fail()", "fails", 1, "a.Store.test_save fails at a.py:4"),
                ("self.skipTest('no')", "passes", 4, "unittest has skipped 1 test"),
                ("os._exit(0)", "passes", 1, "unittest breaks off")):
            self.write("a.py", UNITTEST % body)
            self.check(f"{PYTHON} -B -m unittest -v a", *expected)

    @testing.needs("perl")
    def test_tap(self):
        for body, *expected in (
                ("ok(1)", "passes", 0, "PASSED"),
                ("ok(0, 'saves')", "fails", 1, "saves fails at a.t:1"),
                ("SKIP: { skip 'no', 1 }", "passes", 4, "has skipped 1 test"),
                ("require POSIX; POSIX::_exit(0)", "passes", 1, "breaks its TAP plan")):
            self.write("a.t", f"use Test::More tests => 1; {body}")
            self.check("perl a.t", *expected)

    @testing.needs("go")
    def test_go(self):
        for body, *expected in (
                ("", "passes", 0, "PASSED"),
                ('t.Fatal("no")', "fails", 1, "TestSave fails at a_test.go:4"),
                ("t.Skip()", "passes", 4, "Go has skipped 1 test"),
                ("os.Exit(0)", "passes", 1, "TestSave exits with the code 0")):
            self.write("a_test.go", GO % body)
            subprocess.run(["go", "test", "-vet=off", "-c", "-o", "a.test", "a_test.go"],
                           cwd=self.folder, check=True)
            self.check("./a.test -test.v", *expected)

    def test_a_cached_result_of_go_is_no_receipt(self):
        self.write("a.sh", r"printf 'ok  \tshop\t(cached)\n'")
        self.check("sh a.sh", "passes", 4, "Go has taken 1 package from its cache")

    def test_a_known_line_hides_no_failure_that_only_the_totals_have(self):
        self.write("cluster.txtpb", """nodes { count: 1 name: "suite" run: "sh {here}/a.sh" }
            test: "suite" known: "test: a.py::b fails" known: "test: pytest" """)
        for total, code in (1, 4), (2, 1):  # a sweep of only known failures is inconclusive
            self.write("a.sh", "echo === short test summary info ===; echo FAILED a.py::b - x\n"
                               f"echo === {total} failed, 1 passed in 0.10s ===; exit 1")
            said = self.sim("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..2", codes=(code,))
            self.assertEqual("pytest reports failures without a name" in said, code == 1)

    @testing.needs("ctest")
    def test_ctest(self):
        for body, *expected in (
                ("true", "passes", 0, "PASSED"),
                ("false", "fails", 1, "save fails"),
                ("exit 77", "passes", 4, "ctest has skipped 1 test"),
                ("test -e mark || ! touch mark", "passes", 1, "save passes only on a retry")):
            self.write("CTestTestfile.cmake", CTEST % body)
            self.check("ctest --repeat until-pass:2", *expected)

    @testing.needs("ctest", "go")
    def test_the_tests_within_a_command_of_ctest_keep_their_names(self):
        self.write("CTestTestfile.cmake", CTEST % "exec ./a.test -test.v")
        for body, name in (('t.Fatal("no")', "TestSave fails at a_test.go:4"),
                           ('panic("no")', "TestSave crashes at a_test.go:4"),
                           ("os.Exit(3)", "TestSave breaks off")):
            self.write("a_test.go", GO % body)
            subprocess.run(["go", "test", "-vet=off", "-c", "-o", "a.test", "a_test.go"],
                           cwd=self.folder, check=True)
            self.check("ctest --output-on-failure", "fails", 1, f"{name} (test)")

    def test_a_test_of_a_runner_is_no_failure(self):
        self.write("a.py", UNITTEST % "unittest.TextTestRunner().run("
                   "unittest.FunctionTestCase(lambda: 1 / 0))")
        self.check(f"{PYTHON} -B -m unittest -v a", "passes", 0, "seems to fail")

    def test_a_sweep_names_the_variables_that_it_has_dropped(self):
        self.write("a.sh", 'echo 1..1; [ "$SWITCH" ] && echo ok 1 || echo "ok 1 # SKIP"')
        how = {"env": {"PATH": os.environ["PATH"], "SWITCH": "secret", "TERM": "dumb"}}
        output = self.sim("sweep", "--seeds", "1..4", "--", "sh", "a.sh", codes=(4,), **how)
        self.assertIn("--env NAME passes one: SWITCH\n", output)
        self.assertNotIn("secret", output)
        self.assertNotIn("dropped", self.sim("run", "no-faults", "--env", "SWITCH", "--", "sh",
                                             "a.sh", **how))

    def test_a_sweep_says_that_it_has_only_an_exit_code(self):
        self.assertIn("only the exit code is judged",
                      self.sim("sweep", "--seeds", "1..8", "--", "sh", "-c", "ls; ls"))

    def test_a_test_that_prints_for_ever_does_not_end(self):
        self.assertIn("the test does not end",
                      self.sim("run", "no-faults", "--", "yes", codes=(1,)))


# The test is slow after one delay, and crashes after two.
TWO_FAILURES = r"""
#include <time.h>
static long now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}
int main(void) {
  int late = 0;
  setlinebuf(stdout);
  puts("[ RUN      ] My.Save");
  for (int i = 0; i < 40; ++i) {
    long begin = now_us();
    getppid();
    late += now_us() - begin > 2000;
  }
  if (late > 1) return *(volatile int *)8;
  puts(late ? "my.cc:10: Failure\n[  FAILED  ] My.Save (1 ms)" : "[       OK ] My.Save (1 ms)");
  return late;
}
"""


class Names(CompiledTest):
    def test_two_failures_of_one_test_stay_apart(self):
        self.compile(TWO_FAILURES)
        found = self.results("sweep", "--seeds", "1..200", "--out", "found", "--junit", "j.xml",
                             "--", "./server", codes=(1,))
        seeds = {one["violation"]["fingerprint"]: one["seed"] for one in found if "seed" in one}
        crash = "test: My.Save crashes: server dies of the signal 11: in main"
        self.assertEqual(set(seeds), {crash, "test: My.Save fails at my.cc:10"})
        for name, seed in seeds.items():
            self.assertIn(f'name="{name}"', (self.folder / "j.xml").read_text())
            shrunk = self.results("shrink", f"found/seed-{seed}.capsule", "--out", "s.txtpb")
            self.assertEqual(shrunk[-1]["fingerprint"], name)
            # The crash needs two delays, one after the other, and no story names such a pair.
            story = (self.folder / "s.txtpb").read_text()
            self.assertEqual("The cause was not found" in story, name == crash)

    def test_a_case_of_junit_and_an_expectation_keep_their_names(self):
        self.shell(f"[ ! -e mark ] || {{ echo error: stale mark; exit 1; }}; touch mark; {REST}",
                   top="survives: [KILL]")
        name = "a server does not start again: error stale mark"
        self.assertEqual(self.outcome(fault("KILL", 100)), f"process: {name}: on node.sh")
        self.assertEqual(self.outcome(
            fault("KILL", 100) + f'expect {{ violation: "process" clause: "{name}" }}'), "ok")
        self.sweep("1..8", "--out", "found", "--junit", "a.xml", code=1)
        self.sim("merge", "found", "--junit", "b.xml", codes=(1,))
        for report in "a.xml", "b.xml":
            self.assertIn(f'name="process: {name}"', (self.folder / report).read_text())


class Handlers(CompiledTest):
    def test_a_script_handles_its_short_commands_and_no_others(self):
        self.write("a.py", "import os, socket, sys, time\nexec(sys.argv[1])\nraise OSError('no')")
        self.write("defect.py", "None.x")
        crash = f"{PYTHON} ${{0%/*}}/a.py"
        connect = "import socket; socket.create_connection(('127.0.0.1', 7000))"
        for script, is_handled in (
                (f'for i in 1 2; do {PYTHON} -c "{connect}" 2>/dev/null; sleep 0.1; done', True),
                (f"{PYTHON} -c 'import fast_loop' || echo plain", True),
                (f"{PYTHON} -c 'import os; os.new_call' || echo plain", True),
                (f"a=$({crash} pass)", True),
                (f"{crash} 'socket.socket().connect_ex((\"127.0.0.1\", 1)); None.x'", True),
                (f"(while :; do {crash} pass; sleep 0.05; done) &", False),
                (f"(while :; do {crash} 'os.path.exists(\"m\") and time.sleep(0.1) or "
                 "os.path.exists(\"m\") and time.sleep(99); os.mkdir(\"m\")'; done) &", False),
                (f"{PYTHON} -c 'import subprocess, sys, time; subprocess.Popen(sys.argv[1:]); "
                 f"time.sleep(0.3)' {crash} pass", False),
                (f"set -e; {crash} pass", False),
                (f"{crash} pass &", False),
                (f"{PYTHON} ${{0%/*}}/defect.py", False),
                (f"{crash} 'socket.create_server((\"\", 7000))'", False),
                (f"{crash} 'time.sleep(0.2)'", False),
                (f"{crash} 'os.fork() and os.wait() and sys.exit()'", False),
                (f"{crash} 'os.abort()'", False)):
            with self.subTest(script):
                self.shell(f"{script}\n{REST}")
                outcome = self.outcome(duration_ms=1000)
                if is_handled:
                    self.assertEqual(outcome, "ok")
                    self.assertIn("a short command of a script fails", str(self.result["remarks"]))
                else:
                    self.assertIn("a process crashes", outcome)

    def test_a_restarted_server_is_no_short_command_before_it_listens(self):
        self.write("a.py", "import os, socket, time\nassert not os.path.exists('mark')\n"
                           "os.mkdir('mark'); a = socket.create_server(('', 7000))\n"
                           "time.sleep(999)")
        self.shell(f"echo is up; while :; do {PYTHON} ${{0%/*}}/a.py; sleep 0.2; done")
        self.assertIn("a process crashes: AssertionError", self.outcome(fault("KILL", 300)))

    def test_may_exit_allows_no_violent_death(self):
        self.write("a.py", "import os, signal, socket, sys, time\n"
                           "a = socket.create_server(('', 7000)); print('is up', flush=True)\n"
                           "time.sleep(999 if os.path.exists('mark') else 0.2); os.mkdir('mark')\n"
                           "signal.signal(13, signal.SIG_DFL); exec(sys.argv[1])")
        for end, name in (("sys.exit(3)", None), ("signal.raise_signal(15)", None),
                          ("bytes([1]) * (200 << 20)", "is killed for lack of memory"),
                          ("signal.raise_signal(13)", "dies of the signal 13"),
                          ("signal.alarm(1); signal.raise_signal(14)", "dies of the signal 14"),
                          ("signal.raise_signal(5)", "dies of the signal 5")):
            for script in "exec %s", "%s; exit 1", "while :; do %s; done":
                with self.subTest(end=end, script=script):
                    self.shell(script % f"{PYTHON} ${{0%/*}}/a.py '{end}'",
                               nodes="may_exit: true memory_mb: 64")
                    self.assertIn(name or "ok", self.outcome(duration_ms=1000))

    def test_a_pipeline_may_end_by_sigpipe(self):
        self.shell(f"yes | (sleep 0.3; head -n 1); {REST}")
        self.assertEqual(self.outcome(), "ok")
