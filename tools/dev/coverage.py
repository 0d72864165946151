#!/usr/bin/env python3
"""Prints which share of the lines of each file in core/, storage/ and net/ a sweep executes.

usage: coverage.py BUILD_DIRECTORY [--lines FILE] [SWEEP_ARGUMENT...]

BUILD_DIRECTORY must contain a tallysim that was built with the preset `coverage`. With --lines, the
lines of FILE that no run has executed are printed too. The exit code is that of the sweep.
"""

import argparse
import collections
import json
import pathlib
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = ("core", "storage", "net")
# The simulator replaces Linux and OpenSSL, so these folders do not count towards the total.
REPLACED = ("net/posix/", "net/tls/openssl", "core/cli/", "storage/cli/")

# For each line that has code: whether it was executed.
Lines = dict[int, bool]


def read_coverage(build: pathlib.Path) -> dict[str, Lines]:
    """Merges the counts of all object files, because a header's lines are spread over many."""
    files: dict[str, Lines] = collections.defaultdict(dict)
    rules = (build / "build.ninja").read_text(encoding="utf-8")
    for notes in sorted(build.glob("CMakeFiles/**/*.gcno")):
        if str(notes.relative_to(build).with_suffix(".o")) not in rules:
            continue  # left by an earlier build, whose units were different
        report = subprocess.run(["gcov", "--json-format", "--stdout", notes], cwd=build,
                                capture_output=True, check=True).stdout
        for file in json.loads(report)["files"]:
            name = file["file"].removeprefix(f"{TOP}/").removeprefix("../../")
            if name.split("/")[0] not in FOLDERS:
                continue
            for line in file["lines"]:
                number = line["line_number"]
                files[name][number] = files[name].get(number, False) or line["count"] > 0
    return files


def print_row(name: str, executed: list[bool]) -> None:
    print(f"{100 * sum(executed) // len(executed):4} % {sum(executed):6} of {len(executed):6}  "
          f"{name}")


def print_table(files: dict[str, Lines]) -> None:
    for name in sorted(files):
        print_row(name, list(files[name].values()))
    print()
    counted = {name: lines for name, lines in files.items() if not name.startswith(REPLACED)}
    totals = {folder + "/": folder + "/" for folder in FOLDERS}
    totals[""] = f"in all; the totals leave out {' and '.join(REPLACED)}"
    for prefix, title in totals.items():
        print_row(title, [is_executed for name, lines in counted.items() if name.startswith(prefix)
                          for is_executed in lines.values()])


def print_missed_lines(name: str, lines: Lines) -> None:
    print(f"\nnever executed in {name}:")
    for number, text in enumerate((TOP / name).read_text(encoding="utf-8").splitlines(), 1):
        if not lines.get(number, True):
            print(f"{number:6}  {text}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0], allow_abbrev=False,
                                     epilog="All other arguments are passed to `tallysim sweep`.")
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--lines", metavar="FILE", help="also list what FILE never executes")
    arguments, for_sweep = parser.parse_known_args()
    if arguments.lines and not (TOP / arguments.lines).is_file():
        parser.error(f"there is no file {arguments.lines}")

    build = arguments.build.resolve()
    for counts in build.rglob("*.gcda"):
        counts.unlink()
    sweep = subprocess.run([build / "bin" / "tallysim", "sweep", *for_sweep], stdout=sys.stderr)
    if sweep.returncode == 2:
        return sweep.returncode
    files = read_coverage(build)
    print_table(files)
    if arguments.lines:
        print_missed_lines(arguments.lines, files[arguments.lines])
    return sweep.returncode


if __name__ == "__main__":
    sys.exit(main())
