"""The disk steps of the toy servers. Every error ends the server."""

import os

DIRECTORY = os.open(".", os.O_RDONLY)


def create(name: str) -> int:
    return os.open(name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)


def write(file: int, text: str) -> None:
    if os.write(file, text.encode()) < len(text):
        raise OSError("the disk is full")


def remove(names: list[str]) -> None:
    for name in names:
        os.remove(name)


def records(name: str) -> list[list[str]]:
    """Returns the words of each line, up to where a power loss has torn the file."""
    if not os.path.exists(name):
        return []
    with open(name, encoding="utf-8") as file:
        return [line.split(" ") for line in file.read().split("\0")[0].split("\n")[:-1]]
