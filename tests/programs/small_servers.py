"""Small servers for judges_test.py, and their client. A flaw breaks one rule.

    small_servers.py log FLAW
    small_servers.py MODEL FLAW OWN_IP IP,IP,...    a replica that is eventually consistent
    small_servers.py client IP
"""

import _thread
import os
import socket
import sys
import time

ROLE, FLAW = sys.argv[1:3]
items = {}
counts = {"append": 0, "read": 0}


def log(function, key, item=""):
    counts[function] += 1
    count, own = counts[function], items.setdefault(key, [])
    if function == "read":
        shown = sorted(own, reverse=FLAW == "unsorted")
        shown = shown[:-1] if FLAW == "stale" and count % 2 and count < 9 else shown
        return " ".join(f"{position}={value}" for position, value in shown)
    position = {"reuses": count // 2, "reverses": 9999 - count}.get(FLAW, 2 * count)
    time.sleep(0.1 if FLAW == "skips" and count % 3 == 0 else 0)
    if FLAW != "loses" or count != 3:
        own.append((position, item))
    own += {"repeats": [(position + 1, item)], "invents": [(position + 1, "0")]}.get(FLAW, [])
    return str(position)


# A replica has a set of writes. It saves them, and keeps telling them to the others.
writes = set()


def learn(lines):
    new = {line for line in lines if line.endswith(" .")} - writes
    if new:
        try:
            with open("writes", "a", encoding="ascii") as file:
                file.write("\n" + "\n".join(sorted(new)) + "\n")  # a power loss may add zeros
                file.flush()
                os.fsync(file.fileno())
        except OSError:
            os._exit(1)
    writes.update(new)


def replica(function, key, value=None):
    time.sleep(0.04 if FLAW == "slow" and value is None else 0)
    with lock:
        if value is not None:
            if (FLAW != "forgets" or len(writes) < 2) and (FLAW != "skips" or len(value) > 1):
                learn([f"{len(writes):05} {sys.argv[3]} {key} {value} ."])
            return "ok"
        values = [line.split()[3] for line in sorted(writes) if line.split()[2] == key]
    values += ["1000"] if FLAW == "invents" else []
    if ROLE == "counter":
        return str(sum(map(int, values)))
    if ROLE == "set":
        return " ".join(values)
    return values[-1] if values else {"register": "nil", "kv": ""}[ROLE]


def gossip():
    link = socket.socket(type=socket.SOCK_DGRAM)
    link.bind(("0.0.0.0", 7000))
    link.setblocking(False)
    while not time.sleep(0.05):
        with lock:
            for ip in sys.argv[4].split(","):
                link.sendto("\n".join(sorted(writes)).encode(), (ip, 7000))
            try:
                while True:
                    learn(link.recv(65000).decode().split("\n"))
            except BlockingIOError:
                pass


def answer(peer):
    try:
        if (line := peer.makefile().readline()).endswith("\n"):
            peer.sendall((log if ROLE == "log" else replica)(*line.split()).encode() + b"\n")
    except OSError:
        pass


if ROLE == "client":
    for request in sys.stdin:
        try:
            with socket.create_connection((sys.argv[2], 7000), 0.3) as node:
                node.sendall(request.encode())
                reply = node.makefile().readline()
            print(reply[:-1] if reply.endswith("\n") else "unknown")
        except OSError:
            print("unknown")
    sys.exit()
lock = _thread.allocate_lock()
with open("writes", "a+", encoding="ascii") as saved:
    saved.seek(0)
    lines = saved.read().split("\n")
os.sync()
writes.update(line for line in lines if line.endswith(" ."))
if ROLE != "log" and FLAW != "mute":
    _thread.start_new_thread(gossip, ())
server = socket.create_server(("0.0.0.0", 7000))
while True:
    _thread.start_new_thread(answer, server.accept()[:1])
