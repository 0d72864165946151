"""Shared by the probes: programs that print what Linux answers, natively and simulated."""

import ctypes
import errno
import os
import re
import sys

libc = ctypes.CDLL(None, use_errno=True)
libc.syscall.restype = ctypes.c_long
HEADER = next(filter(os.path.exists, ["/usr/include/x86_64-linux-gnu/asm/unistd_64.h",
                                      "/usr/include/asm/unistd_64.h"]))
with open(HEADER) as header:
    NUMBERS = {name: int(number) for name, number in re.findall(r"NR_(\w+) (\d+)", header.read())}
NUMBERS["fchmodat2"] = 452
HERE = -100  # AT_FDCWD


def call(name, *arguments):
    """Makes exactly this system call. Returns its result, or the name of its error."""
    values = [ctypes.c_long(one) if isinstance(one, int) else one for one in arguments]
    result = libc.syscall(NUMBERS[name], *values, *[ctypes.c_long(0)] * (6 - len(values)))
    return errno.errorcode[ctypes.get_errno()] if result == -1 else result


def words(*values):
    """Returns memory with these numbers of 64 bits, followed by zeros."""
    return (ctypes.c_long * 64)(*values)


def attempt(function, *arguments, **options):
    try:
        return function(*arguments, **options)
    except OSError as error:
        return errno.errorcode[error.errno]


def show(*values):
    caller = sys._getframe(1)
    print(f"{caller.f_code.co_name}:{caller.f_lineno}:", *values, flush=True)


def start(function):
    """Runs the function in a child."""
    child = os.fork()
    if child == 0:
        os._exit(function() or 0)
    return child


def status_of(child):
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def run_all(names):
    """Runs each function probe_*() in a process and a folder of its own."""
    os.umask(0o022)
    for name, function in names.items():
        if name.startswith("probe_"):
            os.mkdir(name)
            assert status_of(start(lambda: os.chdir(name) or function())) == 0, name
