#!/usr/bin/env python3
"""Runs tests for ./dev, and prints their progress, every failure, and the closing count.

ctest would start a process for each C++ test. Here, the tests of a suite share one. If a test ends
that process, it has failed, and the rest of its suite gets a new process.

The exit code is 1 if a test fails, and 2 if a name selects no test.
"""

import argparse
import collections
import contextlib
import itertools
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from typing import Literal, NamedTuple, TextIO

from suite import FILTER, Test, UnknownName, all_tests, select

Outcome = Literal["passed", "failed", "skipped"]
OUTCOMES: dict[str, Outcome] = {"OK": "passed", "FAILED": "failed", "SKIPPED": "skipped"}
FAILURE_LINES_MAX = 200
# The lines in which scripts name their failed tests. They are repeated at the end of the output,
# which is all that some CI systems show.
CAUSE = re.compile(r"FAILED .* \([\d.]+ s\): ")
# How tests/testing.py and googletest report skips.
ALL_SKIPPED = 77
SCRIPT_SKIP = re.compile(r"^skipped (.*?) \([\d.]+ s\): (.*)", re.M)
CPP_SKIP = re.compile(r": Skipped\n(.+)")


class Result(NamedTuple):
    test: Test
    outcome: Outcome
    output: str


def clock(since: float) -> str:
    return "{}:{:02}".format(*divmod(int(time.monotonic() - since), 60))


def cpp_results(tests: list[Test], output: str, code: int) -> list[Result]:
    """Reads googletest's output. Has no result for the tests after one that ended the process."""
    parts = re.split(r"\[ RUN      \] (\S+)\n", output)
    printed = dict(zip(parts[1::2], parts[2::2]))
    results = []
    for test in (test for test in tests if test.case in printed):
        text = printed[test.case]
        end = re.search(rf"\[ +(OK|FAILED|SKIPPED) +\] {re.escape(test.case)}[ ,]", text)
        results.append(Result(test, OUTCOMES[end[1]], text[:end.start()]) if end
                       else Result(test, "failed", text))
    # A process can also fail outside of its tests, as when a sanitizer finds a leak.
    if not results or (code != 0 and all(one.outcome != "failed" for one in results)):
        results.append(Result(results.pop().test if results else tests[0], "failed", output))
    return results


def skips_of(result: Result) -> list[tuple[str, str]]:
    """Returns each skipped test with its reason. A script can skip some tests and still pass."""
    if not result.test.case:
        script = result.test.name.partition(".")[0]
        return [(f"{script}.{name}", reason) for name, reason in SCRIPT_SKIP.findall(result.output)]
    if result.outcome != "skipped":
        return []
    said = CPP_SKIP.search(result.output)
    return [(result.test.name, said[1] if said else "no reason is given")]


class Job:
    """One process, which runs a script, or C++ tests of one suite."""

    def __init__(self, tests: list[Test]) -> None:
        self.tests = tests
        self.first = tests[0]
        self.began = time.monotonic()
        self.output = tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace")
        cases = ["--gtest_color=no", FILTER + ":".join(test.case for test in tests)]
        self.process = subprocess.Popen(
            [*self.first.command, *(cases if self.first.case else [])], cwd=self.first.directory,
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=self.output, process_group=0)

    def is_over(self) -> bool:
        return (self.process.poll() is not None
                or time.monotonic() - self.began > self.first.timeout_seconds)

    def stop(self) -> None:
        """Ends the process and its children. SIGINT first lets a script clean up."""
        for number in signal.SIGINT, signal.SIGKILL:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(self.process.pid, number)
                self.process.wait(5)

    def finish(self) -> list[Result]:
        code = self.process.poll()
        self.stop()
        with self.output:
            self.output.seek(0)
            output = self.output.read()
        if code is None:
            code = 1
            output += f"stopped after its time limit of {self.first.timeout_seconds:g} s\n"
        elif code != 0:
            output += f"{signal.strsignal(-code)}\n" if code < 0 else f"exit code {code}\n"
        if self.first.case:
            return cpp_results(self.tests, output, code)
        if code == ALL_SKIPPED:
            return [Result(self.first, "skipped", output)]
        return [Result(self.first, "passed" if code == 0 else "failed", output)]


class Report:
    def __init__(self, test_count: int, log: TextIO) -> None:
        self.test_count = test_count
        self.log = log
        self.names: dict[Outcome, list[str]] = {outcome: [] for outcome in OUTCOMES.values()}
        self.causes: list[str] = []
        self.skipped_for: dict[str, list[str]] = {}
        self.began = self.shown_at = time.monotonic()
        self.erase = "\r\033[K" if sys.stderr.isatty() else ""
        self.period_seconds = 0.2 if self.erase else int(os.getenv("TALLY_PROGRESS_SECONDS", "30"))

    def say(self, *lines: str) -> None:
        print(self.erase, end="", file=sys.stderr, flush=True)
        print(*lines, sep="\n", flush=True)

    def add(self, result: Result, began: float) -> None:
        name = result.test.name
        self.names[result.outcome].append(name)
        print(f"---- {result.outcome}: {name}\n{result.output}", file=self.log, flush=True)
        for skipped, reason in skips_of(result):
            self.skipped_for.setdefault(reason, []).append(skipped)
        if result.outcome == "failed":
            lines = result.output.splitlines()
            self.causes += [f"{name}: {line[:500]}" for line in lines if CAUSE.match(line)][:6]
            if len(lines) > FAILURE_LINES_MAX:
                half = FAILURE_LINES_MAX // 2
                lines[half:-half] = [f"... {self.log.name} has the lines in between ..."]
            self.say(f"FAILED {name}", *(f"    {line}" for line in lines))
        elif result.outcome == "passed" and not result.test.case:
            self.say(f"ok {name} ({clock(began)})")

    def show_progress(self, running: list[Job]) -> None:
        if time.monotonic() - self.shown_at < self.period_seconds:
            return
        self.shown_at = time.monotonic()
        names = ", ".join(job.first.name.partition(".")[0] for job in running)
        line = (f"{sum(map(len, self.names.values()))} of {self.test_count} tests after "
                f"{clock(self.began)}; running {names}")
        print(self.erase + line[:79] if self.erase else line + "\n", end="", file=sys.stderr,
              flush=True)

    def close(self) -> int:
        for reason, (first, *others) in self.skipped_for.items():
            more = f" and {len(others)} more" if others else ""
            self.say(f"skipped {first}{more}: {reason}")
        counts = [f"{len(names)} {outcome}" for outcome, names in self.names.items()
                  if names or outcome != "skipped"]
        self.say(*self.causes,
                 *(f"to repeat a failure: ./dev test {shlex.quote(name)}"
                   for name in self.names["failed"]), ", ".join(counts))
        return 1 if self.names["failed"] else 0


def run(tests: list[Test], job_count: int, report: Report) -> None:
    # Scripts take longest, so they begin. Those that need real time take turns, and mostly wait.
    # So they get a job of their own.
    ordered = sorted(tests, key=lambda test: (not test.needs_real_time, bool(test.case)))
    waiting = collections.deque(list(group) for _, group in itertools.groupby(
        ordered, lambda test: (test.command, test.case.partition(".")[0])))
    running: list[Job] = []
    try:
        while waiting or running:
            for group in list(waiting):
                real_time = group[0].needs_real_time
                busy_count = sum(job.first.needs_real_time == real_time for job in running)
                if busy_count < (1 if real_time else job_count):
                    waiting.remove(group)
                    running.append(Job(group))
            report.show_progress(running)
            time.sleep(0.02)
            for job in [job for job in running if job.is_over()]:
                running.remove(job)
                for result in job.finish():
                    report.add(result, job.began)
                    job.tests.remove(result.test)
                if job.tests:
                    waiting.appendleft(job.tests)
    finally:
        for job in running:
            job.stop()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("jobs", type=int)
    parser.add_argument("names", nargs="*", help="by default, all tests run")
    parser.add_argument("--without", nargs="+", default=[], metavar="NAME")
    options = parser.parse_args()
    tests = all_tests(options.build)
    try:
        left_out = set(select(tests, options.without))
        tests = [test for test in select(tests, options.names) or tests if test not in left_out]
    except UnknownName as error:
        print(f"dev: {error}", file=sys.stderr)
        return 2
    if not tests:
        sys.exit(f"dev: {options.build} has no tests to run")
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda caught, _: sys.exit(128 + caught))
    with open(options.build / "tests.log", "w", encoding="utf-8") as log:
        report = Report(len(tests), log)
        run(tests, max(1, options.jobs), report)
        return report.close()


if __name__ == "__main__":
    sys.exit(main())
