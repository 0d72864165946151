#!/usr/bin/env python3
"""Records a release: lets its own programs write the files that every later version must open.

    tests/releases/record.py COMMIT PROGRAMS SOURCE

PROGRAMS is the folder with the release's tallyd, tallyctl and tallysim, and SOURCE its source tree.
The files go to tests/data/releases/COMMIT, where releases_test.py finds them. Never edit them.
Of the release before, keep only what users store: delete its examples, servers, failures, projects
and sweeps.
"""

import argparse
import json
import pathlib
import re
import shutil
import socket
import subprocess
import tarfile
import tempfile

from release import (RECORDINGS, RecordedCluster, all_flags, expect, net_frame, run,
                     simulator_json_keys)
from record_failures import record_failures
from record_projects import record_projects

PATIENT = ("--timeout-ms", "30000")
# Scenarios that fail with correct nodes, and so give capsules.
BASE = ("seed: 1 params { nodes: 3 duration_ms: 900 }\n"
        "fault { kind: CRASH trigger { at_ms: 700 } target { node: 1 } duration_ms: 100 }\n")
FAILING = {
    "too-few-commits": BASE + "expect { committed_min: 1000000 }",
    "note-missing": BASE + 'expect { seen: "disk_full" }',
    "note-unwanted": BASE + 'expect { never_seen: "became_leader" }',
    "leader-late": BASE + "expect { leader_within_ms: 1 }",
    "leader-missing": "seed: 1 params { duration_ms: 1 } expect { leader_among: 1 }",
    "other-value": BASE + 'expect { value { counter: "note a was, not 1" equals: 7 } }',
    "no-violation": BASE + 'expect { violation: "hang" }',
    "hang": "seed: 1 params { event_count_max: 1000 }",
}
# Two cluster files that fail after a kill. One server refuses every restart, and one forgets all.
PROGRAMS = {
    "refuses.txtpb": """nodes {
  count: 1
  run: "sh {here}/node.sh {ip}"
  first_start: "--new"
  environment: "PORT=7000"
  files { path: "/etc/redis.conf" text: "protected-mode no\\n" }
}
clients { count: 2 redis_port: 7000 }
model: "counter"
election_timeout_ms: 100
survives: [KILL, CRASH]
""",
    "node.sh": """[ "$2" = --new ] || { echo "error: the data is in use"; exit 1; }
exec redis-server /etc/redis.conf --bind "$1" --port "$PORT"
""",
    "forgets.txtpb": """nodes { count: 1 run: "redis-server --protected-mode no" }
model: "kv"
election_timeout_ms: 100
""",
}
KILL = ("params { duration_ms: 600 }\n"
        "fault { kind: KILL trigger { at_ms: 500 } target { node: 1 } duration_ms: 50 }\n")
# These have the fields that came with 0.5.0, and fail after a kill too, each before another judge.
FORGETFUL_REDIS = """nodes { count: 1 run: "redis-server --protected-mode no" }
election_timeout_ms: 100
recovers_within_ms: 2000
"""
PROMISES = {
    "life.txtpb": """nodes {
  count: 3
  prepare: "touch format-1"
  run: "sh {here}/life.sh 1"
  upgrade: "sh {here}/life.sh 2"
  ready_when: "is up"
  probe: "test -e /tmp/lock"
  memory_mb: 512
  yields_at: 0x400000
}
setup: "true"
action { name: "compact" run: "sync" }
model: "none"
election_timeout_ms: 100
recovers_within_ms: 2000
also_survives: [WIPE]
does_not_survive: [DISK_FULL, SYNC_FAILS]
""",
    "life.sh": """[ -e format-1 ] || { echo "error: the disk is not prepared"; exit 1; }
[ ! -e /tmp/lock ] || { echo "error: version $1 finds a lock"; exit 1; }
trap 'rm /tmp/lock; exit 0' TERM
touch /tmp/lock
echo "version $1 is up"
sleep 1000 &
wait
""",
    "rule.txtpb": FORGETFUL_REDIS + """request { text: "incr {key}" weight: 3 }
request { text: "set other {unique}" }
request { text: "incrby {key} {small}" weight: 0 at_end: true }
keys: 1
check: "python3 -S {here}/check.py"
""",
    "check.py": """import json
import sys

seen = {}
for event in map(json.loads, sys.stdin):
    if event["type"] == "ok" and event["f"] == "incr":
        first = seen.setdefault(event["value"], event)
        if first is not event:
            print(json.dumps({"broken": "ids are unique", "details": event["value"],
                              "operations": [first["index"], event["index"]]}))
""",
    "log.txtpb": FORGETFUL_REDIS + 'model: "log"\n',
    "eventual.txtpb": FORGETFUL_REDIS + """nodes { count: 1 run: "sleep 1000" has_data: false }
model: "set"
consistency: "eventual"
admits: "the healed nodes do not agree"
""",
}
# Sweeps whose shards are stored, with the exit code of their merge. The cluster file is that of
# tests/programs/forgetful, whose server has assertions.
SWEEPS = {
    "assertions": ("--cluster forgetful/cluster.txtpb --seeds 1..12", 1),
    "hangs": ("--level node --set event_count_max=1000 --seeds 1..4", 1),
    "vacuous": ("--level node --set workload.clients=0 --seeds 1..4", 4),
    "green": ("--seeds 1..4", 0),
}


def write_configuration(cluster, node, has_groups):
    peers = sorted({*cluster.members, node})
    lines = [f"id: {node}", f'data: "data{node}"',
             *(f'peers {{ id: {each} address: "{cluster.address(each)}" }}' for each in peers),
             f'metrics_listen: "127.0.0.1:{cluster.metrics_ports[node]}"',
             f'redis_listen: "127.0.0.1:{cluster.redis_ports[node]}"',
             "segment_bytes: 65536", "kept_log_bytes: 0", "session_timeout_ms: 86400000"]
    if has_groups:
        lines += ['groups: "counter=counters,metadata=records"',
                  f'http_listen: "127.0.0.1:{cluster.http_ports[node]}"']
    (cluster.home / f"node{node}.conf").write_text("\n".join(lines) + "\n", encoding="utf-8")


def write_data(cluster, part, flags, facts):
    """Writes one of everything that the release can store. Notes in `facts` what a later version
    must answer.
    """
    def ctl(*words, code=0):
        return cluster.ctl(*PATIENT, *words, code=code).stdout.strip()

    ctl("bench", "--operations", "1500", "--clients", "4", "--pipeline", "8", "--names", "5",
        "--prefix", part)
    names = [f"{part}-{number}" for number in range(5)]
    expect(sum(int(ctl("get", name)) for name in names) == 1500, "the counters have other names")
    for name, delta in ((f"{part} ü", "7"), (f"{part}-low", "-9223372036854775808"), ("both", "5")):
        ctl("inc", name, "--", delta)
        names.append(name)
    ctl("inc", "both", "100", "--max", "50", code=5)
    session = cluster.redis("TALLY.OPEN")
    command = f"TALLY.INCRBY {part}-session 3 SESSION {session} SEQ 1 FIRST 1"
    facts["sessions"][command] = cluster.redis(command)
    names.append(f"{part}-session")
    if "--once" in flags["tallyctl inc"]:
        command = f"TALLY.INCRBY {part}-key 4 ONCE order-1 FOR 30d"
        facts["keys"][command] = cluster.redis(command)
        names.append(f"{part}-key")
    if "--expire" in flags["tallyctl inc"]:
        name = f"{part}-lifetime"
        ctl("inc", name, "9", "--expire", "20d")
        facts.setdefault("lifetimes", {})[name] = int(cluster.redis(f"TTL {name}"))
        names.append(name)
    if "--groups" in flags["tallyd"]:
        ctl("--group", "metadata", "put", "hosts", part, "env=prod", f"in={part}")
        facts["records"] = ctl("--group", "metadata", "select", "hosts")
    facts["counters"] |= {name: int(ctl("get", name)) for name in names}


def record_cluster(programs, folder, flags):
    facts = {"counters": {}, "sessions": {}, "keys": {}}
    has_groups = "--groups" in flags["tallyd"]
    with RecordedCluster(programs, [1, 2, 3]) as cluster:
        for node in cluster.ids:
            write_configuration(cluster, node, has_groups)
        for node in cluster.members:
            cluster.start(node)
        write_data(cluster, "snapshot", flags, facts)
        facts["json_keys"] = cluster.json_keys()  # takes a snapshot
        if has_groups:
            cluster.ctl(*PATIENT, "--group", "metadata", "snapshot")
        facts["metrics"] = cluster.metric_names()
        if "tallyctl members replace" in flags:
            cluster.kill(3)
            cluster.start(4, "--join")
            cluster.ctl(*PATIENT, "members", "replace", "3", f"4={cluster.address(4)}",
                        "--all-groups")
            cluster.members = [1, 2, 4]
        write_data(cluster, "log", flags, facts)
        cluster.ctl(*PATIENT, "bench", "--operations", "40", "--clients", "3", "--get-percent",
                    "30", "--history", str(folder / "history.jsonl"))
        # Leave the nodes at different positions: the first has a newer snapshot than the second,
        # and the last lacks the end of the log.
        cluster.wait_equal()
        first = cluster.members[0]
        cluster.ctl(*PATIENT, "snapshot", peers=f"{first}={cluster.address(first)}")
        cluster.kill(cluster.members[-1])
        write_data(cluster, "late", flags, facts)
        for command, reply in facts["sessions"].items():
            expect(cluster.redis(command) == reply, f"{command} has counted twice")
        if identity := cluster.identity():
            facts["identity"] = identity
        if "tallyctl backup" in flags:
            cluster.ctl(*PATIENT, "backup", str(folder / "tally.backup"))
        for node in cluster.members:
            cluster.kill(node)
        facts["members"] = cluster.members
        pack(folder / "data.tar.xz", [cluster.data(node) for node in cluster.members])
        for node in cluster.members:
            shutil.copy(cluster.home / f"node{node}.conf", folder)
    return facts


def pack(archive, paths):
    def without_owner(info):
        if pathlib.Path(info.name).name in ("mistakes", "build", "__pycache__"):
            return None
        info.uid = info.gid = info.mtime = 0
        info.uname = info.gname = ""
        return info
    with tarfile.open(archive, "w:xz") as packed:
        for path in paths:
            packed.add(path, arcname=path.name, filter=without_owner)


def record_simulator(programs, source, folder):
    pack(folder / "scenarios.tar.xz", sorted((source / "scenarios").glob("*.txtpb")))
    (folder / "capsules").mkdir()
    for name, text in FAILING.items():
        with tempfile.TemporaryDirectory() as scratch:
            scenario = pathlib.Path(scratch) / f"{name}.txtpb"
            scenario.write_text(f'name: "{name}"\n{text}', encoding="utf-8")
            run(programs / "tallysim", "sweep", "--scenario", scenario, "--seeds", "1..1", "--out",
                scratch, codes=(1,))
            shutil.copy(scenario.with_name("seed-1.capsule"), folder / f"capsules/{name}.capsule")


def record_cluster_files(programs, home, files):
    """Stores each failure beside its cluster file, which it then names by a relative path."""
    home.mkdir()
    for name, text in files.items():
        (home / name).write_text(text, encoding="utf-8")
    for cluster in sorted(home.glob("*.txtpb")):
        with tempfile.TemporaryDirectory() as scratch:
            copy = shutil.copytree(home, pathlib.Path(scratch) / "programs")
            (copy / "kill.txtpb").write_text(KILL, encoding="utf-8")
            capsule, story = f"{cluster.stem}.capsule", f"{cluster.stem}-shrunken.txtpb"
            run(programs / "tallysim", "sweep", "--cluster", cluster.name, "--scenario", "kill",
                "--seeds", "1..1", "--out", ".", codes=(1,), cwd=copy)
            # A sweep stores the absolute path, which no later checkout has.
            written = (copy / "seed-1.capsule").read_text(encoding="utf-8")
            (copy / capsule).write_text(written.replace(f"{copy.resolve()}/", ""), encoding="utf-8")
            run(programs / "tallysim", "shrink", capsule, "--out", story, cwd=copy)
            for name in (capsule, story):
                shutil.copy(copy / name, home)


def record_sweeps(programs, source, home):
    """Stores the shards of each sweep, and the results and the JUnit report of their merge."""
    shutil.copytree(source / "tests/programs/forgetful", home / "forgetful")
    for name, (arguments, code) in SWEEPS.items():
        for shard in "1/2", "2/2":
            run(programs / "tallysim", "sweep", *arguments.split(), "--shard", shard, "--out", name,
                "--shrink", "20s", codes=(0, code), cwd=home)
        for path in (home / name).iterdir():
            if path.suffix == ".json":
                written = path.read_text(encoding="utf-8")
                path.write_text(written.replace(f"{home.resolve()}/", ""), encoding="utf-8")
            else:
                path.unlink()  # a merge needs no capsules
        merged = run(programs / "tallysim", "merge", name, "--json", "--junit",
                     f"{name}/junit.xml", codes=(code,), cwd=home)
        (home / name / "merged.jsonl").write_text(merged.stdout, encoding="utf-8")
    return {name: {"arguments": arguments, "code": code}
            for name, (arguments, code) in SWEEPS.items()}


def names_in_scenarios(programs, source):
    """Returns the notes, and the clauses of each oracle, that a scenario can expect."""
    def choices(expectation):
        with tempfile.NamedTemporaryFile("w") as scenario:
            scenario.write(f"expect {{ {expectation} }}")
            scenario.flush()
            said = run(programs / "tallysim", "run", "--scenario", scenario.name, codes=(1, 2))
        return said.stderr.partition("one of: ")[2].partition("). Write for")[0].rstrip(")\n")
    clauses = {oracle: choices(f'violation: "{oracle}" clause: "?"')
               for oracle in choices('violation: "?"').split(", ")}
    return {"notes": re.findall(r"(?m)^  X\((\w+),", (source / "core/note.h").read_text("utf-8")),
            "clauses": {oracle: text.split("; ") for oracle, text in clauses.items() if text}}


def greeting(programs):
    """Returns the first bytes that tallyctl sends to node 1."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        peers = f"1=127.0.0.1:{server.getsockname()[1]}"
        with subprocess.Popen([programs / "tallyctl", "--peers", peers, "get", "a"]) as client:
            with server.accept()[0] as connection:
                said = net_frame(connection)
                client.kill()
    return said


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("commit")
    parser.add_argument("programs", type=pathlib.Path)
    parser.add_argument("source", type=pathlib.Path)
    arguments = parser.parse_args()
    folder = RECORDINGS / arguments.commit
    expect(not folder.exists(), f"{folder} exists: a release is recorded only once")
    folder.mkdir()
    flags = all_flags(arguments.programs)
    facts = {"flags": flags, **record_cluster(arguments.programs, folder, flags)}
    record_simulator(arguments.programs, arguments.source, folder)
    programs = arguments.programs.resolve()
    if "--cluster" in flags["tallysim run"]:
        pack(folder / "servers.tar.xz", sorted((arguments.source / "examples/servers").iterdir()))
        record_cluster_files(programs, folder / "programs", PROGRAMS)
    if "tallysim merge" in flags:
        record_cluster_files(programs, folder / "promises", PROMISES)
        facts["sweeps"] = record_sweeps(programs, arguments.source, folder / "sweeps")
    if "tallysim debug" in flags:
        record_failures(programs, folder / "failures")
    if "--env" in flags["tallysim sweep"]:
        facts["projects"] = record_projects(programs, folder / "projects")
    facts["greeting"] = greeting(arguments.programs).hex()
    facts |= names_in_scenarios(arguments.programs, arguments.source)
    with tempfile.TemporaryDirectory() as scratch:
        # An old tallysim looks for its scenarios in the current directory.
        shutil.copytree(folder, scratch, dirs_exist_ok=True)
        shutil.copytree(arguments.source / "scenarios", pathlib.Path(scratch) / "scenarios")
        facts["json_keys"] |= simulator_json_keys(arguments.programs, scratch)
    examples = [path for parent in ("docs", "examples") for name in ("locks", "single")
                if (path := arguments.source / parent / name).is_dir()]
    if examples:
        pack(folder / "examples.tar.xz", examples)
    (folder / "release.json").write_text(json.dumps(facts, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
