"""Tests `tallyctl backup` and `tallyd --bootstrap --restore`."""

import contextlib
import json
import os
import pty
import shutil
import subprocess

from cluster import Cluster, expect, wait_for
from identity_test import FAST, identity_of, last_words, unstarted, wipe
from tls_test import certificates
import testing

PROCESSES = 2
BIN = testing.BIN
GROUPS = (*FAST, "--groups", "counter=counters,metadata=records")
# NODE and a snapshot fit into this limit.
TOO_SMALL_FOR_A_LOG = ("sh", "-c", 'trap "" XFSZ; exec prlimit --fsize=20000 "$@"', "sh")


def test_a_restored_cluster_has_the_data_of_all_groups_and_a_new_identity():
    with Cluster(BIN, flags=GROUPS, nodes=4, starts=3) as old, unstarted(flags=GROUPS) as new:
        old.ctl("inc", "hits", "5", "--once", "order-1")
        old.ctl("bench", "--names", "5000", "--operations", "5000", "--pipeline", "32",
                "--seconds", "50", "--prefix", "a-long-name-so-that-the-backup-has-several-parts-")
        old.ctl("--group", "metadata", "put", "hosts", "web-1", "env=prod")
        old.join(4)
        old.ctl("members", "replace", "3", f"4={old.address(4)}")
        counters = old.ctl("counters").stdout
        file = new.home / "tally.backup"
        done = old.ctl("--json", "backup", str(file))
        said = json.loads(done.stdout)
        expect([group["name"] for group in said["groups"]] == ["counter", "metadata"], said)
        expect(said["bytes"] == file.stat().st_size > 100_000 and done.stderr == "", done)
        expect(file.stat().st_mode & 0o077 == 0, "only the owner can read the file")
        old.ctl("inc", "hits", "100")

        for node in new.ids:
            new.start(node, "--restore", str(file))
        expect(new.ctl("counters").stdout == counters, "the counters")
        expect(new.ctl("inc", "hits", "5", "--once", "order-1").stdout == "5\n", "the key")
        expect("env=prod" in new.ctl("--group", "metadata", "select", "hosts").stdout, "the record")
        expect(identity_of(new) != identity_of(old, 1, 2), "a new identity")
        expect(new.ctl("inc", "hits").stdout == "6\n", "the new cluster counts")
        new.wait_equal()

        for _start in ("with the file", "without it"):
            for node in new.ids:
                new.kill(node)
            for node in new.ids:
                new.start(node, "--restore", str(file))
            expect(new.ctl("get", "hits").stdout == "6\n", "a later start ignores the flag")
            file.unlink(missing_ok=True)


@contextlib.contextmanager
def backed_up(**options):
    """Yields a running cluster with two groups of counters, and the flags that restore it."""
    with Cluster(BIN, flags=(*FAST, "--groups", "counter=counters,stock=counters"),
                 **options) as cluster:
        cluster.ctl("inc", "hits", "5")
        cluster.ctl("--group", "stock", "inc", "apples", "700")
        cluster.ctl("backup", str(cluster.home / "backup"))
        yield cluster, ("--restore", str(cluster.home / "backup"))


def expect_counts(cluster, hits, apples):
    said = [cluster.ctl("--timeout-ms", "30000", *words).stdout
            for words in (("inc", "hits"), ("--group", "stock", "inc", "apples"))]
    expect(said == [f"{hits}\n", f"{apples}\n"], said)


def test_a_lost_group_is_restored_beside_one_that_keeps_its_data():
    with backed_up() as (cluster, restore):
        cluster.ctl("inc", "hits")
        cluster.ctl("backup", str(cluster.home / "partial"), "--only", "counter")
        for node in cluster.ids:
            cluster.kill(node)
            shutil.rmtree(cluster.data(node) / "stock")
        for name in ("missing", "partial"):
            cluster.start(1, "--restore", str(cluster.home / name))
            expect("group 'stock'" in last_words(cluster, 1), cluster.log(1))
        for node in cluster.ids:
            cluster.start(node, *restore)
        expect_counts(cluster, 7, 701)
        cluster.wait_log(1, "warning node=1 group=counter --restore fills only other groups")


def test_a_directory_that_was_begun_empty_does_not_pass_for_a_restored_one():
    with backed_up(nodes=1) as (old, restore), unstarted(flags=old.flags) as new:
        new.start(1)
        wait_for(lambda: any(new.data(1).glob("*/wal-*1")), "a log")
        new.stop(1)
        new.start(1, *restore)
        expect("nothing was restored" in last_words(new, 1), new.log(1))


def test_a_node_starts_only_with_a_backup_that_it_restores_or_comes_from():
    with backed_up(nodes=1) as (cluster, restore):
        def expect_refusal(path):
            cluster.start(1, "--restore", str(path))
            expect("nothing was restored" in last_words(cluster, 1), cluster.log(1))

        expect_counts(cluster, 6, 701)
        cluster.ctl("backup", str(cluster.home / "later"))
        cluster.stop(1)
        expect_refusal(restore[1])
        expect_refusal(cluster.home / "missing")
        shutil.rmtree(cluster.data(1))
        for hits, apples in ((6, 701), (7, 702)):
            cluster.start(1, *restore)
            expect_counts(cluster, hits, apples)
            cluster.stop(1)
        expect_refusal(cluster.home / "later")
        os.remove(restore[1])
        cluster.start(1, *restore)
        expect_counts(cluster, 8, 703)


def test_a_node_that_has_joined_a_restored_cluster_comes_from_its_backup():
    with backed_up(nodes=2, starts=1) as (cluster, restore):
        expect_counts(cluster, 6, 701)
        cluster.ctl("backup", str(cluster.home / "later"))
        wipe(cluster, 1)
        cluster.start(1, *restore)
        cluster.join(2)
        cluster.ctl("members", "add", f"2={cluster.address(2)}")
        cluster.stop(2)
        cluster.start(2, "--restore", str(cluster.home / "later"))
        expect("nothing was restored" in last_words(cluster, 2), cluster.log(2))
        cluster.start(2, *restore)
        expect_counts(cluster, 6, 701)


def test_a_survivor_whose_groups_have_only_the_backup_keeps_them():
    with backed_up(nodes=1) as (old, restore), unstarted(flags=old.flags) as new:
        new.entry = TOO_SMALL_FOR_A_LOG
        new.start(1, *restore)
        last_words(new, 1)
        while_restoring = {file: file.read_bytes() for file in new.data(1).glob("*/NODE")}
        new.entry = []
        new.start(1, *restore)
        wait_for(lambda: new.status()[0].get("last_index"), "the restore")
        new.stop(1)
        for file, content in while_restoring.items():
            file.write_bytes(content)
        recover = ("unsafe-recover", str(new.data(1)), "--accept-data-loss")
        subprocess.run([*TOO_SMALL_FOR_A_LOG, BIN / "tallyctl", "--peers", new.peers(), *recover],
                       capture_output=True, timeout=60, check=False)
        interrupted = (new.data(1) / "counter" / "NODE").read_text()
        expect("\nbatch:" in interrupted, f"a server would restore again: {interrupted}")
        new.ctl(*recover)
        for file in new.data(1).glob("stock/[ws]*-*"):  # the log and the snapshot
            file.unlink()
        said = new.ctl("--group", "stock", *recover, code=3).stderr
        expect(f"Empty {new.data(1)}/stock," in said, said)
        shutil.rmtree(new.data(1) / "stock")
        new.starts = 1
        new.start(1, *restore)
        expect_counts(new, 6, 701)


def test_a_backup_under_load_has_every_acknowledged_increment():
    flags = (*FAST, "--snapshot-log-bytes", "65536")
    with Cluster(BIN, flags=flags) as old, unstarted(nodes=1) as new:
        old.wait_leader()
        with subprocess.Popen([BIN / "tallyctl", "--peers", old.peers(), "bench", "--names",
                               "20000", "--pipeline", "16", "--seconds", "60"],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as load:
            try:
                wait_for(lambda: old.status()[0].get("counters", 0) > 5000, "many counters")
                old.kill(3)
                old.ctl("inc", "hits", "7")
                old.ctl("backup", str(new.home / "backup"))
            finally:
                load.kill()
        new.start(1, "--restore", str(new.home / "backup"))
        expect(new.ctl("get", "hits").stdout == "7\n", "the last increment")


def test_a_wrong_file_is_refused_and_leaves_nothing_behind():
    with Cluster(BIN, nodes=1, flags=GROUPS) as old, unstarted(nodes=1, flags=GROUPS) as new:
        old.ctl("inc", "hits", "5")
        good, bad = new.home / "good", new.home / "bad"
        old.ctl("backup", str(good))
        content = good.read_bytes()

        def refusal(path):
            new.start(1, "--restore", str(path))
            return last_words(new, 1)
        expect("No such file" in refusal(bad), new.log(1))
        expect("--restore" in refusal(new.home), new.log(1))
        expect("--restore" in refusal("/dev/zero"), new.log(1))
        flipped = content[:-20] + bytes([content[-20] ^ 1]) + content[-19:]
        for wrong, words in ((content[:-1], f"cut off after {len(content) - 1} bytes"),
                             (flipped, "is damaged: its checksum does not match"),
                             (b"hits 5\n", "no file of 'tallyctl backup'")):
            bad.write_bytes(wrong)
            expect(words in refusal(bad), new.log(1))
        for groups, words in (("counter=counters,other=records", "the group 'metadata'"),
                              ("counter=counters,metadata=counters", "records")):
            new.flags = [*FAST, "--groups", groups]
            expect(words in refusal(good), new.log(1))
        new.flags = list(GROUPS)
        done = subprocess.run(new.command(1, "--join", "--restore", str(good)),
                              capture_output=True, text=True, timeout=20, check=False)
        expect(done.returncode == 2 and "--bootstrap" in done.stderr, done)
        new.start(1, "--restore", str(good))
        expect(new.ctl("get", "hits").stdout == "5\n", "the right file still works")


def test_founders_must_restore_the_same_backup():
    with Cluster(BIN, nodes=1, flags=FAST) as old:
        for name in ("first", "second"):
            old.ctl("inc", "hits")
            old.ctl("backup", str(old.home / name))
        second = ("--restore", str(old.home / "second"))
        for flags in ((), ("--restore", str(old.home / "first"))):
            with unstarted() as new:
                for node in new.ids:
                    new.start(node, *(flags if node == 3 else second))
                ended = wait_for(lambda new=new: [node for node, process in new.processes.items()
                                                  if process.poll() is not None], "a refusal")
                expect("the same --restore" in last_words(new, ended[0]), new.log(ended[0]))
                expect(new.leader() is None, "two founders are enough")
                wipe(new, 3)
                for node in new.ids:
                    new.kill(node)
                for node in new.ids:
                    new.start(node, *second)
                wait_for(lambda new=new: new.ctl("get", "hits", "--node", "3",
                                                 code=None).stdout == "2\n", "node 3")


def test_a_backup_needs_the_permission_to_administer():
    with certificates() as home, Cluster(BIN, nodes=1, flags=FAST, tls=home) as cluster:
        cluster.wait_leader()
        file = cluster.home / "backup"
        command = [BIN / "tallyctl", "--peers", cluster.peers(), "--tls", home / "client"]
        done = subprocess.run([*command, "backup", file], capture_output=True, text=True,
                              check=False)
        expect(done.returncode == 2 and "'administer'" in done.stderr and not file.exists(), done)
        cluster.ctl("backup", str(file))


def test_an_interrupted_restore_begins_again():
    with Cluster(BIN, nodes=1, flags=FAST) as old, unstarted(nodes=1) as new:
        old.ctl("inc", "hits", "5")
        old.ctl("backup", str(new.home / "backup"))
        new.entry = TOO_SMALL_FOR_A_LOG
        new.start(1, "--restore", str(new.home / "backup"))
        expect("same flags" in last_words(new, 1), new.log(1))
        new.entry = []
        new.start(1)
        expect("the same --restore" in last_words(new, 1), new.log(1))
        new.start(1, "--restore", str(new.home / "backup"))
        expect(new.ctl("get", "hits").stdout == "5\n", "the restored counter")


def test_a_failed_backup_keeps_the_previous_file():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.ctl("inc", "hits")
        folder = cluster.home / "backups"
        expect("No such file" in cluster.ctl("backup", str(folder / "a"), code=2).stderr, "folder")
        folder.mkdir()
        cluster.ctl("backup", str(folder), code=2)
        terminal, its_end = pty.openpty()
        subprocess.run([BIN / "tallyctl", "--peers", cluster.peers(), "backup", folder / "a"],
                       stdout=subprocess.DEVNULL, stderr=its_end, timeout=60, check=True,
                       env=dict(os.environ, TERM="xterm"))
        os.close(its_end)
        shown = b""
        with contextlib.suppress(OSError):
            shown = os.read(terminal, 4096)
        os.close(terminal)
        expect(b"group 'counter'" in shown, f"progress on a terminal: {shown}")
        before = (folder / "a").read_bytes()
        cluster.kill(1)
        cluster.kill(2)
        cluster.ctl("--timeout-ms", "500", "backup", str(folder / "a"), code=3)
        expect((folder / "a").read_bytes() == before and len(os.listdir(folder)) == 1, "the file")
