"""Private memory, and files that cannot be executed."""

import ctypes
import mmap
import os
import resource
import struct
import sys

from probe import attempt, call, run_all, show, start, status_of, words

PAGE, BASE = 4096, 1 << 40
ANONYMOUS, FIXED, NO_REPLACE = 0x22, 0x10, 0x100000
MAY_MOVE = 1


def new(address, size, flags=0):
    return call("mmap", address, size, 3, ANONYMOUS | flags, -1, 0)


def probe_places():
    show(new(BASE + 5, 3 * PAGE), new(BASE, 1) != BASE, new(BASE + PAGE, 1, NO_REPLACE))
    show(call("munmap", BASE + PAGE, 1), new(BASE + PAGE, 2 * PAGE) != BASE + PAGE)
    show(call("mprotect", BASE, 3 * PAGE, 3), new(BASE + PAGE, PAGE), new(BASE, 1, FIXED))
    show(new(0, 0), new(0, -1), new(0, 1 << 60), new(BASE + 1, 1, FIXED), new(-PAGE, 1, FIXED))
    show(new(-PAGE, 1) > 0, new(0, 1, 0x40) < 1 << 31, call("mmap", 0, 1, 3, 0x20, -1, 0))
    show(call("munmap", BASE + 1, 1), call("munmap", BASE, 0), call("munmap", BASE, -1))
    show(call("mprotect", BASE + 1, 1, 3), call("mprotect", BASE, 0, 7))
    show(call("mprotect", BASE, -PAGE, 3), call("munmap", 2 * BASE, PAGE))
    show(call("mmap", 3 * BASE, 1, 1, 3, os.open("a", os.O_CREAT), 0))  # MAP_SHARED_VALIDATE


def probe_moves():
    ctypes.memmove(new(BASE, PAGE), b"kept", 4)
    new(BASE + 3 * PAGE, PAGE)
    show(call("mremap", BASE, 1, 3 * PAGE, MAY_MOVE), call("mremap", BASE, 3 * PAGE, 4 * PAGE))
    show(call("mremap", BASE, 3 * PAGE, 1), new(BASE + PAGE, 1), call("mremap", BASE, 1, 0))
    moved = call("mremap", BASE, 1, 9 * PAGE, MAY_MOVE)
    show(moved != BASE, ctypes.string_at(moved), call("mremap", BASE, 1, 2 * PAGE), new(BASE, 1))
    show(call("mremap", moved, 9 * PAGE, 1, 3, 2 * BASE), ctypes.string_at(2 * BASE))
    show(new(2 * BASE, 1) != 2 * BASE, call("mremap", BASE, 1, 1, 2), call("mremap", BASE, 1, 1, 9))
    copy = call("mremap", 2 * BASE, PAGE, PAGE, 5)  # MREMAP_DONTUNMAP
    show(ctypes.string_at(copy), ctypes.string_at(2 * BASE), new(2 * BASE, 1) != 2 * BASE)


def probe_a_child_has_a_map_of_its_own():
    new(BASE, 1)
    show(status_of(start(lambda: show(new(BASE, 1) != BASE, new(2 * BASE, 1)))), new(2 * BASE, 1))


def probe_the_heap():
    end = call("brk", 0)
    new(end + 8 * PAGE, 1)
    show([call("brk", one) - end for one in (end + 5, 1, -1, end + 9 * PAGE, end + PAGE, end)])


def line_at(address):
    """Returns the size, the rights, the offset and the name that /proc/self/maps has."""
    for line in open("/proc/self/maps"):
        ends, rights, offset, _, _, *name = line.split(None, 5)
        begin, end = (int(one, 16) for one in ends.split("-"))
        if begin <= address < end:
            return end - begin, rights, offset, "".join(name).strip().replace(os.getcwd(), ".")


def probe_the_names_of_mappings():
    file = os.open("a b", os.O_CREAT | os.O_RDWR)
    os.ftruncate(file, 9 * PAGE)
    call("mmap", BASE, 4 * PAGE, 3, 1 | FIXED, file, PAGE)
    call("mprotect", BASE + PAGE, PAGE, 1), new(BASE + 2 * PAGE, PAGE, FIXED)
    show([line_at(BASE + page * PAGE) for page in range(5)])
    line = next(line for line in open("/proc/self/maps") if "a b" in line)
    show(line.index("/"), int(line.split()[4]) == os.fstat(file).st_ino)
    os.rename("a b", "c\n"), call("mremap", BASE + 3 * PAGE, PAGE, 2 * PAGE, 3, 2 * BASE)
    show(line_at(2 * BASE), line_at(BASE + 3 * PAGE), os.remove("c\n"), line_at(BASE))
    memory = os.memfd_create("m")
    os.ftruncate(memory, PAGE)
    for one in mmap.mmap(-1, PAGE), mmap.mmap(memory, PAGE):
        show(line_at(ctypes.addressof(ctypes.c_char.from_buffer(one))))
    names = {line.split()[-1] for line in open("/proc/self/maps")}
    show(names >= {"[heap]", "[stack]", "[vdso]", os.path.realpath(sys.executable)},
         any("/ld-linux" in name for name in names))
    show(line_at(ctypes.cast(ctypes.CDLL(None).getpid, ctypes.c_void_p).value))


def probe_segments():
    def facts():
        out = words()
        return call("shmctl", segment, 2, out) or (out[0] & 0xffffffff == key, oct(out[2] >> 32),
                                                   out[6], out[11])

    if os.getuid() == 0:
        os.setuid(1000)
    key = 0x7a110000 + os.getpid() % 0x10000
    segment = call("shmget", key, 3 * PAGE, 0o3600)
    first = call("shmat", segment, 0, 0)
    ctypes.memmove(first, b"kept", 4)
    show(facts(), call("shmctl", segment, 0, 0), facts(), call("shmget", key, 0, 0))
    show(call("shmat", segment, BASE + 1, 0), call("shmat", segment, BASE + 1, 0o20000),
         call("shmat", segment, BASE, 0), ctypes.string_at(BASE), facts())
    show(line_at(BASE)[3] == f"/SYSV{key:08x} (deleted)", status_of(start(lambda: show(facts()))))
    call("munmap", BASE + PAGE, PAGE)
    show(facts(), call("shmdt", BASE + 2 * PAGE), call("shmdt", BASE), line_at(BASE + 2 * PAGE))
    read_only = words(os.getuid() << 32, 0, 0o400 << 32)
    show(call("shmdt", new(BASE, 1)), call("shmctl", segment, 1, read_only))
    show(call("shmat", segment, 0, 0), call("shmat", segment, BASE, 0o50000), line_at(BASE)[1])
    show(call("shmdt", first), facts(), call("munmap", BASE, 3 * PAGE), facts())
    show(call("shmat", segment, 0, 0), call("shmget", 0, 0, 0o600))


def probe_the_stack():
    dive = """if 1:
        import ctypes, resource, sys
        lines = [line for line in open("/proc/self/maps") if "[stack]" in line]
        end = int(lines[0].split()[0].split("-")[1], 16)
        if sys.argv[2:]:
            resource.setrlimit(resource.RLIMIT_STACK, (int(sys.argv[2]) << 20, -1))
        ctypes.memset(end - (int(sys.argv[1]) << 20), 0, 1)"""

    def reaches(limit_mb, *arguments):
        def run():
            resource.setrlimit(resource.RLIMIT_STACK, (max(limit_mb << 20, -1), -1))
            os.execv(sys.executable, [sys.executable, "-Sc", dive, *map(str, arguments)])
        return status_of(start(run))

    show([reaches(limit, depth) for limit in (2, 8, 64, 512) for depth in (limit - 1, limit + 1)],
         reaches(-1, 1000), reaches(8, 63, 64), reaches(8, 65, 64))


def probe_bad_programs():
    with open("/bin/true", "rb") as file:
        good = file.read()
    loader = good.index(b"/lib64/ld")
    with open(os.open("text", os.O_CREAT | os.O_WRONLY, 0o755), "wb") as file:
        file.write(b"x" * 99)
    for at, change in ((0, b"x"), (16, b"\1"), (32, struct.pack("q", -8)), (54, b"\1"),
                       (56, b"\0"), (56, b"\xff\xff"), (loader, b"/none\0"), (loader, b"text\0"),
                       (loader, b"/\0"), (loader, b"x" * 28)):
        with open(os.open("bad", os.O_CREAT | os.O_WRONLY, 0o755), "wb") as file:
            file.write(good[:at] + change + good[at + len(change):])
        show(at, attempt(os.execv, "bad", ["bad"]))
    show(attempt(os.execv, "/bin/true", ["x" * 100000] * 70))
    show(attempt(os.execv, "/bin/true", ["x" * 200000]))
    show(status_of(start(lambda: os.execv("/bin/true", ["x" * 100000] * 5))))


run_all(globals())
