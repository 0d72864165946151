"""Background work that is correct in every order of threads."""

import os
import queue
import threading
import time
from collections.abc import Callable

FIXED = os.environ.get("FIXED") == "1"

lock = threading.Lock()
counts = [0, 0, 0]
log: queue.Queue[str] = queue.Queue()


def harmless_work(number: int) -> None:
    for step in range(8):
        with lock:
            counts[number] += 1
        log.put(f"step {step}")
        if step % 2:
            time.sleep(0.0001)


def harmless_spawn() -> Callable[[], None]:
    threads = [threading.Thread(target=harmless_work, args=(number,)) for number in range(3)]
    for thread in threads:
        thread.start()

    def harmless_join() -> None:
        for thread in threads:
            thread.join()
    return harmless_join


def harmless_start() -> Callable[[], None]:
    """Runs one batch of threads, and starts a second one. Returns a function that waits for it."""
    harmless_spawn()()
    return harmless_spawn()
