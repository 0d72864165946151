"""One sweep of the benchmark: what it looks for, how it runs, and what it has found."""

import contextlib
import ctypes
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import resource
import signal
import subprocess
import tempfile
import threading
from typing import Any

# With this many failing seeds, a rate is known to about a third, and the sweep can end.
ENOUGH_FINDS = 8
PR_SET_CHILD_SUBREAPER = 36
WAIT_FOR_ALL = 0x40000000  # __WALL
HALVES = ("tuning", "held-out")
# Bugs of one server resemble each other, so they stay together. These are every second server in
# the alphabet, if Valkey goes with Redis and Nomad with Consul, and a toy.
HELD_OUT = ("dqlite", "kvrocks", "nats", "postgresql", "redis", "valkey", "quorum")


def hash_of(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:4])


@dataclasses.dataclass(frozen=True)
class Failure:
    seed: int
    fingerprint: str
    message: str
    faults: list[str]  # the kinds and the actions that happened, if a bug asks for them
    strategies: list[str]


@dataclasses.dataclass(frozen=True)
class Bug:
    name: str
    pattern: str = ""  # is sought in "FINGERPRINT: MESSAGE"
    needs: tuple[str, ...] = ()  # one of these must be among Failure.faults

    @property
    def is_mutant(self) -> bool:
        return self.name.startswith("mutant/")

    @property
    def half(self) -> str:
        return HALVES[self.name.removeprefix("mutant/").split("/")[0] in HELD_OUT]

    def resembles(self, failure: Failure) -> bool:
        return re.search(self.pattern, f"{failure.fingerprint}: {failure.message}") is not None

    def explains(self, failure: Failure) -> bool:
        return self.resembles(failure) and (not self.needs
                                            or not set(self.needs).isdisjoint(failure.faults))


@dataclasses.dataclass(frozen=True)
class Hunt:
    name: str
    cluster: pathlib.Path
    bugs: tuple[Bug, ...]  # a correct server has none
    seconds: float
    # The same cluster with a version in which some of the bugs are fixed. What looks like them
    # there has another cause.
    fixed: "Hunt | None" = None

    def cause_of(self, failure: Failure) -> Bug | None:
        """A seed counts for one bug only, the first that fits."""
        return next((bug for bug in self.bugs if bug.explains(failure)), None)

    def finds(self, bug: Bug | None, failures: list[Failure]) -> list[Failure]:
        return [failure for failure in failures if self.cause_of(failure) == bug]


@dataclasses.dataclass
class Outcome:
    seed_count: int = 0
    unjudged_count: int = 0
    cpu_seconds: float = 0
    failures: list[Failure] = dataclasses.field(default_factory=list)
    reached: list[str] = dataclasses.field(default_factory=list)  # assertions
    error: str = ""  # why there was no sweep


def with_faults(failure: Failure, hunt: Hunt, command: list[str]) -> Failure:
    """Replays the seed, because many faults of a plan wait for something that never happens."""
    if not any(bug.needs and bug.resembles(failure) for bug in hunt.bugs):
        return failure
    program, _, *options = command
    said = subprocess.run([program, "run", str(failure.seed), "--cluster", hunt.cluster, "--json",
                           *options], capture_output=True, text=True, check=False).stdout
    work = json.loads(said.splitlines()[-1])["work"]
    kinds = [kind.upper() for kind, counts in work["faults"].items() if counts["fired"]]
    actions = [name for name, counts in work["actions"].items() if any(counts.values())]
    return dataclasses.replace(failure, faults=kinds + actions)


def adopt_orphans() -> None:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def cpu_seconds_of_descendants() -> float:
    """Waits for all of them. Without this, the time of those that were killed would be lost."""
    with contextlib.suppress(ChildProcessError):
        while True:
            os.waitpid(-1, WAIT_FOR_ALL)
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def sweep(hunt: Hunt, command: list[str], round_number: int) -> Outcome:
    """`command` is the beginning of a `tallysim sweep`. The caller must have no other children."""
    adopt_orphans()
    # With the same seeds, all mutants of a server would be lucky or unlucky together.
    first = 1024 * hash_of(f"{round_number} {hunt.name}")
    outcome = Outcome(cpu_seconds=-cpu_seconds_of_descendants())
    with tempfile.TemporaryDirectory() as out, tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(
                [*command, "--cluster", hunt.cluster, "--seeds", f"{first}..{first + 999_999}",
                 "--jobs", "1", "--json", "--out", out],
                stdout=subprocess.PIPE, stderr=errors, text=True) as process:
            # Unlike --for, an interrupt keeps the sweep from replaying failures for its page.
            timer = threading.Timer(hunt.seconds, process.send_signal, [signal.SIGINT])
            timer.start()
            try:
                has_summary = follow(hunt, process, outcome)
            finally:
                timer.cancel()
        # During the run without faults, the interrupt ends the sweep without a summary.
        if not has_summary and process.returncode not in (-signal.SIGINT, 130):
            errors.seek(0)
            outcome.error = errors.read().strip() or f"exit code {process.returncode}"
    outcome.cpu_seconds += cpu_seconds_of_descendants()
    outcome.failures = [with_faults(failure, hunt, command) for failure in outcome.failures]
    return outcome


def follow(hunt: Hunt, process: subprocess.Popen[str], outcome: Outcome) -> bool:
    """Returns whether the sweep has ended with a summary."""
    line: dict[str, Any] = {}
    for line in map(json.loads, process.stdout or ()):
        if violation := line.get("violation"):
            outcome.failures.append(Failure(line["seed"], violation["fingerprint"],
                                            violation["message"], [], line["strategies"]))
        if "swept" in line:
            outcome.seed_count = line["seeds"]
            outcome.unjudged_count = line["vacuous"] + line["undecided"] + line["unsupported"]
            outcome.reached = [one["message"] for one in line["properties"]]
        elif hunt.bugs and all(len(hunt.finds(bug, outcome.failures)) >= ENOUGH_FINDS
                               for bug in hunt.bugs):
            process.send_signal(signal.SIGINT)
    return "swept" in line
