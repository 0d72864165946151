#!/usr/bin/env python3
"""Measures how often sweeps make small flaky tests fail, and whether their stories are true.

The table has the failures for each CPU minute, of a sweep and of native repetition under load. Then
come the seeds that accuse the test's correct twin, the grade of the story, and its CPU seconds.

    true   a race names a guilty line, or the story rightly blames the clock or random numbers
    near   a race names no guilty line, but only places in the test's own file
    none   no failure or no cause was found
    wrong  the story names another kind of cause, or other code

The exit code is 1 if a story is wrong or a twin is accused, and 2 if a measurement has failed.
"""

import argparse
import collections
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from resource import RUSAGE_CHILDREN, getrusage
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parents[1]
sys.path.append(str(TOP / "tools/bench"))

from search.hunts import adopt_orphans, cpu_seconds_of_descendants  # noqa: E402

PYTHON = "/usr/bin/python3"
COMPILERS = {"cpp": "g++", "go": "go", "python": PYTHON, "java": "javac", "rust": "rustc"}
COPIES_PER_PROCESSOR = 4
HANG_SECONDS = 10
# If a sweep tells several stories, the first of these grades counts.
GRADES = ("wrong", "near", "true", "none")
CAUSE = re.compile(r"^( *)(RACE|CLOCK|RANDOM|NETWORK) .*(?:\n\1 +\S.*)*", re.M)
# Older simulators confirm no cause, and blame every delay that is left after shrinking.
DELAY = re.compile(r"stands still .*? in (.*?), while the others go on")
# A line of source code, or an address without one.
PLACE = re.compile(r"\(([^\s():]+):(\d+)\)|\+0x[0-9a-f]+")


class Test(NamedTuple):
    kind: str
    source: pathlib.Path

    @property
    def language(self) -> str:
        return self.source.parent.name


TESTS = {
    "cpp_order": Test("order", HERE / "cpp/order.cpp"),
    "cpp_wakeup": Test("wake-up", HERE / "cpp/wakeup.cpp"),
    "cpp_deadlock": Test("deadlock", HERE / "cpp/deadlock.cpp"),
    "cpp_second": Test("clock", HERE / "cpp/second.cpp"),
    "go_init": Test("order", HERE / "go/init_test.go"),
    "go_atomicity": Test("atomicity", HERE / "go/atomicity_test.go"),
    "go_sleep": Test("sleep", HERE / "go/sleep_test.go"),
    "go_map": Test("random", HERE / "go/map_test.go"),
    "python_atomicity": Test("atomicity", HERE / "python/atomicity.py"),
    "python_sleep": Test("sleep", HERE / "python/sleep.py"),
    "python_midnight": Test("clock", HERE / "python/midnight.py"),
    "python_collision": Test("random", HERE / "python/collision.py"),
    "java_order": Test("order", HERE / "java/Order.java"),
    "java_wakeup": Test("wake-up", HERE / "java/Wakeup.java"),
    "java_deadlock": Test("deadlock", HERE / "java/Deadlock.java"),
    "java_sleep": Test("sleep", HERE / "java/Sleep.java"),
    "rust_order": Test("order", HERE / "rust/order.rs"),
    "rust_atomicity": Test("atomicity", HERE / "rust/atomicity.rs"),
    "rust_sleep": Test("sleep", HERE / "rust/sleep.rs"),
    "rust_hash": Test("random", HERE / "rust/hash.rs"),
}


class Failures(NamedTuple):
    failed: int
    runs: int
    cpu_seconds: float

    def per_minute(self) -> float:
        return 60 * self.failed / self.cpu_seconds

    def __str__(self) -> str:
        return f"{self.per_minute():.0f} ({self.failed}/{self.runs})"


class Result(NamedTuple):
    swept: Failures
    native: Failures
    twin: Failures
    grade: str
    story: str
    story_seconds: float


class MeasureError(Exception):
    pass


def run(command: list[str], folder: pathlib.Path, codes: tuple[int, ...] = (0,)) -> str:
    done = subprocess.run(command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, errors="replace", check=False)
    if done.returncode not in codes or (done.returncode and not done.stdout):
        raise MeasureError(f"{' '.join(command)} has ended with {done.returncode}:\n"
                           f"{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def can_build(name: str) -> bool:
    return shutil.which(COMPILERS[TESTS[name].language]) is not None


def build(name: str, folder: pathlib.Path) -> list[str]:
    """Builds a test of TESTS in `folder`, and returns the command that runs it there."""
    test = TESTS[name]
    folder = folder.resolve()
    folder.mkdir(parents=True, exist_ok=True)
    harmless, = test.source.parent.glob("[Hh]armless*")
    for path in test.source, harmless:
        shutil.copy(path, folder)
    compiler, source, program = COMPILERS[test.language], test.source.name, str(folder / name)
    if test.language == "python":
        return [PYTHON, "-B", str(folder / source), "-v"]
    if test.language == "java":
        run([compiler, "-g", source, harmless.name], folder)
        return ["java", "-cp", str(folder), test.source.stem]
    if test.language == "go":
        run([compiler, "test", "-c", "-o", program, source, harmless.name], folder)
        return [program, "-test.v"]
    if test.language == "rust":
        run([compiler, "-g", "--test", "--edition=2021", "-o", program, source], folder)
    else:
        run([compiler, "-g", "-O1", "-pthread", "-std=c++17", f"-I{TOP}", "-o", program, source],
            folder)
    return [program]


def guilty_lines(test: Test) -> set[int]:
    lines = test.source.read_text("utf-8").splitlines()
    return {number for number, line in enumerate(lines, 1) if re.search("(//|#) guilty$", line)}


def grade_cause(test: Test, cause: str, text: str) -> str:
    if cause != "RACE":
        return "true" if cause.lower() == test.kind else "wrong"
    # A delay can carry a test into the next second, but it explains no random number.
    if test.kind == "random":
        return "wrong"
    lines = [int(line) if os.path.basename(file) == test.source.name else None
             for file, line in PLACE.findall(text)]
    if guilty_lines(test).intersection(lines):
        return "true"
    return "near" if lines and None not in lines else "wrong"


def grade(test: Test, output: str) -> str:
    """Grades all the stories that a sweep has printed."""
    causes = [(match[2], match[0]) for match in CAUSE.finditer(output)]
    unwrapped = " ".join(output.split())
    if not causes and "the cause was not found" not in unwrapped.lower():
        causes = [("RACE", " ".join(places)) for story in unwrapped.split("STORY of ")[1:]
                  if (places := DELAY.findall(story))]
    return min((grade_cause(test, *cause) for cause in causes), key=GRADES.index, default="none")


def sweep(tallysim: str, options: list[str], command: list[str],
          folder: pathlib.Path) -> tuple[str, float]:
    """Returns the output and the CPU seconds. The caller must have no other children."""
    began = cpu_seconds_of_descendants()
    output = run([tallysim, "sweep", "--jobs", "1", *options, "--", *command], folder, (0, 1, 4, 5))
    return output, cpu_seconds_of_descendants() - began


def count_failing_seeds(tallysim: str, options: list[str], command: list[str],
                        folder: pathlib.Path, seconds: int) -> Failures:
    output, cpu_seconds = sweep(
        tallysim, ["--seeds", "1..1000000", "--for", f"{seconds}s", "--json", *options], command,
        folder)
    summary = json.loads(output.splitlines()[-1])
    # Otherwise, a twin that was never judged would count as acquitted.
    if not summary["ok"] + summary["violations"]:
        raise MeasureError(f"no seed of {' '.join(command)} has passed or failed")
    return Failures(summary["violations"], summary["seeds"], cpu_seconds)


def repeat_natively(command: list[str], folder: pathlib.Path, seconds: int) -> Failures:
    """The copies of the test are each other's load."""
    environment = {name: value for name, value in os.environ.items() if name in ("PATH", "HOME")}
    began = cpu_seconds_of_descendants()

    def repeat(_: int) -> list[bool]:
        have_failed = []
        while sum(getrusage(RUSAGE_CHILDREN)[:2]) - began < seconds:
            with subprocess.Popen(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL,
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
                # With a timeout, wait() would poll, and the load would have gaps.
                timer = threading.Timer(HANG_SECONDS, process.kill)
                timer.start()
                have_failed.append(process.wait() != 0)
                timer.cancel()
        return have_failed

    copies = COPIES_PER_PROCESSOR * len(os.sched_getaffinity(0))
    with ThreadPoolExecutor(copies) as pool:
        runs = [one for some in pool.map(repeat, range(copies)) for one in some]
    return Failures(sum(runs), len(runs), cpu_seconds_of_descendants() - began)


def measure(name: str, tallysim: str, seconds: int) -> Result:
    adopt_orphans()
    with tempfile.TemporaryDirectory(prefix="flaky-") as temporary:
        folder = pathlib.Path(temporary)
        command = build(name, folder)
        swept = count_failing_seeds(tallysim, [], command, folder, seconds)
        native = repeat_natively(command, folder, seconds)
        twin = count_failing_seeds(tallysim, ["--env", "FIXED=1"], command, folder, seconds)
        story, story_seconds = sweep(
            tallysim, ["--seeds", "1..300", "--out", "found", "--shrink", "1m"], command, folder)
    return Result(swept, native, twin, grade(TESTS[name], story), story, story_seconds)


def print_row(*cells: object) -> None:
    print("{!s:17} {!s:9} {!s:>20} {!s:>20} {!s:>9}  {!s:5} {!s:>6}".format(*cells), flush=True)


def print_totals(results: list[Result]) -> None:
    grades = collections.Counter(one.grade for one in results)
    ahead = sum(one.swept.per_minute() > one.native.per_minute() for one in results)
    behind = sum(one.swept.per_minute() < one.native.per_minute() for one in results)
    print(f"\ntests:   {len(results)}\n"
          f"found:   {sum(one.swept.failed > 0 for one in results)} by sweeps, "
          f"{sum(one.native.failed > 0 for one in results)} by repetition\n"
          f"oftener: {ahead} by sweeps, {behind} by repetition\n"
          f"twins:   {sum(one.twin.failed > 0 for one in results)} accused\n"
          f"stories: {', '.join(f'{grades[name]} {name}' for name in sorted(GRADES))}, "
          f"in {sum(one.story_seconds for one in results):.0f} CPU seconds")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tallysim", metavar="PATH", default=TOP / "build/release/bin/tallysim")
    parser.add_argument("--only", metavar="NAME", action="append", choices=TESTS,
                        help="measure this test; can be given several times: %(choices)s")
    parser.add_argument("--seconds", metavar="N", type=int, default=10,
                        help="the CPU budget of each measurement (default: 10)")
    parser.add_argument("--jobs", metavar="N", type=int, default=1,
                        help="how many tests to measure at once (default: 1)")
    arguments = parser.parse_args()
    if arguments.seconds < 1 or arguments.jobs < 1:
        parser.error("--seconds and --jobs must be at least 1")
    if not (tallysim := shutil.which(arguments.tallysim)):
        parser.error(f"there is no program {arguments.tallysim}")
    names = [name for name in TESTS if name in (arguments.only or TESTS)]
    for language in sorted({TESTS[name].language for name in names if not can_build(name)}):
        print(f"skipped: the tests in {language}, because {COMPILERS[language]} is missing")

    print_row("test", "kind", "sweep/min (seeds)", "native/min (runs)", "accused", "story", "CPU s")
    results, errors = {}, []
    # In processes, because each counts the CPU time of all its children.
    with ProcessPoolExecutor(arguments.jobs) as pool:
        futures = {name: pool.submit(measure, name, os.path.abspath(tallysim), arguments.seconds)
                   for name in names if can_build(name)}
        for name, future in futures.items():
            try:
                one = results[name] = future.result()
            except MeasureError as error:
                errors.append(f"{name} was not measured: {error}")
                continue
            print_row(name, TESTS[name].kind, one.swept, one.native,
                      f"{one.twin.failed}/{one.twin.runs}", one.grade, f"{one.story_seconds:.1f}")
    print_totals(list(results.values()))
    for name, one in results.items():
        if one.grade in ("wrong", "near"):
            print(f"\n==== {name}: {one.grade}; the guilty lines are "
                  f"{sorted(guilty_lines(TESTS[name]))}\n{one.story}")
    for text in errors:
        print(text, file=sys.stderr)
    if any(one.grade == "wrong" or one.twin.failed for one in results.values()):
        return 1
    return 2 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
