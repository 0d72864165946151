"""A server's thread that dies of an exception or a panic is a crash, with the same excuses."""

import re

from compiled import CompiledTest
from toys import fault

SERVER = """
import _thread, os, threading, time, traceback
def compact():
    time.sleep(0.2)
    %s
%s
print("is up")
time.sleep(999)
"""
PRINTS = """
void* work(void* goes_on) { usleep(100000); fputs("%s", stderr); usleep(250000);
  if (goes_on) pause(); }
int main(int count) {
  pthread_t thread;
  pthread_create(&thread, 0, work, (void*)(long)(count > 1));
  puts("is up"); fflush(stdout); pause();
}
"""


class DeadThreads(CompiledTest):
    def thread(self, body, start="threading.Thread(target=compact).start()"):
        self.write("server.py", SERVER % (body, start))
        self.alone("/usr/bin/python3 -S {here}/server.py")

    def test_python(self):
        self.thread("[][0]")
        self.assertRegex(self.outcome(), "a process crashes: IndexError.*: in compact")
        self.assertIn("loses a thread", self.result["violation"]["message"])
        self.thread("[][0]", "_thread.start_new_thread(compact, ())")
        self.assertIn("a process crashes: IndexError", self.outcome())

    def test_the_end_of_the_run_hides_no_death(self):
        self.thread("pass")
        text = self.sim("run", "--scenario", "story.txtpb")
        end_ms = int(re.search(r"in ([\d,]+) simulated ms", text)[1].replace(",", ""))
        self.thread(f"time.sleep({end_ms - 250} / 1000); [][0]")
        self.assertIn("IndexError", self.outcome(duration_ms=2000))

    def test_a_logged_exception_is_none(self):
        self.thread("exec('try: [][0]\\nexcept IndexError: traceback.print_exc()')")
        self.assertEqual(self.outcome(), "ok")

    def test_a_full_disk_excuses_an_abort_but_no_defect(self):
        full = fault("DISK_FULL", 1, more="duration_ms: 400")
        write = "os.write(os.open('f', os.O_CREAT | os.O_WRONLY), bytes(10**6))"
        self.thread(write)
        self.assertEqual(self.outcome(full), "ok")
        self.assertIn("loses a thread", str(self.result["remarks"]))
        self.thread(f'exec("try: {write}\\nexcept OSError: [][0]")')
        self.assertIn("IndexError", self.outcome(full))

    def test_a_panic_of_rust_counts_unless_it_is_caught(self):
        self.compile(PRINTS % r"thread 'w' panicked at src/a.rs:7:9:\nno leader\n")
        self.alone()
        self.assertRegex(self.outcome(), "a process crashes: .*no leader")
        self.alone("{here}/server catches")
        self.assertEqual(self.outcome(), "ok")

    def test_the_main_thread_of_java_dies_although_its_task_stays(self):
        self.compile(PRINTS % (r'Exception in thread \"main\" java.lang.Error: closed'
                               r"\n\tat shop.Store.open(Store.java:9)\n"))
        self.alone("{here}/server stays")
        self.assertRegex(self.outcome(), "a process crashes: .*Error.*Store.open")
