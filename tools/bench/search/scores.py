"""Turns the outcomes of sweeps into the benchmark's table and scores."""

import collections
import math
import statistics
from collections.abc import Iterator
from typing import NamedTuple

from hunts import HALVES, Bug, Failure, Hunt, Outcome

PATIENCE_MINUTES = 2


class Row(NamedTuple):
    bug: Bug
    finds: list[Failure]
    outcome: Outcome

    @property
    def rate(self) -> float:
        """Failing seeds per CPU minute."""
        return 60 * len(self.finds) / self.outcome.cpu_seconds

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


def other_failures(outcomes: dict[Hunt, Outcome]) -> Iterator[str]:
    for hunt, outcome in outcomes.items():
        seeds = collections.defaultdict(list)
        for failure in hunt.finds(None, outcome.failures):
            seeds[failure.fingerprint].append(failure.seed)
        for fingerprint, found in seeds.items():
            yield f"  {hunt.name}, {len(found)} from seed {found[0]}: {fingerprint}"


def report(outcomes: dict[Hunt, Outcome], bugs: set[Bug], unscored: set[str]) -> Iterator[str]:
    """Shows only `bugs`, so that tuning reveals nothing of the other half."""
    rows = [Row(bug, hunt.finds(bug, outcome.failures), outcome)
            for hunt, outcome in outcomes.items() if not outcome.error
            for bug in hunt.bugs if bug in bugs]
    halves = {half: [row for row in rows if row.bug.half == half and row.bug.name not in unscored]
              for half in HALVES}
    for half, own in halves.items():
        yield from table(f"{half} half", own)
    apart = [row for row in rows if row.bug.name in unscored]
    yield from table("never caught, and not scored", [row for row in apart if not row.finds])
    yield from table("caught: remove from never_caught.txt", [row for row in apart if row.finds])
    yield from table("correct servers", [Row(Bug(hunt.name), outcome.failures, outcome)
                                         for hunt, outcome in outcomes.items()
                                         if not hunt.bugs and not outcome.error])
    if others := list(other_failures(outcomes)):
        yield from ("failures that fit no bug of their sweep", *others, "")
    yield (f"{f'found in {PATIENCE_MINUTES} CPU minutes':24}"
           f"{'real bugs':>13}{'mutants':>13}{'all':>13}")
    for half, own in halves.items():
        mutants = [row for row in own if row.bug.name.startswith("mutant/")]
        real = [row for row in own if row not in mutants]
        yield f"{half + ' half':24}" + "".join(
            f"{score_text(part):>13}" for part in (real, mutants, own))
