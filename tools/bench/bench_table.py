"""Prints the table of `./dev bench`: the median of all rounds for each measurement, the spread, and
whether the goals were reached.

Some figures are ratios between two loads. Such a ratio is computed for each round separately,
because the two loads ran shortly after each other there. The table shows the median of these
ratios. So the ratios stay valid even if the computer is slower for some minutes.
"""

import dataclasses
import statistics
from typing import Callable

COLUMNS = ("load", "system", "per second", "min..max", "p50 us", "p99 us", "CPU s/million",
           "syncs/s", "MB", "compared (min..max)", "to reach")
LEFT = ("load", "system", "compared (min..max)", "to reach")


@dataclasses.dataclass(frozen=True)
class Goal:
    """A figure that is compared with another figure or with a limit. The table shows it in the
    line `row`.
    """
    row: tuple  # the pair (load, system)
    # A function that takes (results, round), and returns the number to report for that round of the
    # benchmark. It raises KeyError if a measurement that it needs is missing.
    figure: Callable
    unit: str
    sign: str = ""  # ">=" or "<="; "" if there is no goal
    bound: float = 0

    def cells(self, results, rounds):
        """Returns the texts for the last two columns, or None if the figure was not measured."""
        try:
            values = [self.figure(results, each) for each in range(rounds)]
        except KeyError:
            return None
        median = statistics.median(values)
        reached = median >= self.bound if self.sign == ">=" else median <= self.bound
        verdict = f"{self.sign} {self.bound:g}: {'reached' if reached else 'missed'}"
        return (f"{number(median, 2)} {self.unit} ({spread(values, 2)})",
                verdict if self.sign else "")


def number(value, digits=0):
    return f"{value:,.{digits}f}"


def spread(values, digits=0):
    return f"{number(min(values), digits)}..{number(max(values), digits)}"


def measured(row, runs):
    """Returns the columns of a line that contain measurements, without the comparison."""
    of = lambda name: [getattr(run, name) for run in runs]  # noqa: E731
    middle = lambda name: statistics.median(of(name))       # noqa: E731
    syncs = of("syncs_per_second")
    return (*row, number(middle("per_second")), spread(of("per_second")),
            number(middle("p50_us")), number(middle("p99_us")),
            number(middle("cpu_s_per_million"), 1),
            "-" if None in syncs else number(statistics.median(syncs)),
            number(max(of("megabytes"))))


def table(rows, results, goals):
    """Returns the lines of the table. `rows` contains the pairs (load, system) in the order of
    the lines. `results` contains a list for each pair, with one run for each round.
    """
    lines, load = [COLUMNS], None
    for row in rows:
        if row not in results:
            continue
        runs = results[row]
        compared = [goal.cells(results, len(runs)) for goal in goals if goal.row == row]
        compared = [cells for cells in compared if cells] or [("", "")]
        begin = measured(row, runs)
        # The first column names the workload. Leave it empty if the row above has the same
        # workload.
        if row[0] == load:
            begin = ("",) + begin[1:]
        load = row[0]
        lines.append(begin + compared[0])
        lines += [("",) * len(begin) + cells for cells in compared[1:]]
    widths = [max(len(line[column]) for line in lines) for column in range(len(COLUMNS))]
    return ["  ".join(cell.ljust(width) if name in LEFT else cell.rjust(width)
                      for cell, width, name in zip(line, widths, COLUMNS)).rstrip()
            for line in lines]
