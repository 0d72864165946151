"""A replicated map that answers lines such as "put k0 v7". Usage: server.py OWN_IP IP,IP,..."""

import socketserver
import sys
import threading

from pysyncobj import SyncObj, SyncObjConf, SyncObjException, replicated


def report_role(_old: int, new: int) -> None:
    print("is now", ("a follower", "a candidate", "the leader")[new])


class Map(SyncObj):
    def __init__(self, own: str, ips: list[str]) -> None:
        super().__init__(f"{own}:7000", [f"{ip}:7000" for ip in ips if ip != own], SyncObjConf(
            journalFile="journal", fullDumpFile="dump", connectionRetryTime=0.5,
            onStateChanged=report_role, autoTick=False))
        self.values: dict[str, str] = {}

    # Reads go through the log too, because the library's local reads may be stale.
    @replicated
    def execute(self, function: str, key: str, value: str = "") -> str:
        old = self.values.get(key, "")
        if function == "get":
            return old
        self.values[key] = old + value if function == "append" else value
        return "ok"


class Connection(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            try:
                answer = store.execute(*line.decode().split(), sync=True, timeout=2)
            except SyncObjException as error:
                answer = f"unknown {error.errorCode}"
            self.wfile.write(f"{answer}\n".encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True


store = Map(sys.argv[1], sys.argv[2].split(","))
threading.Thread(target=Server((sys.argv[1], 7001), Connection).serve_forever, daemon=True).start()
while True:
    store.doTick(0.05)
