"""Calls a service of brpc over HTTP."""

import json
import socket


def post(ip: str, path: str, **fields: object) -> str:
    body = json.dumps(fields)
    with socket.create_connection((ip, 8100), timeout=1.5) as node:
        node.sendall(f"POST /{path} HTTP/1.1\r\nHost: {ip}\r\nUser-Agent: curl/8\r\n"
                     f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        stream = node.makefile("rb")
        status, length = stream.readline(), 0
        while line := stream.readline().strip().lower():
            if line.startswith(b"content-length:"):
                length = int(line[15:])
        reply = stream.read(length).decode()
    if status[9:12] != b"200":
        raise ValueError(reply)
    return reply
