"""Correct registers on three nodes, after Attiya, Bar-Noy and Dolev. Arguments: IP IP,IP,IP

A request first learns the newest version of a majority, and then stores its result on a majority.
"""

import _socket
import os
import select
import sys
import time

from toy_clients import Clients
from toy_disk import DIRECTORY, create, records, write

Version = tuple[int, str]
UNWRITTEN = (0, "-")
PORT = 7000


class Request:
    def __init__(self, key: str, value: str = "") -> None:
        self.key = key
        self.value = value  # empty for a read
        self.name = os.urandom(8).hex()
        self.result: Version | None = None
        self.due = time.monotonic() + 0.5


class Node:
    def __init__(self, own: str, everybody: str) -> None:
        self.peers = [ip for ip in everybody.split(",") if ip != own]
        self.versions = {key: (int(number), value) for key, number, value in records("log")}
        self.log = self.recover()
        self.link = _socket.socket(type=_socket.SOCK_DGRAM)
        self.link.bind((own, PORT))
        self.requests: dict[int, Request] = {}  # by client
        self.clients = Clients()

    def newest(self, key: str) -> Version:
        return self.versions.get(key, UNWRITTEN)

    def record(self, key: str) -> str:
        return "{} {} {}\n".format(key, *self.versions[key])

    def recover(self) -> int:
        """Writes everything anew, because the page cache may hold what the disk lacks."""
        log = create("log.new")
        write(log, "".join(map(self.record, self.versions)))
        os.fsync(log)
        os.rename("log.new", "log")
        os.fsync(DIRECTORY)
        return log

    def tell(self, ips: list[str], verb: str, name: str, key: str, version: Version) -> None:
        for ip in ips:
            self.link.sendto(f"{verb} {name} {key} {version[0]} {version[1]}".encode(), (ip, PORT))

    def confirm(self, peer: str, name: str) -> None:
        self.tell([peer], "stored", name, "-", UNWRITTEN)

    def coordinate(self, request: Request, heard: Version) -> None:
        known = max(heard, self.newest(request.key))
        request.result = (known[0] + 1, request.value) if request.value else known
        if request.result > self.newest(request.key):
            self.versions[request.key] = request.result
            write(self.log, self.record(request.key))
            os.fsync(self.log)
        self.tell(self.peers, "store", request.name, request.key, request.result)

    def replicate(self, peer: str, name: str, key: str, version: Version) -> None:
        if version <= self.newest(key):
            self.confirm(peer, name)
            return
        self.versions[key] = version
        write(self.log, self.record(key))
        os.fsync(self.log)
        self.confirm(peer, name)

    def hear_peer(self) -> None:
        data, (peer, _) = self.link.recvfrom(65536)
        verb, name, key, number, value = data.decode().split()
        if verb == "ask":
            self.tell([peer], "have", name, key, self.newest(key))
        elif verb == "store":
            self.replicate(peer, name, key, (int(number), value))
        for client, request in [one for one in self.requests.items() if one[1].name == name]:
            if verb == "have" and not request.result:
                self.coordinate(request, (int(number), value))
            elif verb == "stored" and request.result:
                del self.requests[client]
                if request.value:
                    self.clients.confirm(client)
                else:
                    self.clients.show(client, request.result[1] if request.result[0] else None)

    def hear_client(self, client: int) -> None:
        self.requests.pop(client, None)  # a client that waits can only have hung up
        if words := self.clients.hear(client):
            request = self.requests[client] = Request(*words[1:])
            self.tell(self.peers, "ask", request.name, request.key, UNWRITTEN)

    def serve(self) -> None:
        while True:
            ready = select.select([self.link.fileno(), *self.clients.descriptors()], [], [],
                                  0.1 if self.requests else None)[0]
            if self.link.fileno() in ready:
                self.hear_peer()
            elif ready:
                self.hear_client(ready[0])
            for client, request in list(self.requests.items()):
                if request.due < time.monotonic():
                    del self.requests[client]
                    self.clients.drop(client)


Node(*sys.argv[1:]).serve()
