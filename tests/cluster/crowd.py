"""Opens thousands of connections from one process to one node. There are three kinds of clients:
idle clients, clients that send increments at a fixed rate no matter how long the answers take,
and clients that never read their answers.
"""

import collections
import dataclasses
import os
import resource
import select
import socket
import struct
import subprocess
import time

from cluster import Failure, expect

# The limit on open files that a node needs for 11,000 Redis connections. It is so high because a
# node uses at most half of its file descriptors for Redis clients.
FILES = 32_768
BATCH = 63  # how many increments a client sends at once


def allow_files(wanted=FILES):
    """Raises the limit of open files for this process and its children. Returns "" if `wanted`
    files are allowed. Otherwise, returns the reason why there are fewer.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft >= wanted:
        return ""
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, max(wanted, hard)))
    except (ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        return (f"a process may open {hard:,} files here and not raise that to {wanted:,} (ulimit "
                "-Hn)")
    return ""


def idle_beside(others, wanted=10_000):
    """Returns how many idle connections a node's Redis port accepts in addition to `others`. A
    node reserves 320 of its files for other purposes, and uses half of the rest for Redis
    clients.
    """
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return min(wanted, (files - 320) // 2 - others)


def resident_bytes(pid):
    with open(f"/proc/{pid}/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def connect(port, small=False):
    """Opens a connection. When it is closed, it sends a reset, so that its port is free again
    immediately. If `small` is true, the connection gets small buffers in the kernel.
    """
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.settimeout(20)
    if small:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    try:
        connection.connect(("127.0.0.1", port))
    except OSError as error:
        connection.close()
        raise Failure(f"no connection to port {port} ({error}); many at once need ports of "
                      "net.ipv4.ip_local_port_range and files (ulimit -n)") from error
    return connection


class Idle:
    """Connections that send a greeting, receive the answer, and then stay idle."""

    def __init__(self, port, count, greeting=b"PING\r\n", answer=b"+PONG\r\n"):
        self.connections = []
        self.answer = answer
        for _ in range(count):
            connection = connect(port)
            self.connections.append(connection)
            connection.sendall(greeting)
        for number, connection in enumerate(self.connections):
            said = connection.recv(4096)
            expect(said.startswith(answer), f"connection {number} of {count} is refused: {said}")

    def __enter__(self):
        return self

    def __exit__(self, *_why):
        for connection in self.connections:
            connection.close()

    def expect_open(self):
        """Checks that the node has not closed any of the connections, and has sent nothing more
        to them.
        """
        poll = select.poll()
        for connection in self.connections:
            poll.register(connection, select.POLLIN | select.POLLRDHUP)
        expect(not poll.poll(0), "idle connections were closed")


def native_words(tallyctl, node):
    """Returns two messages that tallyctl sends to a node: its greeting, and its request for the
    status. Other tests send copies of them.
    """
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(20)
        peers = f"{node}=127.0.0.1:{server.getsockname()[1]}"
        with subprocess.Popen([str(tallyctl), "--timeout-ms", "500", "--peers", peers, "status"],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as asker:
            connection, _ = server.accept()
            with connection:
                asker.wait(timeout=20)
                said = connection.recv(65_536)
    # See "Net frame" in core/wire/README.md.
    hello_bytes = 24 + struct.unpack_from("<I", said, 8)[0]
    expect(len(said) > hello_bytes, f"tallyctl status says: {said}")
    return said[:hello_bytes], said[hello_bytes:]


class SlowReaders:
    """Clients that send the same request again and again, but never read the answers. Their
    connections have small buffers, so these buffers are soon full, and the node cannot send more
    answers.
    """

    def __init__(self, port, count, question, greeting=b""):
        self.question = question * max(1, 16_384 // len(question))
        self.taken_at = {}  # when the node last accepted data, by connection
        # How long the node has taken to close a connection after it last accepted data from it.
        # This is the maximum over all closed connections, in seconds.
        self.stalled = 0
        for _ in range(count):
            connection = connect(port, small=True)
            self.taken_at[connection] = time.monotonic()
            connection.sendall(greeting)
            connection.setblocking(False)

    def __enter__(self):
        return self

    def __exit__(self, *_why):
        for connection in self.taken_at:
            connection.close()

    def ask_more(self):
        """Sends as much data as the node accepts. Returns how many connections are still open."""
        for connection in list(self.taken_at):
            now = time.monotonic()
            try:
                connection.send(self.question)
                self.taken_at[connection] = now
            except BlockingIOError:
                pass
            except OSError:
                self.stalled = max(self.stalled, now - self.taken_at.pop(connection))
                connection.close()
        return len(self.taken_at)


@dataclasses.dataclass
class CutOff:
    """What happened to the clients that never read, and to another client at the same time."""
    left: int  # clients that were not disconnected in time
    # A client that never reads its answers is soon unable to send. It then stays stalled until the
    # node disconnects it. This is the longest stall of any client, in seconds.
    stalled: float
    served: int  # how many increments of another, normal client were answered
    longest: float  # the longest latency of these increments, in seconds
    peak_bytes: int  # the peak memory of the node


def cut_off(readers, port, pid, limit=120):
    """Waits until the node has disconnected all clients that never read. Meanwhile, another
    client sends increments. This can take long on a busy computer, because a Redis client is
    disconnected only when it has too many unread answers.
    """
    end, peak, served, longest = time.monotonic() + limit, 0, 0, 0
    with connect(port) as other:
        while sum(each.ask_more() for each in readers) and time.monotonic() < end:
            peak = max(peak, resident_bytes(pid))
            began = time.monotonic()
            other.sendall(b"INCR beside\r\n")
            said = other.recv(4096)
            expect(said.startswith(b":"), f"another client is told: {said}")
            longest = max(longest, time.monotonic() - began)
            served += 1
            time.sleep(0.01)
    return CutOff(sum(len(each.taken_at) for each in readers),
                  max(each.stalled for each in readers), served, longest, peak)


class Increments:
    """Redis clients that send increments of `counter`. Each client sends BATCH increments at
    once. The latency of such a batch is the time from sending it to receiving its last answer.
    """

    def __init__(self, port, count, counter):
        name = counter.encode()
        self.words = b"*2\r\n$4\r\nINCR\r\n$%d\r\n%s\r\n" % (len(name), name) * BATCH
        self.connections = {}
        for _ in range(count):
            connection = connect(port)
            connection.setblocking(False)
            self.connections[connection.fileno()] = connection
        self.free = collections.deque(self.connections)
        # Maps a connection's file descriptor to its unfinished batch of increments, as a list:
        # - [0]: when the batch was sent.
        # - [1]: how many increments are still unanswered.
        # - [2]: how many have been answered with success.
        self.batches = {}
        self.rests = {}  # the incomplete answer at the end of the data, by file descriptor
        self.accepted = 0
        # How many increments were refused, counted separately for each error. The key is the first
        # two words of the node's answer, which identify the error.
        self.refused = collections.Counter()
        self.latencies = []  # pairs: (seconds, number of accepted increments in the batch)
        self.poll = select.epoll()
        for descriptor in self.connections:
            self.poll.register(descriptor, select.EPOLLIN)

    def __enter__(self):
        return self

    def __exit__(self, *_why):
        self.poll.close()
        for connection in self.connections.values():
            connection.close()

    def run(self, seconds, rate=None):
        """Sends increments for `seconds`. If `rate` is given, tries to send so many increments
        per second. Returns how many of them could not be sent, because no connection was free.
        """
        began = time.monotonic()
        ends, begun, due = began + seconds, 0, 0
        while True:
            now = time.monotonic()
            if now < ends:
                due = len(self.free) + begun if rate is None else int((now - began) * rate / BATCH)
                while self.free and begun < due:
                    self.begin(self.free.popleft())
                    begun += 1
            elif not self.batches:
                return (due - begun) * BATCH
            expect(now < ends + 20, f"{len(self.batches)} connections are not answered")
            for descriptor, _ in self.poll.poll(0.001):
                self.receive(descriptor)

    def begin(self, descriptor):
        sent = self.connections[descriptor].send(self.words)
        expect(sent == len(self.words), "a batch does not fit the socket")
        self.batches[descriptor] = [time.monotonic(), BATCH, 0]

    def receive(self, descriptor):
        said = self.connections[descriptor].recv(65_536)
        expect(said and descriptor in self.batches, f"the node closed a connection, or said {said}")
        *lines, self.rests[descriptor] = (self.rests.get(descriptor, b"") + said).split(b"\r\n")
        batch = self.batches[descriptor]
        accepted = sum(line.startswith(b":") for line in lines)
        if accepted < len(lines):
            self.refused.update(" ".join(line.decode().split()[:2]) for line in lines
                                if not line.startswith(b":"))
        self.accepted += accepted
        batch[1] -= len(lines)
        batch[2] += accepted
        if batch[1] == 0:
            self.latencies.append((time.monotonic() - batch[0], batch[2]))
            del self.batches[descriptor]
            self.free.append(descriptor)

    def quantile(self, share):
        """Returns a quantile of the latency of the accepted increments, in seconds. `share` is
        between 0 and 1.
        """
        left = share * self.accepted
        for seconds, accepted in sorted(self.latencies):
            left -= accepted
            if left < 0:
                return seconds
        return max(seconds for seconds, _ in self.latencies)
