"""The events of inotify. What differs between versions of Linux is left out."""

import fcntl
import os
import select
import socket
import struct
import termios
import time

from probe import HERE, attempt, call, run_all, show, start, status_of, words

MODIFY, ATTRIB, OPEN, CREATE, ALL = 0x2, 0x4, 0x20, 0x100, 0xfff
ONLYDIR, DONT_FOLLOW, EXCL_UNLINK = 1 << 24, 1 << 25, 1 << 26
MASK_CREATE, MASK_ADD, ONESHOT = 1 << 28, 1 << 29, 1 << 31
UTIME_OMIT = (1 << 30) - 2
RENAME_EXCHANGE = 2


class Watcher:
    def __init__(self, *paths, mask=ALL):
        self.file = call("inotify_init1", os.O_NONBLOCK)
        self.cookies = {0: 0}
        for path in paths:
            self.add(path, mask)

    def add(self, path, mask=ALL):
        return call("inotify_add_watch", self.file, path.encode(), mask)

    def take(self, room=1 << 20):
        data = attempt(os.read, self.file, room)
        events = []
        while isinstance(data, bytes) and data:
            watch, mask, cookie, size = struct.unpack_from("iIII", data)
            events.append((watch, hex(mask), self.cookies.setdefault(cookie, len(self.cookies)),
                           size, data[16:16 + size].rstrip(b"\0")))
            data = data[16 + size:]
        return events or data


def make(name):
    return os.open(name, os.O_RDWR | os.O_CREAT)


def touch(*names):
    for name in names:
        os.close(make(name))


def probe_content():
    watcher = Watcher(".")
    file, other = make("a"), make("b")
    show(watcher.add("a"), watcher.take())
    show(os.write(file, b""), os.read(file, 1), os.fsync(file), watcher.take())
    show(os.write(file, b"abc"), os.pread(file, 1, 0), os.ftruncate(file, 3), watcher.take())
    show(os.truncate("a", 2), os.posix_fallocate(file, 0, 9), watcher.take())
    show(os.sendfile(other, file, 0, 2), watcher.take())
    show(os.close(os.dup(file)), watcher.take(), os.close(file), watcher.take())
    show(os.close(os.open("a", os.O_RDONLY)), watcher.take())
    show(os.close(os.open("a", os.O_WRONLY | os.O_TRUNC)), sorted(watcher.take()))
    show(status_of(start(lambda: make("a"))), watcher.take())
    show(os.mkdir("d"), os.listdir("d/."), watcher.take())


def probe_attributes():
    file = make("a")
    watcher = Watcher(".", "a")
    show(os.chmod("a", 0o600), os.fchmod(file, 0o600), os.chmod(".", 0o700), watcher.take())
    show(os.chown("a", -1, -1), watcher.take(), os.fchown(file, os.getuid(), -1), watcher.take())
    for accessed in 0, UTIME_OMIT:
        for modified in 0, UTIME_OMIT:
            show(call("utimensat", HERE, b"a", words(0, accessed, 0, modified)), watcher.take())


def probe_names():
    touch("a", "b", "c")
    for name in "def":
        os.mkdir(name)
    watcher = Watcher(*".abcdef")
    show(os.link("a", "d/a"), os.unlink("a"), watcher.take())
    show(os.rename("d/a", "a"), os.rename("a", "a"), os.rename("a", "b"), watcher.take())
    show(call("renameat2", HERE, b"b", HERE, b"c", RENAME_EXCHANGE), watcher.take())
    show(os.unlink("b"), os.rmdir("d"), os.rename("e", "f"), watcher.take())
    show(attempt(os.mkdir, "f"), attempt(os.rename, "c", "f"), watcher.take())
    show(os.symlink("c", "l"), socket.socket(socket.AF_UNIX).bind("s"), watcher.take())
    show(os.mkfifo("p"), touch("p"), watcher.take())
    pipe, watcher = make("p"), Watcher("p")
    show(os.write(pipe, b"x"), os.read(pipe, 1), watcher.take())


def probe_open_files_keep_their_names():
    file = make("a")
    os.mkdir("d")
    os.link("a", "d/b")
    watcher, picky = Watcher(".", "d", "a"), Watcher(".", "d", "a", mask=ALL | EXCL_UNLINK)
    show(os.write(file, b"x"), os.fchmod(file, 0o600), os.chmod("d/b", 0o600), watcher.take())
    show(os.rename("a", "d/c"), os.unlink("d/b"), os.write(file, b"x"), watcher.take())
    show(os.unlink("d/c"), os.write(file, b"x"), os.fchmod(file, 0o600), watcher.take())
    show(os.close(file), watcher.take(), picky.take())


def probe_watches():
    touch("a")
    os.symlink("a", "l")
    watcher = Watcher()
    show([watcher.add("a", mask) for mask in (0, ALL | ONLYDIR, ALL | MASK_ADD | MASK_CREATE)])
    show(watcher.add("no"), watcher.add(""), call("inotify_init1", 1))
    show([call("inotify_add_watch", file, b".", ALL) for file in (1, 99)])
    show(watcher.add("a"), watcher.add("l", ATTRIB), watcher.add("a", ALL | MASK_CREATE))
    show(touch("a"), watcher.take(), watcher.add("a", OPEN | MASK_ADD))
    show(touch("a"), os.utime("a"), watcher.take())
    show(watcher.add("l", OPEN | DONT_FOLLOW), os.unlink("l"), watcher.take())
    show([call("inotify_rm_watch", watcher.file, one) for one in (1, 1, 2)], watcher.take())
    show(watcher.add(".", CREATE | ONESHOT), touch("a", "b", "c"), watcher.take())
    show(watcher.add("a"), attempt(os.write, watcher.file, b"x"), os.close(watcher.file))
    show(touch("a"), call("inotify_rm_watch", call("inotify_init"), 1))


def probe_queue():
    watcher = Watcher(".", mask=MODIFY)
    files = make("a" * 15), make("b" * 16)
    for index in 0, 0, 1, 0:
        os.write(files[index], b"x")
    show(fcntl.ioctl(watcher.file, termios.FIONREAD, bytes(4)))
    show(watcher.take(31), watcher.take(79), watcher.take(80), watcher.take(1))
    most = int(open("/proc/sys/fs/inotify/max_queued_events").read())
    watcher = Watcher(".", "a" * 15, mask=ATTRIB)
    for _ in range(most // 2 + 2):
        os.utime(files[0])
    show(len(os.read(watcher.file, most * 24)) // most, watcher.take())
    show(os.utime(files[0]), watcher.take())


def probe_waiting():
    watcher = Watcher(".", mask=CREATE)
    epoll = select.epoll()
    epoll.register(watcher.file, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
    show(epoll.poll(0), touch("a"), epoll.poll(0), epoll.poll(0), touch("b"), epoll.poll(0))
    show(watcher.take(), os.set_blocking(watcher.file, True))
    for name, wait in [("c", lambda: epoll.poll(9)), ("d", lambda: None),
                       ("e", lambda: select.select([watcher.file], [], [], 9))]:
        child = start(lambda: time.sleep(0.05) or touch(name))
        show(wait(), watcher.take(), status_of(child))


run_all(globals())
