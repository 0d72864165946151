"""Attacks a real cluster from outside. The attackers can reach the nodes' ports, but know no
secrets. During the attack, the cluster must serve all other clients, and `tallyctl status` must
always get an answer.

The attackers connect from the address 127.0.0.9, and all other clients from 127.0.0.1.
"""

import collections
import contextlib
import json
import os
import socket
import struct
import subprocess
import threading
import time

from cluster import FAST, Cluster, expect, expect_within, wait_for
from crowd import native_words, resident_bytes
from native_client import (APPEND_REQUEST, ERROR_MSG, INDEX, OPEN_SESSION, NativeClient, checksum,
                           fields, frame, integer, log_entry, operation, text, varint)
import testing

BIN = testing.BIN
# A short election timeout, so that a cluster elects its leader sooner. A slow disk can then cause
# an election at any time, so do not use it in tests that need a stable leader.
STRANGER = "127.0.0.9"


def connect(port, source=STRANGER):
    """Opens a connection from the address `source`. When it is closed, it sends a reset, so that
    its port is free again immediately.
    """
    connection = socket.create_connection(("127.0.0.1", port), 10, source_address=(source, 0))
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    return connection


def occupy(port, greeting, count, source=STRANGER):
    """Opens `count` connections that send a greeting and then stay idle. Returns all of them,
    even if the node has refused some.
    """
    connections = []
    for _ in range(count):
        connection = connect(port, source)
        connection.sendall(greeting)
        connections.append(connection)
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.recv(4096)
    return connections


def test_idle_connections_do_not_lock_out_other_addresses():
    # Each node may open 720 files, and reserves 320 of them for itself. This leaves room for 200
    # clients on its main port, and 200 on its Redis port.
    with Cluster(BIN, flags=FAST, redis=True, entry=("prlimit", "--nofile=720")) as cluster:
        leader = cluster.wait_leader()
        hello, _ = native_words(BIN / "tallyctl", leader)
        with contextlib.ExitStack() as stack:
            for port, greeting in ((cluster.ports[leader], hello),
                                   (cluster.redis_ports[leader], b"PING\r\n")):
                for connection in occupy(port, greeting, 300):
                    stack.enter_context(connection)
            only = f"{leader}={cluster.address(leader)}"
            said = cluster.ctl("status", peers=only).stdout
            expect("leader" in said, said)
            expect(cluster.ctl("inc", "hits", peers=only).stdout == "1\n", "others can count")
            with connect(cluster.redis_ports[leader], "127.0.0.1") as client:
                client.sendall(b"INCR hits\r\n")
                expect(client.recv(100) == b":2\r\n", "others can count with Redis clients")
            # An attacker opens 300 idle connections from 127.0.0.1. The honest clients use the same
            # address, so the node cannot tell them from the attacker.
            for connection in occupy(cluster.ports[leader], hello, 300, "127.0.0.1"):
                stack.enter_context(connection)
            # The normal clients are now locked out, but `tallyctl status` must still work.
            said = cluster.ctl("status", peers=only).stdout
            expect("leader" in said, said)
            said = cluster.ctl("--timeout-ms", "1000", "inc", "hits", peers=only, code=3).stderr
            expect("--connections-max" in said, said)
        cluster.assert_running()


class SilentFlood:
    """Opens `rate` connections per second to each port, and never sends any data."""

    def __init__(self, ports, rate):
        self.ports = ports
        self.rate = rate
        self.count = 0
        self.open_max = 10_000
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_why):
        self.stopped.set()
        self.thread.join()

    def run(self):
        began = time.monotonic()
        opened = collections.deque()
        while not self.stopped.is_set():
            if self.count > (time.monotonic() - began) * self.rate:
                time.sleep(0.001)
                continue
            for port in self.ports:
                connection = socket.socket()
                connection.setblocking(False)
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER,
                                      struct.pack("ii", 1, 0))
                connection.connect_ex(("127.0.0.1", port))
                opened.append(connection)
                if len(opened) > self.open_max:
                    opened.popleft().close()
            self.count += 1
        for connection in opened:
            connection.close()


def test_a_node_rejoins_despite_a_connection_flood():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        behind = next(node for node in cluster.ids if node != leader)
        others = [cluster.ports[node] for node in cluster.ids if node != behind]
        with SilentFlood(others, 3000) as flood:
            time.sleep(1)
            cluster.kill(behind)
            cluster.ctl("inc", "hits")
            began = time.monotonic()
            cluster.start(behind)
            cluster.wait_equal()
            took = time.monotonic() - began
            rate = flood.count / (time.monotonic() - began + 1)
        print(f"   back after {took:.1f} s, with {rate:.0f} silent connections a second to each "
              "other node")
        expect_within(5, took, f"the return of node {behind}")
        cluster.assert_running()


def open_sessions(connection, count):
    """Tries to open a session `count` times. Returns the first line of each answer."""
    file = connection.makefile("rb")
    connection.sendall(b"TALLY.OPEN\r\n" * count)
    answers = []
    for _ in range(count):
        answers.append(file.readline())
        if answers[-1].startswith(b"$"):
            file.readline()  # skip the line with the session's id
    return answers


def test_one_address_cannot_take_all_sessions():
    limit = ("--sessions-per-address-max", "20")
    with Cluster(BIN, flags=(*FAST, *limit), redis=True) as cluster:
        leader = cluster.wait_leader()
        only = f"{leader}={cluster.address(leader)}"
        with connect(cluster.redis_ports[leader]) as stranger:
            said = open_sessions(stranger, 25)
            expect(all(each.startswith(b"$") for each in said[:20]), f"{said}")
            expect(all(b"NOT_APPLIED the clients from this IP address already have 20" in each
                       for each in said[20:]), f"{said}")
        with connect(cluster.redis_ports[leader]) as stranger:
            expect(b"NOT_APPLIED" in open_sessions(stranger, 1)[0], "a new connection helps")
        expect(cluster.ctl("inc", "hits", peers=only).stdout == "1\n", "others can count")

        def session_count():
            return next(node.get("sessions", 0) for node in cluster.status()
                        if node["id"] == leader)

        # Start 20 clients and kill them. A killed client cannot close its session, so 20 sessions
        # stay open.
        before = session_count()
        command = [str(BIN / "tallyctl"), "--peers", only, "bench", "--clients", "20",
                   "--seconds", "60"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as bench:
            try:
                wait_for(lambda: session_count() >= before + 20, "20 more sessions")
            finally:
                bench.kill()
        said = cluster.ctl("--timeout-ms", "500", "bench", "--clients", "1", "--seconds", "1",
                           peers=only, code=3).stderr
        expect("sessions_full" in said and "--sessions-per-address-max" in said, said)
        status = next(node for node in cluster.status() if node["id"] == leader)
        expect(status["sessions_refused"] >= 6, f"{status}")
        expect(status["sessions_per_address_max"] == 20, f"{status}")
        cluster.wait_log(leader, "session refused address=127.0.0.1:")


def test_tcp_urgent_data_does_not_stall_a_connection():
    # The node must answer a PING that has a byte of TCP "urgent" data in the middle. A socket read
    # stops at such a byte, even if more data is waiting, so the node must read twice.
    with Cluster(BIN, flags=FAST, redis=True) as cluster:
        cluster.wait_leader()
        with connect(cluster.redis_ports[1]) as client:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # Pause the node, so that all the data is already waiting when the node first reads.
            cluster.pause(1)
            client.sendall(b"PI")
            client.sendall(b"!", socket.MSG_OOB)
            client.sendall(b"NG\r\n")
            cluster.resume(1)
            expect(client.recv(100) == b"+PONG\r\n", "the command is answered")


def test_attackers_cannot_take_sessions_reserved_for_nodes():
    # Clients can open 90 of the 100 sessions. The other 10 are reserved for the nodes, which need
    # sessions of their own to execute the commands of Redis clients.
    with Cluster(BIN, flags=(*FAST, "--sessions-max", "100"), redis=True) as cluster:
        leader = cluster.wait_leader()
        for node in cluster.ids:
            with connect(cluster.redis_ports[node], f"127.0.0.{10 + node}") as stranger:
                said = open_sessions(stranger, 100)
                expect(b"too many sessions" in said[-1], f"{said[-1]}")
        # This client claims to be a node, to get one of the 10 sessions that are reserved for
        # nodes.
        hello, _ = native_words(BIN / "tallyctl", leader)
        with NativeClient(cluster.ports[leader], leader, hello, STRANGER) as stranger:
            stranger.send(OPEN_SESSION, integer(3, 1))
            said = stranger.answer()
            expect(said.get(ERROR_MSG) == b"sessions_full", f"{said}")

        def count(node):
            with connect(cluster.redis_ports[node], "127.0.0.1") as client:
                client.sendall(b"INCR hits\r\n")
                return client.recv(1000)

        said = [count(node) for node in cluster.ids]
        expect(said == [b":1\r\n", b":2\r\n", b":3\r\n"], f"{said}")
        # Attackers have used up all sessions that clients may open, but some are reserved for the
        # nodes. Restart the leader, so that it needs a new session to serve Redis clients.
        cluster.kill(leader)
        cluster.start(leader)
        cluster.wait_leader()
        cluster.wait_equal()
        said = count(leader)
        expect(said == b":4\r\n", f"{said}")


def test_long_answers_cannot_fill_the_memory():
    # Every node stores the answers to a client's recent requests, in case the client repeats them.
    # So long answers cost memory on all nodes. Here, a hostile client tries to fill this memory by
    # sending requests with the longest possible answers.
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        hello, _ = native_words(BIN / "tallyctl", leader)
        with NativeClient(cluster.ports[leader], leader, hello, STRANGER) as stranger:
            stranger.send(OPEN_SESSION, b"")
            session = stranger.answer()[INDEX]
            stranger.execute(session, 1, operation(b"a", 1 << 62))
            expect(INDEX in stranger.answer(), "a single operation is allowed")
            before = {node: resident_bytes(pid) for node, pid in cluster.pids().items()}
            refused = 0
            for _ in range(50):
                stranger.send(OPEN_SESSION, b"")
                session = stranger.answer()[INDEX]
                for sequence in range(1, 65):
                    stranger.execute(session, sequence, operation(b"a", 0) * 1000)
                for _ in range(64):
                    refused += b"use MULTI" in stranger.answer().get(ERROR_MSG, b"")
        cluster.wait_equal()
        for node, pid in cluster.pids().items():
            grown = (resident_bytes(pid) - before[node]) >> 20
            # Skip this check in builds with sanitizers. AddressSanitizer keeps freed memory for a
            # while, so a node seems to need more memory than it does.
            expect(grown < 16 or "TALLY_SANITIZE" in os.environ,
                   f"50 sessions fill {grown} MiB of node {node}")
        expect(refused == 50 * 64, f"only {refused} commands were refused")


def test_one_address_cannot_take_all_idempotency_keys():
    limits = ("--keys-max", "100", "--keys-per-address-max", "20")
    with Cluster(BIN, flags=limits, redis=True) as cluster:
        cluster.wait_leader()
        for node in cluster.ids:
            with connect(cluster.redis_ports[node]) as stranger:
                file = stranger.makefile("rb")

                def count(key):
                    stranger.sendall(f"TALLY.INCRBY hits 1 ONCE {key}\r\n".encode())
                    return file.readline()

                # The limit of 20 idempotency keys per client address applies to the whole cluster.
                # After this client has stored 20 keys through the first node, every node must
                # refuse its 21st key.
                said = [count(f"key-{i}") for i in range(20)]
                expect(said == [b":%d\r\n" % i for i in range(1, 21)], f"{said}")
                cluster.wait_equal()
                said = count("one-more")
                expect(b"NOT_APPLIED" in said and b"--keys-per-address-max" in said, f"{said}")
        expect(cluster.ctl("inc", "hits", "--once", "mine").stdout == "21\n", "others have room")
        # The limit of 20 idempotency keys per client address also applies to tallyctl, and it still
        # holds after a change of the leader.
        for i in range(19):
            cluster.ctl("inc", "hits", "--once", f"mine-{i}")
        cluster.ctl("transfer")
        cluster.wait_leader()
        # Wait until all nodes have caught up. A lagging node would not know yet that this client
        # has reached its limit of idempotency keys.
        cluster.wait_equal()
        done = cluster.ctl("inc", "hits", "--once", "one-more", code=3)
        expect("keys_full" in done.stderr and "--keys-per-address-max" in done.stderr, done.stderr)
        expect(cluster.ctl("inc", "hits").stdout == "41\n", "other increments need no key")


def test_a_few_addresses_cannot_take_all_idempotency_keys():
    # This test fills the table of idempotency keys, so make the table small. It has 40 slots. Two
    # are reserved for the command `tallyctl outcome`, so the test can fill 38.
    with Cluster(BIN, flags=("--keys-max", "40"), redis=True) as cluster:
        leader = cluster.wait_leader()

        def fill(last_byte):
            """Uses new keys until the node refuses one. Returns how many it has accepted."""
            with connect(cluster.redis_ports[leader], f"127.0.0.{last_byte}") as stranger:
                file = stranger.makefile("rb")
                for used in range(40):
                    command = f"TALLY.INCRBY hits 1 ONCE key-{last_byte}-{used}\r\n"
                    stranger.sendall(command.encode())
                    if b"NOT_APPLIED" in file.readline():
                        return used
            return 40

        # To keep one client from taking all idempotency keys, an IP address may take only half of
        # the free ones, rounded up. At first, 38 are free, so the first address gets 19. That
        # leaves 19, so the second gets 10. The third gets 5, and the fourth 2.
        taken = [fill(last_byte) for last_byte in range(10, 14)]
        expect(taken == [19, 10, 5, 2], f"{taken}")
        expect(cluster.ctl("inc", "hits", "--once", "mine").stdout == "37\n", "others have room")
        expect(fill(14) == 1, "the last key")
        # The cluster's table of idempotency keys is now full. Prepare an increment with a new key,
        # "lost", which the cluster must refuse.
        lost = ("inc", "hits", "--once", "lost")
        # tallyctl may reach the leader directly or through a follower. The exit code can differ
        # between these cases, but the error is always "keys_full". So check only the error message.
        said = cluster.ctl("--timeout-ms", "2000", *lost, code=None).stderr
        expect("keys_full" in said, said)
        cluster.wait_equal()
        # `tallyctl outcome` asks whether an increment was applied. It must work even when the table
        # of idempotency keys is too full for more increments.
        said = json.loads(cluster.ctl("--json", "outcome", "hits", "--once", "lost", code=4).stdout)
        expect(said["outcome"] == "not_found", f"{said}")
        cluster.wait_equal()  # every node checks the limits with its own copy of the keys
        # The cluster has told the client that this increment was not applied. So it must refuse the
        # increment if it arrives later, or that answer would become false.
        said = cluster.ctl(*lost, code=5).stderr
        expect("never_applied" in said, said)


def test_new_counters_are_refused_beyond_counters_max():
    with Cluster(BIN, flags=(*FAST, "--counters-max", "3"), redis=True) as cluster:
        leader = cluster.wait_leader()
        for name in "abc":
            cluster.ctl("inc", name)
        for node in cluster.ids:
            peers = f"{node}={cluster.address(node)}"
            cluster.wait_equal()
            said = cluster.ctl("inc", "d", peers=peers, code=3).stderr
            expect("records_full" in said and "--counters-max" in said, said)
            cluster.ctl("inc", "a", peers=peers)
        with connect(cluster.redis_ports[leader]) as stranger:
            stranger.sendall(b"INCR e\r\n")
            said = stranger.recv(1000)
            expect(said.startswith(b"-ERR NOT_APPLIED") and b"--counters-max" in said, f"{said}")
            stranger.sendall(b"INCR a\r\n")
            expect(stranger.recv(1000) == b":5\r\n", "existing counters go on counting")
        said = cluster.ctl("status").stdout
        expect("3 of 3 counters exist (--counters-max)" in said, said)
        cluster.ctl("inc", "b", "-1")
        cluster.wait_equal()  # every node checks the limit with its own copy of the counters
        cluster.ctl("inc", "d")


def test_a_pipeline_fails_only_in_part_at_the_counter_limit():
    with Cluster(BIN, nodes=1, flags=(*FAST, "--counters-max", "5"), redis=True) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "k")
        with connect(cluster.redis_ports[1]) as client:
            def ask(*commands):
                client.sendall("".join(f"{each}\r\n" for each in (*commands, "PING")).encode())
                lines = iter(client.makefile("rb").readline, b"+PONG\r\n")
                return [line.split()[0].decode() for line in lines]

            said = ask("INCR k", *(f"INCR new{i}" for i in range(5)), "INCR k", "GET k")
            expect(said == [":2", ":1", ":1", ":1", ":1", "-ERR", ":3", "$1", "3"], f"{said}")
            said = ask("MULTI", "INCR k", "INCR new", "EXEC", "GET k")
            expect(said == ["+OK", "+QUEUED", "+QUEUED", "-ERR", "$1", "3"], f"{said}")


def test_a_refused_outcome_query_names_the_key_limit():
    flags = (*FAST, "--keys-max", "100", "--keys-per-address-max", "1")
    with Cluster(BIN, nodes=1, flags=flags, redis=True) as cluster:
        cluster.wait_leader()
        with connect(cluster.redis_ports[1]) as client:
            client.sendall(b"TALLY.OUTCOME k ONCE a\r\nTALLY.OUTCOME k ONCE b\r\n")
            error = next(line for line in client.makefile("rb") if line.startswith(b"-"))
            expect(b"--keys-per-address-max" in error, f"{error}")


def test_counters_can_be_listed_and_removed_by_prefix():
    flags = (*FAST, "--counters-max", "700")
    with Cluster(BIN, flags=flags, redis=True) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits", "7")
        # An attacker fills the cluster with junk counters. We must be able to list and remove all
        # of them. That includes counters with extreme 64-bit values, or with control characters in
        # their names.
        lowest, highest = -2**63, 2**63 - 1
        with connect(cluster.redis_ports[leader]) as stranger:
            file = stranger.makefile("rb")
            stranger.sendall(f"INCRBY junk-low {lowest}\r\nINCRBY junk-high {highest}\r\n"
                             'INCR "junk-\\n\\x1b[31m"\r\n'.encode())
            said = [file.readline() for _ in range(3)]
            for first in range(0, 800, 50):
                numbers = range(first, first + 50)
                stranger.sendall(b"".join(b"INCR junk-%d\r\n" % number for number in numbers))
                said += [file.readline() for _ in numbers]
            expect(said.count(b":1\r\n") == 697 and b"tallyctl counters" in said[-1], f"{said[-1]}")

        lines = cluster.ctl("counters").stdout.splitlines()
        expect(len(lines) == 700 and lines[0] == "7\thits", f"{len(lines)}: {lines[:3]}")
        expect("1\tjunk-\\x0a\\x1b[31m" in lines, f"{lines[:3]}")
        expect(f"{lowest}\tjunk-low" in lines and f"{highest}\tjunk-high" in lines, f"{lines[-3:]}")
        listed = [json.loads(line) for line in
                  cluster.ctl("--json", "counters", "junk-").stdout.splitlines()]
        names = [each["name"] for each in listed]
        expect(len(names) == 699 and names == sorted(names), f"{names}")
        expect(listed[0] == {"name": "junk-\n\x1b[31m", "value": 1}, f"{listed[0]}")

        said = cluster.ctl("counters", "junk-", "--remove").stdout
        expect(said.startswith("699 counters begin with 'junk-'. Nothing was changed."), said)
        expect(len(cluster.ctl("counters").stdout.splitlines()) == 700, "nothing was changed")
        said = cluster.ctl("counters", "junk-", "--remove", "--yes").stdout
        expect(said == "removed 699 of 699 counters that begin with 'junk-'\n", said)
        expect(cluster.ctl("counters").stdout == "7\thits\n", "the useful counter is still there")
        cluster.ctl("inc", "new")


def test_counters_listed_in_a_file_are_removed_if_unchanged():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        names = ("hits", "3f2a", "back\\x0aslash", "new\nline", "changed")
        for name in names:
            cluster.ctl("inc", name, "7")
        junk = cluster.home / "junk"
        lines = cluster.ctl("counters").stdout.splitlines(keepends=True)
        junk.write_text("".join(line for line in lines if "hits" not in line))
        cluster.ctl("inc", "changed")
        remove = ("counters", "--remove", "--file", str(junk))
        said = cluster.ctl(*remove).stdout
        expect("4 counters are in the file" in said and "Nothing was changed" in said, said)
        said = cluster.ctl(*remove, "--yes", code=3).stdout
        expect("removed 3 of 4 counters" in said and "since they were listed" in said, said)
        said = cluster.ctl("counters").stdout
        expect(said == "8\tchanged\n7\thits\n", said)

        junk.write_text("7\thits\nhits\n")
        said = cluster.ctl(*remove, "--yes", code=2).stderr
        expect("line 2 of " in said, said)
        for wrong in (["--file", str(cluster.home / "none")], [], ["hits", "--file", str(junk)]):
            cluster.ctl("counters", "--remove", "--yes", *wrong, code=2)
        expect(cluster.ctl("get", "hits").stdout == "7\n", "wrong input changes nothing")


def greeting_of(node, port):
    """Listens on the port of a node that is down. Returns the handshake that `node` sends there,
    which is a Hello message (net/tcp/net.proto).
    """
    node_id = 6  # the number of the field
    with socket.create_server(("127.0.0.1", port)) as server:
        server.settimeout(20)
        while True:
            connection, _ = server.accept()
            with connection, contextlib.suppress(OSError):
                connection.settimeout(5)
                said = connection.recv(65_536)
                if len(said) < 24:
                    continue
                payload_bytes, = struct.unpack_from("<I", said, 8)
                hello = fields(said[24:24 + payload_bytes])[1]
                if fields(hello)[node_id] == node:
                    return hello


def test_a_forged_entry_is_reported_and_repaired():
    # Without TLS, an attacker can pretend to be the leader, and forge a log entry that changes a
    # counter on one follower. This follower then has a different value than all other nodes.
    with Cluster(BIN, flags=FAST, proxied=True) as cluster:
        leader = cluster.wait_leader()
        victim, third = (node for node in cluster.ids if node != leader)
        cluster.ctl("inc", "hits")
        cluster.kill(third)
        hello = greeting_of(leader, cluster.ports[third])
        cluster.start(third)
        cluster.wait_equal()
        for other in (leader, third):
            cluster.cut(victim, other)
        cluster.ctl("inc", "hits", peers=f"{leader}={cluster.address(leader)}")
        before = next(node for node in cluster.status() if node["id"] == victim)
        index, term = before["last_index"], before["term"]
        command = operation(b"hits", 1000)
        # An "execute once" command, see "Log command" in core/wire/README.md.
        once = (varint(4) + b"k" * 16 + varint(10**12) + varint(1000) + varint(0) + varint(1000) +
                varint(len(command)) + command)
        # Encode an AppendRequest. Its fields 1 to 6 are term, prev_log_index, prev_log_term,
        # commit_index, round and sent_at_ns.
        append = (integer(1, term + 1) + integer(2, index) + integer(3, term) +
                  integer(4, index + 1) + integer(5, 1) + integer(6, 2000))
        # We have captured a handshake that the leader sent to another node. To reuse it, we must
        # change its recipient (field 8) to the node under attack. Protobuf lets us override a field
        # by appending it again.
        wanted_node_id = 8
        payload = text(1, hello + integer(wanted_node_id, victim))
        head = b"TLNT" + struct.pack("<HHII", 1, 0, len(payload), 0)
        with connect(cluster.ports[victim]) as stranger:
            stranger.sendall(head + struct.pack("<Q", checksum(payload, checksum(head))) + payload)
            stranger.sendall(frame(APPEND_REQUEST, leader, victim, append,
                                   [log_entry(index + 1, term + 1, once)]))
            until = time.monotonic() + 20
            only = f"{victim}={cluster.address(victim)}"
            while cluster.ctl("get", "hits", "--stale", peers=only).stdout != "1001\n":
                expect(time.monotonic() < until, "the forged entry was not executed")
                time.sleep(0.1)
        cluster.heal()

        # Above, we sent one node a fake log entry, and the node committed it. Its log now conflicts
        # with the leader's, so it ignores the leader. Wait up to 20 seconds for `tallyctl status`
        # to report this. The report must also say how to fix the node.
        said = ""
        until = time.monotonic() + 20
        while f"node {victim}: ignores node" not in said:
            expect(time.monotonic() < until, said)
            time.sleep(0.1)
            said = cluster.ctl("status", code=None).stdout
        expect("move all files except NODE" in said, said)
        cluster.wait_log(victim, "'tallyctl status' to see how to repair")
        cluster.kill(victim)
        for path in cluster.data(victim).iterdir():
            if path.name != "NODE":
                path.unlink()
        cluster.start(victim)
        cluster.wait_equal()
        expect(cluster.ctl("get", "hits", "--node", str(victim)).stdout == "2\n", "repaired")


def test_counter_removal_is_safe_during_increments():
    with Cluster(BIN, flags=FAST, redis=True) as cluster:
        leader = cluster.wait_leader()
        stopped = threading.Event()
        applied = []

        def count():
            with connect(cluster.redis_ports[leader], "127.0.0.1") as client:
                file = client.makefile("rb")
                while not stopped.is_set():
                    client.sendall(b"INCR busy\r\n")
                    applied.append(int(file.readline()[1:]))

        cluster.ctl("inc", "busy-no-more")
        thread = threading.Thread(target=count)
        thread.start()
        try:
            removed = 0
            for _ in range(20):
                done = cluster.ctl("--json", "counters", "busy", "--remove", "--yes", code=None)
                said = json.loads(done.stdout)
                expect(done.returncode == (0 if said["found"] == said["removed"] else 3), f"{done}")
                removed += said["removed"]
        finally:
            stopped.set()
            thread.join()
        expect(removed > 0, "the unused counter is removed")
        # Count how often the counter was removed. An increment returns 1 whenever it creates the
        # counter. Subtract one, because the first creation did not follow a removal.
        resets = sum(value == 1 for value in applied) - 1
        print(f"   {len(applied)} increments, {resets} removals of the busy counter")
        for before, value in zip(applied, applied[1:]):
            expect(value in (before + 1, 1), f"{value} follows {before}")
