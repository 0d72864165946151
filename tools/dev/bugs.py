#!/usr/bin/env python3
"""Adds planted bugs to the code, one at a time, and measures how soon a sweep catches each.

Each bug is a patch file, tests/bugs/NAME.patch. The file begins with lines that describe the bug:

    Bug: a voter grants without comparing logs
    Source: where it happened, or who describes it
    Oracle: leader completeness, linearizability
    Args: --scenario NAME

`Oracle` lists the oracles that are expected to catch the bug. One of them is enough. Without
`Args`, a default sweep must catch the bug. `Args` has arguments for the sweep. Unless they name a
level or a scenario, a bug in net/ is then looked for at the server level, and any other at the node
level. With --cluster, the bug is in the program tallyd, which runs unchanged.

The first failing seed of each range of seeds is shrunk to a small scenario, which is written to
build/bugs/out/NAME/NAME-SEED.txtpb. Its story is written beside it, and must show every node,
client, entry and term that the violation names, and the requests of these clients at a port.

With --stories, no seeds are swept. Instead, each scenario in scenarios/ runs once with every bug
that it claims to catch, and must fail each time.

The patches never change the source tree: variants.py compiles patched copies of its files, and
links them with the objects of build/release. So edit no sources meanwhile. The program with each
bug is kept in build/bugs/bin. A patch that no longer applies or no longer compiles counts as a
failure, just like a bug that is not caught.

The exit code is 0 if all bugs were caught, 1 if not, and 2 for a usage error.
"""

import argparse
import concurrent.futures
import contextlib
import fcntl
import json
import os
import re
import shlex
import shutil
import statistics
import subprocess
import sys

from planted import BUGS, BUILD, TOP, Bug, program_with, unknown_name_text
from variants import Failed

WORK = TOP / "build" / "bugs"
# The bugs that --smoke selects. Each is inserted into the code on purpose, to check that it is
# detected. `./dev check` tests only these bugs, and `./dev check --full` tests all of them.
SMOKE = ("reply-on-append", "no-log-check-in-vote", "prev-term-unchecked",
         "append-from-stale-term", "quorum-off-by-one", "ack-without-sync", "local-leader-read",
         "retry-without-dedup", "timer-not-randomised", "clock-in-apply")


def say(text):
    print(text, file=sys.stderr, flush=True)


# ---- Planting ------------------------------------------------------------------------------------


def run(command, **options):
    return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, **options)


def planted(names, jobs):
    """Yields each bug with the Future of its program.

    Most bugs change one unit, so several are built at once. No build runs beside a sweep.
    """
    for at in range(0, len(names), jobs):
        some = [Bug(BUGS / f"{name}.patch") for name in names[at:at + jobs]]
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            programs = [pool.submit(program_with, bug, jobs // len(some)) for bug in some]
        yield from zip(some, programs)


# ---- Testing one bug ----------------------------------------------------------------------------


def json_lines(text):
    for line in text.splitlines():
        if line.startswith("{"):
            with contextlib.suppress(json.JSONDecodeError):
                yield json.loads(line)


def call(command):
    done = subprocess.run(command, cwd=TOP, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True)
    if done.returncode not in (0, 1, 4):
        raise Failed(f"{shlex.join(map(str, command))}: exit code {done.returncode}\n"
                     f"{done.stderr.rstrip()}")
    return list(json_lines(done.stdout))


def sweep(program, bug, first, last, jobs):
    """Sweeps the seeds from `first` to `last`. Returns the tuple (summary, failures)."""
    # With --out, the sweep would repeat each failure to draw it, even an endless loop.
    command = [program, "sweep", "--seeds", f"{first}..{last}", "--jobs", str(jobs),
               "--stop-at-first", "--json", *bug.arguments]
    lines = call(command)
    summaries = [line for line in lines if "seeds" in line and "violations" in line]
    if not summaries:
        raise Failed(f"{shlex.join(map(str, command))}: ended without a summary")
    failures = [line for line in lines if line.get("violation") and "seed" in line]
    return summaries[-1], failures


def catch(program, bug, first, last, jobs, out):
    """Sweeps the seeds from `first` to `last` until the first violation.

    Returns a dictionary with the keys caught, oracle, seed, seeds (how many it took) and cpu_ns.
    """
    shutil.rmtree(out, ignore_errors=True)
    out.mkdir(parents=True)
    summary, failures = sweep(program, bug, first, last, jobs)
    result = {"caught": summary["violations"] > 0, "oracle": None, "seed": None,
              "seeds": summary["seeds"], "cpu_ns": summary["cpu_ns"]}
    if result["caught"]:
        if not failures:
            raise Failed("the sweep reported a violation, but not its seed")
        failure = min(failures, key=lambda line: line["seed"])
        result["oracle"] = failure["violation"]["oracle"]
        result["seed"] = failure["seed"]
        if failure["seed"] <= last:  # otherwise it is one of the added runs of Raft alone
            result["seeds"] = failure["seed"] - first + 1
    return result


def trace_and_details(story):
    """Returns the lines of `story`, and the message of its violation, both without wrapping."""
    trace, _, verdict = story.partition("\nFAIL  ")
    details = verdict.partition("\n")[2].partition("\n  rule: ")[0]
    return re.sub(r"\n {25}", " ", trace), " ".join(details.split())


def missing_sides(story):
    """Returns what the violation at the end of `story` names, but its trace lines do not show."""
    trace, details = trace_and_details(story)
    names = set(re.findall(r"\bn\d+\b|\b(?:client|entry|term) [1-9]\d*\b", details))
    ranges = [(int(a), int(b)) for a, b in re.findall(r"(\d+)\.\.(\d+)", trace)]

    def is_shown(name):
        kind, _, number = name.partition(" ")
        if kind != "entry":
            return re.search(rf"\b{name}\b", trace)
        return (re.search(rf"\b(entry|entries|to|at|index) {number}\b", trace)
                or any(a <= int(number) <= b for a, b in ranges))
    return sorted(name for name in names if not is_shown(name))


def missing_requests(story, scenario):
    """Returns the requests at a port that the violation names, but `story` does not sum up."""
    trace, details = trace_and_details(story)
    summary = trace.partition("\nRequests, ")[2]
    operations = re.findall(r"^operation {[^}]*}", scenario, re.MULTILINE)
    clients = re.findall(r"client (\d+)'s increment", details)
    if not 0 < len(operations) <= 8 or not all("via: " in each for each in operations):
        return []
    return [f"the request of client {client}" for client in sorted(set(clients))
            if not re.search(rf"client {client} +asks n\d+ over ", summary)]


def shrink(program, bug, seed, out):
    """Shrinks the run of a failing seed to a small scenario.

    Returns a dictionary with the size of the run before and after shrinking, the CPU time that this
    took, and the path of the scenario file. Returns None if shrinking fails.
    """
    scenario = out / f"{bug.name}-{seed}.txtpb"
    lines = call([program, "shrink", "--seed", str(seed), "--out", scenario, "--json",
                  *bug.arguments])
    if not lines:
        return None
    line = lines[-1]
    story = run([program, "explain", scenario], cwd=TOP).stdout
    scenario.with_suffix(".txt").write_text(story, encoding="utf-8")
    if "\nFAIL  " not in story:
        raise Failed(f"the shrunken run has no story:\n{story.rstrip()}")
    if missing := missing_sides(story) + missing_requests(story, scenario.read_text("utf-8")):
        raise Failed(f"the story of {scenario.relative_to(TOP)} leaves out {', '.join(missing)}")
    return {**{name: line["after"][name] for name in ("faults", "nodes", "ops", "events")},
            "cpu_ns": line["cpu_ns"], "before": line["before"], "minimal": line["minimal"],
            "fingerprint": line["fingerprint"], "story": str(scenario.relative_to(TOP))}


def median_of(shrunk):
    """Combines the results of shrinking (simplifying) the runs of several seeds into one result.

    All sizes are medians. The scenario file is that of the first seed.
    """
    if not shrunk:
        return None
    middle = dict(shrunk[0], of=len(shrunk))
    for name in ("faults", "nodes", "ops", "events", "cpu_ns"):
        middle[name] = round(statistics.median(one[name] for one in shrunk))
    middle["before"] = {name: round(statistics.median(one["before"][name] for one in shrunk))
                        for name in shrunk[0]["before"]}
    middle["minimal"] = all(one["minimal"] for one in shrunk)
    return middle


def measure(bug, built, arguments):
    report = {"bug": bug.name, "caught": False, "oracle": None, "seeds": 0, "cpu_ns": 0,
              "replay": None, "shrunk": None}
    try:
        bug.check_header()
        program = built.result()
        first, last = arguments.seeds
        span = last - first + 1
        catches = [catch(program, bug, first + i * span, last + i * span, arguments.jobs,
                         WORK / "out" / bug.name) for i in range(arguments.ranges)]
        report["caught"] = all(one["caught"] for one in catches)
        report["seeds"] = round(statistics.median(one["seeds"] for one in catches))
        report["cpu_ns"] = round(statistics.median(one["cpu_ns"] for one in catches))
        shown = next((one for one in catches if one["caught"]), None)
        if shown:
            report["oracle"] = shown["oracle"]
            report["replay"] = shlex.join([str(program.relative_to(TOP)), "run", "--seed",
                                           str(shown["seed"]), *bug.arguments])
            if arguments.shrink:
                out = WORK / "out" / bug.name
                each = [shrink(program, bug, one["seed"], out) for one in catches if one["caught"]]
                report["shrunk"] = median_of([one for one in each if one])
        if arguments.ranges > 1:
            report["ranges"] = catches
        unexpected = sorted({one["oracle"] for one in catches
                             if one["caught"] and one["oracle"] not in bug.oracles})
        if unexpected:
            say(f"bugs: {bug.name}: caught by {', '.join(unexpected)}; its header expects "
                f"{', '.join(bug.oracles)}")
    except Failed as failed:
        report["error"] = str(failed)
    return report


# ---- Scenarios ----------------------------------------------------------------------------------


def scenarios_by_bug(program):
    """Returns a dictionary from each bug to the names of the scenarios that claim to catch it."""
    scenarios = {}
    for scenario in call([program, "list", "--json"]):
        for bug in scenario["catches"]:
            scenarios.setdefault(bug, []).append(scenario["name"])
    return scenarios


def run_scenarios(bug, built, names):
    """Runs all scenarios that claim to catch this bug. Returns one report per scenario."""
    reports = [{"bug": bug.name, "story": name, "caught": False, "oracle": None} for name in names]
    try:
        program = built.result()
        for report in reports:
            line = call([program, "run", "--scenario", report["story"], "--json"])[-1]
            report["caught"] = line["verdict"] == "violation"
            report["oracle"] = line["violation"] and line["violation"]["oracle"]
    except Failed as failed:
        for report in reports:
            report["error"] = str(failed)
    return reports


def print_scenario_report(report):
    caught_by = report["oracle"] if report["caught"] else "NOT CAUGHT"
    print(f"{report['story']:<40} {report['bug']:<34} {report.get('error', caught_by)}")


# ---- Reports and the command line ---------------------------------------------------------------


def print_header():
    print(f"{'bug':<28} {'caught by':<26} {'seeds':>6} {'cpu':>9}")


def print_report(report):
    caught_by = report["oracle"] if report["caught"] else "NOT CAUGHT"
    if "error" in report:
        caught_by = "FAILED"
    print(f"{report['bug']:<28} {caught_by:<26} {report['seeds']:>6} "
          f"{report['cpu_ns'] / 1e9:>7.2f} s")
    if report["replay"]:
        print(f"    {report['replay']}")
    if report["shrunk"]:
        after, before = report["shrunk"], report["shrunk"]["before"]
        of = f" (medians of {after['of']} seeds)" if after["of"] > 1 else ""
        sizes = ", ".join(f"{before[name]} -> {after[name]} {what}" for name, what in
                          (("faults", "faults"), ("nodes", "nodes"), ("ops", "operations"),
                           ("events", "events")))
        print(f"    shrunk{of}: {sizes}"
              f" in {after['cpu_ns'] / 1e9:.1f} s: {after['story']}")
    for one in report.get("ranges", ()):
        seed = one["seed"] if one["caught"] else "none"
        print(f"    seed {seed}: {one['oracle']}, {one['seeds']} seeds, "
              f"{one['cpu_ns'] / 1e9:.2f} s")
    if "error" in report:
        print("    " + report["error"].replace("\n", "\n    "))


def seed_range(text):
    match = re.fullmatch(r"(\d+)\.\.(\d+)", text)
    if not match or int(match.group(1)) > int(match.group(2)):
        raise argparse.ArgumentTypeError(f"'{text}' is not a range of seeds, such as 1..3000")
    return int(match.group(1)), int(match.group(2))


def parse_arguments():
    parser = argparse.ArgumentParser(prog="dev bugs", description=__doc__.split("\n\n")[0])
    parser.add_argument("--only", action="append", metavar="NAME",
                        help="test only this bug; may be repeated")
    parser.add_argument("--smoke", action="store_true",
                        help="test only the ten bugs of ./dev check bugs")
    parser.add_argument("--seeds", type=seed_range, default=(1, 10000), metavar="A..B")
    parser.add_argument("--ranges", type=int, default=1, metavar="K",
                        help="sweep K consecutive ranges, each as long as --seeds, shrink the "
                             "first failure of each, and report medians")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), metavar="J")
    parser.add_argument("--stories", action="store_true",
                        help="instead of sweeping, run the scenarios that claim to catch a bug")
    parser.add_argument("--no-shrink", dest="shrink", action="store_false",
                        help="do not shrink the failing run")
    parser.add_argument("--json", action="store_true", help="print one line of JSON per bug")
    arguments = parser.parse_args()
    if arguments.ranges < 1 or arguments.jobs < 1:
        parser.error("--ranges and --jobs must be at least 1")
    names = sorted(patch.stem for patch in BUGS.glob("*.patch"))
    chosen = (arguments.only or []) + (list(SMOKE) if arguments.smoke else [])
    for name in chosen:
        if name not in names:
            parser.error(unknown_name_text(name))
    arguments.names = sorted(set(chosen)) or names
    return arguments


def main():
    arguments = parse_arguments()
    WORK.mkdir(parents=True, exist_ok=True)
    with open(WORK / "lock", "w", encoding="ascii") as lock:
        # Only one instance of this script may run at a time, because all instances use the same
        # folder.
        fcntl.flock(lock, fcntl.LOCK_EX)
        if arguments.stories:
            scenarios = scenarios_by_bug(BUILD / "bin" / "tallysim")
            names = [name for name in arguments.names if name in scenarios]
            reports = (report for bug, built in planted(names, arguments.jobs)
                       for report in run_scenarios(bug, built, scenarios[bug.name]))
        else:
            if not arguments.json:
                print_header()
            reports = (measure(bug, built, arguments)
                       for bug, built in planted(arguments.names, arguments.jobs))
        count, caught, cpu_times = 0, 0, []
        for report in reports:
            count += 1
            caught += report["caught"] and "error" not in report
            if report["caught"] and "cpu_ns" in report:
                cpu_times.append(report["cpu_ns"] / 1e9)
            if arguments.json:
                print(json.dumps(report))
            elif arguments.stories:
                print_scenario_report(report)
            else:
                print_report(report)
            sys.stdout.flush()
        if not arguments.json:
            print(f"{caught} of {count} caught")
            if cpu_times:
                print(f"processor time per bug: median {statistics.median(cpu_times):.2f} s, "
                      f"longest {max(cpu_times):.2f} s")
    return 0 if caught == count else 1


if __name__ == "__main__":
    sys.exit(main())
