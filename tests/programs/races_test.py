"""Tests DELAY_THREADS on servers that release a lock too early, and on their correct twins."""

from compiled import CompiledTest
from simulated import ENOUGH_SEEDS, LOST_WRITE, testing
from toys import fault

COUNTER = r"""
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static long totals[256];
static __thread char key[64];
#define total totals[*key]
static int spin;
#define LOCK pthread_mutex_lock(&mutex);
#define UNLOCK pthread_mutex_unlock(&mutex);
void take(void) { LOCK }
void give(void) { UNLOCK }

long add(long by) {
  long value;
  %s
  return value;
}

static void *serve(void *argument) {
  FILE *in = fdopen((long)argument, "r");
  for (long count, by = 0; fscanf(in, " *%%ld $%%*d %%*s $%%*d %%s", &count, key) == 2; by = 0) {
    if (count == 3 && fscanf(in, " $%%*d %%ld", &by) != 1) break;
    dprintf((long)argument, ":%%ld\r\n", add(by));
  }
  return NULL;
}

int main(void) {
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {AF_INET, htons(6379)};
  if (bind(listener, (void *)&address, sizeof address) || listen(listener, 64)) return 1;
  for (pthread_t thread;;) pthread_create(&thread, 0, serve, (void *)(long)accept(listener, 0, 0));
}
"""
GO_COUNTER = r"""package main
import ("bufio"; "fmt"; "net"; "strconv"; "sync")
var mutex sync.Mutex
var all [256]int
func add(k byte, by int) int {
  mutex.Lock(); value := all[k] + by; mutex.Unlock(); mutex.Lock(); all[k] = value; mutex.Unlock()
  return value
}
func serve(peer net.Conn) {
  for in := bufio.NewScanner(peer); in.Scan(); {
    firsts := make([]byte, 2 * (in.Text()[1] - '0'))
    for i := range firsts { in.Scan(); firsts[i] = in.Text()[0] }
    by, _ := strconv.Atoi(in.Text())
    fmt.Fprintf(peer, ":%d\r\n", add(firsts[3], by))
  }
}
func main() {
  for listener, _ := net.Listen("tcp4", ":6379"); ; { peer, _ := listener.Accept(); go serve(peer) }
}
"""
RIGHT = "LOCK value = total += by; UNLOCK"
RELOCKS = "LOCK value = total + by; UNLOCK LOCK total = value; UNLOCK"
SPINS = "while (__atomic_exchange_n(&spin, 1, 5)) ++value; value = total += by; spin = 0;"
# One delay in 30 ends at a bad time.
DICE = """struct timespec a, b; clock_gettime(CLOCK_MONOTONIC, &a); LOCK value = total += by; UNLOCK
  clock_gettime(CLOCK_MONOTONIC, &b); long ns = (b.tv_sec - a.tv_sec) * 1e9 + b.tv_nsec - a.tv_nsec;
  if (ns > 1000000 && (b.tv_nsec + ns) * 0x9e3779b97f4a7c15ul >> 59 == 0) abort();"""
LONG_DELAY = ("fault { kind: DELAY_THREADS trigger { at_ms: 100 } target { node: 1 } "
              'by_ms: 900000 file: "server" place: %s }')
ONLY_DELAYS = "survives: [DELAY_THREADS]"
# It writes `lock xadd %rsi, (%rdi); mov %rsi, %rax; ret`, as a JVM would.
GENERATED = r"""static long (*fetch)(long *, long);
  if (!fetch) fetch = memcpy(mmap(0, 9, 7, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0),
                             "\xf0\x48\x0f\xc1\x37\x48\x89\xf0\xc3", 9);
  total = value = fetch(&total, 0) + by;"""


class RaceTest(CompiledTest):
    def cluster(self, faults=ONLY_DELAYS):
        self.write("cluster.txtpb", 'nodes { count: 1 run: "{here}/server" } model: "counter"\n'
                                    f"keys: 1 recovers_within_ms: 3000 {faults}")

    def counter(self, add, *flags, faults=ONLY_DELAYS):
        self.compile(COUNTER % add, *flags)
        self.cluster(faults)

    def story_of_race(self):
        scenario = self.shrunken_loss("cluster.txtpb", "2m")
        self.assertEqual((scenario.count("fault {"), scenario.count("file: ")), (1, 1), scenario)
        return self.sim("explain", "story.txtpb", codes=(1,))

    def test_a_default_sweep_finds_a_race_and_names_its_line(self):
        self.counter(RELOCKS, "-O2",
                     faults="does_not_survive: [CRASH, CRASH_ALL, CRASH_POINT, KILL, STOP]")
        story = self.story_of_race()
        self.assertRegex(story,
                         rf"stands still for \d+ ms in add \(server.c:{self.line_of(RELOCKS)}\)")
        self.assertRegex(story, r"comes in \d+ of 16 runs with this delay, and in 0 of 16 without")
        self.sweep("1..20", "--set", "faults.delay_threads=0")

    def test_a_delay_that_only_throws_the_dice_is_no_cause(self):
        self.counter(DICE)
        self.sweep(ENOUGH_SEEDS, "--stop-at-first", "--out", "found", code=1)
        capsule = min((self.folder / "found").glob("*.capsule"))
        self.assertIn("the cause was not found",
                      self.sim("shrink", capsule, "--out", "story.txtpb"))
        self.assertNotIn("stands still", self.sim("explain", "story.txtpb", codes=(1,)))

    def test_a_write_after_the_last_unlock_in_a_stripped_program(self):
        for linking in "-fno-plt", "-static":
            self.counter("LOCK value = total + by; UNLOCK total = value;", "-s", linking)
            self.assertRegex(self.sweep(ENOUGH_SEEDS, "--stop-at-first", code=1),
                             rf"seed \d+: .*{LOST_WRITE}")

    def test_a_hot_lock_in_the_same_wrapper_hides_no_race(self):
        self.counter("for (int i = 0; i < 200; ++i) { take(); give(); } "
                     + RELOCKS.replace("UNLOCK", "give();").replace("LOCK", "take();"))
        self.assertIn("    add (server.c:", self.story_of_race())

    def test_stripped_go_with_one_processor(self):
        self.compile_go(GO_COUNTER)
        self.cluster()
        self.assertIn("in main.add (server.go:6)", self.story_of_race())

    def test_generated_code(self):
        self.counter(GENERATED)
        self.assertIn("[generated]+0x", self.story_of_race())

    def test_correct_servers_pass_and_repeat(self):
        forks = "if (!fork()) { pthread_mutex_trylock(&mutex); _exit(0); } wait(0); "
        for add in RIGHT, forks + RIGHT, SPINS:
            self.counter(add)
            summary = self.check_sharing("cluster.txtpb", range(1, 3))
            self.assertEqual(summary["ok"], 2)
            self.assertGreater(sum(count for place, count in summary["work"]["places"].items()
                                   if place.startswith("server+")), 0)

    def test_sweep_and_merge_count_the_places(self):
        self.counter(RIGHT)
        places = self.summary("1..3", "--out", "found")["work"]["places"]
        self.assertIn(f"seen at {len(places)} places with a lock or an atomic instruction, and "
                      f"delayed at {sum(map(bool, places.values()))}\n",
                      self.sim("merge", "found", "--verbose"))

    def test_a_delay_ends_with_the_faults(self):
        self.counter(RIGHT)
        places = self.summary("1..2")["work"]["places"]
        place = min(one for one in places if one.startswith("server+")).split("+")[1]
        self.assertEqual(self.outcome(LONG_DELAY % place, duration_ms=2000), "ok")
        self.assertEqual(self.result["work"]["places"], {f"server+{place}": 1})
        self.assertEqual(self.result["work"]["requests"]["add"]["unknown"], 0)
        # This address is within an instruction.
        self.assertEqual(self.outcome(LONG_DELAY % (int(place, 16) + 1)), "vacuous")
        self.assertIn("no thread of n1 was delayed at server+", self.result["reason"])

    def test_a_thread_that_spins_is_released_too(self):
        self.counter(SPINS)
        self.assertEqual(self.outcome(
            "fault { kind: DELAY_THREADS trigger { at_ms: 0 } target { node: 1 } by_ms: 1 }"), "ok")
        place = max(one for one in self.result["work"]["places"] if one.startswith("server+"))
        self.assertEqual(self.outcome(LONG_DELAY % place.split("+")[1], duration_ms=1000), "ok")
        self.assertEqual(self.result["work"]["requests"]["add"]["unknown"], 0)

    def test_a_power_loss_ends_a_delay(self):
        self.counter("LOCK for (int i = 0; i < 99; ++i) __builtin_ia32_pause(); UNLOCK value = 0;",
                     faults="")
        self.outcome("fault { kind: DELAY_THREADS trigger { at_ms: 0 } target { node: 1 } "
                     "by_ms: 50 }" + fault("CRASH", 1000), duration_ms=9000)
        self.assertGreater(self.result["work"]["requests"]["add"]["answered"], 40)

    @testing.needs("gdb")
    def test_gdb_at_the_place_of_delays_changes_nothing(self):
        self.counter(RELOCKS)
        capsule = self.first_loss("cluster.txtpb")
        digest = self.results("replay", capsule, codes=(1,))[-1]["digest"]
        text = self.gdb(capsule, "break add", *["reverse-continue"] * 6,
                        *["stepi 60", "continue"] * 3, "delete", "continue")
        self.assertEqual(text.count(f"digest {digest}"), 2, text)

    def test_wrong_faults(self):
        self.counter(RIGHT)
        for fields, error in [("", "needs by_ms"), ("by_ms: 5 ordinal: 2", "name of a program"),
                              ("by_us: 5", "by_us only with `file`"),
                              ('by_ms: 5 file: "server"', "needs an address")]:
            story = self.story("fault { kind: DELAY_THREADS trigger { at_ms: 1 } "
                               f"target {{ node: 1 }} {fields} }}")
            self.assertIn(error, self.sim("run", "--cluster", "cluster.txtpb", "--scenario", story,
                                          codes=(2,)))
