"""The test trusts that a message is delivered within 250 ms."""

import queue
import threading
import time
import unittest

from harmless import FIXED, harmless_start


class Mailer:
    def __init__(self) -> None:
        self.outbox: queue.Queue[str] = queue.Queue()
        self.sent: list[str] = []
        threading.Thread(target=self.deliver, daemon=True).start()

    def deliver(self) -> None:  # guilty
        while True:  # guilty
            message = self.outbox.get()  # guilty
            time.sleep(0.01)  # guilty
            self.sent.append(message)  # guilty
            self.outbox.task_done()


class MailerTest(unittest.TestCase):
    def test_message_is_sent(self) -> None:
        self.addCleanup(harmless_start())
        mailer = Mailer()
        mailer.outbox.put("welcome")
        if FIXED:
            mailer.outbox.join()
        else:
            time.sleep(0.25)  # guilty
        self.assertEqual(mailer.sent, ["welcome"])  # guilty


if __name__ == "__main__":
    unittest.main()
