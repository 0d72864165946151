#!/usr/bin/env python3
"""Measures how often default sweeps find real bugs, and mutants of correct servers.

tools/bench/search/README.md explains the method. The exit code is 1 if a correct server is
accused or has a sync without mutants, or if a sweep could not run.
"""

import argparse
import contextlib
import dataclasses
import fcntl
import functools
import json
import multiprocessing
import os
import pathlib
import random
import shutil
import signal
import sys
from collections.abc import Iterator

from hunts import HALVES, Failure, Hunt, Outcome, sweep
from real_bugs import real_hunts
from scores import report
from sync_mutants import missing_sites, mutant_hunts, never_caught

QUICK_SCALE = 1 / 3


def positive(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= 86_400:
        raise argparse.ArgumentTypeError(f"'{text}' is not a whole number from 1 to 86400")
    return int(text)


def parser_of_options() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="dev bench search", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "program", "library", "folder":
        parser.add_argument(name, type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("--quick", action="store_true",
                        help="only the tuning half, with shorter sweeps: ten minutes on two cores")
    parser.add_argument("--half", choices=HALVES, help="only this half of the bugs")
    parser.add_argument("--only", default="", metavar="TEXT,...",
                        help="only the bugs that have one of these texts in their names")
    parser.add_argument("--limit", type=positive, metavar="SECONDS", help="for each sweep")
    # `./dev bench gallery`, another name of this command, has offered this multiple of the limit.
    parser.add_argument("--ranges", type=positive, default=1, help=argparse.SUPPRESS)
    parser.add_argument("--set", action="append", default=[], metavar="PATH=VALUE",
                        help="a parameter for all sweeps, for example to switch a strategy off")
    parser.add_argument("--round", type=int, default=random.randrange(1_000_000), metavar="N",
                        help="decides the seeds [default: a new one each time]")
    parser.add_argument("--save", type=pathlib.Path, metavar="FILE",
                        help="add each finished sweep to FILE, and skip those that it already has")
    return parser


def load(path: pathlib.Path) -> dict[str, Outcome]:
    outcomes = {}
    with open(path, "a+", encoding="utf-8") as file:  # a wrong path must fail before any sweep
        file.seek(0)
        for name, fields in map(json.loads, file):
            fields["failures"] = [Failure(**one) for one in fields["failures"]]
            outcomes[name] = Outcome(**fields)
    return outcomes


def named_sweep(command: list[str], round_number: int, hunt: Hunt) -> tuple[str, Outcome]:
    return hunt.name, sweep(hunt, command, round_number)


def survive_interrupts() -> None:
    signal.signal(signal.SIGINT, lambda *_: None)  # sweeps would inherit SIG_IGN


def show_progress(text: str) -> None:
    if sys.stderr.isatty():
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)


def sweep_all(hunts: list[Hunt], options: argparse.Namespace, done: dict[str, Outcome]) -> None:
    command = [str(options.program), "sweep", *(f"--set={each}" for each in options.set)]
    left = {hunt.name: hunt for hunt in hunts if hunt.name not in done}
    jobs = int(os.environ.get("TALLY_JOBS", len(os.sched_getaffinity(0))))
    with multiprocessing.Pool(jobs, survive_interrupts) as pool:
        results = pool.imap_unordered(functools.partial(named_sweep, command, options.round),
                                      list(left.values()))
        while left:
            minutes = sum(hunt.seconds for hunt in left.values()) / min(jobs, len(left)) / 60
            show_progress(f"{len(hunts) - len(left)} of {len(hunts)} sweeps, "
                          f"up to {minutes:.0f} min left")
            name, done[name] = next(results)
            del left[name]
            if options.save and not done[name].error:
                with open(options.save, "a", encoding="utf-8") as file:
                    print(json.dumps([name, dataclasses.asdict(done[name])]), file=file)
    show_progress("")


def problems_of(hunt: Hunt, outcome: Outcome) -> Iterator[str]:
    if outcome.error:
        yield f"{hunt.name} was not swept: {outcome.error}"
    if hunt.bugs:
        return
    if outcome.failures:
        yield (f"{hunt.name} is accused, so the counts of its mutants are in doubt: "
               f"tallysim explain {outcome.failures[0].seed} --cluster {hunt.cluster}")
    for site in missing_sites(hunt.cluster.stem, outcome.reached):
        yield f"{hunt.name} has a sync without mutants; add {site} to SITES in sync_mutants.py"


def write_hunts(folder: pathlib.Path, library: pathlib.Path) -> list[Hunt]:
    """The cluster files stay afterwards, so that a failing seed can be replayed."""
    folder.mkdir(parents=True, exist_ok=True)
    try:
        fcntl.flock(os.open(folder, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f"dev bench search: another one is running in {folder}")
    for part in "real", "correct", "mutant":
        shutil.rmtree(folder / part, ignore_errors=True)
    return real_hunts(folder / "real") + mutant_hunts(folder, library)


def main() -> int:
    parser = parser_of_options()
    options = parser.parse_args()
    try:
        done = load(options.save) if options.save else {}
    except OSError as error:
        parser.error(f"--save {options.save}: {error.strerror}")
    except (ValueError, TypeError, KeyError):
        parser.error(f"--save {options.save}: this benchmark has not written that file")
    half = options.half or ("tuning" if options.quick else None)
    texts = [text for text in map(str.strip, options.only.split(",")) if text] or [""]
    hunts = write_hunts(options.folder, options.library)
    bugs = {bug for hunt in hunts for bug in hunt.bugs
            if half in (None, bug.half) and any(text in bug.name for text in texts)}
    scale = QUICK_SCALE if options.quick else 1
    hunts = [dataclasses.replace(hunt,
                                 seconds=options.ranges * (options.limit or scale * hunt.seconds))
             for hunt in hunts if not bugs.isdisjoint(hunt.bugs)
             or not hunt.bugs and any(text in hunt.name for text in texts)]
    names = [bug.name for bug in bugs] + [hunt.name for hunt in hunts if not hunt.bugs]
    for text in texts:
        if not any(text in name for name in names):
            parser.error(f"--only: no bug{f' of the {half} half' if half else ''} has '{text}' in "
                         "its name; names look like etcd/stale-read and mutant/store/compact/...")
    if any(hunt.name not in done for hunt in hunts):
        print(f"--round {options.round} repeats these seeds\n", flush=True)
    sweep_all(hunts, options, done)
    fixed = [dataclasses.replace(hunt.fixed, seconds=hunt.seconds) for hunt in hunts if hunt.fixed
             and any(hunt.finds(bug, done[hunt.name].failures) for bug in hunt.fixed.bugs)]
    sweep_all(fixed, options, done)
    print(*report(hunts, done, bugs, never_caught()), sep="\n", flush=True)
    problems = [text for hunt in hunts + fixed for text in problems_of(hunt, done[hunt.name])]
    for text in problems:
        print(f"dev bench search: {text}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        sys.exit(main())
    sys.exit(128 + signal.SIGINT)
