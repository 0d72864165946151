#!/usr/bin/env python3
"""Adds small defects to the history checker, one at a time. The checker's tests must notice each.

This is mutation testing. The defects are listed in tests/checker/mutants.txt, and each of them
changes a single line. variants.py builds the tests with each defect, in build/mutants.

The following cases count as failures:
- No test notices the defect.
- The line to change does not exist in the source file, or exists more than once.
- The defect is listed as having no effect, but a test notices it.

The exit code is 0 if there were no failures, 1 if there were any, 2 for a usage error, and 3 if the
tests fail even without a defect.

With --raft, mutants_raft.py does the work instead.
"""

import argparse
import fcntl
import os
import subprocess
import sys

import bugs
import mutants_raft
from variants import Build

LIST = bugs.TOP / "tests" / "checker" / "mutants.txt"
PROGRAM = "checker_tests"
TESTS = "*Checker*:ValidateHistory*:VerifyLinearization*"
TIMEOUT_S = 300


class Mutant:
    def __init__(self, block):
        self.file, self.old, self.new, self.reason = block[0], None, None, None
        for line in block[1:]:
            if line.startswith("-"):
                self.old = line[1:].strip()
            elif line.startswith("+"):
                self.new = line[1:].strip()
            elif line.startswith("="):
                self.reason = line[1:].strip()

    def __str__(self):
        return f"{self.file}: {self.new}"


def read_list():
    blocks = [[]]
    for line in LIST.read_text(encoding="utf-8").splitlines():
        if line.startswith("#"):
            continue
        if line.strip():
            blocks[-1].append(line)
        elif blocks[-1]:
            blocks.append([])
    return [Mutant(block) for block in blocks if block]


def failing_test(program):
    """Runs the tests. Returns the name of the first test that fails, or None if all pass."""
    try:
        done = bugs.run([program, f"--gtest_filter={TESTS}", "--gtest_fail_fast"],
                        timeout=TIMEOUT_S)
    except subprocess.TimeoutExpired:
        return f"a timeout after {TIMEOUT_S} s"
    if done.returncode == 0:
        return None
    names = [line.split("]", 1)[1].split("(")[0].split(",")[0].strip()
             for line in done.stdout.splitlines() if line.startswith(("[ RUN", "[  FAILED"))]
    return names[-1] if names else f"exit code {done.returncode}"


def judge(mutant, build, jobs):
    """Tests one defect.

    Returns a tuple: whether the result was as expected, and a text that says what happened.
    """
    text = (bugs.TOP / mutant.file).read_text(encoding="utf-8")
    lines = [i for i, line in enumerate(text.split("\n")) if line.strip() == mutant.old]
    if len(lines) != 1:
        return False, f"NOT PLANTED: {len(lines)} lines match \"{mutant.old}\", expected 1"
    planted = text.split("\n")
    planted[lines[0]] = mutant.new
    try:
        program = bugs.WORK / "bin" / PROGRAM
        build.make_variant(PROGRAM, {mutant.file: "\n".join(planted)}, program, jobs)
        noticed = failing_test(program)
    except bugs.Failed as failed:
        return False, str(failed)
    if noticed:
        return mutant.reason is None, f"noticed by {noticed}"
    return mutant.reason is not None, f"survives: {mutant.reason or 'NO TEST NOTICES'}"


def main():
    bugs.WORK = bugs.TOP / "build" / "mutants"
    if "--raft" in sys.argv:
        return mutants_raft.main([word for word in sys.argv[1:] if word != "--raft"])
    parser = argparse.ArgumentParser(prog="dev mutants", description=__doc__.split("\n\n")[0],
                                     allow_abbrev=False)
    parser.add_argument("--only", action="append", metavar="TEXT",
                        help="test only the defects whose file name or new line contains TEXT; "
                             "may be repeated")
    parser.add_argument("--raft", action="store_true",
                        help="instead, sweep random mutants of Tally itself; see --raft --help")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), metavar="J")
    arguments = parser.parse_args()
    bugs.WORK.mkdir(parents=True, exist_ok=True)
    with open(bugs.WORK / "lock", "w", encoding="ascii") as lock:
        # Only one instance of this script may run at a time, because all instances use the same
        # folder.
        fcntl.flock(lock, fcntl.LOCK_EX)
        build = Build(bugs.TOP, bugs.BUILD)
        if noticed := failing_test(bugs.BUILD / "bin" / PROGRAM):
            bugs.say(f"mutants: the tests fail even without a defect: {noticed}")
            return 3
        mutants = [one for one in read_list()
                   if any(text in str(one) for text in arguments.only or [""])]
        expected_count = 0
        for mutant in mutants:
            expected, text = judge(mutant, build, arguments.jobs)
            expected_count += expected
            print(f"{'ok ' if expected else 'BAD'} {mutant}\n      {text}", flush=True)
        print(f"{expected_count} of {len(mutants)} as expected")
    return 0 if expected_count == len(mutants) else 1


if __name__ == "__main__":
    sys.exit(main())
