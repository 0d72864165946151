"""A client of etcd for the model "register". Usage: client.py NUMBER IP,IP,..."""

import base64
import json
import socket
import sys
from typing import Any


def post(ip: str, verb: str, **fields: object) -> Any:
    # Every run starts its clients anew, and importing http.client would double their cost.
    body = json.dumps(fields)
    with socket.create_connection((ip, 2379), timeout=1.5) as node:
        node.sendall(f"POST /v3/kv/{verb} HTTP/1.0\r\n"
                     f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        head, _, reply = node.makefile("rb").read().partition(b"\r\n\r\n")
    if not head.startswith(b"HTTP/1.0 200"):
        raise ValueError(reply)
    return json.loads(reply)


def execute(ip: str, function: str, *words: str) -> str:
    key, *values = (base64.b64encode(word.encode()).decode() for word in words)
    if function == "read":
        found = post(ip, "range", key=key).get("kvs")
        return base64.b64decode(found[0]["value"]).decode() if found else "nil"
    if function == "write":
        post(ip, "put", key=key, value=values[0])
        return "ok"
    reply = post(ip, "txn", compare=[{"key": key, "target": "VALUE", "value": values[0]}],
                 success=[{"request_put": {"key": key, "value": values[1]}}])
    return json.dumps(reply.get("succeeded", False))


ips = sys.argv[2].split(",")
# Like etcd's own library, it sends each request to the next node.
for turn, line in enumerate(sys.stdin, start=int(sys.argv[1])):
    try:
        print(execute(ips[turn % len(ips)], *line.split()))
    except (OSError, ValueError) as error:
        print("failed" if isinstance(error, ConnectionRefusedError) else "unknown", repr(error))
