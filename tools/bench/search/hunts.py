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


def hash_of(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest()[:4])


@dataclasses.dataclass(frozen=True)
class Failure:
    seed: int
    fingerprint: str
    message: str
    faults: list[str]  # the kinds and the actions in its plan
    strategies: list[str]


@dataclasses.dataclass(frozen=True)
class Bug:
    name: str
    pattern: str = ""  # is sought in "FINGERPRINT: MESSAGE"
    needs: tuple[str, ...] = ()  # one of these must be among Failure.faults

    @property
    def half(self) -> str:
        return HALVES[hash_of(self.name) % 2]

    def explains(self, failure: Failure) -> bool:
        return (re.search(self.pattern, f"{failure.fingerprint}: {failure.message}") is not None
                and (not self.needs or not set(self.needs).isdisjoint(failure.faults)))


@dataclasses.dataclass(frozen=True)
class Hunt:
    name: str
    cluster: pathlib.Path
    bugs: tuple[Bug, ...]  # a correct server has none
    seconds: float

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


def failure_of(line: dict[str, Any], capsule: str) -> Failure:
    faults = sorted(set(re.findall(r'(?:kind: |action: ")([\w-]+)', capsule)))
    return Failure(line["seed"], line["violation"]["fingerprint"], line["violation"]["message"],
                   faults, line["strategies"])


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
                has_summary = follow(hunt, process, pathlib.Path(out), outcome)
            finally:
                timer.cancel()
        # During the run without faults, the interrupt ends the sweep without a summary.
        if not has_summary and process.returncode not in (-signal.SIGINT, 130):
            errors.seek(0)
            outcome.error = errors.read().strip() or f"exit code {process.returncode}"
    outcome.cpu_seconds += cpu_seconds_of_descendants()
    return outcome


def follow(hunt: Hunt, process: subprocess.Popen[str], out: pathlib.Path, outcome: Outcome) -> bool:
    """Returns whether the sweep has ended with a summary."""
    line: dict[str, Any] = {}
    previous = None
    for line in map(json.loads, process.stdout or ()):
        # A capsule is written after the line of its seed, and so is complete only at the next line.
        if previous:
            capsule = (out / f"seed-{previous['seed']}.capsule").read_text(encoding="utf-8")
            outcome.failures.append(failure_of(previous, capsule))
        previous = line if line.get("violation") else None
        if "swept" in line:
            outcome.seed_count = line["seeds"]
            outcome.unjudged_count = line["vacuous"] + line["undecided"] + line["unsupported"]
            outcome.reached = [one["message"] for one in line["properties"]]
        elif hunt.bugs and all(len(hunt.finds(bug, outcome.failures)) + 1 >= ENOUGH_FINDS
                               for bug in hunt.bugs):
            process.send_signal(signal.SIGINT)
    return "swept" in line
