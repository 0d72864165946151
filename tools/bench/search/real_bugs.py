"""The bugs of real servers that the benchmark looks for."""

import dataclasses
import pathlib
import re
import shutil

from hunts import Bug, Hunt

TOP = pathlib.Path(__file__).resolve().parents[3]
SECONDS = 120
WRONG = "^linearizability"
POWER_LOSS = ("CRASH", "CRASH_ALL", "CRASH_POINT")
STOPPED = "faults in its first start stop the cluster"
# For each cluster file in examples/servers, the bugs of docs/bugs/gallery.md, by their scenarios.
GALLERY = {
    "consul/cluster": [Bug("consul/empty-node-id", "Failed to setup node ID")],
    "dqlite/cluster": [Bug("dqlite/failed-write", "dies of the signal 11",
                           ("DISK_FULL", "SYNC_FAILS")),
                       Bug("dqlite/half-bootstrap", STOPPED + ".*n1 is no working member"),
                       Bug("dqlite/lost-join", STOPPED)],
    "dqlite/newest": [Bug("dqlite/stale-read", WRONG)],
    "etcd/cluster": [Bug("etcd/stale-read", WRONG)],
    "etcd/newest": [Bug("etcd/lost-snapshot", "failed to read WAL", POWER_LOSS)],
    "etcd/single": [Bug("etcd/early-answer", WRONG)],
    "etcd/watch": [Bug("etcd/lost-delete", "a watch begins at the wrong revision"),
                   Bug("etcd/lower-revision", "two changes have one revision")],
    "kvrocks/replica": [Bug("kvrocks/lost-signal", "does not end after SIGTERM"),
                        Bug("kvrocks/unsynced-copy", "Sst file size mismatch|Bad table magic")],
    "minio/cluster": [Bug("minio/lost-rename", WRONG, POWER_LOSS), Bug("minio/lost-object", WRONG)],
    "nats/conditions": [Bug("nats/stale-condition", WRONG)],
    # This file has no conditional writes, so stale-condition cannot hide its lost messages.
    "nats/log": [Bug("nats/all-lose-power", "^log: ", ("CRASH_ALL",)),
                 Bug("nats/one-power-loss", "^log: ", POWER_LOSS),
                 Bug("nats/stream-is-gone", "no responders", POWER_LOSS)],
    "nomad/cluster": [Bug("nomad/empty-node-id", "node ID failed")],
    "ovsdb/cluster": [Bug("ovsdb/early-answer", WRONG, POWER_LOSS),
                      Bug("ovsdb/gap-in-the-log", "error reading record"),
                      Bug("ovsdb/skipped-snapshot", "does not work again: the probe: Alarm clock")],
    "ovsdb/members": [Bug("ovsdb/early-compaction", "dies of the signal 11"),
                      Bug("ovsdb/half-joined", "server does not belong")],
    "postgresql/logical": [Bug("postgresql/dropped-slot", "do not agree", ("new-table",)),
                           Bug("postgresql/lost-row", "do not agree")],
    "pysyncobj/cluster": [Bug("pysyncobj/lost-write", WRONG, POWER_LOSS)],
    "redis/always": [Bug("redis/unsynced-restart", WRONG, POWER_LOSS),
                     Bug("redis/zeros-in-the-log", "Bad file format")],
    "redis/rewrite": [Bug("redis/lost-rename", WRONG)],
    "redis/waitaof": [Bug("redis/failed-sync", WRONG, ("SYNC_FAILS",))],
    "valkey/cluster": [Bug("valkey/deleted-base", "Unable to obtain the AOF file")],
    "valkey/migration": [Bug("valkey/unsynced-config",
                             "corrupted cluster config file|has forgotten its cluster")],
    "valkey/replicas": [Bug("valkey/reset-channel", "dies of the signal 11")],
    "zookeeper/cluster": [Bug("zookeeper/empty-snapshot", "Unable to load database", POWER_LOSS),
                          Bug("zookeeper/empty-log", "Unable to load database"),
                          Bug("zookeeper/stale-read", WRONG)],
}
UNSTABLE = ("  run: \"(etcd|nats-server|dqlite-demo) ",
            r'  root: "../../../build/unstable" data: "/data"\n\g<0>')
# For some cluster files, a substitution that gives a newer version, and the bugs that it lacks.
FIXED = {
    "dqlite/cluster": (UNSTABLE, ["dqlite/failed-write"]),
    "etcd/single": (("etcd-3.4.16", "etcd"), ["etcd/early-answer"]),
    "etcd/watch": (UNSTABLE, ["etcd/lost-delete", "etcd/lower-revision"]),
    "nats/conditions": (UNSTABLE, ["nats/stale-condition"]),
    "redis/rewrite": (("redis-server-6.2.5", "redis-server"), ["redis/lost-rename"]),
    "redis/takeover": (("redis-server-7.0.4", "redis-server"), ["redis/takeover"]),
}
# No package has braft. The other two need no fault, and so no search.
LEFT_OUT = ("braft/failed-sync", "braft/lost-snapshot", "braft/two-leaders",
            "redis/cancelled-migration", "seaweedfs/cluster")


def with_fixed_version(hunt: Hunt) -> Hunt:
    if hunt.name not in FIXED:
        return hunt
    (old, new), names = FIXED[hunt.name]
    cluster = hunt.cluster.with_suffix(".fixed.txtpb")
    cluster.write_text(re.sub(old, new, hunt.cluster.read_text()))
    bugs = tuple(bug for bug in hunt.bugs if bug.name in names)
    return dataclasses.replace(hunt, fixed=Hunt(f"{hunt.name}.fixed", cluster, bugs, hunt.seconds))


def real_hunts(folder: pathlib.Path) -> list[Hunt]:
    """Copies the examples into `folder`, without the `known` lines that would hide their bugs."""
    examples = folder / "examples/servers"
    shutil.copytree(TOP / "examples/servers", examples)
    for file in (TOP / "tools/bench/search/servers").glob("takeover*"):
        shutil.copy(file, examples / "redis")
    (folder / "build").symlink_to(TOP / "build")  # for their `root`
    files = {**GALLERY, "redis/takeover": [Bug("redis/takeover", "ASSERTION FAILED|is not true")]}
    hunts = [Hunt(name, examples / f"{name}.txtpb", tuple(bugs), SECONDS)
             for name, bugs in files.items()]
    for hunt in hunts:
        hunt.cluster.write_text(re.sub(r"(?m)^known:.*\n", "", hunt.cluster.read_text()))
    return [with_fixed_version(hunt) for hunt in hunts]
