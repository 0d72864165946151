"""Files, directories, locks and mappings."""

import ctypes
import fcntl
import mmap
import os
import select
import struct
import termios
import threading
import time

from probe import HERE, attempt, call, run_all, show, start, status_of, words


def make(name, content=b""):
    file = os.open(name, os.O_RDWR | os.O_CREAT, 0o666)
    os.write(file, content)
    return file


def probe_reading_and_writing():
    file = make("a", b"0123456789")
    show(file, os.read(file, 5), os.pread(file, 4, 8), os.lseek(file, -3, os.SEEK_END))
    show(os.pwrite(file, b"x", 12), os.read(file, 99), attempt(os.lseek, file, -99, os.SEEK_CUR))
    parts = [bytearray(3), bytearray(20)]
    show(os.writev(file, [b"ab", b"", b"c"]), os.preadv(file, parts, 9), parts)
    show(os.pwritev(file, [b"Y", b"Z"], 1, os.RWF_DSYNC), os.lseek(file, 0, os.SEEK_SET))
    show(os.readv(file, parts), parts, attempt(os.lseek, file, 99, os.SEEK_DATA))
    data = words(0x41)
    vector = words(ctypes.addressof(data), 2)
    show(call("pwritev", file, vector, 1, 1), call("preadv", file, vector, 1, 0), data[0])
    show(os.ftruncate(file, 2), os.truncate("a", 4), os.pread(file, 9, 0))
    appender = os.open("a", os.O_WRONLY | os.O_APPEND | os.O_SYNC)
    show(os.pwrite(appender, b"!", 0), os.write(appender, b"?"), os.pread(file, 9, 0))
    show(attempt(os.read, appender, 1), attempt(os.write, os.open("a", os.O_RDONLY), b"x"))
    show(call("pread64", file, 8, 1, 0), call("write", 99, data, 1), call("open", 8))
    show(call("fallocate", file, 0, 0, 9000), call("fallocate", file, 1, 0, 20000))
    show(os.fstat(file).st_size, os.sendfile(make("b"), file, 4, 2), open("b").read())
    show(os.fsync(file), os.fdatasync(file), attempt(os.fsync, os.pipe()[0]))
    show([call(name, file) for name in ("sync_file_range", "fadvise64", "readahead")])
    show(call("syncfs", os.memfd_create("m")), call("splice", file, 0, appender, 0, 1))
    os.unlink("a")
    show(os.pread(file, 2, 4), os.fstat(file).st_nlink, open(f"/proc/self/fd/{file}").read(1))
    show(open("/dev/null").read(), open("/dev/zero", "rb").read(2), len(os.urandom(9)))
    zero = os.open("/dev/zero", os.O_RDWR)
    show(os.pread(zero, 2, 7), os.pwrite(zero, b"x", 7))


def probe_names():
    show(call("mkdir", b"d", 0o777), call("mkdirat", HERE, b"d/e/", 0o700), call("mkdir", b"d"))
    show(call("creat", b"d/f", 0o666), call("symlink", b"d/e", b"s"), call("link", b"d/f", b"h"))
    show(call("symlinkat", b"loop", HERE, b"loop"), call("linkat", HERE, b"d", HERE, b"x"))
    os.symlink("new", "dangling")
    for path in ("", "no/x", "d", "d/f/", "d/f/x", "s/../f", "loop", "s", "dangling", "n" * 256):
        for flags in (os.O_RDONLY, os.O_WRONLY, os.O_NOFOLLOW, os.O_DIRECTORY):
            show(path[:9], flags, attempt(os.open, path, flags))
    show([attempt(os.open, "dangling", os.O_CREAT | more) for more in (os.O_EXCL, 0)])
    for source, target in (("d", "d/e/x"), ("h", "d"), ("d", "h"), ("d/e", "d"), ("no", "x"),
                           ("h", "d/f"), ("new", "h")):
        show(source, target, attempt(os.rename, source, target))
    show([call("renameat2", HERE, b"h", HERE, b"s", flags) for flags in (1, 2)], os.readlink("h"))
    show(call("renameat", HERE, b"s", HERE, b"t"), call("readlinkat", HERE, b"h", words(), 2))
    show(call("rmdir", b"d"), call("rmdir", b"t"), call("unlink", b"d"), attempt(os.readlink, "d"))
    show(sorted((one.name, one.is_symlink()) for one in os.scandir(".")))
    folder = os.open("d", os.O_RDONLY)
    show(call("unlinkat", folder, b"e", 0x200), os.fchdir(folder), os.getcwd()[-13:], os.listdir())
    for number in range(300):
        os.mkdir(f"{number:0200}")
    show(len(os.listdir(".")), attempt(os.read, folder, 1), os.fsync(folder))


def probe_attributes():
    file = make("a", b"abc")
    out = words()
    for name, first in (("stat", b"a"), ("lstat", b"a"), ("fstat", file)):
        show(call(name, first, out), out[2], oct(out[3] & 0xffff), out[6])
    show(call("statx", HERE, b"a", 0, 0x7ff, out), out[5], call("newfstatat", HERE, b"b", out))
    for arguments in (("chmod", b"a", 0o700), ("fchmod", file, 0o640),
                      ("fchmodat", HERE, b"a", 0o600)):
        show(call(*arguments), oct(os.stat("a").st_mode), call("access", b"a", os.X_OK))
    show(call("faccessat", HERE, b"a", os.W_OK), call("faccessat2", HERE, b"b", 0))
    show(call("chown", b"a", -1, -1), call("lchown", b"b", -1, -1), call("fchown", file, -1, -1),
         call("fchownat", HERE, b"a", os.getuid(), -1), os.stat("a").st_uid == os.getuid())
    show(abs(os.stat("a").st_mtime - time.time()) < 60, os.utime("a", (5, 7)), os.stat("a")[8])
    show(os.statvfs(".").f_bavail > 0, os.fstatvfs(file).f_namemax, oct(os.umask(0)))


def probe_descriptors():
    file = make("a", b"abc")
    show(call("dup", file), call("dup2", file, 9), call("dup3", file, 8, os.O_CLOEXEC))
    show(call("dup2", 9, 9), call("dup3", 9, 9), fcntl.fcntl(file, fcntl.F_DUPFD, 8))
    show(os.lseek(8, 1, os.SEEK_SET), os.read(9, 1), os.get_inheritable(8), os.get_inheritable(9))
    show(call("close_range", 4, 8), sorted(os.listdir("/proc/self/fd")), call("close", 8))
    show(os.isatty(file), fcntl.ioctl(file, termios.FIONREAD, b"    "))
    show(os.set_blocking(file, False), os.get_blocking(9))


def probe_attributes_of_streams():
    os.dup2(os.pipe()[0], 0)
    os.symlink("/dev/stdin", "log")
    for stream in 0, "/dev/stdin", "log":
        show(os.utime(stream), os.chmod(stream, 0o600), os.chown(stream, os.getuid(), -1))
    show(os.path.samestat(os.stat("log"), os.fstat(0)))


def probe_pipes():
    reader, writer = os.pipe2(os.O_NONBLOCK)
    show(attempt(os.read, reader, 1), os.write(writer, b"x" * 70000))
    show(attempt(os.write, writer, b"x"), len(os.read(reader, 99999)), call("lseek", reader))
    show(os.close(reader), attempt(os.write, writer, b"x"), call("pipe", words()))
    show(call("mknod", b"p", 0o10600), call("mknodat", HERE, b"p", 0o10600))
    show(attempt(os.open, "p", os.O_WRONLY | os.O_NONBLOCK))
    child = start(lambda: os.write(os.open("p", os.O_WRONLY), b"y" * 200000) // 10000)
    show(len(open("p").read()), status_of(child))


def probe_locks():
    file, other = make("a"), make("a")
    at_once = fcntl.LOCK_EX | fcntl.LOCK_NB
    show(fcntl.flock(file, fcntl.LOCK_SH), attempt(fcntl.flock, other, at_once))
    fcntl.lockf(file, at_once, 30, 0)
    fcntl.lockf(file, fcntl.LOCK_UN, 10, 10)

    def try_ranges():
        show([attempt(fcntl.lockf, file, at_once, 1, at) for at in (9, 10, 19, 20, 30)])
        held = fcntl.fcntl(file, fcntl.F_GETLK, struct.pack("hhqqi", fcntl.F_RDLCK, 0, 25, 1, 0))
        show(struct.unpack("hhqqi", held)[:4])

    status_of(start(try_ranges))
    whole = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
    show(attempt(fcntl.fcntl, other, fcntl.F_OFD_SETLK, whole))
    waiter = start(lambda: fcntl.lockf(file, fcntl.LOCK_EX))
    time.sleep(0.02)
    show(os.waitpid(waiter, os.WNOHANG), os.close(make("a")), status_of(waiter))
    show(os.close(file), fcntl.flock(other, at_once))


def probe_mappings():
    file = make("a", b"." * 5000)
    shared, private = mmap.mmap(file, 0), mmap.mmap(file, 0, mmap.MAP_PRIVATE)
    shared[0:1], private[1:2] = b"s", b"p"
    show(os.pwrite(file, b"w", 2), os.pread(file, 3, 0), shared[:3], private[:3], shared.flush())
    show(private.madvise(mmap.MADV_DONTNEED), private[:3], call("madvise", 0, 0, 999))
    show(attempt(mmap.mmap, os.open("a", os.O_RDONLY), 0), call("msync", 4096, 1, 4))
    between = mmap.mmap(-1, 10)
    show(status_of(start(lambda: between.write(b"child"))), between[:5])
    segment = call("shmget", 0, 100, 0o600)
    address, facts = call("shmat", segment), words()
    show(call("shmctl", segment, 2, facts), facts[6], facts[11], call("shmctl", segment, 0))
    show(call("mincore", address, 1, facts), call("mlock", address, 1), call("mlock2", address, 1))
    show(call("munlock", address, 1), call("shmdt", address), call("mincore", address, 1, facts))
    show(call("mlockall", 2), call("munlockall"))


def probe_copies_and_times():
    source, target = make("a", b"abcdef"), os.open("b", os.O_RDWR | os.O_CREAT | os.O_DSYNC)
    show(os.copy_file_range(source, target, 3, 1), os.copy_file_range(source, target, 9, 4, 5))
    show(os.sendfile(target, source, 0, 1), os.pread(target, 9, 0))
    show(attempt(os.copy_file_range, source, source, 3, 0, 1))
    show(attempt(os.sendfile, os.pipe()[1], source, -1, 3))
    show(attempt(os.fsync, os.open(".", os.O_PATH)))
    show(os.utime("a", (1, 2)), os.stat("a").st_atime, os.stat("a").st_mtime)
    with mmap.mmap(source, 0) as memory:
        memory[0] = 1
        memory.flush()
    show(os.stat("a").st_mtime > 2)
    reader, other = os.pipe()[0], os.pipe()[0]
    show(os.path.sameopenfile(reader, os.dup(reader)), os.path.sameopenfile(reader, other))


def probe_a_deadlock():
    file, (reader, writer) = make("a"), os.pipe()

    def take_both(first):
        fcntl.lockf(file, fcntl.LOCK_EX, 1, first)
        os.write(writer, b"x")
        while call("access", b"go", 0) != 0:
            time.sleep(0.01)
        return attempt(fcntl.lockf, file, fcntl.LOCK_EX, 1, 1 - first) is not None

    children = [start(lambda: take_both(0)), start(lambda: take_both(1))]
    show(os.read(reader, 1), os.read(reader, 1), make("go") > 0, sorted(map(status_of, children)))


def probe_asynchronous_calls():
    file, counter, context, data = make("a", b"abc"), os.eventfd(0), words(), words(0x4241)
    show(call("io_setup", 0, context), call("io_setup", 4, context))

    def submit(command, count, offset, number=file):
        block = words(7, 0, command | number << 32, ctypes.addressof(data) if count else 0, count,
                      offset, 0, 1 | counter << 32)
        result, event = call("io_submit", context[0], 1, words(ctypes.addressof(block))), words()
        if result != 1:
            return result
        taken = os.eventfd_read(counter), call("io_getevents", context[0], 1, 1, event)
        return taken, event[0], event[1] == ctypes.addressof(block), event[2]

    show(submit(1, 2, 2), submit(3, 0, 0), submit(0, 8, 1), hex(data[0]))
    show(submit(1, 2, 0, 99), submit(1, 2, -1), call("io_cancel", context[0], words(), words()))
    show(call("io_getevents", context[0], 1, 1, words(), words(0, 1000)))
    show(call("io_destroy", context[0]), call("io_destroy", context[0]))


class Requests:
    """A context of AIO."""

    def __init__(self):
        context = words()
        call("io_setup", 4, context)
        self.id = context[0]

    def submit(self, command, file, buffer=0, count=0, flags=0, priority=None):
        self.block = words(0, 9 | flags << 32, command | (priority or 0) << 16 | file << 32, buffer,
                           count, 0, 0, 0 if priority is None else 2)
        return call("io_submit", self.id, 1, words(ctypes.addressof(self.block)))

    def results(self, least=1, timeout=0):
        events = words()
        count = call("io_pgetevents", self.id, least, 4, events, timeout)
        return count if isinstance(count, str) else events[2:4 * count:4]


def probe_asynchronous_flags():
    requests, file, data = Requests(), make("a", b"abc"), words(0x4241)
    for flags, priority in (os.RWF_APPEND, None), (1 << 20, None), (0, 2 << 13), (0, 7 << 13):
        done = requests.submit(1, file, ctypes.addressof(data), 2, flags, priority)
        show(done, done == 1 and requests.results(), os.pread(file, 9, 0))
    show(requests.submit(0, os.open(".", 0), ctypes.addressof(data), 2), requests.submit(6, file))
    show(requests.submit(2, os.pipe()[1]), requests.submit(2, file, flags=os.RWF_SYNC))
    show(requests.submit(2, os.open("a", os.O_PATH)), requests.results(5), requests.results(0))


def probe_asynchronous_polls():
    requests, counter, timer = Requests(), os.eventfd(0), call("timerfd_create", 1)
    show(requests.submit(5, counter, select.POLLIN), requests.results(1, words(0, 10**7)))
    show(os.eventfd_write(counter, 1), requests.results())
    show(requests.submit(5, counter, select.POLLIN | select.POLLOUT), requests.results())
    call("timerfd_settime", timer, 0, words(0, 0, 0, 10**7))
    show(requests.submit(5, timer, select.POLLIN), requests.results())
    show(requests.submit(5, counter, 1 << 16), requests.submit(5, counter, 1, 1))
    show(requests.submit(5, os.pipe()[0], select.POLLIN), requests.results(0))
    show(call("io_cancel", requests.id, requests.block, words()), requests.results())
    show(call("io_cancel", requests.id, requests.block, words()), call("io_cancel", requests.id))


def probe_the_end_of_a_context():
    for has_event, has_poll in (False, False), (True, False), (False, True):
        requests, got = Requests(), []
        if has_event:
            requests.submit(5, os.eventfd(1), select.POLLIN)
        if has_poll:
            requests.submit(5, os.eventfd(0), select.POLLIN)
        waiters = [threading.Thread(target=lambda: got.append(str(requests.results(2))))
                   for _ in range(0 if has_poll else 2)]
        for waiter in waiters:
            waiter.start()
        show(time.sleep(0.3), call("io_destroy", requests.id), requests.results())
        show([waiter.join() for waiter in waiters], sorted(got))


run_all(globals())
