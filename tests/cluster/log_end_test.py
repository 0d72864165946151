"""Damages the end of the logs of real nodes. No acknowledged increment may be lost unnoticed."""

import json
import random
import re

from cluster import Cluster, expect, wait_for
import testing

ON_DISK = True
BIN = testing.BIN
FLAGS = ("--election-timeout-ms", "300", "--heartbeat-ms", "30", "--segment-bytes", "262144")
BLOCK = 4096
LOG = "wal-0000000000000001"


def last_increment(cluster, node):
    """Returns the offset of the last entry with a client's request, and of the log's end."""
    dump = cluster.ctl("log", "dump", str(cluster.data(node) / LOG)).stdout
    entries = re.findall(r"^ *(\d+) +entry .*(?:request|key)", dump, flags=re.MULTILINE)
    return int(entries[-1]), int(re.search(r"^ *(\d+) +\d+ zeros", dump, flags=re.MULTILINE)[1])


def overwrite(path, offset, change, count):
    with open(path, "r+b") as file:
        file.seek(offset)
        old = file.read(count)
        file.seek(offset)
        file.write(change(old))


def flip_a_bit(cluster, node):
    """Damages the last increment, and its copy."""
    offset, _ = last_increment(cluster, node)
    path = cluster.data(node) / LOG
    entry = path.read_bytes()[offset:offset + 43]
    path.write_bytes(path.read_bytes().replace(entry, entry[:-1] + bytes([entry[-1] ^ 1])))


def zero_the_last_sector(cluster, node):
    offset, end = last_increment(cluster, node)
    begin = max(offset, (end - 1) // 512 * 512)
    overwrite(cluster.data(node) / LOG, begin, lambda old: bytes(len(old)), end - begin)


def replace_last_block(cluster, node, change):
    _, end = last_increment(cluster, node)
    overwrite(cluster.data(node) / LOG, (end - 1) // BLOCK * BLOCK, change, BLOCK)


def zero_a_block(cluster, node):
    replace_last_block(cluster, node, lambda old: bytes(len(old)))


def garble_a_block(cluster, node):
    replace_last_block(cluster, node, lambda old: random.Random(1).randbytes(len(old)))


def status_of(cluster, node):
    return next(each for each in cluster.status() if each["id"] == node)


def check_repair(damage, *flags):
    """Only the leader and one follower have the increments. The follower is damaged, and starts
    together with the node that has none of them. The two must not elect a leader.
    """
    with Cluster(BIN, flags=(*FLAGS, *flags)) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        leader = cluster.wait_leader()
        damaged, behind = (node for node in cluster.ids if node != leader)
        cluster.kill(behind)
        for _ in range(14):
            cluster.ctl("inc", "hits")
        cluster.kill(damaged)
        cluster.kill(leader)
        damage(cluster, damaged)
        cluster.start(damaged)
        cluster.start(behind)
        wait_for(lambda: status_of(cluster, damaged).get("repairing"), "a report of the damage")
        expect("vote are also lost" not in cluster.log(damaged), cluster.log(damaged))
        cluster.ctl("--timeout-ms", "1000", "get", "hits", code=None)
        expect(cluster.leader() is None, "a leader was elected without the increments")
        cluster.start(leader)
        wait_for(lambda: not status_of(cluster, damaged).get("repairing"), "the repair")
        expect(cluster.ctl("get", "hits").stdout == "15\n", "increments were lost")


def test_the_last_batch_is_taken_from_its_copy():
    """The follower is the only node that has the last increment and starts."""
    with Cluster(BIN, flags=FLAGS) as cluster:
        cluster.ctl("inc", "hits")
        cluster.wait_equal()
        leader = cluster.wait_leader()
        damaged, behind = (node for node in cluster.ids if node != leader)
        cluster.kill(behind)
        cluster.ctl("inc", "hits", "20", "--once", "last")
        cluster.kill(damaged)
        cluster.kill(leader)
        dump = cluster.ctl("log", "dump", str(cluster.data(damaged) / LOG)).stdout
        expect("copy of the batch at offset" in dump, dump)
        zero_the_last_sector(cluster, damaged)
        cluster.start(damaged)
        cluster.start(behind)
        said = cluster.ctl("--timeout-ms", "30000", "get", "hits").stdout
        expect(said == "21\n", f"the counter is {said}")
        cluster.wait_log(damaged, "from its copy")


def test_a_flipped_bit_in_the_last_batch_and_in_its_copy_is_repaired():
    check_repair(flip_a_bit)


def test_a_last_block_of_zeros_is_repaired():
    check_repair(zero_a_block)


def test_a_last_block_of_garbage_is_repaired_with_confirmed_syncs():
    check_repair(garble_a_block, "--confirm-syncs")


def test_confirmed_syncs_take_two_syncs_for_each_increment():
    def syncs_for_20_increments(*flags):
        with Cluster(BIN, nodes=1, flags=("--segment-bytes", "262144", *flags)) as cluster:
            cluster.wait_leader()
            before = cluster.metric("tally_syncs_total")
            for number in range(20):
                cluster.ctl("inc", "hits", "--once", f"key{number}")
            return cluster.metric("tally_syncs_total") - before

    plain, confirmed = syncs_for_20_increments(), syncs_for_20_increments("--confirm-syncs")
    expect(20 <= plain < 35 and 40 <= confirmed, f"{plain} and {confirmed} syncs")


def check_forced_recovery(cluster):
    cluster.wait_leader()
    for _ in range(5):
        cluster.ctl("inc", "hits")
    cluster.wait_equal()
    for node in cluster.ids:
        cluster.kill(node)
    for node in cluster.ids:
        flip_a_bit(cluster, node)
    # A damaged node that starts begins a new log. The old one must still be found.
    for node in cluster.ids:
        cluster.start(node)
    wait_for(lambda: all(each.get("repairing") for each in cluster.status()), "the reports")
    wait_for(lambda: (cluster.data(1) / "wal-0000000000000002").exists(), "a new log")
    cluster.kill(1)
    recover = ("unsafe-recover", str(cluster.data(1)))
    plan = cluster.ctl(*recover).stdout
    expect("is damaged" in plan and "will be lost" in plan and "Nothing was changed" in plan, plan)
    for node in cluster.ids:
        cluster.kill(node)
    done = json.loads(cluster.ctl("--json", *recover, "--accept-data-loss").stdout)
    expect(done["outcome"] == "ok" and done["damage"], done)
    cluster.start(1)
    only = f"1={cluster.address(1)}"
    expect(cluster.ctl("inc", "hits", "10", peers=only).stdout == "14\n", "one increment is lost")
    cluster.kill(1)
    cluster.start(1)
    expect(cluster.ctl("get", "hits", peers=only).stdout == "14\n", "the new log is whole")


def test_unsafe_recover_keeps_the_beginning_if_all_logs_are_damaged():
    with Cluster(BIN, flags=FLAGS) as cluster:
        check_forced_recovery(cluster)


def test_unsafe_recover_revives_a_damaged_single_node():
    with Cluster(BIN, nodes=1, flags=FLAGS) as cluster:
        check_forced_recovery(cluster)
