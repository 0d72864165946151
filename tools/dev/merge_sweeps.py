#!/usr/bin/env python3
"""Merges the results of several sweeps into one summary. The sweeps may be parts of a larger sweep.

    ./dev sweep --seeds commit+100000 --shard 3/8 --json > shard-3.json      (one of eight jobs)
    ./dev merge shard-*.json

Prints one line for each kind of failure, with the number of its occurrences and the command that
replays its shortest run. The last line is the summary of all seeds.

The exit codes are:
  0  all runs were ok
  1  there was a violation
  2  usage error, or two files contain the same seed, which would count twice
  4  a run was vacuous (it proves nothing) or undecided, or a part of the sweep is missing
  5  a run was unsupported: the simulator has met a limit of its own
"""

import argparse
import json
import sys
from typing import Any

SUMMED = ("seeds", "ok", "violations", "vacuous", "undecided", "unsupported", "events", "cpu_ns")
SUMMED_IF_PRESENT = ("answers", "answers_judged")


class BadInput(Exception):
    """Raised if an input file is invalid. The message names the file, the line and the reason."""


def read(path: str) -> tuple[dict[str, Any], list[dict[str, Any]]]:
    """Reads the results of one sweep from a file. Returns the tuple (summary, failures)."""
    summary, failures = None, []
    try:
        with open(path, encoding="utf-8") as lines:
            for number, line in enumerate(lines, 1):
                try:
                    value = json.loads(line)
                except json.JSONDecodeError as error:
                    raise BadInput(f"{path}:{number}: not JSON: {error.msg}") from None
                if not isinstance(value, dict):
                    raise BadInput(f"{path}:{number}: not a JSON object")
                if "seeds" in value:
                    summary = {"unsupported": 0, **value}  # older releases do not count these
                elif "verdict" in value:
                    failures.append(value)
    except OSError as error:
        raise BadInput(f"{path}: {error.strerror}") from None
    if summary is None or not all(isinstance(summary.get(name), int) for name in SUMMED):
        raise BadInput(f"{path}: the file contains no summary of a sweep. Did the sweep run with "
                       "--json, and did it finish?")
    return summary, failures


def refuse_what_is_there_twice(sweeps):
    """Raises BadInput if two sweeps contain the same seed.

    `sweeps` is a list of tuples (path, summary).
    """
    ranges = sorted((swept["flags"], *swept["range"], path) for path, summary in sweeps
                    if (swept := summary.get("swept")))
    for (flags, _, last, path), (next_flags, first, _, next_path) in zip(ranges, ranges[1:]):
        if flags == next_flags and first <= last:
            raise BadInput(f"{next_path}: seed {first} is also in {path}, and would count twice")


def missing_shards(summaries):
    """Returns the missing parts of divided sweeps, for which no file was given.

    Each part is described by a string such as "3/8 of seeds 1..1000".
    """
    there = {}
    for summary in summaries:
        swept = summary.get("swept") or {}
        if swept.get("shard"):
            part, count = map(int, swept["shard"]["part"].split("/"))
            there.setdefault((swept["flags"], *swept["shard"]["of"], count), set()).add(part)
    return [f"{part}/{count} of seeds {first}..{last}"
            for (_, first, last, count), parts in sorted(there.items())
            for part in sorted(set(range(1, count + 1)) - parts)]


def merged_properties(summaries: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Sums the runs of each assertion, and judges it anew as sim/replay/properties.cpp does."""
    sums: dict[tuple[str, str], tuple[int, int]] = {}
    for one in (one for summary in summaries for one in summary.get("properties", ())):
        true, false = sums.get((one["message"], one["kind"]), (0, 0))
        sums[one["message"], one["kind"]] = true + one["true_runs"], false + one["false_runs"]

    def state(kind: str, true: int, false: int) -> str:
        if false and kind != "sometimes":
            return "failed"
        if true or kind == "unreachable":
            return "held"
        return "untested" if kind == "sometimes" else "never reached"
    return [{"message": message, "kind": kind, "state": state(kind, true, false),
             "true_runs": true, "false_runs": false}
            for (message, kind), (true, false) in sorted(sums.items())]


def merge(sweeps):
    total = dict.fromkeys(SUMMED + SUMMED_IF_PRESENT, 0)
    seen, coincided, excused, remarks, kinds = {}, {}, {}, {}, {}
    names = set()
    for summary, failures in sweeps:
        for name in SUMMED + SUMMED_IF_PRESENT:
            total[name] += summary.get(name, 0)
        for name, count in summary.get("seen", {}).items():
            seen[name] = seen.get(name, 0) + count
        for pair, count in summary.get("coincided", {}).items():
            coincided[pair] = coincided.get(pair, 0) + count
        for reason, count in summary.get("excused", {}).items():
            excused[reason] = excused.get(reason, 0) + count
        for remark, count in summary.get("remarks", {}).items():
            remarks[remark] = remarks.get(remark, 0) + count
        names.update(summary.get("seen", {}), summary.get("never_seen", ()))
        for failure in failures:
            violation = failure.get("violation")
            kind = violation["fingerprint"] if violation else failure["verdict"]
            kinds.setdefault(kind, []).append(failure)
    total["wall_ns"] = max(summary.get("wall_ns", 0) for summary, _ in sweeps)
    total["seen"] = dict(sorted(seen.items()))
    total["never_seen"] = sorted(names - set(seen))
    total["coincided"] = dict(sorted(coincided.items()))
    total["excused"] = dict(sorted(excused.items()))
    total["remarks"] = dict(sorted(remarks.items()))
    total["properties"] = merged_properties([summary for summary, _ in sweeps])
    total["missing"] = missing_shards(summary for summary, _ in sweeps)
    return total, kinds


def report(paths: list[str]) -> int:
    """Prints the merged results of these files, and returns the exit code."""
    try:
        sweeps = [read(path) for path in paths]
        refuse_what_is_there_twice([(path, summary) for path, (summary, _) in zip(paths, sweeps)])
        total, kinds = merge(sweeps)
    except BadInput as bad:
        print(f"merge: {bad}", file=sys.stderr)
        return 2
    for kind, failures in sorted(kinds.items(), key=lambda item: (-len(item[1]), item[0])):
        smallest = min(failures, key=lambda failure: (failure.get("events", 0), failure["seed"]))
        print(json.dumps({"fingerprint": kind, "count": len(failures), "seed": smallest["seed"],
                          "events": smallest.get("events", 0), "replay": smallest.get("replay")}))
    print(json.dumps(total))
    for one in total["properties"]:
        print(f"{one['state']:13}  {one['true_runs']:9} true  {one['false_runs']:9} false  "
              f"{one['kind']}: {one['message']}", file=sys.stderr)
    for shard in total["missing"]:
        print(f"merge: shard {shard} is missing", file=sys.stderr)
    if total["violations"]:
        return 1
    if total["unsupported"]:
        return 5
    return 4 if total["vacuous"] + total["undecided"] or total["missing"] else 0


def main():
    parser = argparse.ArgumentParser(prog="dev merge", description=__doc__.split("\n\n")[0])
    parser.add_argument("files", nargs="+", metavar="FILE", help="output of a sweep with --json")
    return report(parser.parse_args().files)


if __name__ == "__main__":
    sys.exit(main())
