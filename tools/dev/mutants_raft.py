"""Draws mechanical mutants of Tally's code, and reports which of them a sweep catches.

All mutants are built into one tallysim, with variants.py. TALLY_MUTANT=NAME switches
one of them on.

A first sweep without a mutant finds the seeds that fit into the CPU time. It also counts, for each
block of seeds, which mutants would give an operand another value. In all other blocks, a mutant's
runs are those of the first sweep, so they are not repeated, but their CPU time counts.

The exit code is 0 if all mutants were judged, whether or not they were caught, 2 for a usage error,
and 3 if that program does not build or fails without a mutant.
"""

import argparse
import collections
import concurrent.futures
import dataclasses
import fcntl
import json
import math
import os
import pathlib
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import bugs
import mutants_draw
from mutants_draw import Mutant
from variants import Build

# Ten consecutive seeds have the default mix of the three levels.
BLOCK_SEEDS = 10
# A mutant can make a loop allocate without end.
MEMORY_KIB_MAX = 4 << 20
COUNTS = struct.Struct("3Q")  # see Counts in mutants_switch.h
Counts = collections.namedtuple("Counts", "reached differs changed")
Report = dict[str, Any]


@dataclasses.dataclass
class Block:
    """The result of sweeping BLOCK_SEEDS seeds, or fewer if one has failed."""
    first_seed: int
    cpu_s: float
    digest: str
    counts: dict[str, Counts]
    failure: Report | None  # oracle, clause, seed


def show_progress(text: str) -> None:
    if sys.stderr.isatty():
        print(f"\r\x1b[K{text}", end="", file=sys.stderr, flush=True)


# ---- Building -----------------------------------------------------------------------------------


def program_with(mutants: list[Mutant], build: Build, jobs: int) -> pathlib.Path:
    """Returns a tallysim with these mutants. Builds it unless the last one has them all."""
    program = bugs.WORK / "bin" / "tallysim"
    contents = program.with_suffix(".txt")
    wanted = [build.sources_id(), *(one.name for one in mutants)]
    if program.exists() and contents.exists() and set(wanted) <= set(contents.read_text().split()):
        return program
    files = sorted({one.file for one in mutants})
    show_progress(f"building tallysim with {len(mutants)} mutants in {len(files)} files")
    changes = {file: mutants_draw.rewrite((bugs.TOP / file).read_text(encoding="utf-8"),
                                          [one for one in mutants if one.file == file])
               for file in files}
    contents.unlink(missing_ok=True)
    build.make_variant("tallysim", changes | build.commit_change("mutants"), program, jobs)
    contents.write_text("\n".join(wanted) + "\n")
    return program


# ---- Sweeping -----------------------------------------------------------------------------------


def sweep_block(program: pathlib.Path, first_seed: int, counted: list[str], switched_on: str,
                cpu_s_max: float) -> Block:
    limits = f"ulimit -c 0; ulimit -v {MEMORY_KIB_MAX}; ulimit -t {math.ceil(cpu_s_max) + 1}"
    command = ["sh", "-c", f'{limits}; exec "$@"', "sh", str(program), "sweep", "--jobs", "1",
               "--seeds", f"{first_seed}..{first_seed + BLOCK_SEEDS - 1}", "--stop-at-first",
               "--json"]
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        for one in counted:
            (folder / one).write_bytes(bytes(COUNTS.size))
        environment = dict(os.environ, TALLY_MUTANT=switched_on, TALLY_MUTANT_COUNTS=name)
        with open(folder / "output", "w", encoding="utf-8") as file:
            # In a session of its own, a sweep is not cut short by Ctrl-C and taken for complete.
            process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL,
                                       stdout=file, stderr=file, start_new_session=True)
        # The sweep's own figure lacks the CPU time of runs that crash.
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        output = (folder / "output").read_text(encoding="utf-8", errors="replace")
        counts = {one: Counts(*COUNTS.unpack((folder / one).read_bytes())) for one in counted}
    lines = list(bugs.json_lines(output))
    failures = [{"oracle": (line["violation"] or {}).get("oracle", line["verdict"]),
                 "clause": (line["violation"] or {}).get("clause", line["reason"]),
                 "seed": line["seed"]} for line in lines if "verdict" in line]
    if process.returncode != 0 and not failures:
        raise bugs.Failed(f"ends with code {process.returncode} in the seeds from {first_seed}, "
                          f"with the mutant '{switched_on}':\n{output.rstrip()}")
    return Block(first_seed, usage.ru_utime + usage.ru_stime, lines[-1]["digest"], counts,
                 failures[0] if failures else None)


def sweep_clean(program: pathlib.Path, names: list[str], first_seed: int,
                seconds: float) -> list[Block]:
    blocks: list[Block] = []
    while (spent := sum(block.cpu_s for block in blocks)) < seconds:
        show_progress(f"sweeping without a mutant: {spent:.0f} of {seconds:g} CPU seconds")
        blocks.append(sweep_block(program, first_seed + len(blocks) * BLOCK_SEEDS, names, "", 600))
        if failure := blocks[-1].failure:
            raise bugs.Failed(f"fails without a mutant: seed {failure['seed']}: "
                              f"{failure['oracle']}: {failure['clause']}")
    return blocks


def judge(program: pathlib.Path, mutant: Mutant, clean: list[Block], seconds: float) -> Report:
    report: Report = {
        "mutant": mutant.name, "file": mutant.file, "line": mutant.line,
        "condition": mutant.condition, "kind": mutant.kind, "change": mutant.change,
        "caught": False, "oracle": None, "clause": None, "seed": None, "seeds": 0, "cpu_ns": 0,
        "reached": 0, "changed": 0, "alters_runs": False}
    spent = 0.0
    for plain in clean:
        block = plain
        if plain.counts[mutant.name].differs:
            block = sweep_block(program, plain.first_seed, [mutant.name], mutant.name,
                                seconds - spent)
        spent += block.cpu_s
        report["seeds"] += BLOCK_SEEDS
        report["reached"] += block.counts[mutant.name].reached
        report["changed"] += block.counts[mutant.name].changed
        report["alters_runs"] |= block.digest != plain.digest
        if spent >= seconds:
            break
        if block.failure:
            report.update(block.failure, caught=True)
            break
    report["cpu_ns"] = round(spent * 1e9)
    return report


def judge_all(mutants: list[Mutant], arguments: argparse.Namespace) -> Iterator[Report]:
    """Yields a report for each mutant. Takes those of an earlier call if it measured the same."""
    build = Build(bugs.TOP, bugs.BUILD)
    source = build.sources_id()
    stored = bugs.WORK / "results" / f"{source}-{arguments.first_seed}-{arguments.seconds:g}"
    stored.mkdir(parents=True, exist_ok=True)
    missing = [one for one in mutants if arguments.only or not (stored / one.name).exists()]
    yield from (json.loads((stored / one.name).read_text())
                for one in mutants if one not in missing)
    if not missing:
        return
    program = program_with(mutants, build, arguments.jobs)
    clean = sweep_clean(program, [one.name for one in missing], arguments.first_seed,
                        arguments.seconds)

    def judge_and_store(mutant: Mutant) -> Report:
        report = judge(program, mutant, clean, arguments.seconds)
        partial = stored / f"{mutant.name}.partial"
        partial.write_text(json.dumps(report))
        partial.rename(stored / mutant.name)
        return report

    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        yield from pool.map(judge_and_store, missing)


# ---- Reports and the command line ---------------------------------------------------------------


def fate(report: Report) -> str:
    if report["caught"]:
        return "caught"
    if not report["reached"]:
        return "never reached"
    return "changed runs" if report["alters_runs"] else "changed no run"


def print_report(report: Report) -> None:
    if report["caught"]:
        result = (f"{report['oracle']}, after {report['cpu_ns'] / 1e9:.2f} s, "
                  f"with seed {report['seed']}")
    else:
        result = (f"reached {report['reached']:,} times in {report['seeds']} seeds, changed "
                  f"{report['changed']:,} decisions, and "
                  f"{'some' if report['alters_runs'] else 'no'} runs")
    print(f"{'caught  ' if report['caught'] else 'SURVIVES'} {report['mutant']}\n"
          f"    {report['file']}:{report['line']}: `{report['condition']}` {report['change']}\n"
          f"    {result}")


def print_summary(reports: list[Report]) -> None:
    fates = ("caught", "changed runs", "changed no run", "never reached")
    print(f"\n{'':8} {'mutants':>8}  " + "  ".join(fates))
    for folder in (*mutants_draw.FOLDERS, ""):
        found = [fate(one) for one in reports if one["file"].startswith(folder)]
        print(f"{folder or 'all':8} {len(found):8}  "
              + "  ".join(f"{found.count(one):{len(one)}}" for one in fates))
    print("\nto repeat a run: TALLY_MUTANT=NAME "
          f"{bugs.WORK.relative_to(bugs.TOP)}/bin/tallysim run --seed SEED")


def choose(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> list[Mutant]:
    places = [mutants for mutants in mutants_draw.all_mutants(bugs.TOP)
              if mutants[0].file.startswith(tuple(arguments.folder or [""]))]
    if arguments.only:
        known = {one.name: one for mutants in places for one in mutants}
        for name in arguments.only:
            if name not in known:
                parser.error(f"there is no mutant {name}; a name changes with its code")
        return [known[name] for name in dict.fromkeys(arguments.only)]
    if not 1 <= arguments.count <= len(places):
        parser.error(f"--count must be from 1 to {len(places)}, the number of conditions and "
                     "statements")
    return mutants_draw.draw(places, arguments.draw, arguments.count)


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="dev mutants --raft",
                                     description=__doc__.split("\n\n")[0])
    parser.add_argument("--draw", type=int, default=1, metavar="SEED",
                        help="the seed that chooses the mutants (default: 1)")
    parser.add_argument("--count", type=int, default=150, metavar="N",
                        help="how many mutants to draw (default: 150)")
    parser.add_argument("--in", action="append", dest="folder", metavar="FOLDER",
                        help="draw only from this folder, such as core/raft; may be repeated")
    parser.add_argument("--only", action="append", metavar="NAME",
                        help="judge this mutant afresh, instead of a draw; may be repeated")
    parser.add_argument("--seconds", type=float, default=15, metavar="S",
                        help="the CPU time for each mutant (default: 15)")
    parser.add_argument("--first-seed", type=int, default=1, metavar="SEED",
                        help="where each sweep begins (default: 1)")
    parser.add_argument("--list", action="store_true", help="only print the mutants")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), metavar="J")
    parser.add_argument("--json", action="store_true", help="print one line of JSON per mutant")
    return parser


def main(words: list[str]) -> int:
    parser = make_parser()
    arguments = parser.parse_args(words)
    if arguments.jobs < 1 or not 0 < arguments.seconds < math.inf or arguments.first_seed < 0:
        parser.error("--jobs and --seconds must be above 0, and --first-seed at least 0")
    bugs.WORK.mkdir(parents=True, exist_ok=True)
    with open(bugs.WORK / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # all instances use the same folder
        mutants = choose(parser, arguments)
        if arguments.list:
            for one in mutants:
                print(json.dumps({"mutant": one.name, "file": one.file, "line": one.line,
                                  "condition": one.condition, "change": one.change})
                      if arguments.json else
                      f"{one.name}\n    {one.file}:{one.line}: `{one.condition}` {one.change}")
            return 0
        reports = []
        try:
            for report in judge_all(mutants, arguments):
                reports.append(report)
                show_progress("")
                if arguments.json:
                    print(json.dumps(report))
                else:
                    print_report(report)
                sys.stdout.flush()
                show_progress(f"{len(reports)} of {len(mutants)} mutants, "
                              f"{sum(one['caught'] for one in reports)} caught")
        except bugs.Failed as failed:
            show_progress("")
            bugs.say(f"mutants: tallysim {failed}")
            return 3
        except KeyboardInterrupt:
            show_progress("")
            bugs.say("mutants: interrupted; the same command continues from here")
            return 130
    show_progress("")
    if not arguments.json:
        print_summary(reports)
    return 0
