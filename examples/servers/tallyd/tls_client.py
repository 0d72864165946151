"""Uses tallyd's Redis port over TLS for the model "counter". Usage: tls_client.py NUMBER IP,..."""

import socket
import ssl
import sys
from io import BufferedReader


def read_line(replies: BufferedReader) -> str:
    line = replies.readline().decode()
    if not line.endswith("\r\n") or line.startswith("-"):
        raise ConnectionError(line.strip() or "the connection ends")
    return line.strip()


context = ssl.create_default_context(cafile="tls/ca.crt")
context.load_cert_chain("tls/tls.crt", "tls/tls.key")
ips = sys.argv[2].split(",")
turn = int(sys.argv[1])
node = None
for request in sys.stdin:
    try:
        if node is None:
            ip = ips[turn % len(ips)]
            node = context.wrap_socket(socket.create_connection((ip, 6379), 1), server_hostname=ip)
        node.sendall(request.replace("add", "INCRBY", 1).replace("\n", "\r\n").encode())
        with node.makefile("rb") as replies:
            reply = read_line(replies)
            print(0 if reply == "$-1" else read_line(replies) if reply[0] == "$" else reply[1:])
    except OSError as error:
        print("failed" if node is None or "NOT_APPLIED" in str(error) else "unknown", error)
        node = None
        turn += 1
