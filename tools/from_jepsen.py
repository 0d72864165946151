#!/usr/bin/env python3
"""Converts Jepsen's events for one counter into a history for `tallysim check`.

Reads one event per line from stdin, such as
{"process":0,"type":"invoke","f":"add","value":5,"time":100}, and writes the history to stdout.
"""

import itertools
import json
import sys
from typing import Any, Iterable, Iterator

Json = dict[str, Any]


def operation(begin: Json, end: Json | None) -> Json | None:
    """Returns None for a read without an answer, which says nothing about the counter."""
    line = {"client": begin["client"], "seq": begin["seq"], "counter": "hits",
            "invoke": begin["time"]}
    line.update({"op": "add", "delta": begin["value"]} if begin["f"] == "add" else {"op": "get"})
    if end and end["type"] == "ok":
        return {**line, "return": end["time"], "status": "ok", "value": end["value"]}
    if line["op"] == "get":
        return None
    if end and end["type"] == "fail":
        return {**line, "return": end["time"], "status": "failed"}
    return {**line, "return": None, "status": "unknown"}


def convert(events: Iterable[Json]) -> Iterator[Json | None]:
    new_clients = itertools.count(1)
    client_of: dict[Any, int] = {}
    begun: dict[Any, Json] = {}
    for seq, event in enumerate(events):
        process = event["process"]
        if event["type"] == "invoke":
            if process not in client_of:
                client_of[process] = next(new_clients)
            begun[process] = {**event, "client": client_of[process], "seq": seq}
            continue
        yield operation(begun.pop(process), event)
        if event["type"] == "info":
            # The operation may still be running, so the process continues as another client.
            del client_of[process]
    for begin in begun.values():
        yield operation(begin, None)


if __name__ == "__main__":
    for converted in convert(map(json.loads, sys.stdin)):
        if converted:
            print(json.dumps(converted))
