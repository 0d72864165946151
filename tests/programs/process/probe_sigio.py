"""Probes signal-driven I/O."""

import array
import fcntl
import os
import signal
import socket
import struct
import termios

from probe import attempt

F_SETOWN_EX, F_GETOWN_EX, FIOSETOWN = 15, 16, 0x8901
ON = array.array("i", [1])
SIGNALS = signal.SIGIO, signal.SIGRTMIN


def pending():
    """Returns the signals that have come, and takes them."""
    found = []
    while info := signal.sigtimedwait(SIGNALS, 0.05):
        found.append((info.si_signo, info.si_code, info.si_band))
    return found


def watch(file, is_on=True):
    fcntl.fcntl(file, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(file, fcntl.F_SETFL, os.O_NONBLOCK | (os.O_ASYNC if is_on else 0))
    return fcntl.fcntl(file, fcntl.F_GETFL) & os.O_ASYNC


signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
one, other = socket.socketpair()
print("on", watch(one), pending(), fcntl.fcntl(one, fcntl.F_GETOWN) == os.getpid())
for _ in range(2):
    other.send(b"x")
    print("input", pending())
one.recv(9)
one.send(b"x")
print("own calls", pending())
while attempt(one.send, bytes(65536)) != "EAGAIN":
    pass
other.setblocking(False)
while attempt(other.recv, 1 << 20) != "EAGAIN":
    pass
print("room", pending())
fcntl.fcntl(one, fcntl.F_SETSIG, signal.SIGRTMIN)
other.send(b"x")
print("own signal", fcntl.fcntl(one, fcntl.F_GETSIG), pending())
print("off", watch(one, False), other.send(b"x"), pending())

listener = socket.create_server(("127.0.0.1", 0))
fcntl.ioctl(listener, FIOSETOWN, array.array("i", [os.getpid()]))
fcntl.ioctl(listener, termios.FIOASYNC, ON)
client = socket.create_connection(listener.getsockname())
print("connection", pending())

reader, writer = os.pipe()
watch(reader)
os.write(writer, b"x")
print("pipe", pending())
os.close(writer)
print("its end", pending())
fcntl.fcntl(reader, F_SETOWN_EX, struct.pack("ii", 0, os.getpid()))
print("thread", fcntl.fcntl(reader, F_GETOWN_EX, bytes(8)) == struct.pack("ii", 0, os.getpid()))
print("nobody", attempt(fcntl.fcntl, reader, fcntl.F_SETOWN, 1 << 30))
with open(__file__, "rb") as plain:
    print("file", watch(plain), attempt(fcntl.ioctl, plain, termios.FIOASYNC, ON))
