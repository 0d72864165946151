"""Tests that the simulator's source still has each message in docs/guides/troubleshooting.md.

A message is the first cell of a table row. It must be part of one string literal, and `...` in it
stands for a replacement field such as `{}`.
"""

import pathlib
import re
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
# Comments and character literals are matched too, so that a quote in them starts no string.
TOKEN = re.compile(r'''//.*|'\\?.'|((?:"(?:[^"\\\n]|\\.)*"\s*)+)''')


def literals_of(source: str) -> str:
    """Returns one string literal per line. Adjacent literals are joined."""
    return "".join(re.sub(r'"\s+"', "", text) + "\n" for text in TOKEN.findall(source) if text)


def occurs(message: str, literals: str) -> bool:
    return bool(re.search(r"'?\{[^}]*\}'?".join(map(re.escape, message.split("..."))), literals))


class MessagesTest(unittest.TestCase):
    def test_each_quoted_message_is_in_the_source(self) -> None:
        literals = "".join(literals_of(path.read_text("utf-8"))
                           for part in ("core/cli", "net/api", "sim")
                           for path in (TOP / part).rglob("*") if path.suffix in (".h", ".cpp"))
        page = (TOP / "docs/guides/troubleshooting.md").read_text("utf-8")
        cells = re.findall(r"(?m)^\| (?!message \|)(.*?) \|", page)
        self.assertTrue(cells)
        self.assertEqual([cell for cell in cells if not occurs(cell.strip("`"), literals)], [])

    def test_only_string_literals_count(self) -> None:
        literals = literals_of('fail("n{} is "\n     "down");  // "is gone"')
        self.assertTrue(occurs("n... is down", literals))
        self.assertFalse(occurs("n... is up", literals))
        self.assertFalse(occurs("is gone", literals))
