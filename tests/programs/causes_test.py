"""Tests that sweeps find why a test is flaky, and that stories name only confirmed causes."""

import json
import re

from compiled import CompiledTest

PROGRAM = r"""
#include <semaphore.h>
#include <time.h>
#include <sys/random.h>
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER, other = PTHREAD_MUTEX_INITIALIZER;
static sem_t told;
static volatile long value, setting;
static long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}
static void *bystander(void *unused) {
  for (int i = 0; i < 30; ++i)
    usleep(10), pthread_mutex_lock(&other), pthread_mutex_unlock(&other);
  for (;;) pause();
}
static pthread_t start(void *(*run)(void *)) {
  pthread_t thread;
  pthread_create(&thread, 0, run, 0);
  return thread;
}
%s
int main(void) {
  start(bystander);
  for (int i = 0; i < 100; ++i) access("/", R_OK);
  if (passes()) return 0;
  puts("error: wrong");
  return 1;
}
"""
ORDER = """
static void *close_it(void *unused) {
  usleep(1000);
  FIRST;
  SECOND;
}
static int passes(void) {
  start(close_it);
  sem_wait(&told);
  return value;
}"""
RACY_ORDER = ORDER.replace("FIRST", "sem_post(&told)").replace("SECOND", "value = 1")
RIGHT_ORDER = ORDER.replace("FIRST", "value = 1").replace("SECOND", "sem_post(&told)")
LATE_LOCK = """
static void *set_up(void *unused) {
""" + "pthread_mutex_lock(&other); ++setting; pthread_mutex_unlock(&other);\n" * 60 + """}
static void *add(void *unused) {
  pthread_mutex_lock(&mutex); long seen = value; pthread_mutex_unlock(&mutex);
  pthread_mutex_lock(&mutex); value = seen + 1; pthread_mutex_unlock(&mutex);
}
static int passes(void) {
  pthread_join(start(set_up), 0);
  pthread_t a = start(add), b = start(add);
  pthread_join(a, 0), pthread_join(b, 0);
  return value == 2;
}"""
SLEEP = """
static void *work(void *unused) { getppid(); value = 1; }
static int passes(void) {
  start(work);
  usleep(400000);
  return value;
}"""
SECOND = "static int passes(void) { time_t t = time(0); usleep(3000); return time(0) == t; }"
RANDOM = "static int passes(void) { char b; getrandom(&b, 1, 0); return b % 8; }"
# Any delay changes the outcome, and none is to blame.
CHAOS = """
static int passes(void) {
  long begin = now_ns();
  for (int i = 0; i < 20; ++i) getppid();
  long ns = now_ns() - begin;
  return ns < 500000 || ns * 0x9e3779b97f4a7c15ul >> 61 != 0;
}"""
# Only the second thread that gets to the lock matters, and it needs a delay there.
SHARED_SITE = """
static void lock(void) { pthread_mutex_lock(&mutex); pthread_mutex_unlock(&mutex); }
static void *neighbour(void *unused) { getuid(); lock(); }
static void *work(void *unused) { usleep(100); lock(); value = 1; }
static int passes(void) {
  start(neighbour), start(work);
  usleep(5000);
  return value;
}"""
# The test fails only if both threads are late.
TWO_DELAYS = """
static void *first(void *unused) { getppid(); getuid(); value = 1; }
static void *second(void *unused) { getppid(); getgid(); setting = 1; }
static int passes(void) {
  start(first), start(second);
  usleep(2000);
  return value || setting;
}"""
# A delay changes which thread gets which random number, and is no more to blame than no delay.
DICE = """
static unsigned char dice[2];
static void *take(void *unused) { usleep(100); getppid(); setting = dice[value++]; }
static int passes(void) {
  getrandom(dice, 2, 0);
  pthread_t taker = start(take);
  usleep(1000);
  int own = dice[value++];
  pthread_join(taker, 0);
  return own % 4;
}"""
SPIN = """
static void *wait_for_it(void *unused) { while (!value) __atomic_add_fetch(&setting, 1, 5); }
static int passes(void) {
  pthread_t waiter = start(wait_for_it);
  usleep(100000);
  value = 1;
  return pthread_join(waiter, 0) == 0;
}"""


class CauseTest(CompiledTest):
    def told(self, body, codes=(1,), seeds="1..100"):
        self.compile(PROGRAM % body)
        return self.sim("sweep", "--seeds", seeds, "--out", "found", "--shrink", "5m", "--",
                        "./server", codes=codes)

    def place(self, function, code):
        return rf"{function} \(server.c:{self.line_of(code)}\)"

    def test_a_story_has_both_sides_and_no_bystander(self):
        output = self.told(RACY_ORDER)
        self.assertIn("(1 distinct failure)", output)
        self.assertRegex(output, r"RACE  the test fails in 40 of 40 runs with this delay, and in "
                                 r"1?\d of 40 without it\n.* waits here for 0\.\d+ ms +"
                         + self.place("close_it", "value = 1")
                         + r"\n  meanwhile, thread 100 .* gets here +"
                         + self.place("passes", "sem_wait(&told)"))
        for capsule in sorted((self.folder / "found").glob("*.capsule"))[:4]:
            self.sim("shrink", capsule, "--out", "story.txtpb")
            story = self.sim("explain", "story.txtpb", codes=(1,))
            self.assertRegex(story, r"(?s)40 of 40 runs.*stands still .* in close_it.*meanwhile")
            self.assertNotIn("bystander", story)
        seed = re.search(r"shrunk from seed (\d+)", output)[1]
        timeline, = (self.folder / "found").glob(f"timeline-{seed}-*.html")
        rows = json.JSONDecoder().raw_decode(timeline.read_text().split('"threads":')[1])[0]
        self.assertEqual([(row[1] > 0, row[3].split()[0]) for row in rows],
                         [(True, "close_it"), (False, "passes")])

    def test_a_correct_twin_passes_and_the_summary_says_what_was_tried(self):
        output = self.told(RIGHT_ORDER, codes=(0,))
        row = r"delays of up to [\d.]+ ms at \d+ of \d+ lock sites"
        self.assertEqual(re.findall(row, output), re.findall(row, self.sim("merge", "found")))
        self.assertRegex(output, row)

    def test_all_locks_of_a_short_test_are_tried(self):
        self.assertRegex(self.told(LATE_LOCK), r"waits here .* add \(.*\n.* gets here +add \(")
        places = self.results("sweep", "--", "./server", codes=(1,))[-1]["work"]["places"]
        own = [count for place, count in places.items() if place.startswith("server+")]
        # Just inside a lock, a delay is of little use.
        self.assertEqual(len(own) // 4, 60 + 2 + 1)
        self.assertGreater(sum(count > 0 for count in own), 0.8 * len(own))

    def test_a_stall_says_how_long_it_must_be(self):
        self.assertRegex(self.told(SLEEP), r"waits here for (399|400)\.?\d* ms +work .*\n.* here +"
                         + self.place("passes", "usleep(400000)"))

    def test_a_stall_before_the_exit_does_not_rename_a_failure(self):
        self.compile('int main(void) { write(1, "error: wrong\\n", 13); return 1; }')
        self.write("late.txtpb", 'fault { kind: BUSY trigger { at_ms: 0 } target { node: 1 } '
                                 'place: 100 call: "write" by_us: 500000 }')
        self.assertIn("FAILED  seed 1: error wrong (test)",
                      self.sim("run", "late.txtpb", "--", "./server", codes=(1,)))

    def test_the_clock_and_random_numbers_are_no_race(self):
        clock = (r"CLOCK  .* set to \d\d:\d\d:\d\d\.99\d UTC(,\s+\d+\s+days?\s+later)?"
                 + ", and in 0 of 40 when it starts at midnight".replace(" ", r"\s+"))
        for body, cause in ((SECOND, clock), (RANDOM, r"RANDOM  the test fails in 40 of 40")):
            output = self.told(body)
            self.assertRegex(output, cause)
            self.assertNotIn("stands still", output)

    def test_an_accident_has_stacks_in_place_of_a_cause(self):
        output = self.told(CHAOS, seeds="1..60")
        self.assertIn("the cause was not found", output)
        for thread in 100, 101:
            self.assertRegex(output, rf"n1: thread {thread} .*\n    \w")
        self.assertNotRegex(output, "RACE|stands still")
        seed = re.search(r"FAIL  seed (\d+)", output)[1]
        self.assertGreater(len(list((self.folder / "found").glob("story-*"))), 1)
        self.assertNotIn("stands still", self.sim("explain", seed, "--", "./server", codes=(1,)))

    def test_a_delay_that_only_keeps_another_in_its_place_is_no_cause(self):
        self.compile(PROGRAM % SHARED_SITE)
        places = self.results("sweep", "--", "./server", codes=(1,))[-1]["work"]["places"]
        addresses = [int(one.split("+")[1], 16) for one in places if one.startswith("server+")]
        fault = "fault { trigger { at_ms: 0 } target { node: 1 } by_us: 20000 %s }"
        first = fault % 'kind: BUSY place: 102 call: "getuid"'
        for address in sorted(addresses):
            second = fault % f'kind: DELAY_THREADS file: "server" place: {address}'
            self.write("two.txtpb", first + second)
            story = self.sim("explain", "two.txtpb", "--", "./server", codes=(0, 1, 4))
            if "FAIL  error wrong" in story:
                break
        self.assertRegex(story, r"(?s)in neighbour .*in lock ")
        output = self.sim("shrink", "two.txtpb", "--out", "story.txtpb", "--", "./server")
        self.assertRegex(output, r"(?s)faults +2 -> 2.*the cause was not found")

    def test_a_delay_that_only_deals_other_random_numbers_is_no_cause(self):
        self.compile(PROGRAM % DICE)
        self.write("late.txtpb", 'fault { kind: BUSY trigger { at_ms: 0 } target { node: 1 } '
                                 'place: 102 call: "getppid" by_us: 5000 }')

        def fails(scenario, seed):
            return "FAILED" in self.sim("run", scenario, "--seed", seed, "--", "./server",
                                        codes=(0, 1))

        seed = next(one for one in range(2, 99)
                    if fails("late.txtpb", one) and not fails("no-faults", one))
        self.assertIn("the cause was not found", self.sim(
            "shrink", "late.txtpb", "--seed", seed, "--out", "story.txtpb", "--", "./server"))

    def test_two_delays_are_both_moved_and_shortened(self):
        output = self.told(TWO_DELAYS)
        self.assertIn("runs with these delays", output)
        for name, call in ("first", "getuid"), ("second", "getgid"):
            self.assertRegex(output, rf"waits here for [12]\.?\d* ms +{name} .*, after {call}")

    def test_the_other_side_may_be_one_of_many_workers(self):
        many = LATE_LOCK.replace("pthread_t a = start(add), b = start(add);", "pthread_t c = "
                                 "start(add), a = start(add), b = start(add); pthread_join(c, 0);")
        self.assertRegex(self.told(many.replace("value == 2", "value == 3")),
                         r"waits here for 0\.\d+ ms +add \(.*\n.* gets here +add \(")

    def test_a_thread_that_spins_yields_and_its_runs_repeat(self):
        self.assertIn("PASSED  10 seeds", self.told(SPIN, codes=(0,), seeds="1..10"))
        digests = {self.results("run", 3, "--", "./server")[-1]["digest"] for _ in range(2)}
        self.assertEqual(len(digests), 1)
