"""A test means what it means in the shell, or its verdict says what differs."""

import os

from compiled import CompiledTest

PYTHON = "/usr/bin/python3", "-S", "-c"
LEAK = """
void* volatile kept;
void* rest(void* held) { sleep(100); return held; }
int main(int count) {
  pthread_t thread;
  pthread_create(&thread, 0, rest, malloc(7));
  for (int i = 0; i < 9; ++i) { kept = malloc(100); if (count > 1) free(kept); }
  kept = 0;
}
"""


class AsInShell(CompiledTest):
    def run_test(self, *command, flags=(), code=0, **how):
        text = self.sim("run", "no-faults", "--trace", "text", *flags, "--", *command,
                        codes=(code,), **how)
        return " ".join(text.split())

    def test_it_gets_only_the_variables_of_its_shell(self):
        shell = {"PATH": os.environ["PATH"], "HOME": "/tmp", "LANG": "C", "OTHER": "1"}
        said = self.run_test("sh", "-c", "echo [$(env | grep -v ^ANTI | cut -d= -f1 | sort)]",
                             env=shell)
        self.assertIn("[HOME LANG PATH PWD]", said)

    def test_the_test_of_a_cluster_file_keeps_its_buffers_and_colours(self):
        run = "run: \"sh -c 'echo {name} [$PYTHONUNBUFFERED$NO_COLOR]; sleep %d'\""
        self.write("cluster.txtpb", f"""nodes {{ count: 1 name: "server" {run % 999} }}
            nodes {{ count: 1 name: "suite" {run % 0} }} test: "suite" """)
        said = self.sim("run", "no-faults", "--cluster", "cluster.txtpb", "--trace", "text")
        self.assertIn("server [11]", said)
        self.assertIn("suite []", said)

    def test_leaks_are_found_unless_the_user_says_otherwise(self):
        self.compile(LEAK, "-fsanitize=address")
        self.assertRegex(self.run_test("./server", code=1), r"[89]00 byte\(s\) leaked")
        self.run_test("./server", flags=("--env", "ASAN_OPTIONS=detect_leaks=0"))
        self.sim("sweep", "--seeds", "1..10", "--", "./server", "frees")

    def test_the_date_can_be_set_and_a_broken_test_names_it(self):
        command = "sh", "-c", "test $(date +%Y) = 2027"
        self.assertIn("the date is 2030-01-01T00:00:00Z (--date sets it)",
                      self.run_test(*command, code=1))
        self.run_test(*command, flags=("--date", "2027-03-01"))
        for date in "2027-02-30", "tomorrow", "1999-01-01":
            self.assertIn("is no date", self.run_test("true", flags=("--date", date), code=2))

    def test_a_capsule_and_a_cluster_file_keep_their_date(self):
        found = self.sim("sweep", "--seeds", "1..1", "--out", "found", "--date", "2027-03-01", "--",
                         "sh", "-c", "test $(date +%Y) != 2027", codes=(1,))
        self.assertIn("explain 1 --date 2027-03-01 --", found)
        self.sim("replay", "found/seed-1.capsule", codes=(1,))
        self.shell("date +%F; echo is up; exec sleep 999", 'date: "2031-05-06"')
        self.assertIn("| 2031-05-06", self.sim("run", "--cluster", "cluster.txtpb", "--scenario",
                                               self.story(), "--trace", "text"))

    def test_a_made_up_answer_is_named(self):
        asks = "import resource; assert resource.getrusage(0).ru_maxrss %s"
        self.assertIn("asks for what is made up: CPU times, the use of memory",
                      self.run_test(*PYTHON, asks % "< 10**6"))
        self.assertRegex(self.run_test(*PYTHON, asks % "> 0", code=1),
                         "made-up answers for: .*the use of memory")
        self.assertNotIn("made up", self.run_test("bash", "-c", "sleep 1 & wait"))

    def test_a_known_subtest_hides_no_message_of_its_parent(self):
        self.write("a.sh", """
            begin=$(date +%s%N); sleep 0.01
            printf '=== RUN   TestSave\\n=== RUN   TestSave/old\\n    a_test.go:5: never worked\\n'
            printf '=== NAME  TestSave\\n    a_test.go:7: only a log line\\n'
            [ $(($(date +%s%N) - begin)) -lt 20000000 ] || printf '    a_test.go:9: it is late\\n'
            printf -- '--- FAIL: TestSave (0.00s)\\n    --- FAIL: TestSave/old (0.00s)\\n'
            echo FAIL; exit 1
        """)
        self.write("cluster.txtpb", """nodes { count: 1 name: "suite" run: "sh {here}/a.sh" }
            test: "suite" known: "test: TestSave/old fails" """)
        self.assertIn("TestSave/old", self.outcome())
        slow = "fault { kind: BUSY trigger { at_ms: 0 } target { node: 1 } count: 1 by_us: 9000 }"
        self.assertEqual(self.outcome(slow, duration_ms=60000), "undecided")
        self.assertIn("it is late", str(self.result))

    def test_what_it_discards_stays_out_of_its_verdict(self):
        self.write("a.sh", "echo error: bad token $TOKEN >/dev/null; exit 1")
        said = self.run_test("sh", "a.sh", flags=("--env", "TOKEN"), code=1,
                             env=os.environ | {"TOKEN": "hunter"})
        self.assertNotIn("hunter", said)

    def test_a_range_in_the_log_of_go_is_no_plan(self):
        self.run_test("sh", "-c", "echo 1..5; echo PASS")
        self.assertIn("planned 5 tests", self.run_test("sh", "-c", "echo 1..5", code=1))
