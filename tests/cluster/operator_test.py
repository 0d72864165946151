"""What a node and tallyctl tell the operator is true: about addresses, options and limits."""

import contextlib
import select
import signal
import socket
import subprocess
import time

from cluster import FAST, Cluster, expect, free_ports, wait_for
from records_test import Records
from system_test import ask, exit_code, on_an_odd_system
import testing
from tls_test import certificates

PROCESSES = 2
BIN = testing.BIN


@on_an_odd_system
def test_an_own_name_that_means_loopback_is_noticed(switches, environment):
    class Named(Cluster):
        def address(self, node):
            return f"n{node}.test:{self.ports[node]}"

        def peers(self, node=None):
            return ",".join(f"{each}={self.address(each)}" for each in self.ids)

    (switches / "n1.test").write_text("127.0.1.1\n")
    (switches / "n2.test").write_text("0.0.0.0\n")  # is not loopback, and leads nowhere else
    with Named(BIN, nodes=2, starts=1, flags=FAST, environment=environment) as cluster:
        expect(exit_code(cluster, 1) == 3 and not cluster.data(1).exists(), "the start")
        for words in "127.0.1.1", "the node at n2.test", f"--listen 0.0.0.0:{cluster.ports[1]}":
            expect(words in cluster.log(1), words)
    (switches / "n2.test").write_text("127.0.1.2\n")
    with Named(BIN, nodes=2, flags=FAST, environment=environment) as cluster:
        wait_for(lambda: "elected leader" in cluster.log(1) + cluster.log(2), "one computer")
        expect("other computers cannot connect" in cluster.log(1), "the warning")


def test_every_flag_has_its_name_in_the_file():
    with Cluster(BIN, nodes=1, starts=0) as cluster:
        def said(line):
            (cluster.home / "node.conf").write_text(line + "\n")
            return subprocess.run([BIN / "tallyd", "--config", cluster.home / "node.conf"],
                                  capture_output=True, text=True, check=False).stderr

        words = subprocess.check_output([BIN / "tallyd", "--help"], text=True).splitlines()
        flags = {line.split()[0][2:] for line in words if line.startswith("  --")}
        expect(len(flags) > 30, flags)
        for flag in flags - {"config", "version"}:
            name = flag.replace("-", "_")
            expect("there is no option" not in said(f"{name}: 1"), name)
        for line in 'redis-listen: "6381"', ' --redis-listen: "6381"':
            expect("write 'redis_listen'" in said(line), line)
        expect("node.conf" not in said("redis_forward: false"), "the name of the manual")


def test_the_unit_needs_no_program_beside_the_shell():
    unit = (testing.TOP / "tools/packaging/tallyd.service").read_text()
    command = unit.partition("ExecReload=")[2].partition("\n")[0].replace("$$", "$")
    with subprocess.Popen(["sleep", "20"]) as process:
        subprocess.run(command, shell=True, check=True,
                       env={"MAINPID": str(process.pid), "PATH": "/nowhere"})
        expect(command.startswith("/bin/sh ") and process.wait() == -signal.SIGHUP, command)


@testing.needs("openssl")
def test_a_key_of_another_type_is_named():
    with certificates() as home:
        subprocess.run(["openssl", "genpkey", "-algorithm", "ED25519", "-out",
                        home / "node1/tls.key"], check=True)
        with Cluster(BIN, nodes=1, tls=home) as cluster:
            expect(exit_code(cluster, 1) == 3, "the start")
            expect("tls.key: not the private key" in cluster.log(1), "the cause")


def test_status_warns_at_four_fifths_of_a_limit():
    cluster = Cluster(BIN, nodes=1, redis=True)
    web = free_ports(1)[0]
    cluster.flags = [*FAST, "--groups", "counter=counters,metadata=records", "--http-listen",
                     f"127.0.0.1:{web}", "--connections-max", "20", "--counters-max", "5",
                     "--connections-per-address-max", "20", "--keys-max", "20"]
    with cluster, contextlib.ExitStack() as stack:
        wait_for(lambda: cluster.ctl("status", code=None).returncode == 0, "both leaders")
        for port, name in (cluster.redis_ports[1], "Redis"), (web, "HTTP"):
            for count in range(1, 17):
                if count == 16:
                    expect(name not in cluster.ctl("status").stdout, f"15 at {name}")
                stack.enter_context(socket.create_connection(("127.0.0.1", port)))
            wait_for(lambda name=name: f"16 of 20 connections to the {name} port are open"
                     in cluster.ctl("status").stdout, name)
        for number in range(4):
            cluster.ctl("--group", "metadata", "put", "hosts", f"h{number}", "a=b")
        for number in range(8):
            cluster.ctl("inc", "hits", "--once", f"key{number}")
        said = cluster.ctl("status").stdout
        for words in ("Redis port come from one address", "HTTP port come from one address",
                      "group 'metadata': 4 of 5 records exist", "8 of 10 keys belong to one"):
            expect(words in said, f"{words}: {said}")
        *_, last = [stack.enter_context(socket.create_connection(("127.0.0.1", web), 20))
                    for _ in range(5)]
        expect(b"this address has too many" in last.recv(999), "the 21st connection")


def test_status_fails_while_commits_take_seconds():
    with Cluster(BIN, nodes=2, flags=("--election-timeout-ms", "3000", "--heartbeat-ms", "100"),
                 redis=True) as cluster:
        leader = cluster.wait_leader()
        cluster.ctl("inc", "hits")
        for is_second in False, True:
            with socket.create_connection(("127.0.0.1", cluster.redis_ports[leader]), 20) as client:
                cluster.pause(3 - leader)
                client.sendall(b"INCR hits\r\n")
                time.sleep(1.2)
                own = f"{leader}={cluster.address(leader)}"
                said = cluster.ctl("--timeout-ms", "200", "status", peers=own, code=None).stderr
                expect(("commits take seconds" in said) == is_second, said)
                cluster.resume(3 - leader)
                expect(client.recv(99).startswith(b":"), "the increment")
            expect("slow commits" in cluster.ctl("status").stdout, "the warning")


def test_a_read_waits_for_a_majority_as_long_as_it_is_told():
    with Cluster(BIN, flags=("--election-timeout-ms", "100", "--heartbeat-ms", "20")) as cluster:
        cluster.ctl("inc", "hits")
        cluster.kill(2)
        cluster.kill(3)
        with subprocess.Popen([BIN / "tallyctl", "--peers", cluster.peers(), "--timeout-ms",
                               "30000", "get", "hits"], stdout=subprocess.PIPE) as get:
            time.sleep(2)
            cluster.start(2)
            expect(get.communicate()[0] == b"1\n", "the read has given up")


def test_a_client_may_pause_longer_than_a_peer():
    with Cluster(BIN, nodes=1, flags=FAST, redis=True) as cluster, \
            socket.create_server(("127.0.0.1", 0)) as relay, socket.socket() as far:
        cluster.wait_leader()
        for number in range(400):
            said = ask(cluster.redis_ports[1], f"INCR {number:0200}")
            expect(said == ":1\r\n", said)
        far.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2048)
        far.connect(("127.0.0.1", cluster.ports[1]))
        with subprocess.Popen([BIN / "tallyctl", "--peers", f"1=127.0.0.1:{relay.getsockname()[1]}",
                               "counters"], stdout=subprocess.DEVNULL) as client, \
                relay.accept()[0] as near:
            received = 0
            while received < 3000:  # until the long answer has begun
                source = select.select([near, far], [], [], 20)[0][0]
                count = (far if source is near else near).send(source.recv(1024))
                expect(count > 0, "the connection has ended early")
                received += count if source is far else 0
            client.kill()
        time.sleep(3.5)
        far.settimeout(1)
        with contextlib.suppress(TimeoutError):
            while True:
                data = far.recv(65536)
                expect(data, "the node has closed the connection")
                received += len(data)
        expect(received > 8000, f"{received} bytes have fitted into the window")


def test_a_put_says_whether_it_has_created_its_record():
    with Records() as cluster:
        cluster.wait_until_ready()
        # Each node is asked at once after another, so its own state is often behind.
        for number in range(0, 60, 3):
            codes = [cluster.ask(1 + (number + step) % 3, method, "t/records/a",
                                 {"labels": {}} if method == "PUT" else None)[0]
                     for step, method in enumerate(("PUT", "PUT", "DELETE"))]
            expect(codes == [201, 200, 200], codes)
        expect(cluster.ask(1, "PUT", "t/records/a", {"labels": {}}, version=0)[0] == 201, "new")
        expect(cluster.ask(1, "PUT", "t/records", {"labels": {}}, selector="*")[0] == 200, "all")


def test_a_full_port_with_tls_sends_no_plain_text():
    with certificates() as home:
        cluster = Cluster(BIN, nodes=1, tls=home, redis=True)
        web = free_ports(1)[0]
        cluster.flags = [*FAST, "--groups", "counter=counters,metadata=records", "--http-listen",
                         f"127.0.0.1:{web}", "--connections-per-address-max", "2"]
        with cluster:
            cluster.wait_leader()
            for address in ("127.0.0.1", cluster.redis_ports[1]), ("127.0.0.1", web):
                with socket.create_connection(address), socket.create_connection(address), \
                        socket.create_connection(address, 20) as third:
                    expect(third.recv(99) == b"", f"plain text at {address}")


def test_the_text_of_a_client_stays_one_value_in_the_log():
    cluster = Cluster(BIN, nodes=1, redis=True)
    (cluster.home / "users").write_text(f"user default on #{'0' * 64} +@all\n")
    cluster.flags = [*FAST, "--insecure", "--redis-users", str(cluster.home / "users")]
    with cluster:
        cluster.wait_leader()
        ask(cluster.redis_ports[1], """AUTH 'a" address="b' wrong""")
        wait_for(lambda: r'user="a\" address=\"b"' in cluster.log(1), "the line")
