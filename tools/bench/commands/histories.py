"""Draws correct histories for `tallysim check`."""

import collections
import heapq
import random
from collections.abc import Iterator, Sequence
from typing import Any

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


def transaction_events(count: int) -> Iterator[tuple[str, int, str]]:
    """The database has snapshot isolation and 20 clients."""
    choose = random.Random()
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


def transactions(count: int) -> str:
    return "".join(f"{{:type :{kind}, :f :txn, :value [{value}], :process {client}}}\n"
                   for kind, client, value in transaction_events(count))


def counter(count: int, deltas: Sequence[int]) -> list[dict[str, Any]]:
    """Five clients add and read. One add in a hundred gets no answer."""
    # When a request takes effect, when it was sent, and its client.
    requests = [(client, 0, client) for client in range(5)]
    operations: list[dict[str, Any]] = []
    value = 0
    for number in range(5, count + 5):
        now, sent, client = heapq.heappop(requests)
        back = now + random.randint(1, 1000)
        one = {"client": client, "seq": number, "counter": "stock", "op": "get", "invoke": sent,
               "return": back, "status": "ok", "value": value}
        if random.random() < 0.7:
            delta = random.choice(deltas)
            one |= {"op": "add", "delta": delta, "value": value + delta}
            if random.random() < 0.01:
                one |= {"return": None, "status": "unknown", "value": None}
                delta, client = random.choice((0, delta)), number
            value += delta
        operations.append(one)
        heapq.heappush(requests, (back + random.randint(2, 1000), back + 1, client))
    return operations


def register(count: int) -> str:
    """Five clients read and write, and each operation takes effect when it returns."""
    lines: list[str] = []
    value = "nil"
    running: dict[int, str] = {}
    while len(lines) < 2 * count:
        client = random.randrange(5)
        if client in running:
            kind, written = "ok", running.pop(client)
            value = shown = written or value
        else:
            kind, written = "invoke", random.choice(("", str(random.randrange(5))))
            running[client], shown = written, written or "nil"
        lines.append(f"{{:type :{kind}, :f :{'write' if written else 'read'}, :value {shown}, "
                     f":process {client}}}\n")
    return "".join(lines)
