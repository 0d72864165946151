"""Imitates other computers with a seccomp filter, which needs no root.

    computers.py KIND[,KIND] PROGRAM ARGUMENT...
"""

import ctypes
import errno
import os
import shlex
import struct
import sys

PTRACE, PERSONALITY, ARCH_PRCTL, CLONE3 = 101, 135, 158, 435
# io_uring, NUMA, mounts, namespaces, keys, perf_event_open, kcmp, bpf and userfaultfd.
PRIVILEGED = (425, 426, 427, 237, 238, 239, 165, 166, 272, 308, 248, 249, 250, 298, 312, 321, 323)
# Each rule has a call, its first argument or None for any, and the error.
KINDS = {
    "docker": [(PERSONALITY, 0x40000, errno.EPERM), (CLONE3, None, errno.ENOSYS),
               *((call, None, errno.EPERM) for call in PRIVILEGED)],
    "no-cpuid-fault": [(ARCH_PRCTL, 0x1012, errno.ENODEV)],
    "emulator": [(PTRACE, None, errno.ENOSYS)],
}
ELSEWHERE = "docker,no-cpuid-fault"


def install(rules):
    load, equals, answer = 0x20, 0x15, 0x06
    lines = []
    for call, argument, error in rules:
        test = [] if argument is None else [(load, 0, 0, 16), (equals, 0, 1, argument)]
        lines += [(load, 0, 0, 0), (equals, 0, len(test) + 1, call), *test,
                  (answer, 0, 0, 0x50000 | error)]
    lines.append((answer, 0, 0, 0x7fff0000))
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in lines))
    prctl, zero = ctypes.CDLL(None).prctl, ctypes.c_long(0)
    no_new_privileges, seccomp = 38, 22
    assert prctl(no_new_privileges, ctypes.c_long(1), zero, zero, zero) == 0
    assert prctl(seccomp, ctypes.c_long(2),
                 struct.pack("HP", len(lines), ctypes.addressof(code))) == 0


def command_on(kinds, *command):
    return [sys.executable, "-BS", os.path.abspath(__file__), kinds, *map(str, command)]


def programs_on(kinds, programs, folder):
    """Returns a folder whose tallysim runs on such a computer."""
    script = folder / kinds / "tallysim"
    script.parent.mkdir(exist_ok=True)
    command = shlex.join(command_on(kinds, programs / "tallysim"))
    script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    script.chmod(0o755)
    return script.parent


if __name__ == "__main__":
    install([rule for kind in sys.argv[1].split(",") for rule in KINDS[kind]])
    os.execv(sys.argv[2], sys.argv[2:])
