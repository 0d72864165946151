"""Drives `tallysim debug` with gdb -batch."""

import os
import re
import shutil
import subprocess

from compiled import CompiledTest
from simulated import TOP, example, testing

SERVER = r"""
int value = 7, *pointer = &value, ends[2];
char large[100000], input[8];
void forget(int round) {
  if (round == 5) pointer = NULL;
  memset(large, round, sizeof large);
}
void *tidy(void *none) {
  for (int round = 0;; ++round) {
    usleep(1000);
    forget(round);
  }
}
int main(int count, char **words) {
  pthread_t thread;
  fputs("is up\n", stderr);
  pthread_create(&thread, NULL, tidy, NULL);
  pipe(ends);
  write(ends[1], "hello", 5);
  read(ends[0], input, 5);
  sleep(words[1][0] == '2' ? 1 : 100);
  return *pointer;
}
"""


@testing.needs("gdb")
class GdbTest(CompiledTest):
    def setUp(self):
        super().setUp()
        self.compile(SERVER)
        self.alone("sh -c '{here}/server {id}; exit 1'", count=2)

    def debug(self, *commands, run="story.txtpb", **how):
        """Also checks that the run then ends as it does without gdb."""
        digest = self.results("run", "--scenario", run, codes=(0, 1))[-1]["digest"]
        text = self.gdb(run, *commands, "delete", "continue", "continue", **how)
        self.assertEqual(re.findall(r"digest (\w+)", text)[:2], [digest] * 2, text)
        return text

    def test_from_a_crash_back_to_the_write_that_has_caused_it(self):
        text = self.debug("watch pointer", "reverse-continue", "print *pointer", "continue",
                          "print pointer")
        self.assertRegex(text, r"(?s)debugging server, process \d+ of n2.*SIGSEGV.*return \*pointer"
                               rf".*forget \(round=5\) at server.c:{self.line_of('= NULL')}\n"
                               r".*\$1 = 7\n.*\$2 = \(int \*\) 0x0")

    def test_breakpoints_and_steps_in_both_directions(self):
        text = self.debug("break forget if round == 3", "reverse-continue", "delete", "next",
                          "next", "p/d large[0]", "reverse-next", "p/d large[0]", "reverse-finish",
                          "reverse-next 3", "next 6", "p round", "reverse-continue", "p value",
                          flags=("--at", 150))
        self.assertRegex(text, r"(?s)\$1 = 3\n.*\$2 = 2\n.*\$3 = 4\n"
                               r".*(No more reverse|end of recorded history).*ld-linux")

    def test_watches_see_string_instructions_and_system_calls(self):
        text = self.debug("set $old = large[5000]", "watch large[5000]", "reverse-continue",
                          "reverse-continue", "p/d (char)($old - large[5000])", "delete",
                          "watch input[1]", "reverse-continue", "bt")
        self.assertIn("$1 = 2\n", text)
        self.assertIn(f"at server.c:{self.line_of('read(ends')}\n", text)

    def test_whatever_would_change_the_run_is_refused(self):
        text = self.debug("set var pointer = &value", "set $rax = 1", "call forget(1)", "jump tidy",
                          "signal SIGTERM", "break *(forget + 2)", "continue")
        self.assertEqual(text.count("would change the run, so it is refused"), 5, text)
        self.assertIn("Cannot call functions", text)

    def test_another_node_at_another_time(self):
        text = self.debug("monitor time", "info threads", flags=("--node", "n1", "--at", 500))
        self.assertRegex(text, r"of n1, at (49\d|500)\.\d+ ms")
        self.assertRegex(text, r"(?m)^(49\d|500)\.\d+ ms$")
        self.assertIn("(waiting in clock_nanosleep)", text)

    def test_a_worker_and_the_handler_of_a_signal(self):
        self.compile(r"""void tick(int number) {}
            int main(void) {
              for (int i = 0; i < 500; ++i) getppid();
              fputs("is up\n", stderr);
              if (fork()) wait(NULL);
              for (signal(SIGUSR1, tick);; raise(SIGUSR1)) usleep(50000);
            }""")
        self.alone()
        self.assertRegex(self.debug("break tick", "continue", "finish", flags=("--at", 200.5)),
                         "(?s)process 101 of n1.*tick .*<signal handler called>")

    def test_a_backtrace_of_redis(self):
        text = self.debug("break getGenericCommand", "reverse-continue", "bt", "finish",
                          run=example("redis/unsynced-restart"))
        self.assertRegex(text, r"(?s)#0 .*getGenericCommand.*processCommand.*aeMain")

    def test_the_manual_shows_real_output(self):
        shutil.copytree(TOP / "examples/race", self.folder, dirs_exist_ok=True)
        lines = re.findall(r"(?m)^    (.+)", (TOP / "docs/guides/debugging.md").read_text())
        build, sweep, shrink, explain, debug = (
            line.split()[1:] for line in lines if line.startswith("$ "))
        subprocess.run(build, cwd=self.folder, check=True)
        (self.folder / "story.txtpb").unlink()  # that of setUp(), which shrink would not replace
        text = self.sim(*sweep[1:], codes=(1,))
        shrink[2] = max(self.folder.glob("found/*.capsule"))
        text += self.sim(*shrink[1:]) + self.sim(*explain[1:], codes=(1,))
        text += self.gdb(debug[2], *(line[6:] for line in lines if line.startswith("(gdb) ")))
        # These depend on the compiler and on libc.
        vary = re.compile(r"0x\w+( in)?|client .*|ms in \w+ \S+|times?|(?<![:\d])[\d.]+|\s")
        for line in lines:
            if not line.startswith(("$ ", "(gdb) ")):
                self.assertIn(vary.sub("", line), vary.sub("", text))

    def test_the_socket_is_private_and_is_removed(self):
        text = self.sim("debug", "story.txtpb", "--", "-nx", "-batch", "-ex",
                        "shell stat -c %A tallysim-* tallysim-*/gdb",
                        env={**os.environ, "TMPDIR": str(self.folder)})
        self.assertIn("drwx------\ns", text)
        self.assertEqual(list(self.folder.glob("tallysim-*")), [])

    def test_errors(self):
        self.assertIn("apt install gdb", self.sim("debug", "story.txtpb", codes=(3,),
                                                  env={"PATH": str(self.folder)}))
        self.alone("{here}/server 1")
        for flags, error in [([], "it has no failure"), (["--node", 2], "only 1 node"),
                             (["--at", 99999], "--at is later"),
                             (["--at", "nan"], "give milliseconds")]:
            self.assertIn(error, self.sim("debug", "story.txtpb", *flags, codes=(2,)))
        self.assertIn("gdb --args", self.sim("debug", "figure-8", codes=(2,)))
