"""A correct store with a snapshot and a log.

The recovery and the compaction spell out the same steps, so that each gets mutants of its own.
"""

import os

from toy_clients import Clients
from toy_disk import DIRECTORY, create, records, remove, write

WRITES_PER_LOG = 30


class Store:
    def __init__(self) -> None:
        header, *pairs = records("snapshot") or [["0"]]
        self.generation = int(header[0])
        self.values = {key: value for key, value in pairs}
        for record in records(self.log_name()):
            self.apply(*record)
        self.log = self.recover()
        self.write_count = 0
        self.clients = Clients()

    def log_name(self) -> str:
        return f"log.{self.generation}"

    def apply(self, verb: str, key: str, value: str) -> None:
        self.values[key] = (self.values.get(key, "") if verb == "APPEND" else "") + value

    def next_generation(self) -> tuple[str, list[str]]:
        """Returns the text of its snapshot, and the logs that this replaces."""
        self.generation += 1
        pairs = "".join(f"{key} {value}\n" for key, value in self.values.items())
        return f"{self.generation}\n{pairs}", [
            name for name in os.listdir() if name.startswith("log.") and name != self.log_name()]

    def recover(self) -> int:
        """Writes everything anew, because the page cache may hold what the disk lacks."""
        text, logs = self.next_generation()
        snapshot, log = create("snapshot.new"), create(self.log_name())
        write(snapshot, text)
        os.fsync(snapshot)
        os.rename("snapshot.new", "snapshot")
        os.fsync(DIRECTORY)
        remove(logs)
        os.close(snapshot)
        return log

    def compact(self) -> int:
        text, logs = self.next_generation()
        snapshot, log = create("snapshot.new"), create(self.log_name())
        write(snapshot, text)
        os.fsync(snapshot)
        os.rename("snapshot.new", "snapshot")
        os.fsync(DIRECTORY)
        remove(logs)
        os.close(snapshot)
        return log

    def change(self, client: int, words: list[str]) -> None:
        self.apply(*words)
        write(self.log, " ".join(words) + "\n")
        os.fsync(self.log)
        self.clients.confirm(client)
        self.write_count += 1
        if self.write_count % WRITES_PER_LOG == 0:
            os.close(self.log)
            self.log = self.compact()

    def serve(self) -> None:
        while True:
            client, words = self.clients.next_request()
            if words[0] == "GET":
                self.clients.show(client, self.values.get(words[1]))
            else:
                self.change(client, words)


Store().serve()
