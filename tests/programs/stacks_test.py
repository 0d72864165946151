"""Tests the stacks in stories and fingerprints, and --cores."""

import re
import shlex
import subprocess

from compiled import CompiledTest
from simulated import example, testing

CRASHES = r"""
char *heap;
void on_signal(int number) { sigset(number, SIG_DFL); raise(number); }
void first(int *pointer) { *pointer = 1; }
void second(int *pointer) { *pointer = 2; }
int deep(int depth) { return deep(depth + 1) + 1; }
int main(int count, char **words) {
  strcpy(heap = (char *)malloc(1 << 30) + (1 << 29), "in the heap");
  fputs("is up\n", stderr);
  sleep(1);
  switch (words[1][0]) {
    case 'h': signal(SIGSEGV, on_signal);
    case '1': first(NULL);
    case 'f': if (fork()) pause();
    case 'e': signal(SIGSEGV, _exit); first(NULL);
    case 'w': if (fork()) pause();
    case '2': second(NULL);
    case 'd': deep(0);
    case 'n': ((void (*)(void))NULL)();
    case 'l': fputs("fatal error: no room\n", stderr);
    case 'a': abort();
    case 's': for (;;) {}
  }
  return 3;
}
"""
DEADLOCK = """
pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
void *stuck(void *none) { pthread_mutex_lock(&mutex); }
int main(void) {
  pthread_t thread;
  if (%s) fputs("is up\\n", stderr);
  pthread_mutex_lock(&mutex);
  for (int i = 0; i < 3; ++i) pthread_create(&thread, NULL, stuck, NULL);
  pthread_join(thread, NULL);
}
"""
GO_DEADLOCK = """package main
import ("sync"; "time")
var mutex sync.Mutex
func stuck() { mutex.Lock() }
func main() { stuck(); for i := 0; i < 2; i++ { go stuck() }; time.Sleep(time.Hour) }
"""
GO_PANICS = """package main
import "os"
var pointer *int
func first() { *pointer = 1 }
func main() { if os.Args[1] == "1" { first() }; panic("no room") }
"""


class StackTest(CompiledTest):
    def explain(self, *more):
        return self.sim("explain", "story.txtpb", *more, codes=range(1, 6))

    def crash(self, how, run="{here}/server %s"):
        self.alone(run % how)
        return self.outcome('cluster: "cluster.txtpb"', duration_ms=4000)

    def open_core(self, text, *commands):
        command = shlex.split(re.search(r"^  (gdb .*)", text, re.M)[1])
        return subprocess.run([*command, "-nx", "-batch", *(f"-ex={one}" for one in commands)],
                              cwd=self.folder, capture_output=True, text=True, check=True).stdout

    def test_the_top_frames_tell_crashes_apart(self):
        self.compile(CRASHES)
        for how, ending in [("1", "11: in first < main"), ("2", "11: in second < main"),
                            ("h", "11: in first < main"), ("w", "11: in second < main"),
                            ("d", "11: in deep"), ("n", "11: in main"), ("a", "6: in main"),
                            ("e", "11: in first < main"),
                            ("f", "a process crashes: .*11: in first < main"),
                            ("l", "no room: in main"), ("x", "exits with the code 3")]:
            self.assertRegex(self.crash(how), ending + r": on \w+$")
        self.compile(CRASHES, "-s")
        self.assertNotEqual(self.crash("1"), self.crash("2"))

    def test_the_story_and_the_report_have_functions_and_lines(self):
        self.compile(CRASHES)
        self.crash("h", "sh -c 'cp {here}/server /tmp/copy; /tmp/copy %s; exit 1'")
        frames = (f"    first (server.c:{self.line_of('*pointer = 1')})\n"
                  f"    main (server.c:{self.line_of('first(NULL)')})\n")
        self.assertIn("a signal has interrupted:\n" + frames, self.explain())
        self.sim("report", "story.txtpb", "--out", "page.html")
        self.assertIn(frames, (self.folder / "page.html").read_text())

    def test_an_endless_loop_has_a_stack(self):
        self.compile(CRASHES)
        self.assertEqual(self.crash("s"), "unsupported")
        self.assertIn(f"main (server.c:{self.line_of('for (;;)')})", self.explain())

    def test_equal_stacks_of_a_set_up_that_waits_are_joined(self):
        self.compile(DEADLOCK % "0")
        self.alone(count=2)
        for text in self.explain(), self.sweep("1..1", code=2):
            self.assertIn("n1, n2: thread 101 (server) and 5 more, waiting in futex:", text)
            self.assertEqual(text.count("stuck (server.c:"), 1)

    def test_only_the_node_that_hangs_is_shown(self):
        self.compile(DEADLOCK % 'fopen("started", "wx")')
        self.alone(count=2)
        self.story('cluster: "cluster.txtpb" fault { kind: KILL trigger { at_ms: 50 } '
                   "target { node: 2 } duration_ms: 10 }")
        text = self.explain()
        self.assertRegex(text, r"\nn2: thread \d+ \(server\) and 2 more")
        self.assertNotRegex(text, r"\nn1[,:] ")

    def test_stripped_go_has_names_for_threads_and_goroutines(self):
        self.compile_go(GO_DEADLOCK)
        self.alone()
        text = self.sim("run", "--scenario", "story.txtpb", codes=(2,))
        self.assertRegex(text, r"goroutine \d+ and 1 more, .*\n(    .*\n)+"
                               r"    main.stuck \(server.go:4\)")
        self.assertIn("runtime.sysmon (proc.go:", text)
        self.assertIn(self.results("run", "--scenario", "story.txtpb", codes=(2,))[-1]["digest"],
                      text)

    def test_the_runtime_errors_of_go_are_told_apart(self):
        self.compile_go(GO_PANICS)
        self.assertRegex(self.crash("1"), "nil pointer dereference: in main.first < main.main: on")
        self.assertRegex(self.crash("2"), "panic no room: in main.main: on")
        self.assertIn("as it panics:\n    main.main (server.go:5)", self.explain())

    @testing.needs("gdb")
    def test_the_core_of_a_crash_or_an_exit_is_small_and_changes_nothing(self):
        self.compile(CRASHES)
        for how, shown in ("1", "first (pointer=0x0)"), ("x", "exit"):
            self.crash(how)
            text = self.sim("run", "--scenario", "story.txtpb", "--cores", how + " dir", codes=(1,))
            self.assertIn(self.result["digest"], text)
            core, = (self.folder / f"{how} dir").iterdir()
            self.assertLess(core.stat().st_size, 1_000_000)
            opened = self.open_core(text, "bt", "p heap", "p/d heap[1 << 20]")
            self.assertIn(shown, opened)
            self.assertIn('"in the heap"\n$2 = 0', opened)
        self.assertIn("not empty", self.explain("--cores", "x dir"))
        self.assertIn("needs the programs", self.sim("run", "--cores", "new", codes=(2,)))

    @testing.needs("gdb")
    def test_the_core_of_a_wrong_answer_is_from_its_moment(self):
        text = self.sim("explain", example("redis/unsynced-restart"), "--cores", "cores",
                        codes=(1,))
        moment = re.search(r"core file of redis\S+ on n1 at (\S+) ms", text)[1]
        self.assertRegex(text, rf"{moment} ms  client \d .* -> ")
        self.assertIn("aeMain", self.open_core(text, "thread apply all bt"))
