"""Lets tests look for a sentence without knowing where tallysim has broken its lines."""

import re

COLUMNS = 100
REQUEST = re.compile(r"client \d+ seq \d+ ")


def indent_of(line):
    return len(line) - len(line.lstrip(" "))


def unwrapped(text):
    """Joins each indented line to the one before, if it quotes a log or did not fit there."""
    lines, width = [], 0
    for line in text.split("\n"):
        words = line.lstrip(" ")
        indent = indent_of(line)
        is_deeper = lines and not REQUEST.match(words) and indent > indent_of(lines[-1])
        if is_deeper and lines[-1].lstrip().startswith('known: "'):
            lines[-1] = lines[-1][:-1] + words[1:]
        elif indent == 4 and words.startswith(("Its ", "It says: ", "| ")):
            lines[-1] += " " + words
        elif is_deeper and width + 1 + len(words.split(" ")[0]) > COLUMNS:
            lines[-1] += " " + words
        else:
            lines.append(line)
        width = len(line)
    return "\n".join(lines)
