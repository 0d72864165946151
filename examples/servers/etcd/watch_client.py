"""A client of etcd for the model "watch". Usage: watch_client.py NUMBER IP,IP,..."""

import json
import select
import socket
import sys
from base64 import b64decode, b64encode

stream, unread = socket.socket(), b""


def post(ip: str, path: str, **fields: object) -> socket.socket:
    body = json.dumps(fields, default=lambda text: b64encode(text).decode())
    node = socket.create_connection((ip, 2379), timeout=1.5)
    # A watch only listens, so nothing else tells it that its node has lost power.
    node.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL:
        node.setsockopt(socket.IPPROTO_TCP, option, 2)
    node.sendall(f"POST /v3/{path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    return node


def poll() -> str:
    global unread
    if select.select([stream], [], [], 0.02)[0]:
        unread += stream.recv(1 << 20) or b"\n{}\n"  # the end is no result
    *lines, unread = unread.split(b"\n")
    words = []
    for result in (json.loads(line)["result"] for line in lines if line.startswith(b"{")):
        for change in (event["kv"] for event in result.get("events", [])):
            key, value = (b64decode(change.get(part, "")).decode() for part in ("key", "value"))
            words.append(f"{change['mod_revision']}:{key}={value or 'nil'}")
        if "compact_revision" in result:
            return " ".join([*words, "compacted"])
    return " ".join(words)


def execute(ip: str, function: str, word: str = "", value: str = "") -> str:
    global stream, unread
    if function == "watch":
        wanted = {"key": b"k", "range_end": b"l", "start_revision": word}
        stream, unread = post(ip, "watch", create_request=wanted), b""
    if function in ("watch", "poll"):
        return poll()
    path = {"get": "range", "put": "put", "delete": "deleterange", "compact": "compaction"}
    field = ("revision", word) if function == "compact" else ("key", word.encode())
    with post(ip, "kv/" + path[function], value=value.encode(), **dict([field])) as node:
        reply = json.loads(node.makefile("rb").read().partition(b"\r\n\r\n")[2])
    if "has been compacted" in reply.get("message", "") and function == "compact":
        return "compacted"
    revision = reply["header"]["revision"]
    if function == "get":
        return b64decode(reply["kvs"][0]["value"]).decode() if "kvs" in reply else "nil"
    if function == "compact":
        return "ok"
    return str(revision) if function == "put" or "deleted" in reply else "nil"


ips = sys.argv[2].split(",")
for turn, request in enumerate(sys.stdin, start=int(sys.argv[1])):
    try:
        print(execute(ips[turn % len(ips)], *request.split()))
    except (OSError, ValueError, KeyError) as error:
        print("failed" if isinstance(error, ConnectionRefusedError) else "unknown", repr(error))
