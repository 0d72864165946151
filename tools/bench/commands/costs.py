"""Runs a command, and says what it has cost."""

import dataclasses
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any

TOP = pathlib.Path(__file__).resolve().parents[3]
BIN = pathlib.Path(os.environ.get("TALLY_BIN_DIR", TOP / "build/release/bin"))
sys.path += [str(TOP / folder) for folder in ("tools/bench", "tests/cluster", "tests")]


@dataclasses.dataclass
class Cost:
    cpu_seconds: float
    megabytes: float  # the peak of the largest process


# A row has a name, the size of its job, and its cost. A part yields its rows at one scale.
Rows = Iterator[tuple[str, str, Cost]]


def cost_of(*command: Any, codes: Sequence[int] = (0,), given: str = "") -> Cost:
    """`given` is the standard input. The cost includes the children that the command waits for."""
    words = [str(word) for word in command]
    # A child of this large process would begin with its peak of memory, so GNU time starts it.
    with tempfile.NamedTemporaryFile("r") as peak, tempfile.TemporaryFile("w+") as source, \
            tempfile.TemporaryFile("w+", errors="replace") as said:
        source.write(given)
        source.seek(0)
        process = subprocess.Popen(["time", "-q", "-f", "%M", "-o", peak.name, *words],
                                   stdin=source, stdout=said, stderr=said)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode not in codes:
            said.seek(0)
            sys.exit(f"{' '.join(words)} has ended with {process.returncode}:\n"
                     f"{said.read()[-2000:]}")
        return Cost(usage.ru_utime + usage.ru_stime, int(peak.read()) / 1024)
