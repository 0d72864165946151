#!/usr/bin/env python3
"""The lock service of this folder once more, in Python: it uses the C interface of Tally.

    TALLY_LIBRARY=PREFIX/lib/libtally.so python3 locks.py serve --help
    TALLY_LIBRARY=PREFIX/lib/libtally.so python3 locks.py simulate run --seed 1

locks.h explains the commands and queries. PREFIX is the directory in which Tally is installed.
"""

import ctypes
import os
import sys
import traceback
from ctypes import CFUNCTYPE, c_char_p, c_int, c_size_t, c_uint64, c_void_p


class Locks:
    """The state: for each lock, the owner and the end of the lease."""

    def __init__(self):
        self.leases = {}

    @staticmethod
    def command_error(command):
        verb, *words = command.split() or [""]
        if verb == "free" and len(words) == 2:
            return ""
        if verb == "take" and len(words) == 3 and words[2].isdecimal():
            return "" if int(words[2]) <= 86_400_000 else "a lease is at most a day long"
        return "write 'take LOCK OWNER MS' or 'free LOCK OWNER'"

    def apply(self, now_ns, command):
        verb, lock, owner, *ms = command.split()
        holder, end_ns = self.leases.get(lock, ("nobody", 0))
        refused = end_ns > now_ns and holder != owner
        if not refused and verb == "take":
            self.leases[lock] = (owner, now_ns + int(ms[0]) * 1_000_000)
        elif not refused:
            self.leases.pop(lock, None)
        return not refused, self.read(lock)

    def read(self, lock):
        return self.leases.get(lock, ("nobody", 0))[0]

    def save(self):
        return "".join(f"{lock} {owner} {end_ns}\n"
                       for lock, (owner, end_ns) in sorted(self.leases.items()))

    def load(self, saved):
        for line in saved.splitlines():
            lock, owner, end_ns = line.split()
            self.leases[lock] = (owner, int(end_ns))


def draw_command(random):
    lock = ("door", "gate")[random % 2]
    owner = ("ann", "bob", "eve")[random // 2 % 3]
    if random // 6 % 4 == 0:
        return f"free {lock} {owner}"
    return f"take {lock} {owner} {random // 24 % 5000}"


def draw_query(random):
    return ("door", "gate")[random % 2]


# ---- The rest of this file is boilerplate for calling Tally's C library from Python. Each class
# ---- mirrors a struct in tally.h.

class Machine(ctypes.Structure):
    _fields_ = [
        ("name", c_char_p),
        ("create", CFUNCTYPE(c_void_p)),
        ("destroy", CFUNCTYPE(None, c_void_p)),
        ("check", CFUNCTYPE(None, c_void_p, c_size_t, c_void_p)),
        ("apply", CFUNCTYPE(c_int, c_void_p, c_uint64, c_void_p, c_size_t, c_void_p)),
        ("read", CFUNCTYPE(c_int, c_void_p, c_void_p, c_size_t, c_void_p)),
        ("save", CFUNCTYPE(None, c_void_p, c_void_p)),
        ("load", CFUNCTYPE(None, c_void_p, c_void_p, c_size_t, c_void_p)),
    ]


class Workload(ctypes.Structure):
    _fields_ = [
        ("command", CFUNCTYPE(None, c_uint64, c_void_p)),
        ("query", CFUNCTYPE(None, c_uint64, c_void_p)),
        ("model", c_void_p),
    ]


library = ctypes.CDLL(os.environ.get("TALLY_LIBRARY", "libtally.so"))
library.tally_append.argtypes = (c_void_p, c_char_p, c_size_t)

# The library knows each state only by its number.
states = {}
numbers = iter(range(1, 1 << 60))


def text_at(data, size):
    return ctypes.string_at(data, size).decode("utf-8", "replace") if size else ""


def answer(bytes_, text):
    data = text.encode("utf-8")
    library.tally_append(bytes_, data, len(data))


def create():
    number = next(numbers)
    states[number] = Locks()
    return number


def destroy(state):
    del states[state]


def apply(state, now_ns, command, size, reply):
    accepted, text = states[state].apply(now_ns, text_at(command, size))
    answer(reply, text)
    return accepted


def read(state, query, size, reply):
    answer(reply, states[state].read(text_at(query, size)))
    return True


def callbacks(structure, **functions):
    """Fills a structure of the C interface with Python functions.

    ctypes ignores exceptions in these functions, so Tally would go on with wrong data. For example,
    it would take an empty snapshot. To prevent this, an exception ends the process.
    """
    def guarded(function):
        def call(*arguments):
            try:
                return function(*arguments)
            except BaseException:
                traceback.print_exc()
                sys.stderr.flush()
                os.abort()
        return call

    types = dict(structure._fields_)
    return structure(**{name: types[name](guarded(each)) for name, each in functions.items()})


def main():
    verbs = {"serve": library.tally_serve, "simulate": library.tally_simulate}
    if len(sys.argv) < 2 or sys.argv[1] not in verbs:
        sys.exit("usage: locks.py serve|simulate ARGUMENT...")
    machine = callbacks(
        Machine, create=create, destroy=destroy, apply=apply, read=read,
        check=lambda command, size, error:
            answer(error, Locks.command_error(text_at(command, size))),
        save=lambda state, saved: answer(saved, states[state].save()),
        load=lambda state, saved, size, _: states[state].load(text_at(saved, size)))
    machine.name = b"locks"
    workload = callbacks(
        Workload,
        command=lambda random, command: answer(command, draw_command(random)),
        query=lambda random, query: answer(query, draw_query(random)))
    # Merge the script name and the subcommand into one word, so that usage messages show "locks.py
    # simulate" as the program's name.
    words = [" ".join(sys.argv[:2])] + sys.argv[2:]
    arguments = (c_char_p * (len(words) + 1))(*[word.encode("utf-8") for word in words], None)
    structures = [ctypes.byref(machine)]
    if sys.argv[1] == "simulate":
        structures.append(ctypes.byref(workload))
    sys.exit(verbs[sys.argv[1]](len(words), arguments, *structures))


if __name__ == "__main__":
    main()
