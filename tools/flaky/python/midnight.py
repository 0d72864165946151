"""The test reads the date again, and expects the same day."""

import datetime
import time
import unittest

from harmless import FIXED, harmless_start

TERM = datetime.timedelta(days=30)


class Invoice:
    def __init__(self) -> None:
        self.issued = datetime.date.today()  # guilty
        self.due = self.issued + TERM  # guilty

    def send(self) -> None:  # guilty
        time.sleep(0.02)  # guilty


class InvoiceTest(unittest.TestCase):
    def test_due_date(self) -> None:
        self.addCleanup(harmless_start())
        invoice = Invoice()  # guilty
        invoice.send()  # guilty
        today = invoice.issued if FIXED else datetime.date.today()  # guilty
        self.assertEqual(invoice.due, today + TERM)


if __name__ == "__main__":
    unittest.main()
