"""IPv6 within one machine. It listens at ::, so natively it needs a network of its own."""

import itertools
import socket
from socket import AF_INET, AF_INET6, IPPROTO_IPV6, IPV6_V6ONLY, SOCK_DGRAM, SOCK_STREAM

from probe import attempt, run_all, show

MAPPED = "::ffff:127.0.0.1"
NAMES = [("0.0.0.0", 0), ("127.0.0.1", 0), ("::", 0), ("::", 1), ("::1", 0), (MAPPED, 0)]


def make(ip, only=0, kind=SOCK_STREAM):
    one = socket.socket(AF_INET6 if ":" in ip else AF_INET, kind)
    one.settimeout(1)
    if only:
        one.setsockopt(IPPROTO_IPV6, IPV6_V6ONLY, 1)
    return one


def probe_conflicts():
    for kind, first, second in itertools.product((SOCK_STREAM, SOCK_DGRAM), NAMES, NAMES):
        with make(*first, kind) as one, make(*second, kind) as other:
            one.bind((first[0], 7000))
            show(first, second, attempt(other.bind, (second[0], 7000)))


def probe_connections():
    for at, to in itertools.product(NAMES, NAMES + [(MAPPED, 1)]):
        with make(*at) as listener, make(*to) as client:
            listener.bind((at[0], 0))
            listener.listen()
            error = attempt(client.connect, (to[0], listener.getsockname()[1]))
            show(at, to, error)
            if not error:
                server, name = listener.accept()
                show(name[0], server.getsockname()[0], client.getsockname()[0],
                     client.getpeername()[0], client.send(b"x"), server.recv(9),
                     server.getsockopt(socket.SOL_SOCKET, socket.SO_DOMAIN))


def probe_options():
    one = make("::")
    show(one.getsockname(), one.getsockopt(IPPROTO_IPV6, IPV6_V6ONLY))
    show(attempt(one.bind, ("::2", 0)), attempt(make("::", 1).bind, (MAPPED, 0)))
    one.bind(("::1", 7001))
    show(one.getsockopt(IPPROTO_IPV6, IPV6_V6ONLY),
         attempt(one.setsockopt, IPPROTO_IPV6, IPV6_V6ONLY, 0))
    one.listen()
    for table in "tcp", "tcp6":
        show([line.split()[1:4] for line in open("/proc/net/" + table) if ":1B59 " in line])
    show(open("/proc/net/if_inet6").read())


def probe_datagrams():
    server = make("::", kind=SOCK_DGRAM)
    server.bind(("::", 7002))
    for option in socket.IPV6_RECVPKTINFO, socket.IPV6_RECVHOPLIMIT, socket.IPV6_RECVTCLASS:
        server.setsockopt(IPPROTO_IPV6, option, 1)
    for ip in "::1", MAPPED, "127.0.0.1":
        client = make(ip, kind=SOCK_DGRAM)
        client.sendto(b"ping", (ip, 7002))
        data, control, _, name = server.recvmsg(9, 999)
        server.sendmsg([b"pong"], control, 0, name)
        show(data, control, name[0], client.recvfrom(9), client.getsockname()[0])
        client.connect((ip, 7003))
        show(client.getsockname()[0], client.send(b"x"), attempt(client.recv, 9))


run_all(globals())
