"""Undoes writes that were never synced, as a power loss would. The library in
tests/cluster/preload/power_loss.cpp has recorded these writes.

forget(log, directory, seed) changes the data directory of a process that was killed. In half of
all cases, it undoes a random selection of the unsynced sectors. In the other half, it chooses a
random write, and undoes this write and all later unsynced writes. It also undoes the last few
times that a file was created, renamed or removed, if the directory was not synced afterwards.
Returns how many writes and how many names it has changed.
"""

import os
import pathlib
import random

SECTOR = 512
MARKER_BYTES = 72


class Note:
    def __init__(self, line, content, number):
        words = line.decode().split(" ")
        self.kind = words[0]
        self.words = words[1:]
        self.content = content
        self.number = number


def read_notes(log):
    data = pathlib.Path(log).read_bytes()
    notes = []
    first = 0  # the number of the current process's first record
    at = 0
    while at < len(data):
        end = data.index(b"\n", at)
        line = data[at:end]
        at = end + 1
        length = int(line.split(b" ")[3]) if line[:1] in b"WT" else 0
        note = Note(line, data[at:at + length], len(notes))
        at += length
        if note.kind == "P":
            first = note.number
        elif note.kind in "SD":
            note.words[-1] = str(first + int(note.words[-1]))
        notes.append(note)
    return notes


def by_inode(directory):
    return {each.stat().st_ino: each for each in directory.iterdir()}


def synced(notes):
    """Returns a dictionary from each file (its inode number) to the number of a record. All
    writes to the file that were recorded before this record are durable.
    """
    covered = {}
    for note in notes:
        if note.kind == "S":
            inode, count = map(int, note.words)
            covered[inode] = max(covered.get(inode, 0), count)
    return covered


def has_unsynced(log, directory):
    """Returns True if there are unsynced writes now, which a power loss could undo. REQUIRES: the
    writing process is paused.

    Only writes to files in `directory` count. The process also writes to stderr, which is never
    synced. A marker does not count either, because one is unsynced after almost every batch.
    """
    if not pathlib.Path(log).exists():
        return False
    notes = read_notes(log)
    covered = synced(notes)
    files = by_inode(pathlib.Path(directory))
    return any(int(note.words[0]) in files and note.number >= covered.get(int(note.words[0]), 0)
               for note in notes if note.kind in ("W", "T") and len(note.content) != MARKER_BYTES)


def forget_writes(notes, directory, draw, tail):
    covered = synced(notes)
    files = by_inode(directory)
    # Choose which unsynced writes are lost. If `tail` is true, pick a random moment and lose all
    # writes after it. Otherwise, lose each sector with a probability of 1/2.
    first = draw.randrange(len(notes) + 1) if tail else 0
    share = 1.0 if tail else 0.5
    touched = 0
    sizes = {}
    for note in reversed(notes):
        if note.kind not in ("W", "T"):
            continue
        inode, offset, _, size = map(int, note.words)
        if note.number < max(first, covered.get(inode, 0)) or inode not in files:
            continue
        touched += 1
        with open(files[inode], "r+b") as file:
            for sector in range(-(offset % SECTOR), len(note.content), SECTOR):
                if draw.random() < share:
                    begin = max(sector, 0)
                    file.seek(offset + begin)
                    file.write(note.content[begin:sector + SECTOR])
        sizes[inode] = size
    for inode, size in sizes.items():
        if draw.random() < share:
            os.truncate(files[inode], min(size, files[inode].stat().st_size))
    return touched


def forget_names(notes, directory, draw):
    covered = max([int(note.words[0]) for note in notes if note.kind == "D"], default=0)
    changes = [note for note in notes if note.kind in "CRU" and note.number >= covered]
    back = draw.randrange(len(changes) + 1)
    for note in reversed(changes[len(changes) - back:]):
        if note.kind == "C":
            (directory / note.words[0]).unlink(missing_ok=True)
        elif note.kind == "R":
            source, target, kept = note.words
            os.rename(directory / target, directory / source)
            if kept != "-":
                os.rename(directory / kept, directory / target)
        else:
            name, kept = note.words
            os.rename(directory / kept, directory / name)
    for each in directory.glob(".kept-*"):
        each.unlink()
    return back


def forget(log, directory, seed):
    directory = pathlib.Path(directory)
    if not pathlib.Path(log).exists():
        return 0, 0
    notes = read_notes(log)
    draw = random.Random(seed)
    writes = forget_writes(notes, directory, draw, tail=draw.random() < 0.5)
    names = forget_names(notes, directory, draw)
    pathlib.Path(log).unlink()
    return writes, names
