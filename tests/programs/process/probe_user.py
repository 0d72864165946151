"""What the tests of an ordinary user notice: rights, times, fair waits, scheduling and /proc."""

import fcntl
import os
import resource
import signal
import socket
import threading
import time

from probe import attempt, libc, run_all, show, start, status_of


def probe_rights():
    if os.getuid() == 0:
        os.chown(".", 1000, 1000), os.setuid(1000)
    os.makedirs("d/e"), os.mknod("f"), os.mkfifo("p")
    listener = socket.socket(socket.AF_UNIX)
    listener.bind("s"), listener.listen()
    for mode in 0o077, 0o100, 0o200, 0o400, 0o700:
        for name in "dfps":
            os.chmod(name, mode)
        show([attempt(lambda: os.close(os.open(name, how | os.O_NONBLOCK)))
              for name in "dfp" for how in (os.O_RDONLY, os.O_WRONLY, os.O_RDWR)])
        show(os.path.exists("d/e"), attempt(os.stat, "d/x"), attempt(os.mkdir, "d/e"),
             attempt(os.truncate, "f", 0), attempt(os.execv, "f", ["f"]),
             attempt(socket.socket(socket.AF_UNIX).connect, "s"),
             attempt(os.chdir, "d") or os.chdir(".."))
    os.chmod("d/e", 0o500)
    show(attempt(os.rename, "d/e", "e"), attempt(os.rename, "d/e", "d/f"))


def probe_low_ports():
    if os.getuid() == 0:
        os.setuid(1000)
    first = int(open("/proc/sys/net/ipv4/ip_unprivileged_port_start").read())
    for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
        show([(attempt(socket.socket(type=kind).bind, ("127.0.0.1", port)) == "EACCES")
              == (0 < port < first) for port in (0, 1, 1023, 1024)])


def probe_times():
    os.mknod("f")
    for change, argument in (os.chmod, 0o644), (os.link, "g"), (os.utime, (-9, -9)):
        before = os.stat("f")
        time.sleep(0.02)
        change("f", argument)
        show(os.stat("f").st_ctime > before.st_ctime, os.stat("f").st_mtime == before.st_mtime)
    show(os.stat("f").st_mtime)


def probe_no_waiter_starves():
    listener, mutex = socket.create_server(("127.0.0.1", 0)), threading.Lock()
    socket.create_connection(listener.getsockname())

    def work(take, give, served):
        with open("f", "w") as file:
            for _ in range(999):
                take(file)
                served.append(threading.get_ident())
                time.sleep(0.002), give(file), time.sleep(0.001)
                if len(set(served)) == 4:
                    break

    for pair in [(lambda f: fcntl.flock(f, fcntl.LOCK_EX), lambda f: fcntl.flock(f, fcntl.LOCK_UN)),
                 (lambda _: listener.accept(),
                  lambda _: socket.create_connection(listener.getsockname())),
                 (lambda _: mutex.acquire(), lambda _: mutex.release())]:
        served = []
        threads = [threading.Thread(target=work, args=(*pair, served)) for _ in range(4)]
        for step in threading.Thread.start, threading.Thread.join:
            list(map(step, threads))
        show(len(served) < 999)


def probe_scheduling():
    last = max(os.sched_getaffinity(0))
    os.sched_setaffinity(0, {last}), os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    status_of(start(lambda: show(os.sched_getaffinity(0) == {last}, libc.sched_getcpu() == last,
                                 os.sched_getscheduler(0), os.sched_rr_get_interval(0) < 1)))
    show(attempt(os.sched_setaffinity, 0, []), attempt(os.sched_setparam, 0, os.sched_param(1)),
         attempt(os.sched_setscheduler, 0, 99, os.sched_param(0)))
    for function in os.sched_getaffinity, os.sched_getscheduler, os.sched_getparam:
        show(attempt(function, -1), attempt(function, 1 << 30))


def probe_proc():
    thread = threading.Thread(target=lambda: show(
        open("/proc/thread-self/stat").read().split()[0] == str(threading.get_native_id())))
    thread.start(), thread.join()
    resource.setrlimit(resource.RLIMIT_NOFILE, (98, 99))
    show(open("/proc/self/limits").readlines()[0:9:8])
    if os.path.exists("/proc/self/io"):  # some kernels are built without it
        assert int(open("/proc/self/io").read().split()[3]) > 0
    child = start(signal.pause)
    for number, state in (0, "S"), (signal.SIGSTOP, "T"), (signal.SIGKILL, "Z"):
        signal.pidfd_send_signal(os.open(f"/proc/{child}", os.O_DIRECTORY), number)
        while open(f"/proc/{child}/stat").read().split()[2] != state:
            time.sleep(0.01)
    show(status_of(child))


run_all(globals())
