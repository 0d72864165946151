"""Tests `-- COMMAND`, the field `test`, and the faults that they bring."""

import os
import re
import shlex

from compiled import CompiledTest
from simulated import BIN, testing

# Each argument names a test. The output is that of googletest.
SUITE = r"""
#include <poll.h>
#include <sys/syscall.h>
static volatile int is_done;
static void *work(void *unused) {
  for (int i = 0; i < 8; ++i) getppid();
  is_done = 1;
}
static int wait_for_work(int is_careful) {
  for (int round = 0; round < 20; ++round) {
    pthread_t thread;
    is_done = 0;
    pthread_create(&thread, 0, work, 0);
    if (is_careful) pthread_join(thread, 0); else usleep(5000);
    int was_done = is_done;
    if (!is_careful) pthread_join(thread, 0);
    if (!was_done) return 0;
  }
  return 1;
}
static int talk(int patience_ms) {
  struct sockaddr_in address = {AF_INET, htons(7000 + patience_ms), htonl(INADDR_LOOPBACK)};
  int listener = socket(AF_INET, SOCK_STREAM, 0), out = socket(AF_INET, SOCK_STREAM, 0);
  bind(listener, (void *)&address, sizeof address), listen(listener, 1);
  connect(out, (void *)&address, sizeof address);
  struct pollfd in = {accept(listener, 0, 0), POLLIN};
  for (char sent = 0, got; sent < 50; ++sent) {
    write(out, &sent, 1);
    if (poll(&in, 1, patience_ms) != 1 || read(in.fd, &got, 1) != 1 || got != sent) return 0;
  }
  return 1;
}
static int passes(const char *name) {
  if (strstr(name, "Flaky")) return wait_for_work(0);
  if (strstr(name, "Careful")) return wait_for_work(1);
  if (strstr(name, "Hasty")) return talk(0);
  if (strstr(name, "Patient")) return talk(-1);
  if (strstr(name, "Stuck")) return wait_for_work(0) || pause();
  if (strstr(name, "Crash")) return *(volatile int *)8;
  if (strstr(name, "Queue")) return syscall(SYS_mq_open, "q", 0102, 0600, 0) >= 0;
  return 0;
}
int main(int count, char **names) {
  int code = 0;
  setlinebuf(stdout);
  while (*++names) {
    printf("[ RUN      ] My.%s\n", *names);
    int is_ok = passes(*names);
    printf("%s My.%s (1 ms)\n", is_ok ? "[       OK ]" : "[  FAILED  ]", *names);
    code |= !is_ok;
  }
  return code;
}
"""
CALM = ("run", "--scenario", "no-faults")


class OwnTest(CompiledTest):
    def sweep(self, tests, *flags, codes=(1,)):
        self.compile(SUITE)
        return self.sim("sweep", "--seeds", "1..40", *flags, "--", "./server", *tests.split(),
                        codes=codes)

    def shell(self, script, *flags, **how):
        return self.sim(*CALM, *flags, "--", "sh", "-c", script, **how)

    def follow(self, label, output, **how):
        """Runs the last command that the output offers behind this label."""
        command = re.findall(rf"{label}:? +tallysim (.*)", output)[-1]
        return self.sim(*shlex.split(command), **how)


class Failures(OwnTest):
    @testing.needs("gdb")
    def test_a_flaky_test_shrinks_to_the_line_at_which_a_thread_stands(self):
        output = self.sweep("Flaky", "--out", "found", "--shrink", "100s")
        self.assertRegex(output, r"failed: \d+ seeds \(.*\): My.Flaky")
        self.assertNotIn("cluster file", output)
        story, = (self.folder / "found").glob("story-*.txtpb")
        self.assertEqual(story.read_text().count("kind: "), 1)
        self.assertRegex(self.follow("details", output, codes=(1,)), r"stands still for [\d.]+ ms")
        self.assertIn("#0 ", self.gdb(story, "bt"))
        capsule = min((self.folder / "found").glob("*.capsule"))
        self.assertIn("every event matches", self.sim("replay", capsule, codes=(1,)))
        self.assertIn("Only a new sweep",
                      self.sim("replay", capsule, "--", "./server", "Careful", codes=(4,)))

        self.write("one.txtpb", 'command { argument: ["./server", "Flaky"] } fault { kind: BUSY '
                   'trigger { at_ms: 0 } target { node: 1 } place: 103 call: "getppid" ordinal: 2 '
                   'by_us: 5500 }')
        self.assertIn("thread 103 (server) stands still for 5.5 ms after getppid() in work "
                      f"(server.c:{self.line_of('getppid')})",
                      self.sim("explain", "one.txtpb", codes=(1,)))

    def test_careful_tests_pass_under_all_faults(self):
        self.compile(SUITE)
        summary = self.results("sweep", "--", "./server", "Careful", "Patient")[-1]
        self.assertEqual(summary["ok"], 100)
        self.assertGreater(summary["seen"]["fault_busy"], 5)
        self.assertGreater(summary["seen"]["fault_delay_threads"], 50)
        self.assertGreater(summary["seen"]["fault_slow_loopback"], 15)

    def test_loopback_traffic_is_late(self):
        output = self.sweep("Hasty", "--out", "found", "--shrink", "100s")
        self.assertIn("ok without faults", output)
        self.assertIn("delay the loopback traffic", output)
        self.assertRegex(output, r"NETWORK  the test fails in \d+ of 40 runs with loopback traffic")

    def test_each_test_is_counted_and_a_broken_one_hides_none(self):
        tests = "Broken Flaky FlakyToo"
        whole = self.sweep(tests, "--out", "all", "--shrink", "100s", "--junit", "all.xml")
        self.assertRegex(whole, r"broken: in every seed, and without faults: My.Broken")
        rows = re.findall(r"failed: \d+ seeds.*", whole)
        self.assertEqual(len(rows), 2)
        for name in "Flaky", "FlakyToo":
            self.assertIn(f"of My.{name} fails (test), shrunk", whole)
            self.assertIn(f'name="test: My.{name}"', (self.folder / "all.xml").read_text())
        for shard in "1/2", "2/2":
            self.sweep(tests, "--shard", shard, "--out", "parts")
        merged = self.sim("merge", "parts", codes=(1,))
        self.assertEqual(re.findall(r"failed: \d+ seeds.*", merged), rows)
        self.assertIn("in every seed", merged)
        self.assertIn("My.Flaky", self.sweep(tests, "--stop-at-first"))

    @testing.needs("gdb")
    def test_the_offered_commands_work(self):
        output = self.sweep("Flaky", "--stop-at-first", "--env", "A=b c")
        seed = re.search(r"explain (\d+)", output)[1]
        self.assertIn("My.Flaky fails", self.follow("details", output, codes=(1,)))
        command = ("--", "./server", "Flaky")
        run = self.sim("run", seed, "--env", "A=b c", *command, codes=(1,))
        self.follow("replay", run, codes=(1,))
        self.assertIn("as expected", self.follow("replay", self.follow("next", run)))
        self.assertIn("#0 ", self.sim("debug", seed, "--", "-nx", "-batch", "-ex", "bt", *command))
        self.sim("diverge", BIN / "tallysim", BIN / "tallysim", "--seed", seed, *command)

    def test_a_hang_shows_its_stack(self):
        output = self.sweep("Stuck", "--stop-at-first")
        self.assertIn("My.Stuck does not end", output)
        self.assertIn(f"passes (server.c:{self.line_of('pause()')})",
                      self.follow("details", output, codes=(1,)))
        self.assertIn("the test does not end", self.shell("sleep 9999", codes=(1,)))

    def test_a_hang_beside_a_failure_shows_the_lines_of_python(self):
        self.write("a.py", "import threading\nprint('--- FAIL: TestA (0s)', flush=True)\n"
                           "def wait(): threading.Event().wait()\nwait()")
        output = self.sim(*CALM, "--", "/usr/bin/python3", "-S", "a.py", codes=(1,))
        for text in "TestA fails", "also: the test does not end", "wait (a.py:3)":
            self.assertIn(text, output)

    def test_a_delay_shows_its_line_of_python(self):
        self.write("sub/a.py", "import os\ndef ask(): os.getppid()\nask()\nos.abort()")
        self.write("sub/one.txtpb", 'command { argument: ["/usr/bin/python3", "-S", "a.py"] } '
                   'fault { kind: BUSY trigger { at_ms: 0 } target { node: 1 } place: 100 '
                   'call: "getppid" by_us: 1000 }')
        output = self.sim("explain", "sub/one.txtpb", codes=(1,))
        self.assertIn("after getppid() in ask (a.py:2)", output)
        self.assertIn("this runs the test in", output)

    def test_a_crash_is_named_and_says_that_tests_are_left(self):
        output = self.sweep("Broken Crash Careful")
        self.assertIn("without faults: My.Crash", output)
        self.assertIn("later tests have not run", output)
        self.assertIn("error: no luck", self.shell("echo error: no luck; exit 3", codes=(1,)))

    def test_the_exit_code_0_is_not_enough(self):
        self.assertIn("sums", self.shell("echo 1..1; echo not ok 1 - sums", codes=(1,)))
        self.assertIn("TAP plan", self.shell("echo 1..2", codes=(1,)))
        self.assertNotIn("remark", self.shell("echo 1..1; echo ok 1"))
        self.assertIn("My.Exits exits with the code 0",
                      self.shell("echo '[ RUN      ] My.Exits'", codes=(1,)))
        self.assertIn("runs no test", self.shell("echo 1..0", codes=(4,)))

    def test_a_lack_is_no_failure_and_hides_none(self):
        self.assertIn("mq_open", self.sweep("Queue", codes=(5,)))
        output = self.sweep("Queue Flaky")
        self.assertRegex(output, r"failed: \d+ seeds \(.*\): My.Flaky")
        self.assertNotRegex(output, r"(failed|broken): .*My.Queue")


class Surroundings(OwnTest):
    def test_the_real_files_stay_and_results_are_hidden(self):
        self.write("old", "old")
        (self.folder / "empty").mkdir()
        script = ('test "$(echo $(ls -A))" = "empty old" && echo new >>old && mv old empty && '
                  'test "$(cat empty/old)" = oldnew')
        for _ in range(2):
            self.sim("sweep", "--seeds", "1..8", "--out", "out/a", "--junit", "r.xml",
                     "--", "sh", "-c", script)
        self.assertEqual((self.folder / "old").read_text(), "old")
        self.assertEqual(list((self.folder / "empty").iterdir()), [])

    def test_it_has_the_path_of_the_shell_and_only_the_given_variables(self):
        self.write("env/bin/ls", '#!/bin/sh\ntest "$A,$B,$C,$(nproc)" = a,b,,4').chmod(0o755)
        path = f"{self.folder}/env/bin:{os.environ['PATH']}"
        how = {"env": {**os.environ, "PATH": path, "A": "a", "C": "secret"}}
        self.sim(*CALM, "--env", "A", "--env", "B=b", "--", "ls", **how)
        self.sim(*CALM, "--", "ls", codes=(1,), **how)

    def test_only_the_name_of_an_inherited_variable_is_saved(self):
        self.write("test.sh", 'test "$T" = other && sleep 1; exit 1')
        said = self.sim("sweep", "--seeds", "1..1", "--out", "found", "--shrink", "3s",
                        "--env", "T", "--", "sh", "test.sh", codes=(1,),
                        env=os.environ | {"T": "hunter2"})
        saved = [path.read_text() for path in self.folder.glob("found/*.*")]
        self.assertNotIn("hunter2", said + "".join(saved))
        replay = "replay", "found/seed-1.capsule"
        self.assertIn("every event matches",
                      self.sim(*replay, codes=(1,), env=os.environ | {"T": "hunter2"}))
        self.assertIn("lacks the values of T",
                      self.sim(*replay, codes=(1, 4), env=os.environ | {"T": "other"}))
        self.assertIn("--env T: this variable is not set", self.sim(*replay, codes=(2,)))

    def test_it_has_no_input_and_ends_with_its_first_process(self):
        self.shell("cat; sleep 9999 &")

    def test_mistakes_get_advice(self):
        self.write("mine", "#!/bin/sh").chmod(0o755)
        self.write("plain", "")
        for words, advice in (("-- go test ./...", "go test -c"), ("-- cargo test", "--no-run"),
                              ("-- mine", "write ./mine"), ("-- ./plain", "not executable"),
                              ("-- ./gone", "does not exist"), ("-- A=b ./mine", "--env"),
                              ("--", "give a command"), ("--env A=b", "needs a command"),
                              ("--env UNSET_HERE -- ./mine", "not set"),
                              ("./mine", "put -- before"), ("--cluster a -- ./mine", "either")):
            self.assertIn(advice, self.sim("sweep", *words.split(), codes=(2,)))
        for fields, advice in (("kind: BUSY count: 8", "by_us"), ("kind: BUSY by_us: 5", "count"),
                               ('kind: BUSY by_us: 5 call: "nap"', "system call"),
                               ("kind: KILL", "aims at the test")):
            self.write("a.txtpb", "fault { trigger { at_ms: 0 } target { node: 1 } %s }" % fields)
            self.assertIn(advice, self.sim("run", "a.txtpb", "--", "./mine", codes=(2,)))


class AmongServers(OwnTest):
    def cluster(self, script, more=""):
        self.write("test.sh", script)
        return self.write("cluster.txtpb", """
            nodes { count: 1 name: "suite" run: "sh {here}/test.sh {ips}" }
            nodes { count: 1 run: "redis-server --protected-mode no" ready_when: "Ready to accept" }
            test: "suite" """ + more)

    @testing.needs("redis-server", "redis-cli")
    def test_only_the_servers_are_killed(self):
        script = """
            test ! -e /data/started && touch /data/started || exit 1
            ask() { until redis-cli -e -h $HOST "$@" 2>/dev/null; do sleep 0.2; done; }
            HOST=$1; ask set a 1; sleep 2; test "$(ask %s)" = 1 || echo '--- FAIL: TestKept (2s)'
            """
        kills = "survives: [KILL, CRASH_ALL, PARTITION, BUSY]"
        self.assertEqual(self.check_sharing(self.cluster(script % "echo 1", kills),
                                            range(1, 9))["ok"], 8)
        failing = script.replace("echo '", "! echo '") % "get a"
        sweep = ("sweep", "--seeds", "1..8", "--cluster")
        self.assertIn('known: "test: TestKept fails"',
                      self.sim(*sweep, self.cluster(failing, kills), codes=(1,)))
        self.sim(*sweep, self.cluster(failing, kills + ' known: "test: TestKep"'), codes=(1,))
        self.sim(*sweep, self.cluster(failing, kills + ' known: "test: TestKept"'), codes=(0, 4))

    @testing.needs("redis-server", "redis-cli")
    def test_a_test_that_ends_before_its_fault_is_vacuous(self):
        self.write("late.txtpb", "params { duration_ms: 9000 } "
                   "fault { kind: KILL trigger { at_ms: 8000 } target { node: 2 } }")
        self.assertIn("none of the planned faults", self.sim(
            "run", "late.txtpb", "--cluster", self.cluster("redis-cli -h $1 ping"), codes=(4,)))

    def test_mistakes_in_the_file(self):
        for node, rest, advice in (("", 'test: "gone"', "choose among n1"),
                                   ('probe: "true"', 'test: "n1"', "is for servers"),
                                   ("", 'test: "n1" model: "kv"', "no server"),
                                   ("", 'test: "n1" survives: KILL', "meets only")):
            cluster = self.write("bad.txtpb", f'nodes {{ count: 1 run: "true" {node} }} {rest}')
            self.assertIn(advice, self.sim("run", "--cluster", cluster, codes=(2,)))
        self.assertIn("--cluster bad.txtpb", self.sim("run", "bad.txtpb", codes=(2,)))
