"""Runs many seeds of the examples in examples/servers, for `./dev check --full`."""

import os
import re
import shutil
import subprocess

from images import save_redis
from simulated import BIN, EXAMPLES, LOST_WRITE, TOP, ClusterTest, example, testing

NOBODY = 65534

POLL = """
public class Poll {
  static boolean isDone;
  static synchronized boolean get() { return isDone; }
  static synchronized void set() { isDone = true; }
  public static void main(String[] words) throws Exception {
    Thread waiter = new Thread(() -> { while (!get()) {} });
    waiter.start();
    Thread.sleep(100);
    set();
    waiter.join();
  }
}"""


class FullTest(ClusterTest):
    def check_digests(self, name):
        """Compares 50 seeds alone with their sweep under load, without root, in another folder."""
        shutil.copytree(EXAMPLES, self.folder / "elsewhere")
        for program in "tallysim", "tallyd", "tallyctl":
            shutil.copy(BIN / program, self.folder)
        self.folder.chmod(0o755)
        user = {"user": NOBODY, "group": NOBODY, "extra_groups": []} if os.geteuid() == 0 else {}
        load = self.enterContext(subprocess.Popen(["nice", "sh", "-c", "while :; do :; done"]))
        self.addCleanup(load.kill)
        summary = self.check_sharing(example(f"{name}"), range(1, 51), programs=self.folder,
                                     copy=self.folder / f"elsewhere/{name}.txtpb", env={}, **user)
        self.assertNotRegex(str(summary["remarks"]), "boots anew")
        self.assertEqual(summary["unsupported"], 0)
        return summary

    def test_each_language_has_the_same_runs_elsewhere(self):
        for name in "redis", "kvrocks", "etcd", "pysyncobj", "zookeeper":
            with self.subTest(name):
                self.check_elsewhere(example(f"{name}/cluster"))

    def test_etcd_repeats(self):
        self.check_digests("etcd/cluster")

    def test_redis_repeats(self):
        self.check_digests("redis/cluster")

    def test_redis_sentinel_repeats_and_passes(self):
        self.assertEqual(self.check_digests("redis/sentinel")["ok"], 50)

    def test_pysyncobj_repeats(self):
        self.check_digests("pysyncobj/cluster")

    def test_nats_repeats(self):
        self.check_digests("nats/cluster")

    def test_nats_log_repeats(self):
        self.check_digests("nats/log")

    def test_zookeeper_repeats(self):
        self.assertGreater(self.check_digests("zookeeper/cluster")["ok"], 0)

    def test_tallyd_repeats(self):
        self.check_digests("tallyd/cluster")

    def test_postgresql_repeats(self):
        # In one seed, a failed sync strands a standby, as the cluster file describes.
        self.assertGreaterEqual(self.check_digests("postgresql/cluster")["ok"], 49)

    def test_postgresql_passes_while_its_syncs_succeed(self):
        self.sim("sweep", "--cluster", example("postgresql/cluster"), "--seeds", "1..10",
                 "--set", "faults.sync_fails=0")

    def test_postgresql_bank_repeats(self):
        self.check_digests("postgresql/bank")

    def test_a_bank_with_transactions_passes(self):
        self.sim("sweep", "--cluster", example("postgresql/bank"), "--seeds", "1..15")

    def test_postgresql_keeps_each_level_but_not_the_next(self):
        shutil.copytree(EXAMPLES / "postgresql", self.folder, dirs_exist_ok=True)
        text = example("postgresql/isolation").read_text()
        for level, claim, anomaly in (("read committed", "read-committed", None),
                                      ("read committed", "snapshot-isolation", "isolation: "),
                                      ("repeatable read", "snapshot-isolation", None),
                                      ("repeatable read", "serializable", "G2-item"),
                                      ("serializable", "serializable", None)):
            with self.subTest(level=level, claim=claim):
                file = self.write("claim.txtpb", text.replace("repeatable read", level).replace(
                    "snapshot-isolation", claim))
                if anomaly:
                    story = self.shrunken_loss(file, "3m", anomaly)
                    self.assertIn(story.count("operation {"), (2, 3), story)
                else:
                    self.sim("sweep", "--cluster", file, "--seeds", "1..5")

    def test_a_watch_of_etcd_misses_a_compacted_delete(self):
        story = self.shrunken_loss(example("etcd/watch"), "3m",
                                   "watch: a watch begins at the wrong revision")
        self.assertRegex(story, "(?s)delete k.*compact newest")

    def test_a_lost_write_of_pysyncobj_is_found_and_shrunk(self):
        story = self.shrunken_loss(example("pysyncobj/cluster"), "5m")
        self.assertLessEqual(story.count("fault {"), 3, story)
        self.assertLessEqual(story.count("operation {"), 10, story)

    @testing.needs("redis-server", "redis-check-aof")
    def test_redis_loses_nothing_if_it_always_syncs_and_its_start_repairs(self):
        cluster = self.write("cluster.txtpb", (TOP / "examples/ci/cluster.txtpb").read_text())
        save_redis(self.folder / "server.tar")
        self.sim("sweep", "--cluster", cluster, "--seeds", "1..500",
                 env={**os.environ, "XDG_CACHE_HOME": str(testing.BUILD / "cache")})

    def test_tallyd_passes(self):
        for name in "cluster", "tls":
            self.sim("sweep", "--cluster", example(f"tallyd/{name}"), "--seeds", "1..500")

    def test_only_delays_find_the_race_that_is_planted_in_tallyd(self):
        shutil.copy(BIN.parent / "tests/tallyd_racy", self.folder / "tallyd")
        text = example("tallyd/cluster").read_text()
        file = self.write("racy.txtpb", text.replace('"tallyd ', '"{here}/tallyd '))
        self.sim("sweep", "--cluster", file, "--seeds", "1..100", "--set", "faults.delay_threads=0")
        self.shrunken_loss(file, "2m", "CHECK")
        self.assertRegex(self.sim("explain", "story.txtpb", codes=(1,)),
                         r"stands still for \d+ ms in tally::PosixDisk::work")

    @testing.needs("javac")
    def test_a_loop_of_java_yields_at_its_monitor(self):
        self.write("Poll.java", POLL)
        subprocess.run(["javac", "Poll.java"], cwd=self.folder, check=True)
        self.sim("sweep", "--seeds", "1..10", "--", "java", "Poll")

    def test_no_story_of_a_flaky_test_is_wrong(self):
        # With two jobs, the native runs of one would take the time of the other's sweep.
        subprocess.run([TOP / "tools/flaky/measure.py", "--tallysim", BIN / "tallysim",
                        "--seconds", "6"], check=True)

    def test_tallyd_passes_its_whole_life(self):
        shutil.copytree(EXAMPLES / "tallyd", self.folder / "tallyd")
        shutil.copy(f"{os.environ['TALLY_OLD_BIN_DIR']}/tallyd", self.folder / "tallyd/old")
        file = self.folder / "tallyd/life.txtpb"
        text, count = re.subn(r'( run: "(sh \S+ )?)tallyd ', r"\1{here}/old ", file.read_text())
        self.assertEqual(count, 2)
        file.write_text(text)
        summary = self.results("sweep", "--cluster", file, "--seeds", "1..300")[-1]
        for what in "a node is upgraded", "a server stops after damage, and gets a new disk":
            self.assertIn(what, summary["remarks"])
        for action in "add", "remove":
            self.assertGreater(summary["work"]["actions"][action]["succeeded"], 0)

    def test_a_bank_without_transactions_is_caught_and_shrunk(self):
        story = self.shrunken_loss(example("postgresql/broken-bank"), "5m",
                                   "rule: the total stays the same")
        self.assertLessEqual(story.count("operation {"), 6, story)

    def test_the_scenarios_of_the_gallery(self):
        for name, program, words in (
                ("consul/empty-node-id", "consul", "Failed to setup node ID"),
                ("dqlite/failed-write", "sh", "dqlite-demo dies of the signal 11"),
                ("dqlite/half-bootstrap", "sh", "n1 is no working member"),
                ("dqlite/lost-join", "sh", "server ID already in use"),
                ("dqlite/stale-read", "sh", LOST_WRITE),
                ("nomad/overwritten-pages", "nomad", "is killed for lack of memory"),
                ("ovsdb/early-compaction", "sh", "dies of the signal 11"),
                ("postgresql/dropped-slot", "sh", "could not start WAL streaming"),
                ("postgresql/lost-row", "sh", "the healed nodes do not agree"),
                ("valkey/reset-channel", "sh", "crashed by signal: 11"),
                ("valkey/unsynced-config", "sh", "corrupted cluster config file"),
                ("etcd/early-answer", "etcd-3.4.16", LOST_WRITE),
                ("etcd/lost-delete", "etcd", "a watch begins at the wrong revision"),
                ("etcd/lower-revision", "etcd", "two changes have one revision"),
                ("nats/stale-condition", "nats-server", LOST_WRITE),
                ("redis/lost-rename", "redis-server-6.2.5", LOST_WRITE),
                ("valkey/deleted-base", "sh", "Unable to obtain the AOF file"),
                ("minio/lost-object", "minio", LOST_WRITE),
                ("minio/lost-rename", "minio", LOST_WRITE),
                ("ovsdb/early-answer", "sh", LOST_WRITE),
                ("ovsdb/gap-in-the-log", "sh", "skips past expected index"),
                ("ovsdb/half-joined", "sh", "server does not belong to cluster"),
                ("etcd/lost-snapshot", "sh", "failed to read WAL"),
                ("kvrocks/unsynced-copy", "kvrocks", "Sst file size mismatch"),
                ("kvrocks/lost-signal", "kvrocks", "has not ended after SIGTERM"),
                ("ovsdb/skipped-snapshot", "sh", "n1 is no working member"),
                ("nomad/empty-node-id", "nomad", "node ID failed"),
                ("postgresql/half-a-transfer", "sh", "it is 395, and not 400"),
                ("redis/cancelled-migration", "redis-server-8.8.0", LOST_WRITE),
                ("redis/failed-sync", "redis-server-8.8.0", LOST_WRITE),
                ("zookeeper/empty-log", "sh", "FileHeader.deserialize"),
                ("zookeeper/empty-snapshot", "sh", "No snapshot found"),
                ("zookeeper/stale-read", "sh", LOST_WRITE)):
            with self.subTest(name):
                testing.require(program)
                text = self.sim("run", "--scenario", example(f"{name}"), "--trace", "text")
                self.assertIn(words, " ".join(text.split()))

    def test_a_sweep_of_consul_goes_on_past_its_empty_node_id(self):
        text = example("consul/cluster").read_text() + 'known: "Failed to setup node ID"'
        text += ' known: "it does not end after SIGTERM"'  # see the cluster file
        summary = self.results("sweep", "--cluster", self.write("known.txtpb", text),
                               "--seeds", "1..50", "--set", "disk.written_back=false")[-1]
        self.assertGreater(summary["known"]["Failed to setup node ID"], 0)

    def test_seaweedfs_works_only_with_different_ports(self):
        equal = example("seaweedfs/cluster")
        run = "run", "--scenario", "no-faults", "--cluster"
        self.assertIn("DeadlineExceeded", self.sim(*run, equal, codes=(2,)))
        ports = " -master.port 933{id} -volume.port 808{id} -filer.port 888{id} -filer "
        text = equal.read_text().replace(" -filer ", ports).replace(":9333", ":933{id}")
        self.sim(*run, self.write("different.txtpb", text.replace(":8888", ":8881")))

    def test_a_lost_write_of_nats_is_found(self):
        self.shrunken_loss(example("nats/cluster"), "1m")
