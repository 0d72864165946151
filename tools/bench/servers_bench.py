#!/usr/bin/env python3
"""Measures what unchanged servers cost in this version of the simulator, and in an older one.

    ./dev bench servers [COMMIT] [--only NAME,...] [--part seeds|bugs] [--ranges 3] [--limit 300]

The first table has the seeds for each CPU minute, and the most memory that two jobs have
taken. The second has the CPU time from the start of a sweep to a known bug, and that of shrinking
it with one job, as medians over several ranges of seeds. ">" marks a time that has met the limit.
"""

import argparse
import concurrent.futures
import json
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from typing import NamedTuple

from search.hunts import adopt_orphans, cpu_seconds_of_descendants

TOP = pathlib.Path(__file__).resolve().parents[2]
LOST = "no order explains"
# For each server: how many seeds to sweep, and words from the verdict of its bug.
SERVERS = {"redis": (64, LOST), "etcd": (32, LOST), "pysyncobj": (32, LOST),
           "zookeeper": (32, "does not start again"), "postgresql": (32, "")}


class Cost(NamedTuple):
    seconds: float
    is_complete: bool


def used_megabytes() -> float:
    lines = pathlib.Path("/proc/meminfo").read_text(encoding="ascii").splitlines()
    kinds = ("AnonPages:", "Shmem:", "PageTables:")
    return sum(int(line.split()[1]) for line in lines if line.startswith(kinds)) / 1024


def sweep_cost(program: str, cluster: str, count: int, limit: int) -> tuple[float, float]:
    """Returns seeds per CPU minute, without the runs without faults, and megabytes."""
    before = peak = used_megabytes()
    with tempfile.TemporaryFile("w+") as output, subprocess.Popen(
            [program, "sweep", "--cluster", cluster, "--seeds", f"16..{15 + count}", "--jobs", "2",
             "--for", f"{limit}s", "--json"], stdout=output) as sweep:
        while sweep.poll() is None:
            peak = max(peak, used_megabytes())
            time.sleep(0.1)
        output.seek(0)
        summary = json.loads(output.readlines()[-1])
    return summary["seeds"] * 60e9 / summary["cpu_ns"], peak - before


def find(program: str, cluster: str, words: str, first: int, limit: int) -> tuple[str, Cost]:
    """Sweeps with one job until a line has `words`. Returns that line, or "", and the cost."""
    began = cpu_seconds_of_descendants()
    with subprocess.Popen([program, "sweep", "--cluster", cluster, "--jobs", "1", "--json",
                           "--seeds", f"{first}..{first + 1023}", "--for", f"{limit}s"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as sweep:
        lines = []
        for line in sweep.stdout or ():
            lines.append(line)
            if words in line:
                break
        sweep.terminate()
        sweep.communicate()
    is_found = words in lines[-1]
    if not is_found and sweep.returncode in (2, 3):
        raise SystemExit("".join(lines))
    return lines[-1] * is_found, Cost(cpu_seconds_of_descendants() - began, is_found)


def bug_cost(program: str, cluster: str, words: str, first: int, limit: int) -> list[Cost]:
    """Returns the costs of finding, and of shrinking if that was possible."""
    line, finding = find(program, cluster, words, first, limit)
    if not line:
        return [finding]
    seed = json.loads(line)["seed"]
    found = cpu_seconds_of_descendants()
    has_jobs = "--jobs" in subprocess.check_output([program, "shrink", "--help"], text=True)
    with tempfile.TemporaryDirectory() as folder:
        shrunk = json.loads(subprocess.check_output(
            [program, "shrink", "--cluster", cluster, "--seed", str(seed), "--for", f"{limit}s",
             "--json", "--out", f"{folder}/story.txtpb", *["--jobs", "1"] * has_jobs]))
    costs = [finding, Cost(cpu_seconds_of_descendants() - found, shrunk["minimal"])]
    print(f"{program} {cluster}: seed {seed}, {costs}, {shrunk['runs']} runs, {shrunk['after']}",
          file=sys.stderr)
    return costs


def median_text(costs: list[Cost]) -> str:
    if not costs:
        return "-"
    middle = statistics.median_high(costs)
    is_bound = any(not one.is_complete and one.seconds <= middle.seconds for one in costs)
    return f"{'>' * is_bound}{middle.seconds:.0f} s"


def print_bugs(programs: dict[str, str], clusters: dict[str, str], ranges: int, limit: int) -> None:
    print(f"{'bug of':12}{'version':10}{'found':>8}{'to find':>10}{'to shrink':>11}{'both':>10}")
    with concurrent.futures.ProcessPoolExecutor(2, initializer=adopt_orphans) as pool:
        jobs = {(name, version): [pool.submit(bug_cost, program, cluster, SERVERS[name][1],
                                              1024 * (i + 1), limit) for i in range(ranges)]
                for name, cluster in clusters.items() if SERVERS[name][1]
                for version, program in programs.items()}
        for (name, version), futures in jobs.items():
            rows = [future.result() for future in futures]
            shrinks = [row[1] for row in rows if len(row) > 1]
            sums = [Cost(sum(one.seconds for one in row), row[-1].is_complete) for row in rows]
            print(f"{name:12}{version:10}{f'{len(shrinks)} of {ranges}':>8}"
                  f"{median_text([row[0] for row in rows]):>10}{median_text(shrinks):>11}"
                  f"{median_text(sums):>10}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="dev bench servers", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", help=argparse.SUPPRESS)
    parser.add_argument("new", help=argparse.SUPPRESS)
    parser.add_argument("--only", default=",".join(SERVERS), help="the servers, with commas")
    parser.add_argument("--part", choices=("seeds", "bugs"), help="only one of the tables")
    parser.add_argument("--ranges", type=int, default=3, help="how often each bug is sought")
    parser.add_argument("--limit", type=int, default=300, help="seconds for each sweep or shrink")
    options = parser.parse_args()
    names = options.only.split(",")
    if not set(names) <= set(SERVERS):
        parser.error(f"--only: choose among {', '.join(SERVERS)}")
    programs = {"old": options.old, "new": options.new}
    with tempfile.TemporaryDirectory() as folder:
        clusters = {name: f"{folder}/{name}/cluster.txtpb" for name in names}
        for name, cluster in clusters.items():
            shutil.copytree(TOP / "examples/servers" / name, f"{folder}/{name}")
            if (plainer := TOP / f"tools/bench/servers/{name}.txtpb").exists():
                shutil.copy(plainer, cluster)
        if options.part != "bugs":
            print(f"{'server':12}{'version':10}{'seeds per CPU minute':>22}{'MB':>8}")
            for name, cluster in clusters.items():
                for version, program in programs.items():
                    rate, memory = sweep_cost(program, cluster, SERVERS[name][0], options.limit)
                    print(f"{name:12}{version:10}{rate:22.1f}{memory:8.0f}", flush=True)
        if options.part != "seeds":
            print_bugs(programs, clusters, options.ranges, options.limit)


if __name__ == "__main__":
    main()
