"""The test expects that random ticket numbers never repeat."""

import random
import unittest

from harmless import FIXED, harmless_start


class Desk:
    def __init__(self) -> None:
        self.tickets: dict[int, str] = {}

    def open_ticket(self, subject: str) -> None:
        number = random.randrange(1000, 10000)  # guilty
        while FIXED and number in self.tickets:
            number += 1
        self.tickets[number] = subject


class DeskTest(unittest.TestCase):
    def test_no_ticket_is_lost(self) -> None:
        self.addCleanup(harmless_start())
        desk = Desk()
        for i in range(20):
            desk.open_ticket(f"problem {i}")
        self.assertEqual(len(desk.tickets), 20)


if __name__ == "__main__":
    unittest.main()
