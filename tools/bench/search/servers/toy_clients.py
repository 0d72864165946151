"""As much of Redis's protocol as the simulator's built-in client needs."""

import _socket  # importing `socket` would take longer than the rest of a restart
import os
import select


class Clients:
    def __init__(self) -> None:
        self.inputs: dict[int, str] = {}
        self.listener = _socket.socket()
        self.listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
        self.listener.bind(("", 6379))
        self.listener.listen()
        print("is up", flush=True)

    def descriptors(self) -> list[int]:
        return [self.listener.fileno(), *self.inputs]

    def hear(self, ready: int) -> list[str]:
        """Returns the words of a request, once it is complete."""
        if ready == self.listener.fileno():
            self.inputs[self.listener._accept()[0]] = ""  # type: ignore[attr-defined]
            return []
        try:
            more = os.read(ready, 65536).decode()
        except OSError:
            more = ""
        if not more:
            self.drop(ready)
            return []
        self.inputs[ready] += more
        parts = self.inputs[ready].split("\r\n")
        if len(parts) == 1 or len(parts) < 2 * int(parts[0][1:]) + 2:
            return []
        self.inputs[ready] = ""
        return parts[2::2]

    def next_request(self) -> tuple[int, list[str]]:
        while True:
            for ready in select.select(self.descriptors(), [], [])[0]:
                if words := self.hear(ready):
                    return ready, words

    def confirm(self, client: int) -> None:
        self.send(client, "+OK")

    def show(self, client: int, value: str | None) -> None:
        self.send(client, "$-1" if value is None else f"${len(value)}\r\n{value}")

    def send(self, client: int, text: str) -> None:
        try:
            os.write(client, f"{text}\r\n".encode())
        except OSError:
            self.drop(client)

    def drop(self, client: int) -> None:
        del self.inputs[client]
        os.close(client)
