"""The rows of tallysim. Each function works in an empty folder, and draws its inputs anew."""

import json
import pathlib
import random
import re
import shutil
import subprocess
import urllib.request
from collections.abc import Sequence
from typing import Any

from costs import BIN, TOP, Cost, Rows, cost_of
from bench_systems import cpu_seconds, peak_bytes
import histories

RESTARTS = "`tallysim run`, restarts of a node"
FAULTS = ("kind: PARTITION target { node: 1 }", "kind: PAUSE target { role: LEADER }",
          "kind: SLOW_DISK factor: 2 target { node: 2 }", "kind: ISOLATE_LEADER")
TRIGGERS = ("at_ms: %d", "from_ms: %d when { leader_elected: true }",
            'from_ms: %d when { note { name: "committed" } }',
            'from_ms: %d when { step { name: "committed" } }')
# Clocks that jump break a lease.
FAILURE = """params { duration_ms: %(end)d workload { get_percent: 0 local_read_ms: 5 }
                     raft { election_timeout_ms: 1000 heartbeat_ms: 100 lease_ms: 700 } }
fault { kind: ISOLATE_LEADER trigger { at_ms: %(at)d } duration_ms: 1500 }
fault { kind: CLOCK_JUMP trigger { at_ms: %(at)d } by_ms: 800
        target { role: RANDOM_FOLLOWER pick: 0 } target { role: RANDOM_FOLLOWER pick: 1 } }
fault { kind: FALSE_ALARM trigger { at_ms: %(at)d } target { role: LEADER } }
"""


def tallysim(*words: Any, codes: Sequence[int] = (0,)) -> Cost:
    return cost_of(BIN / "tallysim", *words, codes=codes)


def saved(name: str, text: str) -> str:
    pathlib.Path(name).write_text(text, encoding="utf-8")
    return name


def seeds(count: int) -> str:
    first = random.randrange(10 ** 9)
    return f"{first}..{first + count - 1}"


def faults(count: int, kinds: Sequence[str], triggers: Sequence[str] = TRIGGERS) -> str:
    """Returns a short fault for each tenth of a second."""
    return "".join(f"fault {{ {random.choice(kinds)} duration_ms: 30 "
                   f"trigger {{ {random.choice(triggers) % (100 * number + 500)} }} }}\n"
                   for number in range(count))


def run(seconds: int, text: str = "", *flags: str) -> Cost:
    name = saved("run.txtpb", f"params {{ duration_ms: {1000 * seconds} }}\n{text}")
    return tallysim("run", "--scenario", name, "--seed", random.randrange(10 ** 9), *flags)


def capsule_of_failure(seconds: int, more: str = "") -> pathlib.Path:
    at = 1000 * seconds
    name = saved("fails.txtpb", FAILURE % {"at": at, "end": at + 3000} + more)
    shutil.rmtree("found", ignore_errors=True)
    tallysim("sweep", "--scenario", name, "--seeds", seeds(20), "--stop-at-first", "--jobs", 1,
             "--out", "found", codes=[1])
    return next(pathlib.Path("found").glob("*.capsule"))


def first_page_of_play(capsule: pathlib.Path) -> Cost:
    with subprocess.Popen([BIN / "tallysim", "play", capsule], stdout=subprocess.PIPE,
                          text=True) as server:
        assert server.stdout is not None
        address = next(found for line in server.stdout for found in re.findall(r"http://\S+", line))
        with urllib.request.urlopen(address) as page:
            page.read()
        # The run was in a child process.
        ticks = pathlib.Path(f"/proc/{server.pid}/stat").read_text("ascii").split()[15:17]
        cost = Cost(cpu_seconds(server.pid) + sum(map(int, ticks)) / 100,
                    peak_bytes(server.pid) / 2 ** 20)
        server.terminate()
    return cost


def runs(scale: int) -> Rows:
    yield "`tallysim run`", "30 s", run(30 * scale)
    yield "`tallysim run --level server`", "10 s", run(10 * scale, "", "--level", "server")
    yield "`tallysim run`, faults", "300", run(30 * scale + 1, faults(300 * scale, FAULTS))
    yield RESTARTS, "100", run(
        10 * scale + 1, faults(100 * scale, ["kind: KILL target { node: 2 }"], TRIGGERS[:1]))
    yield "`tallysim sweep`", "50 seeds", tallysim("sweep", "--seeds", seeds(50 * scale), "--level",
                                                   "node", "--out", "shard")
    for number in range(5 * scale):
        tallysim("sweep", "--seeds", f"{number}..{number}", "--scenario", "no-faults", "--out",
                 f"shard-{number}")
    yield "`tallysim merge`", "5 shards", tallysim("merge", *pathlib.Path().glob("shard-*"))
    yield "`tallysim report --sweep`", "50 seeds", tallysim("report", "--sweep", "shard", "--out",
                                                            "sweep.html")
    capsule = capsule_of_failure(10 * scale)
    yield "`tallysim replay`", "10 s", tallysim("replay", capsule, codes=[1])
    yield "`tallysim explain`", "10 s", tallysim("explain", capsule, codes=[1])
    for form in "html", "jsonl", "chrome":
        yield f"`tallysim report --format {form}`", "10 s", tallysim(
            "report", capsule, "--format", form, "--out", f"run.{form}")
    yield "`tallysim play`, first page", "10 s", first_page_of_play(capsule)
    yield "`tallysim diverge`", "10 s", tallysim("diverge", BIN / "tallysim", BIN / "tallysim",
                                                 capsule)
    capsule = capsule_of_failure(2 + scale, faults(7 * scale, FAULTS[2:3]))
    yield "`tallysim shrink`", "10 faults", tallysim("shrink", capsule, "--out", "story.txtpb")
    if scale == 1:
        yield "`tallysim list`", "", tallysim("list")


def programs(scale: int) -> Rows:
    redis = TOP / "examples/servers/redis/cluster.txtpb"
    yield "`tallysim sweep`, Redis", "3 seeds", tallysim(
        "sweep", "--cluster", redis, "--seeds", seeds(3 * scale), codes=[0, 1])
    for command in (["/usr/bin/python3", "-c", "print('1..1\\nok 1')"],
                    ["node", "-e", "console.log('1..1\\nok 1')"]):
        if shutil.which(command[0]):
            yield f"`tallysim sweep -- {pathlib.Path(command[0]).name}`", "3 seeds", tallysim(
                "sweep", "--seeds", seeds(3 * scale), "--", *command)
    yield "`tallysim debug`, Redis", "at 0.2 s", tallysim(
        "debug", "--cluster", redis, "--scenario", "no-faults", "--node", 1, "--at", 200 * scale,
        "--", "-batch", "-ex", "bt")


def checks(scale: int) -> Rows:
    def check(text: str, *flags: str, code: int = 0) -> Cost:
        return tallysim("check", saved("history", text), *flags, codes=[code])

    def lines(operations: list[dict[str, Any]]) -> str:
        return "".join(json.dumps(one) + "\n" for one in operations)

    size, count = "30,000 operations", 30_000 * scale
    rising = histories.counter(count, [1, 10, 100])
    yield "`tallysim check`, a counter", size, check(lines(rising))
    yield "the same as a JSON array", size, check(json.dumps(rising))
    both_ways = histories.counter(count, [*range(-9, 0), *range(1, 10)])
    yield "a counter that goes both ways", size, check(lines(both_ways))
    next(one for one in reversed(both_ways) if one["op"] == "get")["value"] = 10 ** 9
    yield "the same with an impossible read", size, check(lines(both_ways), code=1)
    yield "a register, in EDN", size, check(histories.register(count), "--model", "register")
    yield "transactions", "10,000", check(histories.transactions(10_000 * scale), "--model",
                                          "list-append", "--isolation", "snapshot-isolation")
