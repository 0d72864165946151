"""Sends invoices, and checks that each is paid exactly once."""

import time
import unittest

from stores import queue, retried, sql

INVOICES = range(1, 13)


def is_drained() -> bool:
    [group] = queue.xinfo_groups("invoices")
    return not group["pending"] and not queue.xrange("invoices", "(" + group["last-delivered-id"])


class PaymentsTest(unittest.TestCase):
    def test_each_invoice_is_paid_once(self) -> None:
        for invoice in INVOICES:
            retried(queue.xadd, "invoices", {"invoice": invoice})
            time.sleep(0.4)
        while not retried(is_drained):
            time.sleep(0.5)
        time.sleep(2)  # for a worker that has lost its lease
        paid = [row[0] for row in retried(sql, "select invoice from payments")]
        for invoice in INVOICES:
            self.assertEqual(paid.count(invoice), 1, f"payments of invoice {invoice}")


unittest.main()
