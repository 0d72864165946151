"""Takes files from real nodes, hides them behind errors, or leaves no inode for new ones."""

import contextlib
import os
import pathlib
import shutil
import tempfile
import time

from cluster import Cluster, expect, wait_for
from log_end_test import BIN, status_of
import testing

ON_DISK = True
FLAGS = ("--segment-bytes", "64KiB", "--confirm-syncs")


@contextlib.contextmanager
def odd_cluster(nodes, *flags):
    """Also gives the folder whose files switch on the behaviours of preload/odd_system.cpp."""
    with tempfile.TemporaryDirectory() as odd, Cluster(
            BIN, nodes=nodes, flags=(*FLAGS, *flags),
            environment={"LD_PRELOAD": testing.preload_library("odd_system"),
                         "TALLY_ODD_SYSTEM": odd}) as cluster:
        cluster.wait_leader()
        yield cluster, pathlib.Path(odd)


def segments(cluster, node):
    return sorted(cluster.data(node).glob("wal-" + "?" * 16))


def newest_segment(cluster, node):
    return max(path for path in segments(cluster, node) if any(path.read_bytes()))


def write(cluster, count):
    cluster.ctl("bench", "--operations", str(count), "--clients", "1", "--pipeline", "10")


def begin_segment(cluster, node):
    before = newest_segment(cluster, node)
    while newest_segment(cluster, node) == before:
        write(cluster, 30)
    return newest_segment(cluster, node)


def test_a_node_without_its_newest_segment_is_not_elected():
    with Cluster(BIN, flags=FLAGS) as cluster:
        leader = cluster.wait_leader()
        damaged, behind = (node for node in cluster.ids if node != leader)
        cluster.ctl("inc", "hits", "100")
        cluster.wait_equal()
        cluster.stop(behind)
        time.sleep(1)  # the others now write NODE, and then not for ten seconds
        newest = begin_segment(cluster, damaged)
        cluster.ctl("inc", "hits", "50")
        cluster.kill(damaged)
        cluster.kill(leader)
        for path in segments(cluster, damaged):
            if path >= newest:
                path.unlink()
        dump = cluster.ctl("log", "dump", str(cluster.data(damaged)), code=None).stdout
        cluster.start(damaged)
        cluster.start(behind)
        read = cluster.ctl("--timeout-ms", "4000", "get", "hits", code=None).stdout
        expect(not read, f"the two read {read}")
        expect(status_of(cluster, damaged)["repairing"], "status does not show the damage")
        expect("!! missing" in dump, "the dump does not show it")
        cluster.start(leader)
        cluster.wait_equal()
        expect(cluster.ctl("get", "hits").stdout == "150\n", "increments are lost")


def test_segments_that_a_copy_has_left_over_are_removed():
    with Cluster(BIN, flags=(*FLAGS, "--kept-log-bytes", "0")) as cluster:
        cluster.ctl("inc", "hits", "100")
        cluster.wait_equal()
        first = "wal-0000000000000001"
        for node in cluster.ids:
            shutil.copy(cluster.data(node) / first, cluster.home / f"copy{node}")
        while min(segments(cluster, node)[0].name for node in cluster.ids) < "wal-0000000000000003":
            write(cluster, 500)
            cluster.ctl("snapshot")
        cluster.ctl("inc", "hits", "50")
        for node in cluster.ids:
            cluster.stop(node)
            shutil.copy(cluster.home / f"copy{node}", cluster.data(node) / first)
        for node in cluster.ids:
            cluster.start(node)
        expect(cluster.ctl("get", "hits").stdout == "150\n", "increments are lost")
        for node in cluster.ids:
            cluster.wait_log(node, "ignored the segments before")
        wait_for(lambda: not list(cluster.home.glob(f"data*/{first}")), "the removal")


def test_an_error_is_not_taken_for_a_missing_file():
    with odd_cluster(nodes=1) as (cluster, odd):
        newest = begin_segment(cluster, 1)
        cluster.ctl("inc", "hits", "50")
        cluster.kill(1)

        def files():
            return {path: path.read_bytes() for path in cluster.data(1).iterdir()}
        before = files()
        for behaviour, call_count in ("bad_stat", 5), ("bad_readdir", 4):
            for good_calls in range(call_count):
                (odd / behaviour).write_text(f"{newest.name}\n{good_calls}\n")
                cluster.start(1)
                wait_for(cluster.processes[1].poll, f"{behaviour} stops the node")
                cluster.kill(1)
                said = cluster.log(1)[cluster.log_began[1]:]
                expect("failed: Input/output error" in said and "damaged" not in said, said)
                expect(files() == before, f"the node has changed its files, and said: {said}")
            (odd / behaviour).unlink()
        cluster.start(1)
        expect(cluster.ctl("get", "hits").stdout == "50\n", "increments are lost")


def test_a_passing_read_error_begins_no_repair():
    with odd_cluster(3, "--kept-log-bytes", "0") as (cluster, odd):
        cluster.ctl("inc", "hits", "100")
        cluster.kill(3)
        for files in "wal-", "snapshot-":
            cluster.make_leader(1)
            cluster.kill(2)
            (odd / "bad_read").write_text(files)
            cluster.start(2)
            wait_for(lambda: status_of(cluster, 2).get("repairing"), "the report")
            wait_for(lambda: cluster.metric('tally_notes_total{note="vote_refused_damaged"') > 0,
                     "node 1 has stepped down, and asks for a vote")
            cluster.stop(2)
            (odd / "bad_read").unlink()
            cluster.start(2)
            expect(cluster.ctl("get", "hits").stdout == "100\n", "two intact disks serve")
            while (cluster.data(2) / "wal-0000000000000001").exists():
                write(cluster, 500)
                cluster.ctl("snapshot", code=None)


def test_a_disk_without_inodes_is_full():
    with odd_cluster(nodes=3) as (cluster, odd):
        cluster.ctl("inc", "hits", "5")
        cluster.wait_equal()
        (odd / "no_inodes").touch()

        def is_refused():
            return any(cluster.ctl("--timeout-ms", "1000", "inc", "x" * 250, code=None).returncode
                       for _ in range(50))
        wait_for(is_refused, "writes are refused", limit=60)
        expect(cluster.ctl("get", "hits").stdout == "5\n", "reads go on")

        # Each leader steps down once, when its own disk fills, and the disks need not fill at once.
        # One that cannot commit its no-op gives way too, so the last must have answered a read.
        def is_refused_for_good():
            leader = status_of(cluster, cluster.wait_leader())
            full_count = sum(status_of(cluster, node)["disk_full"] for node in cluster.ids)
            reads = cluster.ctl("get", "hits").stdout == "5\n"
            return reads and is_refused() and (leader["disk_full"] or full_count == 2) and (
                status_of(cluster, cluster.wait_leader())["term"] == leader["term"])
        wait_for(is_refused_for_good, "a quorum of the disks is full", limit=60)
        term = status_of(cluster, cluster.wait_leader())["term"]
        for _ in range(4):
            expect(is_refused(), "the disk seems to have room")
        expect(cluster.metric('tally_notes_total{note="disk_has_room"') == 0, "it finds room")
        expect(status_of(cluster, cluster.wait_leader())["term"] == term, "leaders step down")
        said = cluster.ctl("status").stdout
        expect("until its file system has free inodes" in said, said)
        (odd / "no_inodes").unlink()
        wait_for(lambda: "full" not in cluster.ctl("status").stdout, "the disks have room")
        expect(cluster.ctl("inc", "hits").stdout == "6\n", "writes go on")


def test_a_disk_without_a_size_is_not_full():
    with odd_cluster(nodes=1) as (cluster, odd):
        (odd / "no_size").touch()
        expect(status_of(cluster, 1)["disk_free_bytes"] is None, "status names a size")
        for _ in range(4):
            begin_segment(cluster, 1)
        expect(cluster.metric('tally_notes_total{note="disk_full"') == 0, "the disk was full")


def test_a_repair_that_waits_compacts_its_log():
    flags = (*FLAGS, "--snapshot-log-bytes", "20000", "--kept-log-bytes", "0")
    with Cluster(BIN, nodes=5, flags=flags) as cluster:
        leader = cluster.wait_leader()
        damaged, absent, *_ = (node for node in cluster.ids if node != leader)
        cluster.ctl("inc", "hits", "5")
        cluster.wait_equal()
        cluster.stop(absent)
        cluster.stop(damaged)
        old_log = newest_segment(cluster, damaged)
        os.truncate(old_log, 2048)  # so its vote is lost, and the repair needs all voters
        for last in 10, 20:
            cluster.start(damaged)
            while int(segments(cluster, damaged)[-1].name[4:], 16) < last:
                write(cluster, 1000)
            wait_for(lambda: len(segments(cluster, damaged)) <= 5, "the log is compacted")
            expect(status_of(cluster, damaged)["repairing"] and old_log.exists(), "it goes on")
            cluster.kill(damaged)
        expect("its repair is not complete yet" in cluster.log(damaged), "it has begun anew")
        cluster.start(damaged)
        cluster.start(absent)
        wait_for(lambda: not old_log.exists(), "the repair ends")
        cluster.wait_equal()


def test_unsafe_recover_does_not_rewrite_the_log_of_an_unfinished_repair():
    with Cluster(BIN, nodes=5, flags=FLAGS) as cluster:
        leader = cluster.wait_leader()
        damaged, absent, *_ = (node for node in cluster.ids if node != leader)
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        cluster.stop(absent)
        cluster.stop(damaged)
        os.truncate(newest_segment(cluster, damaged), 2048)
        cluster.start(damaged)
        cluster.ctl("inc", "hits")
        last = status_of(cluster, leader)["last_index"]
        wait_for(lambda: status_of(cluster, damaged).get("durable_index", 0) >= last, "the entries")
        for node in list(cluster.processes):
            cluster.kill(node)
        directory = str(cluster.data(damaged))
        cluster.ctl("unsafe-recover", directory, "--accept-data-loss")
        dump = cluster.ctl("log", "dump", directory, code=None).stdout
        expect("entry" in dump and "reset:" not in dump, dump)


def test_status_names_the_way_out_for_two_forgotten_votes():
    with Cluster(BIN, nodes=5, flags=FLAGS) as cluster:
        cluster.make_leader(1)
        cluster.ctl("inc", "hits", "5")
        cluster.wait_equal()
        for node in 4, 5:
            cluster.kill(node)
            newest_segment(cluster, node).unlink()
        for node in 4, 5:
            cluster.start(node)
        wait_for(lambda: "run 'tallyctl members remove 5', and node 4 is repaired"
                 in cluster.ctl("status", code=None).stdout, "the advice")
        cluster.ctl("members", "remove", "5")
        wait_for(lambda: not status_of(cluster, 4)["repairing"], "the repair")
        cluster.kill(5)
        shutil.rmtree(cluster.data(5))
        cluster.join(5)
        cluster.ctl("members", "add", f"5={cluster.address(5)}")
        wait_for(lambda: "so 2 more may fail" in cluster.ctl("status").stdout, "all are back")
