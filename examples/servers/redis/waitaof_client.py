"""A client of Redis 7.2 or later for the model "kv". Usage: waitaof_client.py IP

A request counts as answered only when WAITAOF has confirmed it.
"""

import socket
import sys

# A read appends nothing. That makes it a write, so WAITAOF also covers the value that it has seen.
COMMANDS = {"get": ['APPEND {0} ""', "GET {0}"], "put": ["SET {0} {1}"],
            "append": ["APPEND {0} {1}"]}


def execute(verb: str, *arguments: str) -> str:
    commands = [command.format(*arguments) for command in COMMANDS[verb]]
    with socket.create_connection((sys.argv[1], 6379), timeout=4) as link:
        link.sendall("\r\n".join([*commands, "WAITAOF 1 0 3000", "QUIT", ""]).encode())
        lines = link.makefile().read().splitlines()
    # WAITAOF answers with two numbers: the local disks and the replicas that have the write.
    if any(line.startswith("-") for line in lines) or lines[-4:] != ["*2", ":1", ":0", "+OK"]:
        return f"unknown {' '.join(lines)}"
    return lines[-5] if verb == "get" else "ok"


for request in sys.stdin:
    try:
        print(execute(*request.split()))
    except OSError as error:
        print("unknown", repr(error))
