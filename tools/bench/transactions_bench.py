#!/usr/bin/env python3
"""Times `tallysim check` on the history of a database with snapshot isolation and 20 clients.

Usage: transactions_bench.py TALLYSIM COUNT
"""

import collections
import os
import random
import subprocess
import sys
import tempfile
from collections.abc import Iterator

Steps = list[tuple[int, int]]  # keys with their new items, or with 0 for a read
Lists = dict[int, tuple[int, ...]]


def value_of(steps: Steps, lists: Lists | None) -> str:
    """Executes the steps on `lists`, if there are any."""
    words = []
    for key, item in steps:
        if item and lists:
            lists[key] += (item,)
        seen = f"[{' '.join(map(str, lists[key]))}]" if lists and not item else "nil"
        words.append(f"[:append {key} {item}]" if item else f"[:r {key} {seen}]")
    return " ".join(words)


def events(count: int) -> Iterator[tuple[str, int, str]]:
    choose = random.Random(1)
    lists: Lists = collections.defaultdict(tuple)
    running: dict[int, tuple[Steps, Lists]] = {}
    while count > 0:
        client = choose.randrange(20)
        if client not in running:
            count -= 1
            steps = [(count // 32 + choose.randrange(50), choose.randrange(2) * (4 * count + i + 1))
                     for i in range(choose.randint(1, 4))]
            running[client] = steps, {key: lists[key] for key, _ in steps}
            yield "invoke", client, value_of(steps, None)
            continue
        steps, snapshot = running.pop(client)
        if any(item and lists[key] != snapshot[key] for key, item in steps):
            yield "fail", client, value_of(steps, None)
        else:
            yield "ok", client, value_of(steps, snapshot)
            lists.update((key, snapshot[key]) for key, item in steps if item)


def main() -> None:
    if len(sys.argv) != 3 or not sys.argv[2].isdecimal():
        sys.exit(__doc__)
    with tempfile.NamedTemporaryFile("w", encoding="ascii") as file:
        for time, (kind, client, value) in enumerate(events(int(sys.argv[2]))):
            file.write(f"{{:type :{kind}, :f :txn, :value [{value}], :process {client}, "
                       f":time {time}, :index {time}}}\n")
        file.flush()
        for level in "snapshot-isolation", "strict-serializable":
            before = sum(os.times()[2:4])
            done = subprocess.run([sys.argv[1], "check", file.name, "--model", "list-append",
                                   "--isolation", level], stdout=subprocess.PIPE, text=True,
                                  check=False)
            print(f"{level}: {done.stdout.partition(':')[0]}, {file.tell() >> 20} MB in "
                  f"{sum(os.times()[2:4]) - before:.1f} CPU s")


if __name__ == "__main__":
    main()
