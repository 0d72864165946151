"""A client of braft's example for the model "counter". Usage: client.py NUMBER IP,IP,..."""

import json
import sys
from typing import Any

from rpc import post


def call(ip: str, method: str, **fields: int) -> Any:
    return json.loads(post(ip, f"CounterService/{method}", **fields))


def execute(ip: str, key: str, amount: str = "0") -> str:
    # A refused add may still commit, and must not be repeated. So a get finds the leader first.
    try:
        reply = call(ip, "get")
        if "redirect" in reply:
            ip = reply["redirect"].split(":")[0]
            reply = call(ip, "get")
    except (OSError, ValueError) as error:
        return f"failed {error!r}"
    if not reply["success"]:
        return "failed no leader"
    # The example has one counter. The simulator's second key, "liveness", gets its upper bits.
    shift = 40 if key == "liveness" else 0
    # The example's get asks no quorum, so a read goes through the log.
    reply = call(ip, "fetch_add", value=int(amount) << shift)
    if not reply["success"]:
        return "unknown refused"
    return str((reply["value"] >> shift) % 2**40 + int(amount))


ips = sys.argv[2].split(",")
for turn, line in enumerate(sys.stdin, start=int(sys.argv[1])):
    try:
        print(execute(ips[turn % len(ips)], *line.split()[1:]))
    except (OSError, ValueError) as error:
        print("unknown", repr(error))
