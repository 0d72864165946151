"""Tests TLS in real clusters: a running cluster can change to TLS, and invalid certificates are
refused.
"""

import collections
import contextlib
import hashlib
import operator
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/bench"))
from bench_systems import cpu_seconds
from cluster import FAST, Cluster, expect, expect_within, free_ports, wait_for
import testing

BIN = testing.BIN
TOP = pathlib.Path(__file__).resolve().parents[2]


@contextlib.contextmanager
def certificates(*arguments):
    with tempfile.TemporaryDirectory() as home:
        make_certificates(home, *arguments)
        yield pathlib.Path(home)


def make_certificates(home, *arguments):
    subprocess.run([sys.executable, "-B", TOP / "tools/dev/certs.py", home, *arguments],
                   check=True, stdout=subprocess.DEVNULL)


class Counting:
    """Increments a counter again and again in another thread. The test can change the flags for
    tallyctl at any time, by changing `flags`.
    """

    def __init__(self, cluster):
        self.cluster = cluster
        self.flags = []
        self.count = 0
        self.longest = 0
        self.errors = []
        self.stopped = False
        self.thread = threading.Thread(target=self.run)

    def run(self):
        while not self.stopped:
            began = time.monotonic()
            done = self.cluster.ctl(*self.flags, "inc", "hits", code=None)
            self.longest = max(self.longest, time.monotonic() - began)
            self.count += 1
            if done.stdout != f"{self.count}\n":
                self.errors.append(f"increment {self.count}: {done.stdout}{done.stderr}")
                return

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_why):
        self.stopped = True
        self.thread.join()


def restart_each(cluster, *flags_of_all, directory=None):
    """Restarts the nodes one after the other with new options. Waits after each restart until
    the node is part of the cluster again.
    """
    for node in cluster.ids:
        cluster.stop(node)
        flags = ["--tls", str(directory / f"node{node}")] if directory else []
        cluster.start(node, *flags, *flags_of_all)
        tls = ["--tls", str(directory / "client")] if directory else []

        def caught_up(node=node, tls=tls):
            text = cluster.ctl(*tls, "status", code=None).stdout
            return "leader" in text and not re.search(rf"^ *{node} .*unreachable", text, re.M)
        wait_for(caught_up, f"node {node} is back")


def test_a_running_cluster_switches_to_tls_without_downtime():
    """Changes a running cluster to TLS, with the same steps as in docs/counter/security.md. Clients
    must be served all the time.
    """
    with certificates() as home, Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        with Counting(cluster) as counting:
            client = ["--tls", str(home / "client")]
            wait_for(lambda: counting.count > 3, "increments without TLS")
            restart_each(cluster, "--insecure", directory=home)
            expect("without TLS" in cluster.log(1), "at first, the others do not understand TLS")
            counting.flags = client

            def uses_only_tls():
                status = cluster.ctl(*client, "status", code=None)
                return status.returncode == 0 and "without TLS" not in status.stdout

            wait_for(uses_only_tls, "nobody connects without TLS any more")
            cluster.ctl("get", "hits")
            said = cluster.ctl(*client, "status").stdout
            expect(re.search(r"last unencrypted connection was opened \d seconds? ago", said), said)
            restart_each(cluster, directory=home)
            count = counting.count
            wait_for(lambda: counting.count > count + 3, "increments with TLS")
        expect(not counting.errors, f"{counting.errors}")
        expect_within(5, counting.longest, "an increment")
        refused = cluster.ctl("get", "hits", code=2).stderr
        expect("without a suitable certificate" in refused, refused)
        cluster.assert_running()


def first_message(group=None):
    """Returns the first message of a TLS handshake (ClientHello). `group` is the only group that
    it offers for the key exchange. None: it offers those that OpenSSL prefers.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    if group:
        context.set_ecdh_curve(group)
    outgoing = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing).do_handshake()
    return outgoing.read()


class Flood:
    """Begins 300 TLS handshakes per second with each node, in another thread, and completes none.
    It uses another IP address than the nodes and their clients.
    """

    def __init__(self, cluster, message):
        self.ports = cluster.ports.values()
        self.message = message
        self.count = 0
        self.stopped = False
        self.thread = threading.Thread(target=self.run)

    def run(self):
        began = time.monotonic()
        open_sockets = collections.deque()
        while not self.stopped:
            for port in self.ports:
                # Ignore connection errors, because nobody listens at a node's port while it
                # restarts.
                with contextlib.suppress(OSError):
                    open_sockets.append(socket.create_connection(
                        ("127.0.0.1", port), timeout=1, source_address=("127.0.0.9", 0)))
                    open_sockets[-1].sendall(self.message)
            while len(open_sockets) > 900:
                open_sockets.popleft().close()
            self.count += 1
            time.sleep(max(0, began + self.count / 300 - time.monotonic()))
        for each in open_sockets:
            each.close()

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_why):
        self.stopped = True
        self.thread.join()


def test_a_handshake_flood_does_not_block_peers_or_clients():
    """If the nodes accepted P-384 for the key exchange, each handshake would cost them about 5 ms.
    They would then have no time for anybody else.
    """
    with certificates() as home, Cluster(BIN, flags=FAST, tls=home) as cluster:
        cluster.wait_leader()
        with Flood(cluster, first_message("secp384r1")) as flood:
            wait_for(lambda: flood.count > 300, "the flood has begun")
            cluster.kill(3)
            began = time.monotonic()
            cluster.start(3)

            def is_back():
                nodes = cluster.status()
                peers = [peer for node in nodes for peer in node.get("peers", [])]
                return len(peers) == 6 and all(peer["connected"] for peer in peers)
            wait_for(is_back, "all nodes are connected again")
            expect_within(5, time.monotonic() - began, "connecting all nodes again")
            began = time.monotonic()
            expect(cluster.ctl("inc", "hits").stdout == "1\n", "an increment is answered")
            expect_within(2, time.monotonic() - began, "an increment")


def talk(cluster, node, certificate, authority):
    """Connects to the node as an unknown program would, and sends an invalid byte. Returns
    "closed" if the certificate was accepted, otherwise the error.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(authority / "ca" / "ca.crt")
    if certificate:
        context.load_cert_chain(certificate / "tls.crt", certificate / "tls.key")
    try:
        with socket.create_connection(("127.0.0.1", cluster.ports[node]), timeout=10) as plain:
            with context.wrap_socket(plain) as secured:
                secured.sendall(b"x")
                secured.recv(1)
                return "closed"
    except (ssl.SSLError, OSError) as error:
        return str(error)


def test_invalid_certificates_are_refused():
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(certificates())
        foreign = stack.enter_context(certificates())
        expired = stack.enter_context(tempfile.TemporaryDirectory())
        shutil.copytree(home / "ca", pathlib.Path(expired) / "ca")
        make_certificates(expired, "--days=0")
        cluster = Cluster(BIN, nodes=1, flags=(*FAST, "--tls", str(home / "node1")))
        stack.enter_context(cluster)
        client = ["--tls", str(home / "client")]
        wait_for(lambda: cluster.ctl(*client, "get", "hits", code=None).returncode == 0, "a leader")

        for certificate, why in ((pathlib.Path(expired) / "node2", "expired"),
                                 (foreign / "node2", "unknown ca"), (None, "required")):
            said = talk(cluster, 1, certificate, home)
            expect(why in said, f"{certificate}: '{why}' is not in: {said}")
        # Here, "closed" means success: the node has accepted the certificate, and closed the
        # connection only because talk() sends garbage after the handshake. With a bad certificate,
        # talk() would return a TLS error instead.
        expect(talk(cluster, 1, home / "node2", home) == "closed", "a good certificate")

        # Checks that tallyctl fails with the certificates in `directory`, and that its error
        # message contains all `words`.
        def refused(directory, *words):
            done = cluster.ctl("--tls", str(directory), "get", "hits", code=2)
            for word in words:
                expect(word in done.stderr, f"'{word}' is not in: {done.stderr}")
        refused(pathlib.Path(expired) / "client", "client/tls.crt", "expired")
        refused(foreign / "client", "this program refuses its certificate")
        refused(home / "nowhere", "nowhere/tls.crt", "No such file")
        expect(cluster.ctl(*client, "inc", "hits").stdout == "1\n", "the node goes on")


def test_only_administrators_may_administer():
    with certificates() as home:
        with Cluster(BIN, nodes=1, flags=(*FAST, "--tls", str(home / "node1"))) as cluster:
            client, admin = (["--tls", str(home / name)] for name in ("client", "admin"))
            wait_for(lambda: cluster.ctl(*client, "get", "hits", code=None).returncode == 0,
                     "a leader")
            expect(cluster.ctl(*client, "inc", "hits").stdout == "1\n", "a client may count")
            for command in (["snapshot"], ["transfer"], ["members", "remove", "1"]):
                refused = cluster.ctl(*client, *command, code=2)
                said = refused.stdout + refused.stderr
                expect("permission 'administer'" in said, f"{command}: {refused}")
            cluster.ctl(*admin, "snapshot")


def test_the_certs_script_adds_and_renews_certificates():
    def read(home):
        return {path.relative_to(home).as_posix(): path.read_bytes()
                for path in home.glob("*/*") if path.is_file()}

    def names(path):
        return subprocess.run(["openssl", "x509", "-in", path, "-noout", "-ext", "subjectAltName"],
                              check=True, capture_output=True, text=True).stdout

    with certificates("--cluster", "my shop", "--nodes", "1=10.0.0.1,2=10.0.0.2") as home:
        before = read(home)
        node = names(home / "node1/tls.crt")
        make_certificates(home, "--clients", "till=count")
        after = read(home)
        expect({name: after[name] for name in before} == before, "the other files are unchanged")
        expect(set(after) - set(before) == {"till/ca.crt", "till/tls.crt", "till/tls.key"},
               f"{sorted(after)}")
        till = names(home / "till/tls.crt")
        expect("tally://my%20shop/client/count" in till, till)

        # Without flags, certs.py renews all certificates. Each must still be issued for the same
        # names and addresses as before.
        key = home / "node1/tls.key"
        key.chmod(0o640)
        if os.geteuid() == 0:
            os.chown(key, 4711, 4712)
        rights = operator.attrgetter("st_uid", "st_gid", "st_mode")
        old_rights = rights(key.stat())
        make_certificates(home)
        expect(rights(key.stat()) == old_rights, "the node can still read its key")
        renewed = read(home)
        expect(all((renewed[name] == after[name]) == name.endswith(("ca.crt", "ca.key"))
                   for name in after), "all certificates are new, and the authority is the old one")
        expect("IP Address:10.0.0.1" in node and names(home / "node1/tls.crt") == node, node)
        expect(names(home / "till/tls.crt") == till, till)

        # Hide the certificate authority. Without it, certs.py cannot create certificates that the
        # nodes accept. So the script must fail, and must not change any file.
        (home / "ca").rename(home.parent / f"{home.name}-ca")
        try:
            done = subprocess.run([sys.executable, "-B", TOP / "tools/dev/certs.py", home,
                                   "--clients", "other=read"], capture_output=True, text=True,
                                  check=False)
        finally:
            (home.parent / f"{home.name}-ca").rename(home / "ca")
        expect(done.returncode != 0 and "/ca is missing" in done.stderr, f"{done}")
        expect(read(home) == renewed, "nothing has changed")


def test_stalled_handshakes_are_closed_and_block_no_clients():
    with certificates() as home:
        with Cluster(BIN, nodes=1, flags=(*FAST, "--tls", str(home / "node1"))) as cluster:
            client = ["--tls", str(home / "client")]
            wait_for(lambda: cluster.ctl(*client, "get", "hits", code=None).returncode == 0,
                     "a leader")
            hello = first_message()
            with contextlib.ExitStack() as stack:
                strangers = []
                for at in range(300):
                    each = stack.enter_context(
                        socket.create_connection(("127.0.0.1", cluster.ports[1]), timeout=10))
                    # Half of the clients send the whole first message of the TLS handshake, and the
                    # other half send only its first 100 bytes. Ignore errors, because the node may
                    # already have closed the connection.
                    with contextlib.suppress(OSError):
                        each.sendall(hello[:None if at % 2 else 100])
                    strangers.append(each)
                began = time.monotonic()
                expect(cluster.ctl(*client, "inc", "hits").stdout == "1\n", "others are served")
                for each in strangers:
                    with contextlib.suppress(ConnectionError):
                        while each.recv(65536):
                            pass
                expect_within(10, time.monotonic() - began, "closing the connections of strangers")


def test_certificates_are_reloaded():
    with certificates() as home:
        with Cluster(BIN, nodes=1, flags=(*FAST, "--tls", str(home / "node1"))) as cluster:
            client = ["--tls", str(home / "client")]
            wait_for(lambda: cluster.ctl(*client, "get", "hits", code=None).returncode == 0,
                     "a leader")

            def reload(expected):
                since = len(cluster.log(1))
                os.kill(cluster.processes[1].pid, signal.SIGHUP)
                wait_for(lambda: expected in cluster.log(1)[since:], f"the log says '{expected}'")

            key = home / "node1" / "tls.key"
            key.rename(home / "away")
            reload("node1/tls.key: No such file or directory")
            expect(cluster.ctl(*client, "inc", "hits").stdout == "1\n", "the old one stays in use")
            # Replace the certificate authority. After the node has reloaded its certificates, it
            # must accept the clients of the new authority, and must refuse those of the old one.
            old = home / "old" / "client"
            shutil.copytree(home / "client", old)
            for name in ("ca", "node1", "node2", "node3", "client", "admin"):
                shutil.rmtree(home / name)
            make_certificates(home)
            cluster.ctl(*client, "get", "hits", code=2)
            reload("the certificates in")
            expect(cluster.ctl(*client, "inc", "hits").stdout == "2\n", "the new one is used")
            cluster.ctl("--tls", str(old), "get", "hits", code=2)


LONG_PIPELINE = """
import redis, sys
port, home = sys.argv[1:]
client = redis.Redis(port=int(port), ssl=True, ssl_ca_certs=f"{home}/ca.crt",
                     ssl_certfile=f"{home}/tls.crt", ssl_keyfile=f"{home}/tls.key")
pipeline = client.pipeline(transaction=False)
for _ in range(50_000):
    pipeline.incr("many")
assert pipeline.execute() == list(range(1, 50_001))
print(client.get("many").decode())
"""


@testing.needs("redis-cli", "python:redis")
def test_redis_clients_authenticate_and_work_over_tls():
    with certificates("--clients", "client=count,reader=read") as home:
        users = home / "users"
        users.write_text(f"user shop on #{hashlib.sha256(b'secret').hexdigest()} +@read +@write\n")

        def ask(*words, certificate=None, tls=True):
            flags = ["--tls", "--cacert", home / "ca" / "ca.crt"] if tls else []
            if certificate:
                flags += ["--cert", home / certificate / "tls.crt",
                          "--key", home / certificate / "tls.key"]
            done = subprocess.run(["redis-cli", "-p", str(cluster.redis_ports[1]), *flags, *words],
                                  capture_output=True, text=True, timeout=20, check=False)
            return (done.stdout + done.stderr).strip()

        def wait_leader():
            wait_for(lambda: cluster.ctl("--tls", str(home / "client"), "get", "hits",
                                         code=None).returncode == 0, "a leader")

        flags = (*FAST, "--tls", str(home / "node1"))
        with Cluster(BIN, nodes=1, flags=flags, redis=True) as cluster:
            wait_leader()
            for certificate, words, expected in (
                    ("client", ["INCR", "hits"], "1"), ("reader", ["GET", "hits"], "1"),
                    ("reader", ["INCR", "hits"], "NOPERM"), (None, ["INCR", "hits"], "rror")):
                said = ask(*words, certificate=certificate)
                expect(expected in said, f"{certificate} {words}: {said}")
            said = ask("INCR", "hits", tls=False)
            expect("only connections with TLS" in said, said)
            # A Python client sends a pipeline that is larger than a TLS record and larger than a
            # socket buffer. Each command must be executed and answered.
            done = subprocess.run(
                ["/usr/bin/python3", "-c", LONG_PIPELINE, str(cluster.redis_ports[1]),
                 str(home / "client")], capture_output=True, text=True, timeout=60, check=False)
            expect(done.stdout == "50000\n", f"{done}")

        with Cluster(BIN, nodes=1, flags=(*flags, "--redis-users", str(users)),
                     redis=True) as cluster:
            wait_leader()
            said = ask("INCR", "hits")
            expect("NOAUTH" in said, said)
            said = ask("--user", "shop", "--pass", "secret", "--no-auth-warning", "INCR", "hits")
            expect(said == "1", said)


def test_tcp_urgent_data_does_not_make_the_node_spin():
    # Check that the node stays idle after a stranger sends it one byte of TCP urgent data
    # (MSG_OOB). A normal read does not consume such a byte. If epoll kept waking the node for it,
    # the node would spin at 100% CPU.
    with certificates("--clients", "client=count") as home:
        flags = (*FAST, "--tls", str(home / "node1"))
        with Cluster(BIN, nodes=1, flags=flags, redis=True) as cluster:
            wait_for(lambda: cluster.ctl("--tls", str(home / "client"), "get", "hits",
                                         code=None).returncode == 0, "a leader")
            with socket.create_connection(("127.0.0.1", cluster.redis_ports[1])) as stranger:
                stranger.sendall(b"!", socket.MSG_OOB)
                before = cpu_seconds(cluster.pids()[1])
                time.sleep(1)
                used = cpu_seconds(cluster.pids()[1]) - before
            expect(used < 0.3, f"the idle node used {used} s of processor time in one second")


def test_a_public_port_requires_tls_or_the_insecure_flag():
    with tempfile.TemporaryDirectory() as home, certificates() as files:
        port, redis_port, metrics_port = free_ports(3)

        def command(number, *more):
            return [str(BIN / "tallyd"), "--id", "1", "--data", f"{home}/data{number}", "--peers",
                    f"1=127.0.0.1:{port}", "--bootstrap", *more]

        def refused(*more):
            done = subprocess.run(command(0, *more), capture_output=True, text=True, timeout=20,
                                  check=False)
            expect(done.returncode in (2, 3), f"{more}: exit {done.returncode}: {done.stderr}")
            return done.stderr

        listen = ("--listen", f"0.0.0.0:{port}")
        redis = ("--redis-listen", f"0.0.0.0:{redis_port}",
                 "--redis-advertise", f"127.0.0.1:{redis_port}")
        for flags in (listen, redis):
            said = refused(*flags)
            expect(flags[1] in said and "--tls" in said and "--insecure" in said, said)
        said = refused("--tls", str(files / "node2"))
        expect("tally://tally/node/2, not for tally://tally/node/1" in said, said)
        said = refused("--tls", str(files / "client"))
        expect("client/count, not for tally://tally/node/1" in said, said)

        # Without TLS, a node normally needs --insecure to accept connections from other computers.
        # The port for monitoring is an exception, because nobody can change anything through it.
        metrics = ("--metrics-listen", f"0.0.0.0:{metrics_port}")
        for number, (flags, is_insecure) in enumerate((
                (metrics, False),
                ((*listen, "--insecure"), True),
                ((*listen, "--tls", str(files / "node1")), False),
                ((*listen, "--tls", str(files / "node1"), "--insecure"), True)), start=1):
            with subprocess.Popen(command(number, *flags), stderr=subprocess.PIPE,
                                  text=True) as node:
                try:
                    tls = ["--tls", str(files / "client")] if "--tls" in flags else []
                    status = [str(BIN / "tallyctl"), *tls, "--peers", f"1=127.0.0.1:{port}",
                              "status"]
                    told = []

                    def leads(status=status, told=told):
                        done = subprocess.run(status, capture_output=True, text=True, check=False)
                        told[:] = [done.stdout + done.stderr]
                        return done.returncode == 0
                    wait_for(leads, f"{flags}: a leader")
                finally:
                    node.terminate()
                log = node.communicate()[1]
                expect(("insecure" in log) == is_insecure, f"{flags}: {log}")
                expect(("insecure" in told[0]) == is_insecure, f"{flags}: {told}")
