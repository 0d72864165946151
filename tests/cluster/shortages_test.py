"""Nothing stops the event loop: neither failing system calls, nor a terminal, nor heavy work."""

import concurrent.futures
import contextlib
import errno
import os
import pty
import re
import resource
import signal
import socket
import subprocess
import time

from cluster import FAST, Cluster, expect, expect_within, free_ports, wait_for
from system_test import ask, exit_code, on_an_odd_system
import testing

PROCESSES = 2
BIN = testing.BIN


def counts(port):
    with contextlib.suppress(OSError):
        return ask(port, "INCR hits").startswith(":")
    return False


@on_an_odd_system
def test_a_node_outlives_failing_calls(switches, environment):
    with Cluster(BIN, nodes=1, flags=FAST, redis=True, environment=environment) as cluster:
        cluster.wait_leader()
        port = cluster.redis_ports[1]
        # The client waits for the first ones, and loses its connection to the last two.
        for call, code in (("epoll_ctl", errno.ENOSPC), ("epoll_ctl", errno.ENOMEM),
                           ("epoll_pwait2", errno.ENOMEM), ("accept4", errno.EMFILE),
                           ("accept4", errno.EPERM), ("accept4", errno.ECONNABORTED),
                           ("recv", errno.ENOMEM), ("send", errno.ENOBUFS)):
            (switches / f"fails_{call}").write_text(f"{code}\n")
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                counted = pool.submit(counts, port)
                time.sleep(0.1)
                (switches / f"fails_{call}").unlink()
                expect(counted.result() or call in ("recv", "send"), f"during {call}, {code}")
            expect(counts(port), f"after {call}, {code}")
        expect("fs.epoll.max_user_watches" in cluster.log(1), "the cause of the wait")

        (switches / "fails_openat").write_text(f"{errno.ENFILE}\n")
        cluster.processes[1].send_signal(signal.SIGUSR2)
        time.sleep(0.1)
        expect(not (cluster.data(1) / "DESCRIPTION").exists(), "the error was not injected")
        (switches / "fails_openat").unlink()
        wait_for((cluster.data(1) / "DESCRIPTION").exists, "the file that had to wait")
        cluster.stop(1)


@on_an_odd_system
def test_interrupted_calls_are_repeated(switches, environment):
    for call in "getrandom", "recv", "send", "fstatvfs":
        (switches / f"fails_{call}").write_text(f"{errno.EINTR}\n")
    with Cluster(BIN, nodes=1, flags=FAST, redis=True, environment=environment) as cluster:
        cluster.wait_leader()
        for count in 1, 2, 3:
            expect(ask(cluster.redis_ports[1], "INCR hits") == f":{count}\r\n", count)


@on_an_odd_system
def test_a_start_without_resources_ends_with_a_message(switches, environment):
    for call, code, words in (("epoll_create1", errno.EMFILE, "epoll_create1: Too many open"),
                              ("signalfd", errno.ENOMEM, "signalfd: Cannot allocate"),
                              ("eventfd", errno.ENFILE, "eventfd: Too many open"),
                              ("pthread_create", errno.EAGAIN, "lack of threads")):
        (switches / f"fails_{call}").write_text(f"{code}\n")
        with Cluster(BIN, nodes=1, flags=FAST, environment=environment) as cluster:
            expect(exit_code(cluster, 1) == 3 and words in cluster.log(1), words)
        (switches / f"fails_{call}").unlink()


def test_a_limit_on_the_size_of_files_ends_with_a_message():
    with Cluster(BIN, nodes=1, flags=FAST, entry=("prlimit", "--fsize=20000")) as cluster:
        expect(exit_code(cluster, 1) == 3 and "wal-" in cluster.log(1), "SIGXFSZ")


def test_a_terminal_that_nobody_reads_stops_nothing():
    unread, terminal = pty.openpty()
    with Cluster(BIN, nodes=1, starts=0, flags=FAST, redis=True) as cluster:
        cluster.starts = 1
        node = cluster.processes[1] = subprocess.Popen(cluster.command(1), stderr=terminal)
        port = cluster.redis_ports[1]
        wait_for(lambda: counts(port), "the start")
        for _ in range(400):
            node.send_signal(signal.SIGHUP)  # logs a line
            expect(counts(port), "the node hangs")
        node.terminate()
        expect(node.wait(timeout=20) == 0, "SIGTERM")
    os.close(unread)
    os.close(terminal)


def test_selectors_leave_time_for_another_group():
    def send(client, method, path, body=""):
        client.sendall(f"{method} /v1/tables/hosts/records{path} HTTP/1.1\r\nHost: localhost\r\n"
                       f"Content-Length: {len(body)}\r\n\r\n{body}".encode())

    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    cluster = Cluster(BIN, nodes=1, redis=True)
    port = free_ports(1)[0]
    cluster.flags = [*FAST, "--groups", "counter=counters,metadata=records", "--http-listen",
                     f"127.0.0.1:{port}", "--request-timeout-ms", "120000"]
    with cluster, contextlib.ExitStack() as stack:
        cluster.wait_leader()
        cluster.ctl("--group", "metadata", "put", "other", "a", "b=c")
        clients = [stack.enter_context(socket.create_connection(("127.0.0.1", port), 120))
                   for _ in range(500)]
        for first in range(0, 8000, len(clients)):
            for number, client in enumerate(clients, first):
                send(client, "PUT", f"/web-{number}", '{"labels":{"env":"qa"}}')
            expect(all(b" 201 " in client.recv(999) for client in clients), "the records")
        for method in "GET", "DELETE":
            for client in clients:
                send(client, method, "?selector=env%20notin%20(qa)")
            begun = time.monotonic()
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                answers = pool.submit(lambda: [client.recv(999) for client in clients])
                waits = []
                while not answers.done():
                    asked = time.monotonic()
                    expect(counts(cluster.redis_ports[1]), "an increment")
                    waits.append(time.monotonic() - asked)
            expect(all(b" 200 " in answer for answer in answers.result()), method)
            took = time.monotonic() - begun
            print(f"{method}: {took:.2f} s; the longest of {len(waits)} waits: {max(waits):.3f} s")
            expect_within(max(took / 3, 0.2), max(waits), f"an increment beside {method}")

        # A pause of the process makes the call that it hits a slow one.
        for method, words in ("GET", "a query after entry"), ("DELETE", "applying entry"):
            def is_logged(method=method, words=words):
                for client in clients[:100]:
                    send(client, method, "?selector=env%20notin%20(qa)")
                time.sleep(0.03)
                cluster.pause(1)
                time.sleep(0.15)
                cluster.resume(1)
                for client in clients[:100]:
                    client.recv(999)
                return re.search(rf"{words} \d+ took \d+ ms", cluster.log(1))
            wait_for(is_logged, words)
