"""A client of Nomad's variables for the model "register". Usage: client.py IP"""

import json
import socket
import sys
from typing import Any


def ask(path: str, value: str | None = None) -> Any:
    """Reads or writes a variable. Returns None if there is none to read."""
    body = "" if value is None else json.dumps({"Items": {"value": value}})
    with socket.create_connection((sys.argv[1], 4646), timeout=4) as node:
        node.sendall(f"{'PUT' if body else 'GET'} /v1/var/{path} HTTP/1.0\r\n"
                     f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        head, _, reply = node.makefile("rb").read().decode().partition("\r\n\r\n")
    if head.startswith("HTTP/1.0 200"):
        return json.loads(reply)
    if head.startswith("HTTP/1.0 404") and not body:
        return None
    raise ValueError(reply[:100])


def execute(function: str, key: str, *values: str) -> str:
    if function == "write":
        ask(key, values[0])
        return "ok"
    found = ask(key)
    value, index = (found["Items"]["value"], found["ModifyIndex"]) if found else ("nil", 0)
    swaps = function == "cas" and value == values[0]
    # Nomad does not promise fresh reads. A conditional write proves that this one was.
    ask(f"{key}?cas={index}", values[1] if swaps else value)
    return value if function == "read" else "true" if swaps else "false"


for line in sys.stdin:
    try:
        print(execute(*line.split()))
    except (OSError, ValueError) as error:
        print("failed:" if isinstance(error, ConnectionRefusedError) else "unknown:", repr(error))
