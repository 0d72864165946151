"""Slow disks for real servers, and more clients than they can serve."""

import asyncio
import collections
import dataclasses
import os
import pathlib
import time

MIB = 1 << 20
NAMES = [f"{number:0200}" for number in range(100)]


class SlowDisks:
    """Each command that begins with `entry` has a disk of its own, which is fast at first."""

    def __init__(self, binaries, folder):
        self.file = pathlib.Path(folder, "speed")
        self.entry = (str(binaries / "slow_disk"), str(self.file))
        self.set(0)

    def set(self, sync_seconds, bytes_per_second=0):
        self.file.with_suffix(".new").write_text(f"{sync_seconds * 1000} {bytes_per_second}")
        os.replace(self.file.with_suffix(".new"), self.file)


PIPELINE = "".join(f"*2\r\n$4\r\nINCR\r\n${len(name)}\r\n{name}\r\n" for name in NAMES).encode()


async def increment_all(reader, writer):
    """Sends one pipeline to a Redis port, and counts its outcomes."""
    writer.write(PIPELINE)
    said = b""
    while said.count(b"\n") < len(NAMES) and (more := await reader.read(65_536)):
        said += more
    ok, refused = (b"\n" + said).count(b"\n:"), said.count(b" NOT_APPLIED")
    return {"ok": ok, "refused": refused, "unknown": len(NAMES) - ok - refused}


@dataclasses.dataclass
class Served:
    outcomes: collections.Counter = dataclasses.field(default_factory=collections.Counter)
    clients: set = dataclasses.field(default_factory=set)  # those that had a success
    seconds: float = 0  # until the last answer


def offer(ports, clients, seconds, rate=None, ask=increment_all):
    """Offers `rate` writes per second, as far as one of the clients is free. Without a rate, each
    client goes on as soon as it has its answers.
    """
    served = Served()

    async def run():
        links = [await asyncio.open_connection("127.0.0.1", ports[number % len(ports)])
                 for number in range(clients)]
        began = due = time.monotonic()

        async def client(number):
            nonlocal due
            while max(due, time.monotonic()) < began + seconds:
                wait = due - time.monotonic()
                due += len(NAMES) / rate if rate else 0
                await asyncio.sleep(wait)
                outcomes = await ask(*links[number])
                served.outcomes.update(outcomes)
                if outcomes.get("ok"):
                    served.clients.add(number)
            links[number][1].close()

        await asyncio.wait_for(asyncio.gather(*map(client, range(clients))), seconds + 120)
        served.seconds = time.monotonic() - began

    asyncio.run(run())
    return served
