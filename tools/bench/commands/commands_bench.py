#!/usr/bin/env python3
"""Times each command and each interface that users call, at a usual size and at ten times that.
Fails if the larger job costs over 15 times as much, and no reason for that is known.
"""

import argparse
import contextlib
import sys
import tempfile
from collections.abc import Callable

from costs import TOP, Cost, Rows
import cluster_rows
import simulator_rows

GROWTH_MAX = 15
# Smaller times are mostly noise.
CPU_SECONDS_MIN = 0.02
REASONS = {
    "Redis INCR, pipelined": "the sorted tree of names outgrows the processor's caches",
    simulator_rows.RESTARTS: "each start reads a log that grows, unless the scenario sets "
                             "`raft.snapshot_bytes`",
}
PARTS: dict[str, Callable[[int], Rows]] = {
    "dev": cluster_rows.dev_verbs, "tallysim": simulator_rows.runs,
    "programs": simulator_rows.programs, "check": simulator_rows.checks,
    "counters": cluster_rows.counters, "records": cluster_rows.records}


def line_of(name: str, size: str, usual: Cost, large: Cost | None) -> tuple[str, bool]:
    """Returns a line of the table, and whether its growth is all right."""
    costs = [usual, large] if large else [usual]
    is_steep = large is not None and (
        large.cpu_seconds > GROWTH_MAX * max(usual.cpu_seconds, CPU_SECONDS_MIN) or
        large.megabytes > GROWTH_MAX * usual.megabytes)
    remark = f" ({REASONS.get(name, 'GROWS TOO FAST')})" if is_steep else ""
    cells = (name + remark, size, " / ".join(f"{one.cpu_seconds:.2f}" for one in costs),
             " / ".join(f"{one.megabytes:.0f}" for one in costs))
    return f"| {' | '.join(cells)} |", not is_steep or name in REASONS


def measure(part: str, scale: int) -> list[tuple[str, str, Cost]]:
    rows = []
    with tempfile.TemporaryDirectory(prefix="tally-bench-", dir=TOP / "build") as home, \
            contextlib.chdir(home):
        for row in PARTS[part](scale):
            rows.append(row)
            if sys.stderr.isatty():
                print(f"\r\033[K{part} x{scale}: {row[0]}\r", end="", file=sys.stderr, flush=True)
    return rows


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev bench commands", description=__doc__)
    parser.add_argument("part", nargs="?", choices=PARTS, help="time only this part")
    only = parser.parse_args().part
    print("| command | usual size | CPU s, usual / tenfold | MB |\n|---|---|---:|---:|", flush=True)
    is_good = True
    for part in [only] if only else PARTS:
        usual = measure(part, 1)
        large = {name: cost for name, _, cost in measure(part, 10)}
        for name, size, cost in usual:
            line, is_flat = line_of(name, size, cost, large.get(name))
            print(line, flush=True)
            is_good &= is_flat
    return 0 if is_good else 1


if __name__ == "__main__":
    sys.exit(main())
