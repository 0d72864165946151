"""Pseudo-terminals: their files, the line discipline, hang-ups and job control."""

import fcntl
import mmap
import os
import select
import signal
import struct
import termios
import time
import tty

from probe import attempt, call, run_all, show, start, status_of, words

INPUT, OUTPUT, LOCAL, KEYS = 0, 1, 3, 6
IUTF8 = 0o40000


def settle():
    """Linux passes bytes on in the background."""
    time.sleep(0.05)


def drain(end):
    """Returns what each read gives, until one would wait or fails."""
    os.set_blocking(end, False)
    got = [attempt(os.read, end, 9999)]
    while not isinstance(got[-1], str) and len(got) < 9:
        got.append(attempt(os.read, end, 9999))
    os.set_blocking(end, True)
    return got


def change(end, part=LOCAL, on=0, off=0, **keys):
    modes = termios.tcgetattr(end)
    modes[part] = modes[part] & ~off | on
    for name, value in keys.items():
        modes[KEYS][getattr(termios, name)] = value
    termios.tcsetattr(end, termios.TCSANOW, modes)


def events(*ends):
    settle()
    poller = select.poll()
    for end in ends:
        poller.register(end, select.POLLIN | select.POLLOUT)
    ready = dict(poller.poll(0))
    return [ready.get(end) for end in ends]


def waiting(end):
    return struct.unpack("i", fcntl.ioctl(end, termios.FIONREAD, b"    "))[0]


def in_session(function):
    """Runs the function in a child that has a new controlling terminal. Returns once it prints."""
    master, slave = os.openpty()

    def lead():
        os.close(master), os.setsid(), fcntl.ioctl(slave, termios.TIOCSCTTY, 0)
        return function(slave)
    child = start(lead)
    os.close(slave), attempt(os.read, master, 1)
    return child, master


def probe_files():
    master = os.open("/dev/ptmx", os.O_RDWR | os.O_NOCTTY)
    number = words()
    call("ioctl", master, 0x80045430, number)  # TIOCGPTN
    path = f"/dev/pts/{number[0]}"
    show(attempt(os.open, path, os.O_RDWR), events(master), drain(master))
    call("ioctl", master, 0x40045431, words())  # TIOCSPTLCK
    slave = os.open(path, os.O_RDWR | os.O_NOCTTY)
    show(os.ttyname(slave) == path, os.isatty(master), str(number[0]) in os.listdir("/dev/pts"))
    show([os.major(os.stat(one).st_rdev) for one in (slave, master, "/dev/tty", "/dev/null")])
    show(termios.tcgetattr(slave), termios.tcgetattr(master) == termios.tcgetattr(slave))
    show(attempt(os.lseek, slave, 0, 0), attempt(os.pread, slave, 1, 0), attempt(os.fsync, slave),
         attempt(mmap.mmap, slave, 1), attempt(os.tcgetpgrp, slave), os.tcgetpgrp(master))
    fcntl.ioctl(master, termios.TIOCSWINSZ, struct.pack("4H", 24, 80, 0, 0))
    show(os.get_terminal_size(slave), attempt(fcntl.ioctl, slave, termios.TIOCMGET, b"    "))
    with select.epoll() as poller:
        poller.register(master, select.EPOLLIN | select.EPOLLET)
        for _ in range(2):
            os.write(os.open(f"/proc/self/fd/{slave}", os.O_WRONLY), b"x"), settle()
            show(len(poller.poll(0)), len(poller.poll(0)))


def probe_typing():
    for part, on, off, typed in (
            (LOCAL, 0, 0, b"one\rtwo\nrest"), (LOCAL, 0, 0, b"ab\4\4c\n"),
            (LOCAL, 0, 0, b"ab\x7f\x7f\x7fc\1\x7f\n"), (LOCAL, 0, 0, b"a\tb\t\x7f\x7f\x7f\n"),
            (LOCAL, 0, 0, b"ab c_d. \x17e\n"), (LOCAL, 0, 0, b"ab\x15c\x12\x16\3\x16\r\n"),
            (LOCAL, 0, termios.ECHOE, b"ab\x7f\x15c\n"), (LOCAL, 0, termios.ECHOCTL, b"\1\x7f\n"),
            (LOCAL, termios.ECHONL, termios.ECHO, b"secret\x7f\n"), (LOCAL, 0, 0, b"\3kept\n"),
            (LOCAL, 0, termios.ICANON, b"a\x7f\4\r\n"), (LOCAL, 0, termios.ISIG, b"\3\n"),
            (LOCAL, 0, termios.IEXTEN, b"a\x17\x16\n"), (INPUT, termios.IGNCR, 0, b"a\r\n"),
            (INPUT, termios.INLCR, termios.ICRNL, b"a\n\r\4"), (INPUT, 0, termios.IXON, b"\x13\n"),
            (INPUT, IUTF8, 0, "aé\x7f\n".encode()), (INPUT, termios.ISTRIP, 0, b"\xe1\n")):
        master, slave = os.openpty()
        change(slave, part, on, off)
        os.write(master, typed), settle()
        show(typed, waiting(slave), drain(slave), drain(master))


def probe_printing():
    for on, off in ((0, 0), (0, termios.OPOST), (termios.OCRNL, termios.ONLCR), (termios.TAB3, 0),
                    (termios.ONOCR | termios.OLCUC, 0)):
        master, slave = os.openpty()
        change(slave, OUTPUT, on, off)
        os.write(slave, b"\ra\tb\r\nc\b\t\n"), settle()
        show(drain(master))
    os.write(master, b"\x13")
    show(events(slave), os.write(master, b"x\x11"), events(slave), drain(master))
    show(termios.tcflow(slave, termios.TCOOFF), events(slave), termios.tcflow(slave, termios.TCOON),
         events(slave), termios.tcdrain(slave))


def probe_modes_and_flushes():
    master, slave = os.openpty()
    os.write(master, b"line\nhalf"), settle()
    show(os.read(slave, 2), change(slave, off=termios.ICANON), waiting(slave), os.read(slave, 4))
    show(change(slave, on=termios.ICANON), drain(slave))
    for flush in (lambda: termios.tcflush(slave, termios.TCIFLUSH), lambda: tty.setraw(slave),
                  lambda: termios.tcflush(master, termios.TCIFLUSH)):
        os.write(master, b"a\n"), settle(), flush()
        show(waiting(slave), waiting(master))


def probe_minimum_and_time():
    master, slave = os.openpty()
    tty.setraw(slave)
    for least, tenths, typed in (0, 0, b""), (0, 1, b""), (0, 1, b"a"), (3, 1, b"a"), (2, 0, b"ab"):
        change(slave, VMIN=least, VTIME=tenths), os.write(master, typed), settle()
        begin = time.monotonic()
        got = os.read(slave, 9)
        show(got, len(got) >= max(least, 1) or time.monotonic() - begin >= tenths * 0.09)
    os.write(master, b"a")
    show(events(slave), start(lambda: settle() or os.write(master, b"b")) > 0, os.read(slave, 9))


def probe_much_data():
    master, slave = os.openpty()
    change(slave, off=termios.ECHO), os.write(master, b"x" * 5000 + b"\n")
    show(len(os.read(slave, 9999)))
    tty.setraw(slave)
    data = bytes(range(256)) * 999
    for source, target in (master, slave), (slave, master):
        child, got = start(lambda: os.write(source, data) != len(data)), b""
        while len(got) < len(data):
            got += os.read(target, 1 << 20)
        show(got == data, status_of(child))


def probe_closing():
    master, slave = os.openpty()
    path = os.ttyname(slave)
    os.write(slave, b"last"), os.close(slave)
    show(events(master), drain(master), events(master))
    slave = os.open(path, os.O_RDWR | os.O_NOCTTY)
    show(events(master), drain(master), os.write(master, b"lost\n"), os.close(master))
    show(events(slave), os.read(slave, 9), attempt(os.write, slave, b"x"), os.isatty(slave),
         os.path.exists(path))


def probe_signals():
    def wait(slave):
        signal.signal(signal.SIGINT, signal.SIG_DFL), signal.signal(signal.SIGHUP, signal.SIG_DFL)
        signal.signal(signal.SIGWINCH, lambda *_: os._exit(7))
        os.write(os.open("/dev/tty", os.O_WRONLY), b"!"), time.sleep(9)

    for act in (lambda end: os.write(end, b"\x1a\3"), os.close,
                lambda end: fcntl.ioctl(end, termios.TIOCSWINSZ, b"12345678")):
        child, master = in_session(wait)
        show(os.tcgetpgrp(master) == child)
        act(master)
        show(status_of(child))


def probe_sessions():
    def lead():
        master, slave = os.openpty()
        show(attempt(fcntl.ioctl, slave, termios.TIOCSCTTY, 0), os.setsid())
        show(attempt(os.open, "/dev/tty", os.O_RDWR), attempt(os.tcgetpgrp, slave))
        os.open(os.ttyname(slave), os.O_RDWR)
        fields = open("/proc/self/stat").read().split()
        show(os.tcgetpgrp(slave) == os.getpid() == int(fields[7]),
             int(fields[6]) == os.fstat(slave).st_rdev, attempt(os.tcsetpgrp, slave, os.getppid()))
        status_of(start(lambda: show(os.setsid(), attempt(os.open, "/dev/tty", os.O_RDWR))))
        signal.signal(signal.SIGHUP, lambda *_: show("hung up"))
        show(fcntl.ioctl(slave, termios.TIOCNOTTY), os.tcgetpgrp(master))
    show(status_of(start(lead)))


def probe_the_end_of_the_leader():
    def stay(slave):
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
        start(lambda: show(signal.sigwait([signal.SIGHUP])))

    show(status_of(in_session(stay)[0]))


def probe_job_control():
    def shell(slave):
        for number in signal.SIGTTIN, signal.SIGTTOU, signal.SIGTSTP:
            signal.signal(number, signal.SIG_DFL)
        job = start(lambda: os.setpgid(0, 0) or show(os.read(slave, 9)))
        show(os.waitpid(job, os.WUNTRACED)[1], os.waitpid(job, os.WUNTRACED | os.WNOHANG))
        os.tcsetpgrp(slave, job), os.kill(job, signal.SIGCONT)
        show(os.waitid(os.P_PID, job, os.WCONTINUED)[2:], attempt(os.read, slave, 1))
        os.write(slave, b"!")
        stop = os.waitid(os.P_PID, job, os.WSTOPPED)
        os.kill(job, signal.SIGCONT), show(stop[2:]), os.write(slave, b"?")
        show(status_of(job), attempt(os.tcsetpgrp, slave, os.getpid()))

    child, master = in_session(shell)
    os.write(master, b"\x1a")
    while b"?" not in os.read(master, 9):
        pass
    os.write(master, b"typed\n")
    show(status_of(child))


run_all(globals())
