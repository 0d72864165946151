"""An integration test that knows nothing of faults, and retries nothing."""

import unittest
import urllib.request


def ask(path: str, body: bytes | None = None) -> bytes:
    with urllib.request.urlopen(f"http://proxy{path}", body, timeout=5) as response:
        return bytes(response.read())


class OrdersTest(unittest.TestCase):
    def test_an_order_can_be_read_back(self) -> None:
        for item in b"tea", b"milk", b"bread":
            number = int(ask("/orders", item))
            self.assertEqual(ask(f"/orders/{number}"), item)


unittest.main()
