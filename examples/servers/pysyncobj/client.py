"""Passes each request to server.py, and prints its answer. Usage: client.py NUMBER IP,IP,..."""

import socket
import sys

ips = sys.argv[2].split(",")
for turn, request in enumerate(sys.stdin, int(sys.argv[1])):
    outcome = "failed"
    try:
        with socket.create_connection((ips[turn % len(ips)], 7001), timeout=2.2) as node:
            outcome = "unknown"
            node.sendall(request.encode())
            answer = node.makefile().readline()
        print(answer[:-1] if answer.endswith("\n") else "unknown")
    except OSError as error:
        print(outcome, error)
