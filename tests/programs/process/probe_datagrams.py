"""UDP within one machine, as in udp(7) and ip(7)."""

import ctypes
import fcntl
import select
import socket
import struct
import termios
import threading

from probe import attempt, call, run_all, show, words

IP_PKTINFO, IP_RECVERR, IP_RECVTTL, IP_MTU = 8, 11, 12, 14
HOME = "127.0.0.1"


def udp(*options, ip=HOME, port=0):
    one = socket.socket(type=socket.SOCK_DGRAM)
    for option in options:
        one.setsockopt(*option)
    one.bind((ip, port))
    return one


def port_of(one):
    return one.getsockname()[1]


def drain(one):
    got = []
    while select.select([one], [], [], 0.02)[0]:
        got.append(attempt(one.recv, 9))
    return got


def bits(one):
    poller = select.poll()
    poller.register(one, select.POLLIN)
    return [bits for _, bits in poller.poll(20)]


def probe_who_gets_a_datagram():
    for option in socket.SO_REUSEADDR, socket.SO_REUSEPORT:
        shares, friend, stranger = (1, option, 1), udp(), udp()
        anywhere = udp(shares, ip="")
        port = port_of(anywhere)
        connected, here = udp(shares, ip="", port=port), udp(shares, port=port)
        connected.connect(friend.getsockname())
        friend.sendto(b"f", (HOME, port)), stranger.sendto(b"s", (HOME, port))
        friend.sendto(b"2", ("127.0.0.2", port))
        show(drain(anywhere), drain(connected), drain(here), attempt(udp, port=port))
    late, shares = socket.socket(type=socket.SOCK_DGRAM), (1, socket.SO_REUSEADDR, 1)
    early = udp(shares)
    late.setsockopt(*shares), late.bind(early.getsockname())
    show(friend.sendto(b"x", early.getsockname()), drain(early), drain(late))


def probe_a_sender_stays_with_its_socket():
    first = udp((1, socket.SO_REUSEPORT, 1))
    second = udp((1, socket.SO_REUSEPORT, 1), port=port_of(first))
    senders = [udp() for _ in range(40)]
    for number, sender in 2 * list(enumerate(senders)):
        sender.sendto(b"%d" % number, first.getsockname())
    one, other = set(drain(first)), set(drain(second))
    show(bool(one), bool(other), one & other, len(one | other))


def probe_disconnecting():
    peer = udp()
    for ip, port in ("", 0), (HOME, 0), ("", port_of(udp())):
        one = udp(ip=ip, port=port)
        show(attempt(one.getsockopt, 0, IP_MTU), one.connect(peer.getsockname()))
        show(one.getsockname()[0], one.getsockopt(0, IP_MTU))
        call("connect", one.fileno(), words(), 16)  # to AF_UNSPEC
        show(one.getsockname()[0], port_of(one) == port, attempt(one.send, b"x"))
        show(one.sendto(b"y", peer.getsockname()), one.getsockname()[0], drain(peer))


def probe_full_buffers():
    for asked, size, room in [(1, 9000, 1), (4096, 1000, 3), (4096, 3000, 1), (50000, 1000, 43),
                              (50000, 30000, 3)]:
        one, sender = udp((1, socket.SO_RCVBUF, asked)), udp()
        for _ in range(2):
            for _ in range(60):
                sender.sendto(bytes(size), one.getsockname())
            # Versions of Linux differ by one datagram.
            show(len(drain(one)) - room in (0, 1))
    for _ in range(2000):
        sender.sendto(b"", one.getsockname())
    show(80 < len(drain(one)) < 200)


def probe_sizes():
    one, other = udp(), udp()
    one.connect(other.getsockname())
    show([attempt(one.send, bytes(size)) for size in (0, 5, 65507, 65508)], bits(other))
    for flags in socket.MSG_WAITALL, socket.MSG_TRUNC, 0:
        waiting = fcntl.ioctl(other, termios.FIONREAD, bytes(4))
        show(waiting, call("recvfrom", other.fileno(), words(), 2, flags))
    show(fcntl.ioctl(one, termios.TIOCOUTQ, b"...."), attempt(one.sendto, b"x", (HOME, 0)))
    show(attempt(one.listen), attempt(one.getsockopt, socket.IPPROTO_TCP, socket.TCP_NODELAY))


def probe_errors():
    one, other, nobody = udp(), udp(), udp().getsockname()
    show(one.sendto(b"x", nobody), bits(one))
    one.connect(other.getsockname())
    show(one.sendto(b"x", nobody), bits(one))
    other.sendto(b"early", one.getsockname()), other.close(), one.send(b"x")
    show(drain(one))
    one = udp((0, IP_RECVERR, 1))
    show(one.sendto(b"first", nobody), bits(one), attempt(one.sendto, b"x", nobody), bits(one))
    show(one.sendto(bytes(999), nobody), bits(one), one.getsockopt(1, socket.SO_ERROR))
    show(attempt(one.sendto, bytes(65508), nobody))
    for _ in range(3):
        data, ((level, kind, error),), flags, name = one.recvmsg(999, 99, socket.MSG_ERRQUEUE)
        show(len(data), level, kind, struct.unpack("IBBBxII16s", error), flags, name[0], bits(one))
        show(one.getsockopt(1, socket.SO_ERROR))
    show(attempt(one.recvmsg, 9, 99, socket.MSG_ERRQUEUE))
    show(one.sendto(b"x", nobody), bits(one), one.setsockopt(0, IP_RECVERR, 0), drain(one))


def probe_control_messages():
    one = udp((0, socket.IP_TTL, 255), (0, socket.IP_TOS, 0x12), ip="")
    other = udp((0, IP_RECVTTL, 1), (0, socket.IP_RECVTOS, 1))
    source = struct.pack("i4s4s", 0, socket.inet_aton("127.0.0.9"), bytes(4))
    for control in ([], [(0, socket.IP_TTL, struct.pack("i", 3)), (0, socket.IP_TOS, b"\1")],
                    [(0, IP_PKTINFO, source)]):
        one.sendmsg([b"x"], control, 0, other.getsockname())
        _, got, _, name = other.recvmsg(9, 99)
        show(got, name[0])
    for bad in (0, socket.IP_TTL, bytes(4)), (0, IP_PKTINFO, bytes(4)), (0, 99, bytes(4)):
        show(attempt(one.sendmsg, [b"x"], [bad], 0, other.getsockname()))


def probe_several_messages():
    one, other, data = udp(), udp(), words()
    one.connect(other.getsockname())
    vectors = [words(ctypes.addressof(data), size) for size in (1, 2, 3, 4)]

    def many(name, socket, count, flags=0, timeout=0):
        headers = words(*[word for vector in vectors
                          for word in (0, 0, ctypes.addressof(vector), 1, 0, 0, 0, 0)])
        return call(name, socket.fileno(), headers, count, flags, timeout), headers[7:32:8]

    for flags in socket.MSG_DONTWAIT, 0x10000:  # the second is MSG_WAITFORONE
        show(many("sendmmsg", one, 3), bits(other), many("recvmmsg", other, 4, flags))
    show(many("recvmmsg", other, 4, socket.MSG_DONTWAIT), one.send(b"a"))
    threading.Timer(0.1, one.send, [b"bc"]).start()
    show(many("recvmmsg", other, 2))
    threading.Timer(0.1, one.send, [b"d"]).start()
    show(many("recvmmsg", other, 2, 0, words(0, 1000)))


run_all(globals())
