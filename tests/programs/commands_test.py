"""Tests that every subcommand of tallysim works with a cluster file."""

import pathlib
import shlex
import signal
import subprocess
import time
import urllib.request

from simulated import BIN, LOST_WRITE, ClusterTest, testing

CLUSTER = "my store/cluster.txtpb"
REDIS = """nodes { count: 1 run: "redis-server {here}/redis.conf" }
model: "kv" election_timeout_ms: 100 recovers_within_ms: 1000
"""
NEVER_SYNCS = "protected-mode no\nappendonly yes\nappendfsync no\n"
LOSS = """params { duration_ms: 600 }
fault { kind: STALL_THREADS trigger { at_ms: 100 } duration_ms: 20 target { node: 1 } }
fault { kind: CRASH loses: EVERYTHING trigger { at_ms: 500 } duration_ms: 50 target { node: 1 } }
"""


@testing.needs("redis-server")
class CommandsTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.write(CLUSTER, REDIS)
        self.write("my store/redis.conf", NEVER_SYNCS)
        self.write("my store/loss.txtpb", LOSS)

    def failure(self, *more):
        """Returns the JSON of a lost write, and the path of its capsule."""
        found = self.results("sweep", "--cluster", CLUSTER, "--scenario", "loss", "--seeds", "1..9",
                             "--jobs", 1, "--stop-at-first", "--out", "found", *more, codes=(1,))[0]
        return found, self.folder / f"found/seed-{found['seed']}.capsule"

    def merged(self, code):
        return self.results("merge", "found", codes=(code,))[-1]

    def test_a_capsule_needs_no_flag_in_another_folder(self):
        found, capsule = self.failure()
        self.assertIn(LOST_WRITE, self.sim(*shlex.split(found["replay"])[1:], codes=(1,)))
        self.assertIn(" loss ", self.sim("list", "--cluster", CLUSTER))
        self.folder /= "found"
        replayed = self.sim("replay", capsule, "--calls", "--files", "files", codes=(1,))
        self.assertIn("every event matches", replayed)
        self.assertIn("epoll_wait", replayed)
        self.assertTrue(list(self.folder.glob("files/n1/data/appendonlydir/*.aof")))
        self.assertIn("not empty", self.sim("replay", capsule, "--files", "files", codes=(2,)))
        self.assertRegex(self.sim("explain", capsule, codes=(1,)),
                         r"(?s)n1 loses power.*the power loss.*restarts.*get .*<- wrong")
        for form in ("html", "jsonl", "chrome", "shiviz", "mermaid"):
            self.sim("report", capsule, "--format", form, "--out", form)
            self.assertIn("loses power", (self.folder / form).read_text("utf-8"))
        self.sim("report", "--sweep", ".", "--out", "all.html")
        self.assertTrue(list(self.folder.glob("timeline-*.html")))

    def test_replay_names_what_has_changed_or_moved(self):
        _, capsule = self.failure()
        (self.folder / "my store").rename(self.folder / "moved")
        self.assertIn("give --cluster", self.sim("replay", capsule, codes=(2,)))
        replay = ("replay", capsule, "--cluster", "moved/cluster.txtpb")
        self.assertEqual(self.results(*replay, codes=(1,))[-1]["changed_inputs"], [])
        self.write("moved/redis.conf", NEVER_SYNCS + "appendfsync always\n")
        self.assertIn("redis.conf has changed", self.sim(*replay, codes=(4,)))

    def test_shrinking_takes_few_runs_and_drops_a_needless_harsh_disk(self):
        self.write("my store/loss.txtpb", LOSS.replace("CRASH loses: EVERYTHING", "KILL"))
        self.write("my store/redis.conf", "protected-mode no\n")
        found, capsule = self.failure("--set", "disk.harsh=true")
        self.assertIn("does not need disk.harsh", found["violation"]["message"])
        shrunk = self.results("shrink", capsule, "--out", "my store/story.txtpb")[-1]
        self.assertEqual((shrunk["after"]["faults"], shrunk["after"]["ops"]), (1, 1))
        self.assertLess(shrunk["runs"], 120)
        (self.folder / "my store").rename(self.folder / "moved")
        self.assertNotIn("harsh", (self.folder / "moved/story.txtpb").read_text("utf-8"))
        self.assertIn("as expected", self.sim("run", "--scenario", "moved/story.txtpb"))

    def test_a_sweep_stops_if_the_run_without_faults_fails(self):
        self.write("my store/redis.conf", "no-such-option yes\n")
        said = self.sim("sweep", "--cluster", CLUSTER, "--seeds", "1..1000", codes=(1,))
        self.assertRegex(said, "(?s)no seeds were swept.*no-such-option")
        command = shlex.split(said.split("replay: ")[1])
        self.assertIn("does not start", self.sim(*command[1:], codes=(1,)))

    def test_shards_count_the_limits_of_the_simulator_apart(self):
        self.write("long.txtpb", "params { duration_ms: 100000 event_count_max: 1000 }")
        for shard in ("1/2", "2/2"):
            self.sim("sweep", "--cluster", CLUSTER, "--scenario", "long.txtpb", "--seeds", "1..2",
                     "--shard", shard, "--out", "found", codes=(5,))
        total = self.merged(5)
        self.assertEqual((total["unsupported"], total["violations"], total["ok"]), (2, 0, 0))
        for command in ("replay", "explain"):
            self.assertIn("1000 events", self.sim(command, "found/seed-1.capsule", codes=(5,)))

    def test_a_failed_sync_counts_although_the_program_lives_on(self):
        self.write("my store/redis.conf", NEVER_SYNCS + "appendfsync everysec\n")
        self.write("sync.txtpb", "params { duration_ms: 2500 }\n"
                   "fault { kind: SYNC_FAILS trigger { at_ms: 500 } target { node: 1 } }")
        result = self.results("run", "--cluster", CLUSTER, "--scenario", "sync.txtpb", codes=(0, 1))
        self.assertEqual(result[-1]["faults"], {"fired": 1, "idle": 0})

    def signalled(self, number, *arguments):
        """Sends the signal as soon as tallysim catches it, and returns the exit code and output."""
        with subprocess.Popen([BIN / "tallysim", *arguments], cwd=self.folder, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            status = pathlib.Path(f"/proc/{process.pid}/status")
            while process.poll() is None:
                if int(status.read_text().split("SigCgt:")[1].split()[0], 16) >> (number - 1) & 1:
                    process.send_signal(number)
                    break
                time.sleep(0.01)
            output = process.communicate()[0]
        return process.returncode, output

    def test_signals_lose_no_results(self):
        _, said = self.signalled(signal.SIGINT, "shrink", self.failure()[1], "--out", "story.txtpb")
        self.assertIn("not minimal", said)
        self.assertIn("as expected", self.sim("run", "--scenario", "story.txtpb"))
        code, said = self.signalled(signal.SIGTERM, "sweep", "--cluster", CLUSTER, "--seeds=1..99")
        self.assertEqual(code, 143)
        self.assertRegex(said, r"interrupted the sweep\nFAILED  (?!.*unsupported)")

    def test_diverge_passes_the_cluster_file_on(self):
        self.assertIn("no difference", self.sim("diverge", BIN / "tallysim", BIN / "tallysim",
                                                "--cluster", CLUSTER, "--scenario", "loss"))

    def test_play_runs_the_programs_after_a_change(self):
        with subprocess.Popen([BIN / "tallysim", "play", "--cluster", self.folder / CLUSTER],
                              stdout=subprocess.PIPE, text=True) as play:
            try:
                url = next(line for line in play.stdout if "http://" in line).strip()
                opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                headers = {"Origin": url.rsplit("/", 2)[0], "Content-Type": "application/json"}
                opener.open(urllib.request.Request(url + "run/0", b'{"seed": 2}', headers)).close()
                for path, text in (("run/0", "Ready to accept"), ("run/1", "Ready to accept"),
                                   ("run/0", '"test_begin_us":310000'), ("run/1.txtpb", CLUSTER)):
                    with opener.open(url + path) as answer:
                        self.assertIn(text, answer.read().decode())
            finally:
                play.kill()

    def test_flags_for_programs_need_a_cluster_file(self):
        for flag in ("--calls", "--files=out"):
            self.assertIn("cluster file", self.sim("run", flag, codes=(2,)))
