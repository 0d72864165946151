"""Tests that sweeps and shrinking share boots, and that this is only a cache."""

import contextlib
import ctypes
import pathlib
import struct
import subprocess
import time

from simulated import BIN, ClusterTest, testing

FAST = 'model: "none" election_timeout_ms: 100 survives: [PAUSE, CLOCK_JUMP, SLOW_DISK]\n'
UNJUDGED = "there is no model, check or assertion, so no answer is judged"
REDIS = """nodes { count: 1 run: "redis-server --protected-mode no --appendonly yes" }
model: "kv" election_timeout_ms: 100
"""

# Each of these has something that fork() alone gets wrong. After the boot, its tick() changes that,
# and the server prints what it returns.
HEAD = """
import ctypes, mmap, os, threading, time
libc = ctypes.CDLL("libm.so.6")
def bump(memory, at=0):
    memory[at] = (memory[at] + 1) % 256
    return memory[at]
def file_of(name):
    file = os.open(name, os.O_RDWR | os.O_CREAT)
    os.write(file, bytes(8192))
    return file
def in_child(work):
    if os.fork() == 0:
        print(work())
        os._exit(0)
    return os.wait()[1]
"""
PITFALLS = {
    "memory that children do not get": """
kept, wiped = (mmap.mmap(-1, 4096, mmap.MAP_PRIVATE) for _ in range(2))
file, address = file_of("a"), ctypes.byref(ctypes.c_char.from_buffer(kept))
is_there = lambda: libc.write(file, address, 1)  # a crash would end the run
kept.madvise(mmap.MADV_DONTFORK), wiped.madvise(18), bump(kept), bump(wiped)
tick = lambda: (bump(kept), bump(wiped), in_child(lambda: wiped[0]), in_child(is_there))
""",
    "a private mapping of a file": """
file = file_of("a")
memory = mmap.mmap(file, 8192, mmap.MAP_PRIVATE)
memory[0], memory[1] = 7, 9
tick = lambda: (bump(memory), memory[1], os.pwrite(file, os.urandom(1), 4096), memory[4096])
""",
    "files, and one that lives only in its mapping": """
file, log = file_of("a"), open("log", "a+")
memory = mmap.mmap(file, 8192)
os.close(file), os.unlink("a")
for i in range(40):
    mmap.mmap(-1, 4096).close()
tick = lambda: (bump(memory), log.write("a"), log.seek(0), log.read())
""",
    "a process that waits in shared memory": """
memory = mmap.mmap(-1, 4096)
semaphore = ctypes.byref(ctypes.c_char.from_buffer(memory))
libc.sem_init(semaphore, 1, 0)
while os.fork() == 0:
    while libc.sem_wait(semaphore) == 0:
        print("woken", bump(memory, 100))
tick = lambda: (libc.sem_post(semaphore), bump(memory, 100))
""",
    "the vector state of threads": """
def divide(mode):
    libc.fesetround(mode)
    while not time.sleep(0.05):
        print(mode, libc.fegetround(), (float(mode + 1) / 3.1).hex())
for mode in 0x400, 0x800:
    threading.Thread(target=divide, args=(mode,)).start()
tick = libc.fegetround
""",
}
LOOP = """
print("up")
while not time.sleep(0.05):
    print(tick())
"""


def forbid_attaching():
    """Makes ptrace(PTRACE_ATTACH) fail, as a strict security module would."""
    load, equals, answer = 0x20, 0x15, 0x06
    code = [(load, 0, 0, 0), (equals, 0, 3, 101), (load, 0, 0, 16), (equals, 0, 1, 16),
            (answer, 0, 0, 0x50001), (answer, 0, 0, 0x7fff0000)]
    words = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *one) for one in code))
    libc = ctypes.CDLL(None)
    assert libc.prctl(38, 1, 0, 0, 0) == 0
    assert libc.prctl(22, 2, struct.pack("HP", len(code), ctypes.addressof(words)), 0, 0) == 0


def descendants(pid):
    found = set()
    with contextlib.suppress(OSError):
        for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                state, parent = path.read_text().rpartition(")")[2].split()[:2]
                found |= {(int(parent), int(path.parent.name))} if state != "Z" else set()
    family = {pid}
    while more := {child for parent, child in found if parent in family} - family:
        family |= more
    return family - {pid}, {child for _, child in found}


class BootTest(ClusterTest):
    def python_server(self, code, more=""):
        self.write("server.py", code)
        return self.write("cluster.txtpb", f"""nodes {{ count: 1 ready_when: "up" {more}
            run: "/usr/bin/python3 -S {{here}}/server.py" }} {FAST}""")

    def test_a_copy_runs_as_its_original(self):
        for name, code in PITFALLS.items():
            with self.subTest(name):
                summary = self.check_sharing(self.python_server(HEAD + code + LOOP), range(14, 19))
                self.assertEqual((summary["ok"], list(summary["remarks"])), (5, [UNJUDGED]))

    def test_seeds_pay_for_one_boot(self):
        cluster = self.python_server("import time\nsum(range(30_000_000))\ntick = int" + LOOP)

        def cpu_ns(*more):
            return self.results("sweep", "--cluster", cluster, "--seeds", "16..23", "--jobs", 1,
                                "--set", "faults.first_start=0", *more)[-1]["cpu_ns"]
        self.assertLess(2 * cpu_ns(), cpu_ns("--set", "boot_seed=0"))

    def test_a_copy_runs_out_of_memory_when_its_original_would(self):
        grow = "import time\nkept = [b'a' * (40 << 20)]\n"
        grow += "tick = lambda: kept.append(b'b' * (4 << 20))"
        cluster = self.python_server(grow + LOOP, "memory_mb: 64")
        cluster.write_text(cluster.read_text() + ' known: "is killed for lack of memory"')
        summary = self.check_sharing(cluster, range(1, 9), codes=(0, 4))
        self.assertGreater(summary["known"]["is killed for lack of memory"], 0)

    @testing.needs("redis-server")
    def test_without_copies_every_run_boots_and_a_line_says_so(self):
        cluster = self.write("cluster.txtpb", REDIS)
        summary = self.check_sharing(cluster, range(1, 7), preexec_fn=forbid_attaching)
        self.assertRegex(str(summary["remarks"]), "every run boots anew, because .* cannot attach")
        said = self.sim("shrink", "--cluster", cluster, "--scenario", self.loss(), "--seed", 1,
                        "--out", "story.txtpb", preexec_fn=forbid_attaching)
        self.assertRegex(said, r"(?s)(?=.*every run boots anew)(?=.*minimal \(no single)")

    @testing.needs("redis-server")
    def test_an_early_disk_error_is_not_blamed_on_a_refused_call(self):
        cluster = self.write("cluster.txtpb", REDIS.replace(
            'yes" }', 'yes --appendfsync always" ready_when: "Ready to accept" }'))
        self.write("sync.txtpb", """params { boot_seed: 1 }
            fault { kind: SYNC_FAILS trigger { at_ms: 0 } duration_ms: 90 target { node: 1 } }""")
        said = self.sim("run", "--cluster", cluster, "--scenario", "sync.txtpb", "--trace", "text")
        self.assertIn("as it may after a full or failing disk", said)

    def loss(self):
        """Returns a scenario in which Redis loses writes."""
        self.write("cluster.txtpb", REDIS.replace("--appendonly yes", "--appendonly no"))
        return self.write("loss.txtpb", """params { boot_seed: 1 duration_ms: 900 }
            fault { kind: PAUSE trigger { at_ms: 100 } duration_ms: 20 target { node: 1 } }
            fault { kind: KILL trigger { at_ms: 700 } duration_ms: 50 target { node: 1 } }""")

    @testing.needs("redis-server")
    def test_shrinking_does_not_depend_on_its_jobs(self):
        stories = []
        for jobs in 1, 3:
            shrunk = self.results("shrink", "--cluster", "cluster.txtpb", "--scenario", self.loss(),
                                  "--seed", 1, "--jobs", jobs, "--out", "story.txtpb")[-1]
            self.assertEqual((shrunk["minimal"], shrunk["after"]["faults"], shrunk["after"]["ops"]),
                             (True, 1, 1))
            self.assertLess(shrunk["runs"], 25 * jobs)
            stories.append((self.folder / "story.txtpb").read_text())
        self.assertEqual(*stories)
        self.assertIn("as expected", self.sim("run", "--scenario", "story.txtpb"))

    def test_copies_do_not_pile_up_or_outlive_a_killed_sweep(self):
        cluster = self.python_server("import time\ntick = int" + LOOP)
        with subprocess.Popen([BIN / "tallysim", "sweep", "--cluster", cluster, "--jobs", "4",
                               "--seeds", "1..1000000"], stdout=subprocess.DEVNULL) as sweep:
            try:
                counts, deadline = [], time.monotonic() + 60
                while sum(count > 8 for count in counts) < 50 and time.monotonic() < deadline:
                    family = descendants(sweep.pid)[0]
                    counts.append(len(family))
                    time.sleep(0.02)
            finally:
                sweep.kill()
        # A job has two simulators with a server each. One sample may see two runs of a job.
        self.assertTrue(8 < max(counts) <= 4 * 8, counts)
        deadline = time.monotonic() + 10
        while (left := family & descendants(0)[1]) and time.monotonic() < deadline:
            time.sleep(0.02)
        self.assertEqual(left, set())


# Its imports are a long solo. It prints what it has drawn before and after its first thread.
SOLO = """
import argparse, os, sys, threading, time, unittest
early, began = os.urandom(4).hex(), time.time()
{before}
done = []
thread = threading.Thread(target=lambda: (time.sleep(0.001), done.append(1)))
thread.start()
{after}
thread.join()
print("drawn", early, os.urandom(4).hex(), int(began), int(time.time() - began))
"""


class SoloTest(ClusterTest):
    def suite(self, before="", after=""):
        self.write("test.py", SOLO.format(before=before, after=after))
        return self.write("cluster.txtpb", """test: "suite"
            nodes { count: 1 name: "suite" run: "/usr/bin/python3 -S {here}/test.py" }""")

    def drawn(self, cluster, seed):
        trace = self.sim("run", seed, "--cluster", cluster, "--trace", "text")
        return trace.partition("| drawn ")[2].split()[:4]

    def cause_of_failure(self, cluster, seeds):
        return self.sim("sweep", "--cluster", cluster, "--seeds", seeds, "--jobs", 1,
                        "--stop-at-first", "--shrink", "5m", "--out", "found", codes=(1,))

    def test_a_copy_of_a_test_runs_as_its_original(self):
        for before in "", "time.sleep(0.01)", "os.system('true')":
            with self.subTest(before):
                summary = self.check_sharing(self.suite(before), range(173, 181), codes=(0,))
                self.assertNotIn("boots anew", str(summary["remarks"]))

    def test_seeds_share_only_what_comes_before_the_first_thread(self):
        cluster = self.suite()
        first, second, own, other = (self.drawn(cluster, seed) for seed in (176, 191, 185, 192))
        self.assertEqual([a == b for a, b in zip(first, second)][:3], [True, False, True])
        self.assertEqual(len({one[0] for one in (first, own, other)}), 3)
        self.assertEqual(len({one[2] for one in (first, own, other)}), 3)
        # The clock is set before the test starts, and does not jump by days under it.
        self.assertLess(max(int(one[3]) for one in (first, second, own, other)), 60)

    def test_the_seeds_of_a_test_pay_for_one_boot(self):
        cluster = self.suite("sum(range(20_000_000))")

        def cpu_ns(*more):
            return self.results("sweep", "--cluster", cluster, "--seeds", "176..184", "--jobs", 1,
                                *more)[-1]["cpu_ns"]
        self.assertLess(2 * cpu_ns(), cpu_ns("--set", "boot_seed=0"))

    def test_each_of_the_first_seeds_has_its_own_random_numbers(self):
        cluster = self.suite()
        seeds = 2, 3, 16, 17, 98, 99
        self.assertEqual(len({self.drawn(cluster, seed)[0] for seed in seeds}), len(seeds))

    def test_a_sweep_says_that_it_shares(self):
        for flags, count in ("100..101", 1), ("99..100", 0), ("100..101 --set boot_seed=0", 0):
            said = self.sim("sweep", "--cluster", self.suite(), "--seeds", *flags.split())
            self.assertEqual(said.count("most seeds above 100 share the test's start"), count)

    def test_polling_in_the_boot_gets_no_more_time(self):
        cluster = self.suite("while int(began) % 86400 and not os.path.exists('never'): pass")
        cluster.write_text(cluster.read_text() + " recovers_within_ms: 100")
        said = self.sim("run", 176, "--cluster", cluster, codes=(1,))
        self.assertRegex(said, r"still runs after \d,\d{3} ms")

    def test_a_short_solo_is_not_shared(self):
        cluster = self.write("cluster.txtpb", """test: "suite"
            nodes { count: 1 name: "suite" run: "sleep 0.1" }""")
        self.assertRegex(self.sim("run", 177, "--cluster", cluster, "--parameters"),
                         r"boot_seed\W+0\b")

    def test_a_race_behind_a_boot_is_found(self):
        cluster = self.suite("print('imported', flush=True)", "time.sleep(0.02); assert done")
        story = self.cause_of_failure(cluster, "176..360")
        self.assertRegex(story, r"(?s)\nSTORY .* runs .*\| imported\n.*\nRACE  ")
        self.assertIn("boot_seed", next(self.folder.glob("found/story-*.txtpb")).read_text())

    def test_random_numbers_of_a_boot_are_blamed(self):
        cluster = self.suite(after="assert early[0] not in '0123'")
        self.assertIn("\nRANDOM  ", self.cause_of_failure(cluster, "161..360"))

    def test_a_busy_computer_still_meets_the_solo(self):
        hasty = "for i in range(200): os.getppid()\nassert time.time() - began < 0.002"
        self.sim("sweep", "--cluster", self.suite(hasty), "--seeds", "176..360", "--jobs", 1,
                 "--stop-at-first", codes=(1,))
