"""A client of a Redis Cluster for the model "kv". Usage: migration_client.py NUMBER IP,IP,...

Client 0 is also an impatient operator. Before each of its writes, it begins to move the key's
slot, looks at the progress a few times, and cancels the move at the source.
"""

import functools
import io
import random
import socket
import sys

COMMANDS = {"get": "GET", "put": "SET", "append": "APPEND"}


@functools.cache
def link_to(ip: str) -> io.BufferedRWPair:
    return socket.create_connection((ip, 6379), timeout=2).makefile("rwb")


def whole(line: bytes) -> str:
    if not line.endswith(b"\r\n"):
        raise ConnectionError("the server has closed the connection")
    return line[:-2].decode()


def read_reply(link: io.BufferedRWPair) -> str:
    head = whole(link.readline())
    if head[0] == "*":
        return " ".join(read_reply(link) for _ in range(int(head[1:])))
    if head[0] == "$":
        return "" if head == "$-1" else whole(link.read(int(head[1:]) + 2))
    return head


def ask(ip: str, *commands: str) -> str:
    """Sends the commands together, and returns the last reply."""
    link = link_to(ip)
    link.write("".join(command + "\r\n" for command in commands).encode())
    link.flush()
    return [read_reply(link) for _ in commands][-1]


def execute(owner: str, verb: str, key: str, value: str = "") -> str:
    command = f"{COMMANDS[verb]} {key} {value}"
    if verb == "get" or sys.argv[1] != "0":
        return ask(owner, command)
    slot = ask(owner, f"CLUSTER KEYSLOT {key}")[1:]
    ask(random.choice([ip for ip in ips if ip != owner]), f"CLUSTER MIGRATION IMPORT {slot} {slot}")
    for _ in range(random.randrange(16)):
        ask(owner, "CLUSTER MIGRATION STATUS ALL")
    return ask(owner, "CLUSTER MIGRATION CANCEL ALL", command)


ips = sys.argv[2].split(",")
node = ips[int(sys.argv[1]) % len(ips)]
for line in sys.stdin:
    try:
        while (reply := execute(node, *line.split())).startswith("-MOVED"):
            node = reply.split()[2].split(":")[0]
        print(f"failed {reply}" if reply[:1] == "-" else reply if line[:3] == "get" else "ok")
    except OSError as error:
        link_to.cache_clear()
        print("unknown", repr(error))
