"""Turns the outcomes of sweeps into the benchmark's table and scores."""

import collections
import math
import statistics
from collections.abc import Iterator
from typing import NamedTuple

from hunts import HALVES, Bug, Failure, Hunt, Outcome

PATIENCE_MINUTES = 2
KINDS = ("real bugs", "mutants")


class Row(NamedTuple):
    bug: Bug
    finds: list[Failure]
    outcome: Outcome
    fixed: "Row | None" = None  # of the version without the bug

    @property
    def rate(self) -> float:
        """Failing seeds per CPU minute, without as many as the fixed version has."""
        return max(0, 60 * len(self.finds) / self.outcome.cpu_seconds
                   - (self.fixed.rate if self.fixed else 0))

    @property
    def chance(self) -> float:
        """Of at least one find in PATIENCE_MINUTES, if seeds fail independently."""
        return 1 - math.exp(-self.rate * PATIENCE_MINUTES)


def table(title: str, rows: list[Row]) -> Iterator[str]:
    if not rows:
        return
    width = max(len(title), *(len(row.bug.name) for row in rows))
    yield f"{title:{width}} per CPU min failing seeds CPU s  strategies of the failing seeds"
    for row in rows:
        mains = collections.Counter(find.strategies[0] for find in row.finds)
        additions = collections.Counter(name for find in row.finds for name in find.strategies[1:])
        notes = [f"{name} {count}" for name, count in mains.most_common() + additions.most_common()]
        if row.fixed:
            notes.append(f"(fixed version: {len(row.fixed.finds)} of "
                         f"{row.fixed.outcome.seed_count} seeds)")
        if row.outcome.unjudged_count:
            notes.append(f"({row.outcome.unjudged_count} without a verdict)")
        yield (f"{row.bug.name:{width}} {row.rate:11.1f} {len(row.finds):7} "
               f"{row.outcome.seed_count:5} {row.outcome.cpu_seconds:5.0f}  "
               f"{', '.join(notes)}").rstrip()
    yield ""


def score_text(rows: list[Row]) -> str:
    if not rows:
        return "-"
    return f"{100 * statistics.fmean(row.chance for row in rows):.0f} % of {len(rows)}"


def other_failures(hunt: Hunt, outcome: Outcome) -> Iterator[str]:
    seeds = collections.defaultdict(list)
    for failure in hunt.finds(None, outcome.failures):
        seeds[failure.fingerprint].append(failure.seed)
    for fingerprint, found in seeds.items():
        yield f"  {hunt.name}, {len(found)} from seed {found[0]}: {fingerprint}"


def row_of(bug: Bug, hunt: Hunt, outcomes: dict[str, Outcome]) -> Row:
    fixed = None
    if hunt.fixed and bug in hunt.fixed.bugs and hunt.fixed.name in outcomes:
        fixed = row_of(bug, hunt.fixed, outcomes)
    return Row(bug, hunt.finds(bug, outcomes[hunt.name].failures), outcomes[hunt.name], fixed)


def report(hunts: list[Hunt], outcomes: dict[str, Outcome], bugs: set[Bug],
           unscored: set[str]) -> Iterator[str]:
    """Shows only `bugs`, so that tuning reveals nothing of the other half."""
    outcomes = {name: outcome for name, outcome in outcomes.items() if not outcome.error}
    hunts = [hunt for hunt in hunts if hunt.name in outcomes]
    rows = [row_of(bug, hunt, outcomes) for hunt in hunts for bug in hunt.bugs if bug in bugs]
    parts = {(kind, half): [row for row in rows if row.bug.half == half
                            and row.bug.is_mutant == (kind == "mutants")
                            and row.bug.name not in unscored]
             for kind in KINDS for half in HALVES}
    for (kind, half), own in parts.items():
        yield from table(f"{kind}, {half} half", own)
    apart = [row for row in rows if row.bug.name in unscored]
    yield from table("never caught, and not scored", [row for row in apart if not row.finds])
    yield from table("caught: remove from never_caught.txt", [row for row in apart if row.finds])
    yield from table("correct servers", [
        Row(Bug(hunt.name), outcomes[hunt.name].failures, outcomes[hunt.name])
        for hunt in hunts if not hunt.bugs])
    if others := [line for hunt in hunts for line in other_failures(hunt, outcomes[hunt.name])]:
        yield from ("failures that fit no bug of their sweep", *others, "")
    yield f"{f'found in {PATIENCE_MINUTES} CPU minutes':24}" + "".join(
        f"{half + ' half':>15}" for half in HALVES)
    for kind in KINDS:
        yield f"{kind:24}" + "".join(f"{score_text(parts[kind, half]):>15}" for half in HALVES)
