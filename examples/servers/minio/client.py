"""A client of MinIO for the model "register". Usage: client.py NUMBER|setup IP,IP,..."""

import base64
import hmac
import socket
import sys
import time


def s3(ip: str, method: str, path: str, body: str = "") -> tuple[int, str]:
    port = 9000 + int(ip.split(".")[3])
    date = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime())
    signature = hmac.digest(b"only-a-test", f"{method}\n\n\n{date}\n{path}".encode(), "sha1")
    with socket.create_connection((ip, port), timeout=3) as node:
        node.sendall(f"{method} {path} HTTP/1.0\r\nHost: {ip}:{port}\r\nDate: {date}\r\n"
                     f"Authorization: AWS tester:{base64.b64encode(signature).decode()}\r\n"
                     f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        head, _, reply = node.makefile("rb").read().decode().partition("\r\n\r\n")
    if f"Content-Length: {len(reply)}" not in head.splitlines():
        raise ValueError("no whole answer")
    return int(head.split()[1]), reply


def execute(ip: str, verb: str, key: str, value: str = "") -> str:
    status, reply = s3(ip, "GET" if verb == "read" else "PUT", "/bucket/" + key, value)
    if status == 200:
        return reply if verb == "read" else "ok"
    if verb == "read" and "<Code>NoSuchKey<" in reply:
        return "nil"
    raise ValueError(reply.partition("<Code>")[2].partition("<")[0])


ips = sys.argv[2].split(",")
if sys.argv[1] == "setup":
    code, text = s3(ips[0], "PUT", "/bucket")
    sys.exit(0 if code in (200, 409) else text)
for turn, line in enumerate(sys.stdin, start=int(sys.argv[1])):
    try:
        print(execute(ips[turn % len(ips)], *line.split()))
    except (OSError, ValueError) as error:
        print("failed" if isinstance(error, ConnectionRefusedError) else "unknown", repr(error))
