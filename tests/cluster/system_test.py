"""Tests real nodes on an operating system that behaves oddly: deleted files, a frozen or full file
system, strange answers from DNS, IPv6, an old kernel. Also tests what a service manager hears.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import tempfile
import time

from cluster import FAST, SHORT_TIMEOUTS, Cluster, expect, expect_within, wait_for
import testing

PROCESSES = 2
ON_DISK = True
BIN = testing.BIN


def on_an_odd_system(test):
    """Calls `test` with the directory of the switches, and the environment that uses it."""
    def run():
        library = testing.preload_library("odd_system")
        with tempfile.TemporaryDirectory() as switches:
            test(pathlib.Path(switches), {"LD_PRELOAD": library, "TALLY_ODD_SYSTEM": switches})
    return run


class NamedCluster(Cluster):
    """A cluster whose nodes have the host `name`."""

    def __init__(self, name, **more):
        super().__init__(BIN, **more)
        self.name = name

    def host(self, node):
        return self.name


def exit_code(cluster, node):
    return cluster.processes[node].wait(timeout=20)


def ask(port, command, host="127.0.0.1"):
    with socket.create_connection((host, port), timeout=10) as client:
        client.sendall(command.encode() + b"\r\n")
        return client.recv(65536).decode()


def test_a_node_stops_when_its_files_are_gone():
    def replace_by_a_copy(path):
        shutil.copy(path, f"{path}.copy")
        os.replace(f"{path}.copy", path)

    def log_in(data):
        return min(data.glob("wal-*"))

    accidents = [
        (shutil.rmtree, "was deleted"),
        (lambda data: data.rename(f"{data}.old"), "data1 was deleted, moved or replaced"),
        (lambda data: log_in(data).unlink(), "data1/wal-"),
        (lambda data: replace_by_a_copy(log_in(data)), "data1/wal-"),
        (lambda data: os.truncate(log_in(data), 0), "data1/wal-"),
        (lambda data: (data / "NODE").unlink(), "data1/NODE was deleted"),
    ]
    with contextlib.ExitStack() as stack:
        flags = (*SHORT_TIMEOUTS, "--segment-bytes", "1048576")
        spared, *clusters = [stack.enter_context(Cluster(BIN, nodes=1, flags=flags))
                             for _ in range(len(accidents) + 1)]
        for cluster in (spared, *clusters):
            cluster.wait_leader()
            cluster.ctl("inc", "hits")
            wait_for(lambda c=cluster: "kind:" in (c.data(1) / "NODE").read_text(), "NODE")
        spared.processes[1].send_signal(signal.SIGUSR2)
        wait_for((spared.data(1) / "DESCRIPTION").exists, "the description")
        (spared.data(1) / "DESCRIPTION").unlink()
        begun = time.monotonic()
        for cluster, (accident, _) in zip(clusters, accidents):
            accident(cluster.data(1))
        for cluster, (_, words) in zip(clusters, accidents):
            expect(exit_code(cluster, 1) == 3 and words in cluster.log(1), words)
        expect_within(5, time.monotonic() - begun, "noticing the loss")
        time.sleep(1)
        expect(spared.ctl("inc", "hits").stdout == "2\n", "a file for people may be deleted")


@on_an_odd_system
def test_a_frozen_file_system_does_not_stop_the_answers(switches, environment):
    with Cluster(BIN, nodes=1, flags=FAST, redis=True, environment=environment) as cluster:
        cluster.wait_leader()
        port = cluster.redis_ports[1]
        expect(ask(port, "INCR hits") == ":1\r\n", "before")
        (switches / "frozen").touch()
        with socket.create_connection(("127.0.0.1", port), timeout=10) as writer:
            # These write to the log, to the text log, and to the file DESCRIPTION.
            writer.sendall(b"INCR other\r\n")
            cluster.processes[1].send_signal(signal.SIGHUP)
            cluster.processes[1].send_signal(signal.SIGUSR2)
            for _ in range(10):
                begun = time.monotonic()
                expect(ask(port, "PING") == "+PONG\r\n", "while frozen")
                expect_within(1, time.monotonic() - begun, "PING")
                time.sleep(0.1)
            expect(cluster.status()[0]["role"] != "unreachable", "the status while frozen")
            expect("reloaded" not in cluster.log(1), "the text log is frozen, too")
            (switches / "frozen").unlink()
        wait_for(lambda: "reloaded" in cluster.log(1), "the line that had to wait")
        expect(cluster.ctl("inc", "hits").stdout == "2\n", "afterwards")
        cluster.stop(1)  # the first signal is still a planned stop


@on_an_odd_system
def test_a_disk_that_hangs_is_named_and_does_not_keep_the_process(switches, environment):
    with Cluster(BIN, nodes=1, flags=FAST, environment=environment) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits")
        (switches / "frozen").touch()
        cluster.ctl("--timeout-ms", "500", "inc", "hits", code=4)
        wait_for(lambda: "its disk has not finished" in cluster.ctl("status", code=None).stdout,
                 "the warning")
        process = cluster.processes[1]

        def ends_on_a_signal():
            process.terminate()
            time.sleep(0.3)
            return process.poll() is not None
        wait_for(ends_on_a_signal, "the end of the process")
        cluster.kill(1)


@on_an_odd_system
def test_a_node_waits_until_its_file_node_can_be_written(switches, environment):
    # A node must not acknowledge before NODE says that it has a log, nor listen to a peer before
    # NODE names the peer's directory.
    for text, nodes in (("batch:", 1), ("peers {", 2)):
        (switches / "full").write_text(text)
        with Cluster(BIN, nodes=nodes, flags=FAST, environment=environment) as cluster:
            wait_for(lambda c=cluster: "NODE cannot be written" in c.log(1), "the warning")
            done = cluster.ctl("--timeout-ms", "1500", "inc", "early", code=None)
            expect(done.returncode != 0, f"acknowledged without '{text}' in NODE")
            expect(nodes == 1 or cluster.leader() is None, "elected by a peer that is not stored")
            (switches / "full").unlink()
            expect(cluster.ctl("inc", "hits").stdout == "1\n", "when the disk has room")
            expect(text in (cluster.data(1) / "NODE").read_text(), "NODE is written at last")
            # An ordinary update of NODE holds up nothing.
            (switches / "full").write_text("version:")
            cluster.kill(1)
            cluster.start(1)
            expect(cluster.ctl("inc", "hits").stdout == "2\n", "after a restart with a full disk")
            cluster.stop(1)


@on_an_odd_system
def test_the_address_that_is_bound_is_judged(switches, environment):
    def listening_at_a_name(answers):
        # Only one port has the name, because the look-ups of two would race for the first answer.
        (switches / "node.test").write_text(answers)
        cluster = Cluster(BIN, nodes=1, environment=environment)
        cluster.flags = [*FAST, "--listen", f"node.test:{cluster.ports[1]}"]
        return cluster

    for answers, words in (("\n0.0.0.0\n", "cannot look up node.test"),
                           ("0.0.0.0\n127.0.0.1\n", "use --insecure")):
        with listening_at_a_name(answers) as cluster:
            expect(exit_code(cluster, 1) == 3 and words in cluster.log(1), words)
    with listening_at_a_name("127.0.0.1\n0.0.0.0\n") as cluster, socket.socket() as other:
        cluster.wait_leader()
        other.bind(("127.0.0.2", cluster.ports[1]))  # fails if the node has bound 0.0.0.0


@contextlib.contextmanager
def dropping_packets(address):
    """Makes attempts to connect to `address` get no answer: a listener's queue is full."""
    with socket.create_server(address, backlog=0), socket.create_connection(address):
        yield


@on_an_odd_system
def test_the_second_address_of_a_name_is_tried(switches, environment):
    (switches / "node.test").write_text("127.0.0.2 127.0.0.1\n")
    cluster = NamedCluster("node.test", nodes=2, flags=FAST, environment=environment)
    command = cluster.command
    cluster.command = lambda node: [*command(node), "--listen", f"127.0.0.1:{cluster.ports[node]}"]
    with contextlib.ExitStack() as stack:
        for port in cluster.ports.values():
            stack.enter_context(dropping_packets(("127.0.0.2", port)))
        stack.enter_context(cluster)
        # tallyctl must look the name up in the same way.
        os.environ.update(environment)
        stack.callback(lambda: [os.environ.pop(name) for name in environment])
        cluster.wait_leader()
        expect(cluster.ctl("inc", "hits").stdout == "1\n", "through the second address")


def test_a_cluster_on_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError as error:
        testing.skip(f"no IPv6: {error}")
    with NamedCluster("[::1]", nodes=2, flags=(*FAST, "--redis-redirect"), redis=True) as cluster:
        expect(cluster.ctl("inc", "hits").stdout == "1\n", "tallyctl")
        expect(f"[::1]:{cluster.ports[2]}" in cluster.ctl("members").stdout, "the members")

        def is_redirected():
            leader = cluster.wait_leader()
            port, target = cluster.redis_ports[3 - leader], cluster.redis_ports[leader]
            return (ask(port, "INCR a", "::1") == f"-MOVED 15495 ::1:{target}\r\n" and
                    f"host:::1\r\nmaster_port:{target}\r" in ask(port, "INFO replication", "::1"))
        wait_for(is_redirected, "the leader's address as Redis writes it")
        twice = f"1=[::1]:{cluster.ports[1]},2=[0::0:1]:{cluster.ports[1]}"
        expect("same address" in cluster.ctl("status", peers=twice, code=2).stderr, "spelling")


@on_an_odd_system
def test_a_node_runs_on_an_old_kernel(switches, environment):
    (switches / "old_kernel").touch()
    with Cluster(BIN, nodes=2, flags=FAST, redis=True, environment=environment) as cluster:
        cluster.wait_leader()
        expect(cluster.ctl("inc", "hits").stdout == "1\n", "tallyctl")
        expect(ask(cluster.redis_ports[1], "INCR hits") == ":2\r\n", "Redis")
        cluster.stop(1)


def test_a_service_manager_hears_when_the_node_is_ready_and_when_it_stops():
    with tempfile.TemporaryDirectory() as home:
        for name in (f"{home}/notify", f"@{home}/notify"):
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
                manager.bind(name.replace("@", "\0"))
                manager.settimeout(20)
                environment = {"NOTIFY_SOCKET": name}
                with Cluster(BIN, nodes=1, redis=True, environment=environment) as cluster:
                    expect(manager.recv(100) == b"READY=1", "ready")
                    expect(ask(cluster.redis_ports[1], "PING") == "+PONG\r\n", "ports are open")
                    cluster.stop(1)
                    expect(manager.recv(100) == b"STOPPING=1", "stopping")
                    # A node that cannot start is never ready.
                    cluster.start(1, "--cluster", "another")
                    expect(exit_code(cluster, 1) == 3, "a wrong cluster")
                    manager.setblocking(False)
                    with contextlib.suppress(BlockingIOError):
                        expect(manager.recv(100) != b"READY=1", "ready after a failed start")


def test_a_node_touches_only_its_own_files():
    for groups in (), ("--groups", "counter,other"):
        cluster = Cluster(BIN, nodes=1, flags=(*FAST, *groups))
        data = cluster.data(1)
        data.mkdir()
        (data / "lost+found").mkdir(mode=0)
        with cluster:
            cluster.wait_leader()
            cluster.ctl("inc", "hits")
            cluster.stop(1)
            for name in "NODE.saved", "wal-copies.tar", "aquota.user":
                (data / name).touch(mode=0)
            (data / "link").symlink_to("lost+found/file")
            cluster.start(1)
            cluster.wait_leader()
            expect(cluster.ctl("inc", "hits").stdout == "2\n", "the node has its data")
            (data / "lost+found").rmdir()
