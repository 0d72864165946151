"""Processes, threads, signals and time."""

import ctypes
import multiprocessing
import os
import resource
import select
import signal
import subprocess
import threading
import time

from probe import HERE, attempt, call, libc, run_all, show, start, status_of, words

USR1 = 1 << signal.SIGUSR1 - 1


def probe_children():
    me = os.getpid()
    show(status_of(start(lambda: 7 if os.getppid() == me else 0)), attempt(os.wait))
    child = call("fork")
    if child == 0:
        call("exit", 3)
    show(os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)[2:], status_of(child))
    child = start(signal.pause)
    show(os.setpgid(child, 0), os.getpgid(child) == child, os.waitpid(-1, os.WNOHANG))
    show(os.killpg(child, signal.SIGTERM), status_of(child), status_of(start(os.abort)))
    show(status_of(start(lambda: ctypes.string_at(8))))
    show(os.setsid(), os.getsid(0) == os.getpgrp() == me, attempt(os.setsid))


def probe_programs():
    with open("script", "w") as script:
        script.write('#!/bin/sh -e\necho "$0" "$1" "$A"; ls /proc/self/fd | wc -l; false; echo no')
    show(attempt(os.execv, "script", ["s"]), attempt(os.execv, "missing", ["m"]))
    os.chmod("script", 0o755)
    show(subprocess.run(["./script", "a b"], env={"A": "c"}, capture_output=True))
    show(subprocess.run("cp /bin/echo e && ./e copied | tr c C", shell=True, capture_output=True))
    show(status_of(os.posix_spawn("/bin/false", ["false"], {})))
    arguments = (ctypes.c_char_p * 2)(b"true", None)

    def replace_from_thread():
        threading.Thread(target=call, args=("execveat", HERE, b"/bin/true", arguments)).start()
        time.sleep(60)
        return 9

    show(status_of(start(replace_from_thread)))


def probe_futexes():
    word, other = words(5), words()
    show(call("futex", word, 128, 4), call("futex", word, 128, 5, words(0, 1000)))
    waiter = threading.Thread(target=lambda: show(call("futex", word, 128, 5)))
    waiter.start()
    while call("futex", word, 128 + 4, 0, 1, other, 5) == 0:  # moves it to the other word
        os.sched_yield()
    show(call("futex", word, 129, 1), os.sched_yield())
    woken = call("futex", word, 128 + 5, 1, 1, other, 1 << 28 | 3 << 12)  # adds 3, and wakes
    waiter.join()
    show(woken, other[0], call("gettid") == os.getpid() != waiter.native_id)
    between = multiprocessing.Semaphore(0)
    child = start(between.acquire)
    time.sleep(0.02)
    show(between.release(), status_of(child))
    kind, mutex = words(), words()
    libc.pthread_mutexattr_setrobust(kind, 1)
    libc.pthread_mutex_init(mutex, kind)
    owner = threading.Thread(target=libc.pthread_mutex_lock, args=(mutex,))
    show(owner.start(), owner.join(), libc.pthread_mutex_lock(mutex))


def probe_signals():
    me, got, info = os.getpid(), [], words(0, -1)
    signal.signal(signal.SIGUSR1, lambda number, _: got.append(number))
    show(call("tkill", me, 10), got, call("tgkill", me, me, 99))
    show(call("rt_sigaction", 9, info, 0, 8))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1, 40])
    for _ in range(2):
        show(call("rt_sigqueueinfo", me, 10, info), call("rt_tgsigqueueinfo", me, me, 40, info))
    show(sorted(signal.sigpending()))
    show([call("rt_sigtimedwait", words(USR1 | 1 << 39), 0, words(), 8) for _ in range(4)])
    none, epoll = words(), select.epoll()
    for arguments in (("rt_sigsuspend", none, 8), ("ppoll", 0, 0, 0, none, 8),
                      ("pselect6", 0, 0, 0, 0, 0, words(ctypes.addressof(none), 8)),
                      ("epoll_pwait", epoll.fileno(), words(), 1, -1, none, 8)):
        os.kill(me, signal.SIGUSR1)
        show(len(got), call(*arguments), len(signal.pthread_sigmask(signal.SIG_BLOCK, [])))
    file = call("signalfd4", -1, words(USR1), 8, os.O_NONBLOCK)
    show(attempt(os.read, file, 128), os.kill(me, 10), select.select([file], [], []))
    show(os.read(file, 999)[:12], call("sigaltstack", 0, info), info[1] & 0xff)


def probe_interruptions():
    reader, writer = os.pipe()
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
    left = words()
    show(call("read", reader, left, 1), call("nanosleep", words(100), left), 50 < left[0] <= 100)
    show(call("write", writer, b"x" * 70000, 70000), len(os.read(reader, 70000)), call("pause"))
    signal.siginterrupt(signal.SIGALRM, False)
    child = start(lambda: time.sleep(0.05) or os.write(writer, b"y"))
    show(call("read", reader, left, 1), call("poll", 0, 0, -1), status_of(child))
    show(signal.getitimer(signal.ITIMER_REAL)[1], signal.alarm(99) <= 1, signal.alarm(0) > 50)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    show(os.close(reader), status_of(start(lambda: os.write(writer, b"z"))))


def probe_time():
    out = words()
    for name, arguments in (("time", [out]), ("gettimeofday", [out]), ("clock_gettime", [0, out])):
        call(name, *arguments)
        show(abs(out[0] - time.time()) < 30, abs(out[0] - libc.time(None)) < 30)
    show(libc.gettimeofday(out, None), abs(out[0] - time.time()) < 30, out[1] < 10**6)
    begin = time.monotonic()
    time.sleep(0.02)
    show(time.monotonic() - begin >= 0.02, call("nanosleep", words(0, 10**9)))
    while time.monotonic() < begin + 0.021:
        pass
    show(call("clock_getres", 1, out), out[0], call("clock_gettime", 99, out))
    show(time.process_time() > 0, os.times()[4] > 0, resource.getrusage(0).ru_utime < 60)
    show(call("adjtimex", words()) in range(6), call("clock_adjtime", 0, words()) in range(6))
    timer = call("timerfd_create", 0, os.O_NONBLOCK)
    show(call("timerfd_settime", timer, 1, words(7, 0, int(time.time()) + 100)))
    show(attempt(os.read, timer, 8), call("timerfd_gettime", timer, out), out[0], 50 < out[2] < 101)
    show(call("timerfd_settime", timer, 0, words(0, 0, 0, 10**6)), select.select([timer], [], []))
    show(os.read(timer, 8), signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM]))
    made = words()
    show(call("timer_create", 1, 0, made), call("timer_settime", made[0], 0, words(3, 0, 0, 999)))
    show(signal.sigwaitinfo([signal.SIGALRM])[:2], call("timer_gettime", made[0], out), out[0])
    show(call("timer_delete", made[0]), call("timer_delete", made[0]))


def probe_facts():
    out = words()
    show(os.uname().sysname, os.uname().machine, call("sysinfo", out), out[4] > out[5] > 0)
    for kind in "ug":
        own = call(f"get{kind}id")
        show(own == call(f"gete{kind}id") == call(f"setfs{kind}id", own), call(f"set{kind}id", own))
        show(call(f"setre{kind}id", -1, own), call(f"setres{kind}id", own, -1, own))
    show(len(set(os.getresuid())), len(set(os.getresgid())), call("getgroups") >= 0)
    header = words()
    show(call("capget", header), hex(header[0]), call("getcpu", out), call("membarrier") & 24)
    show(os.sched_setaffinity(0, os.sched_getaffinity(0)), os.sched_getparam(0))
    show(call("sched_setscheduler", 0, call("sched_getscheduler"), words()))
    show(call("sched_setparam", 0, words()), call("ioprio_set", 1, 0, call("ioprio_get", 1)))
    show(os.sched_get_priority_min(1), os.sched_get_priority_max(1))
    show(os.setpriority(0, 0, os.getpriority(0, 0)), attempt(os.getpriority, 0, 2**22 + 1))
    os.makedirs("listed/only")
    size = call("getdents", os.open("listed", os.O_RDONLY), entries := words(), 512)
    show(size, b"only\0" in bytes(entries)[:size], bytes(entries)[size - 1])
    show(call("ioprio_set", 1, 0, 2 << 13 | 7), call("ioprio_get", 1))
    show(call("mlock", 4096, 1), call("madvise", 4096, 1, 3), call("syncfs", 99))
    show(call("membarrier", 12345), call("prctl", 8, 1), call("prctl", 7))
    show(call("prctl", 29, 70_000), call("prctl", 30), call("prctl", 41, 1), call("prctl", 42))
    show(call("prctl", 15, b"a name of more than 15 bytes"), open("/proc/self/comm").read())
    show(call("setrlimit", 7, words(4, 9)), call("getrlimit", 7, out), out[:2])
    show(call("dup", 1), call("dup", 1), resource.getrlimit(7), call("setrlimit", 7, words(9, 4)))


def probe_limits():
    show(attempt(os.sched_get_priority_min, -23), os.setpriority(0, 0, 19), os.getpriority(0, 0))
    signal.signal(signal.SIGXFSZ, lambda *_: show("too large"))
    file = os.open("f", os.O_WRONLY | os.O_CREAT)
    resource.setrlimit(resource.RLIMIT_FSIZE, (10, -1))
    show(os.write(file, bytes(99)), attempt(os.write, file, b"x"), attempt(os.ftruncate, file, 11))


def probe_timers_of_processor_time():
    for timer, number in (signal.ITIMER_PROF, signal.SIGPROF), (signal.ITIMER_VIRTUAL, 26):
        signal.pthread_sigmask(signal.SIG_BLOCK, [number])
        signal.setitimer(timer, 0.02)
        time.sleep(0.05)
        show(number in signal.sigpending())
        while number not in signal.sigpending():
            pass


def probe_descriptors_of_processes():
    child = start(lambda: time.sleep(99))
    file = os.pidfd_open(child)
    show(select.select([file], [], [], 0)[0], signal.pidfd_send_signal(file, signal.SIGKILL))
    show(select.select([file], [], [])[0] == [file], os.waitid(os.P_PIDFD, file, os.WEXITED)[2:])
    show(attempt(signal.pidfd_send_signal, file, 0), attempt(os.pidfd_open, child))


run_all(globals())
