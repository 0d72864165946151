"""A stock releases its lock between reading and writing a count."""

import threading
import unittest

from harmless import FIXED, harmless_start


class Stock:
    def __init__(self, count: int) -> None:
        self.lock = threading.Lock()
        self.count = count

    def take(self, amount: int) -> None:
        if FIXED:
            with self.lock:
                self.count -= amount
            return
        with self.lock:  # guilty
            count = self.count  # guilty
        with self.lock:  # guilty
            self.count = count - amount  # guilty


class StockTest(unittest.TestCase):
    def test_all_orders_count(self) -> None:
        self.addCleanup(harmless_start())
        stock = Stock(100)
        buyers = [threading.Thread(target=stock.take, args=(5,)) for _ in range(4)]
        for buyer in buyers:
            buyer.start()
        for buyer in buyers:
            buyer.join()
        self.assertEqual(stock.count, 80)


if __name__ == "__main__":
    unittest.main()
