"""Sockets, and waiting for descriptors. The argument is the address of the other end of the
connections: this machine, or in the simulator one that runs this program too."""

import ctypes
import fcntl
import os
import select
import socket
import struct
import sys
import termios
import threading
import time

from probe import attempt, call, libc, run_all, show, words


def obey(connection):
    order = connection.recv(1)
    while order == b"e" and (data := connection.recv(65536)):
        connection.sendall(data)
    if order == b"r":
        connection.recv(1, socket.MSG_PEEK)  # an unread byte makes the end a reset
    if order == b"w":
        time.sleep(99)
    if order == b"l":
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def serve(listener):
    while True:
        threading.Thread(target=attempt, args=(obey, listener.accept()[0]), daemon=True).start()


def connect(order):
    address = (sys.argv[1], 7000)
    if sys.argv[1] == "127.0.0.1":
        listener = socket.create_server(("127.0.0.1", 0))
        address = listener.getsockname()
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
    connection = socket.create_connection(address)
    connection.send(order)
    return connection


def events(file, awaited=0):
    poller = select.poll()
    poller.register(file, awaited)
    poller.poll(None if awaited else 0)
    poller.modify(file, select.POLLIN | select.POLLOUT | select.POLLRDHUP)
    return [hex(bits) for _, bits in poller.poll(0)]


def probe_streams():
    one = connect(b"e")
    show(events(one), attempt(one.recv, 1, socket.MSG_DONTWAIT))
    show(attempt(one.connect, one.getpeername()), attempt(one.accept))
    show(one.sendmsg([b"ab", b"cd"]), one.recv(1, socket.MSG_PEEK), events(one))
    show(one.recvmsg(4, 0, socket.MSG_WAITALL))
    data = bytes(range(251)) * 8000
    threading.Thread(target=one.sendall, args=(data,)).start()
    show(one.recv(len(data), socket.MSG_WAITALL) == data)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("qq", 0, 10000))
    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    show(attempt(one.recv, 1), one.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))
    show([one.getsockopt(socket.SOL_SOCKET, name) for name in (3, 4, 9, 30, 38, 39)])
    show(one.shutdown(socket.SHUT_WR), attempt(one.send, b"x"), events(one, select.POLLIN))
    show(one.recv(1))


def probe_ends():
    one = connect(b"c")
    show(events(one, select.POLLIN), one.recv(1), one.send(b"x"))
    events(one, select.POLLHUP)
    show(attempt(one.send, b"x"), one.recv(1))
    one = connect(b"rr")
    show(events(one, select.POLLIN), attempt(one.recv, 1), events(one))
    show(one.recv(1), attempt(one.send, b"x"))


def probe_refusals():
    deaf, one = socket.socket(), socket.socket()
    deaf.bind(("127.0.0.1", 0))
    address = (sys.argv[1], deaf.getsockname()[1])
    show(events(one), attempt(one.recv, 1), attempt(one.getpeername), attempt(one.shutdown, 1))
    show(attempt(one.bind, deaf.getsockname()), attempt(one.connect, address))
    one.setblocking(False)
    show(attempt(one.connect, address), events(one, select.POLLOUT))
    show([one.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) for _ in range(2)])
    show(deaf.listen(), deaf.setblocking(False), call("accept", deaf.fileno()), call("listen", 1))


def probe_edges():
    one, inner, outer = connect(b"e"), select.epoll(), select.epoll()

    def news(epoll, seconds=0):
        return [bits for _, bits in epoll.poll(seconds)]

    inner.register(one, select.EPOLLIN | select.EPOLLET)
    outer.register(inner, select.EPOLLIN)
    show(attempt(inner.register, one), attempt(inner.register, outer))
    show(attempt(outer.modify, one, 1))
    for _ in range(2):
        show(news(outer), one.send(b"x"), news(outer, -1), news(inner), news(inner))
    for how in (0, select.EPOLLONESHOT, select.EPOLLET | select.EPOLLOUT, 0):
        show(inner.modify(one, select.EPOLLIN | how), news(inner), news(inner))
    copy = one.dup()
    show(one.close(), news(inner), copy.close(), news(inner))
    show(attempt(inner.register, open("file", "w")))


def probe_waiting():
    counter, epoll = os.eventfd(2, os.EFD_NONBLOCK), select.epoll.fromfd(call("epoll_create", 1))
    epoll.register(counter, select.EPOLLIN | select.EPOLLET)
    show(epoll.poll(0), os.eventfd_write(counter, 3), epoll.poll(0), os.eventfd_read(counter))
    show(attempt(os.read, counter, 8))
    show(call("epoll_pwait2", epoll.fileno(), words(), 1, words(0, 9)))
    timer = call("timerfd_create", 1)
    epoll.register(timer, select.EPOLLIN | select.EPOLLET)
    show(call("timerfd_settime", timer, 0, words(0, 10**6, 0, 1)), epoll.poll(), epoll.poll(0.1))
    reader, writer = os.pipe()
    bits, left = words(1 << reader), words(0, 1000)
    show(call("select", 64, bits, 0, 0, left), bits[0], left[1], events(reader), events(writer))
    show(os.close(writer), events(reader), events(writer), select.select([reader], [], [reader]))
    show(attempt(select.select, [writer], [], []))


def probe_local_sockets():
    listener, one = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)
    show(attempt(one.connect, "s"), listener.bind("s"), attempt(one.connect, "s"))
    show(attempt(one.bind, "s"), listener.listen(), one.connect("s"), one.getpeername())
    other, name = listener.accept()
    show(repr(name), socket.send_fds(one, [b"a"], [os.eventfd(5)]), one.send(b"b"))
    data, files, _, _ = socket.recv_fds(other, 9, 1)
    show(data, os.eventfd_read(files[0]), one.close(), events(other), other.recv(9), other.recv(9))
    for kind in (socket.SOCK_DGRAM, socket.SOCK_SEQPACKET):
        one, other = socket.socketpair(type=kind)
        show(one.send(b"abc"), one.send(b"d"), other.recvmsg(2)[:3], other.recv(9))
    one, other = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
    other.bind(("127.0.0.1", 0))
    show(one.sendto(b"ab", other.getsockname()), other.recvfrom(9)[1][1] == one.getsockname()[1])
    one.connect(other.getsockname())
    data = words(0x41)
    vector = words(ctypes.addressof(data), 1)
    message = words(0, 0, ctypes.addressof(vector), 1)
    show(call("sendmmsg", one.fileno(), message, 1), message[7], other.recv(9))
    show(other.close(), one.send(b"x"), attempt(one.recv, 9))


def probe_options():
    one, tcp = socket.socket(), socket.IPPROTO_TCP
    for level, name, value in [(tcp, socket.TCP_KEEPIDLE, 0), (tcp, socket.TCP_KEEPCNT, 3),
                               (1, socket.SO_SNDBUF, 1), (1, socket.SO_RCVBUF, 50000),
                               (1, socket.SO_KEEPALIVE, 300), (0, socket.IP_TTL, 300),
                               (1, socket.SO_SNDLOWAT, 2), (1, 999, 1), (tcp, 999, 1),
                               (0, socket.IP_TTL, 0), (0, socket.IP_TTL, -1),
                               (0, socket.IP_TOS, 0x113), (tcp, socket.TCP_FASTOPEN, -1),
                               (tcp, socket.TCP_MAXSEG, 87), (tcp, socket.TCP_MAXSEG, 40000),
                               (tcp, socket.TCP_MAXSEG, 1000)]:
        show(attempt(one.setsockopt, level, name, value) or one.getsockopt(level, name))
    for name in b"reno", b"unheard-of", b"":
        show(attempt(one.setsockopt, tcp, socket.TCP_CONGESTION, name),
             one.getsockopt(tcp, socket.TCP_CONGESTION, 16))
    one = connect(b"l")
    show(attempt(one.recv, 1))
    one = connect(b"e")
    one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 3)
    show(one.send(b"a"), select.select([one], [], [], 0.1)[0])
    threading.Timer(0.1, one.send, [b"bc"]).start()
    show(one.recv(9, socket.MSG_PEEK), events(one))
    threading.Timer(0.1, one.send, [b"d"]).start()
    show(one.recv(4, socket.MSG_PEEK | socket.MSG_WAITALL))


def probe_a_full_stream():
    one = connect(b"w")
    one.setblocking(False)
    while attempt(one.send, bytes(65536)) != "EAGAIN":
        pass
    show(fcntl.ioctl(one, termios.TIOCOUTQ, b"....") != bytes(4))
    one = connect(b"c")
    show(one.recv(1), attempt(one.sendall, bytes(64 << 20)) in ("EPIPE", "ECONNRESET"))


def probe_a_full_backlog():
    listener, clients = socket.create_server(("127.0.0.1", 0), backlog=1), []
    for _ in range(3):
        clients.append(one := socket.socket())
        one.setblocking(False)
        one.connect_ex(listener.getsockname())
        show(bool(select.select([], [one], [], 0.1)[1]))
    show(bool(listener.accept()), events(one, select.POLLOUT))
    listener = socket.socket(socket.AF_UNIX)
    show(listener.bind("s"), listener.listen(0))
    clients = [socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
               for _ in range(2)]
    show([attempt(one.connect, "s") for one in clients])


def probe_listeners_that_share_a_port():
    def who_serves():
        clients = [socket.create_connection(("127.0.0.1", port)) for _ in range(40)]
        served = []
        for _ in clients:
            served.append(ready := select.select(group, [], [])[0][0])
            ready.accept()
        return [one in served for one in group]

    group = [socket.create_server(("127.0.0.1", 0), reuse_port=True)]
    port = group[0].getsockname()[1]
    group.append(socket.create_server(("127.0.0.1", port), reuse_port=True))
    show(who_serves(), group.pop(0).close(), who_serves())


def probe_time_wait():
    for reuses, closes_first in (0, True), (1, True), (0, False):
        def bound(address):
            made = socket.socket()
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, reuses)
            made.bind(address)
            return made
        with bound(("127.0.0.1", 0)) as listener:
            listener.listen()
            client = socket.create_connection(address := listener.getsockname())
            ends = [listener.accept()[0], client][::1 if closes_first else -1]
        ends[0].close(), ends[1].recv(1), ends[1].close(), time.sleep(0.1)
        show(attempt(bound, address) == "EADDRINUSE")


def probe_datagrams():
    one, other = socket.socketpair(type=socket.SOCK_DGRAM)
    show(one.send(b"x"), other.recvfrom(1))
    one, other = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
    other.bind(("127.0.0.1", 0))
    for name in 8, socket.IP_RECVTOS:  # the first is IP_PKTINFO
        other.setsockopt(socket.IPPROTO_IP, name, 1)
    show(one.sendto(b"a", other.getsockname()), other.recvmsg(9, 99)[:3])
    data = words()
    vector = words(ctypes.addressof(data), 8)
    message = words(0, 0, ctypes.addressof(vector), 1)
    show(one.sendto(b"bc", other.getsockname()), call("recvmmsg", other.fileno(), message, 1))
    show(message[7], hex(data[0]))


def probe_shutdowns():
    one = socket.socket(type=socket.SOCK_DGRAM)
    threading.Timer(0.1, attempt, [one.shutdown, socket.SHUT_RDWR]).start()
    show(one.bind(("127.0.0.1", 0)), one.recv(1), events(one))
    listener = socket.create_server(("127.0.0.1", 0))
    one, queued = [socket.create_connection(listener.getsockname()) for _ in range(2)]
    other = listener.accept()[0]
    show(other.shutdown(socket.SHUT_RD), other.recv(1), one.send(b"x"), time.sleep(0.1))
    show(other.recv(1), listener.close(), attempt(queued.recv, 1))
    one = connect(b"c")
    show(one.recv(1), one.send(b"x"), events(one, select.POLLHUP), one.getsockopt(1, 4))


def probe_the_table_of_sockets():
    listener = socket.create_server(("127.0.0.1", 0))
    number = os.readlink(f"/proc/self/fd/{listener.fileno()}")[8:-1]
    (row,) = [row for row in map(str.split, open("/proc/net/tcp")) if row[9] == number]
    show(row[1] == f"0100007F:{listener.getsockname()[1]:04X}", row[2:4])


def probe_names():
    show(socket.gethostbyname("localhost"), socket.if_nametoindex("lo"), socket.if_indextoname(1))
    show(socket.if_nameindex()[0], libc.getifaddrs(words()))
    # What ifconfig asks for: the other end's address, the metric, the MTU, the queue and the map.
    for request in 0x8917, 0x891d, 0x8921, 0x8942, 0x8970:
        show([attempt(fcntl.ioctl, socket.socket(), request, name.ljust(40, b"\0"))
              for name in (b"lo", b"none")])
    show([len(row) for row in map(str.split, open("/proc/net/dev")) if row[0] == "lo:"])


if os.environ.get("MACHINE") == "1":
    serve(socket.create_server(("n2", 7000)))
time.sleep(0.1)
run_all(globals())
