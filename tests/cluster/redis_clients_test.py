"""Tests a real cluster with Redis clients: redis-cli, redis-benchmark, five client libraries, and
invalid data that no library would send.

The libraries increment counters while leaders are killed. At the end, each counter must contain
all acknowledged increments, and none of the increments that were reported as not applied.
Increments with an unknown outcome may be missing or not. The programs in tests/cluster/clients
send the increments and report the numbers.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import random
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/bench"))
from bench_overload import connections
from bench_systems import Tally
from cluster import (SHORT_TIMEOUTS, SMALL_FILES, Cluster, Failure, TooSlow, expect, expect_within,
                     wait_for)
import testing

BIN = testing.BIN
HERE = pathlib.Path(__file__).resolve().parent
# `./dev` installs the JavaScript libraries in this directory.
NODE_MODULES = HERE.parents[1] / "build/clients/node_modules"
NODE_CLIENTS = ("node", NODE_MODULES / "ioredis", NODE_MODULES / "redis")
# The time limit in seconds for everything that should be fast. It is so long because other programs
# may be using the computer.
PATIENCE = 60
# Only a leader measures the stages of a command, so tests that count them must keep theirs.
STEADY_LEADER = ("--election-timeout-ms", "3000")


class RedisCluster(Cluster):
    def __init__(self, *more, timeouts=SHORT_TIMEOUTS):
        super().__init__(BIN, flags=(*timeouts, *SMALL_FILES, *more), redis=True)

    def wait_served(self):
        leader = self.wait_leader()
        for node in self.ids:
            with Client(self.redis_ports[node]) as client:
                expect(client.ask("INCR warm").startswith(b":"), f"node {node} serves")
        return leader

    def followers_ports(self, leader):
        return [str(self.redis_ports[node]) for node in self.ids if node != leader]

    def all_ports(self):
        return [str(self.redis_ports[node]) for node in self.ids]

    def value(self, counter):
        with Client(next(self.redis_ports[node] for node in self.processes)) as client:
            answer = client.ask(f"GET {counter}")
        return int(answer.split(b"\r\n")[1]) if answer[:1] == b"$" and answer[1:2] != b"-" else 0


class Client:
    """A connection to a Redis port. Commands and answers are lines of text."""

    def __init__(self, port):
        until = time.monotonic() + PATIENCE
        while True:
            try:
                self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)
                break
            except OSError:
                if time.monotonic() > until:
                    raise
                time.sleep(0.02)
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_rest):
        self.file.close()
        self.socket.close()

    def read(self):
        line = self.file.readline()
        if line[:1] == b"$" and line[:2] != b"$-":
            return line + self.file.read(int(line[1:]) + 2)
        if line[:1] == b"*":
            return line + b"".join(self.read() for _ in range(int(line[1:])))
        return line

    def ask(self, line):
        self.socket.sendall(line.encode() + b"\r\n")
        return self.read()


def run(*words, timeout=300):
    done = subprocess.run(words, capture_output=True, text=True, timeout=timeout, check=False)
    expect(done.returncode == 0, f"{' '.join(map(str, words))}: {done.stdout}{done.stderr}")
    return done.stdout


@testing.needs("redis-cli", "redis-benchmark")
def test_redis_cli_and_redis_benchmark():
    with RedisCluster() as cluster:
        cluster.wait_served()
        for node in cluster.ids:
            said = run("redis-cli", "-p", str(cluster.redis_ports[node]), "INCRBY", "hits", "5")
            expect(said == f"{5 * node}\n", f"INCRBY on node {node}: {said}")
        port = str(cluster.redis_ports[1])
        expect(run("redis-cli", "-p", port, "GET", "hits") == "15\n", "GET")
        said = run("redis-cli", "-3", "-p", port, "MGET", "hits", "none")
        expect(said.split() == ["15"], f"MGET: {said}")
        roles = [re.search("role:(\\w+)", run("redis-cli", "-p", each, "INFO")).group(1)
                 for each in cluster.all_ports()]
        expect(sorted(roles) == ["master", "slave", "slave"], f"{roles}")
        for each in cluster.all_ports():
            said = run("redis-benchmark", "-p", each, "-t", "incr,get,ping", "-n", "2000",
                       "-c", "20", "--csv")
            tests = [line.split(",")[0] for line in said.splitlines()[1:]]
            expect(sorted(tests) == ['"GET"', '"INCR"', '"PING_INLINE"', '"PING_MBULK"'], said)
        said = run("redis-benchmark", "-p", port, "-t", "incr", "-n", "20000", "-P", "16",
                   "-c", "16", "--csv")
        expect('"INCR"' in said, said)
        expect(cluster.value("counter:__rand_int__") == 3 * 2000 + 20000, "every one is counted")
        text = urllib.request.urlopen(
            f"http://127.0.0.1:{cluster.metrics_ports[1]}/metrics", timeout=10).read().decode()
        counted = re.search('tally_redis_commands_total{kind="increment"} (\\d+)', text)
        expect(counted and int(counted.group(1)) >= 22000, text[-2000:])


@testing.needs("redis-benchmark")
def test_the_metrics_count_every_client_of_a_combined_request():
    names = ("tally_requests_total", 'tally_answers_total{outcome="ok"',
             'tally_stage_seconds_count{stage="committed"')
    with RedisCluster(timeouts=STEADY_LEADER) as cluster:
        port = str(cluster.redis_ports[cluster.wait_served()])
        run("redis-benchmark", "-p", port, "-t", "incr", "-n", "20000", "-c", "200", "--csv")
        expect(cluster.value("counter:__rand_int__") == 20000, "every increment is applied")
        for name in names:
            # The metric may be a little above 20,000, because it also counts the nodes' own
            # requests, such as those that open sessions.
            count = cluster.metric(name)
            expect(20000 <= count < 22000, f"{name} is {count} after 20000 increments")


def test_the_metrics_count_a_combined_request_that_waits_for_its_session():
    name = 'tally_stage_seconds_count{stage="committed"'
    with RedisCluster(timeouts=STEADY_LEADER) as cluster, contextlib.ExitStack() as stack:
        leader = cluster.wait_leader()
        followers = [node for node in cluster.ids if node != leader]
        with Client(cluster.redis_ports[followers[0]]) as client:
            expect(client.ask("INCR hits") == b":1\r\n", "the counter exists")
        probe, *clients = (stack.enter_context(Client(cluster.redis_ports[leader]))
                           for _ in range(61))
        for client in clients:
            client.ask("PING")
        before = cluster.metric(name)
        for node in followers:
            cluster.pause(node)
        # The first client makes the leader ask for a session. The others arrive in one later turn.
        for group in (clients[:1], clients[1:]):
            cluster.pause(leader)
            for client in group:
                client.socket.sendall(b"INCR hits\r\n")
            cluster.resume(leader)
            probe.ask("PING")
            probe.ask("PING")
        for node in followers:
            cluster.resume(node)
        expect(all(client.read().startswith(b":") for client in clients), "all are applied")
        count = cluster.metric(name) - before
        expect(60 <= count < 80, f"{name} rose by {count} with 60 increments")


def test_long_pipelines_are_answered_in_order():
    """Many libraries send all commands of a pipeline before they read the first answer. This
    must work for long pipelines, too.
    """
    with RedisCluster() as cluster:
        leader = cluster.wait_served()
        for port in (cluster.redis_ports[leader], *cluster.followers_ports(leader)[:1]):
            with Client(port) as client:
                count = 300_000
                client.socket.sendall(f"INCR long-{port}\r\n".encode() * count)
                for number in range(1, count + 1):
                    answer = client.read()
                    expect(answer == b":%d\r\n" % number, f"{answer} instead of {number}")
                pair = f"INCR mixed-{port}\r\nGET mixed-{port}\r\n"
                client.socket.sendall(pair.encode() * 5000)
                for number in range(1, 5001):
                    answer = client.read() + client.read()
                    wanted = b":%d\r\n$%d\r\n%d\r\n" % (number, len(str(number)), number)
                    expect(answer == wanted, f"{answer} instead of {wanted}")
                answer = client.ask("MGET" + f" mixed-{port}" * 100)
                expect(answer == b"*100\r\n" + b"$4\r\n5000\r\n" * 100, f"{answer}")


def test_a_restarted_follower_serves_at_once():
    with RedisCluster() as cluster:
        follower = next(node for node in cluster.ids if node != cluster.wait_served())
        for turn in range(10):
            cluster.kill(follower)
            time.sleep(0.1 * turn)
            cluster.start(follower)
            with Client(cluster.redis_ports[follower]) as client:
                for command in ("INCR first", "GET first"):
                    began = time.monotonic()
                    answer = client.ask(command)
                    expect(answer.startswith((b":", b"$")), f"{command}: {answer}")
                    expect_within(2, time.monotonic() - began, command)


# A test script that tries in two ways to run a Redis transaction with WATCH. Tally does not support
# WATCH, so both tries must fail.
WATCHING = """
import redis, sys
client = redis.Redis(port=int(sys.argv[1]))
try:
    client.transaction(lambda pipeline: pipeline.incr("guarded"), "guarded")
except redis.ResponseError as error:
    print(error)
with client.pipeline() as pipeline:
    try:
        pipeline.watch("guarded")
    except redis.ResponseError:
        pass
    pipeline.multi()
    pipeline.incr("guarded")
    try:
        pipeline.execute()
    except redis.ResponseError as error:
        print(error)
print(client.get("guarded"), client.pipeline().incr("free").execute(), client.dbsize())
"""


@testing.needs("python:redis")
def test_redis_watch_is_refused_and_aborts_the_transaction():
    with RedisCluster() as cluster:
        leader = cluster.wait_served()
        port = str(cluster.redis_ports[leader])
        said = run("/usr/bin/python3", "-c", WATCHING, port).splitlines()
        expect(len(said) == 3, f"{said}")
        expect("WATCH is not supported: " in said[0] and "TALLY.INCRBY" in said[0], said[0])
        expect("NOT_APPLIED" in said[1] and "WATCH" in said[1], said[1])
        expect(said[2] == "None [1] 2", said[2])


@testing.needs("redis-cli")
def test_redis_users_are_authenticated_and_reloaded():
    def line(name, password, permissions):
        return f"user {name} on #{hashlib.sha256(password.encode()).hexdigest()} {permissions}\n"

    with tempfile.TemporaryDirectory() as home:
        users = pathlib.Path(home) / "users"
        users.write_text(line("shop", "first", "+@write"))
        with RedisCluster("--redis-users", str(users), "--insecure") as cluster:
            leader = cluster.wait_leader()
            port = cluster.redis_ports[leader]
            with Client(port) as client:
                expect(client.ask("INCR a").startswith(b"-NOAUTH"), "nobody counts without a name")
                expect(client.ask("AUTH shop first") == b"+OK\r\n", "the password is right")
                expect(client.ask("INCR a") == b":1\r\n", "shop may count")
                users.write_text(line("shop", "second", "+@read"))
                cluster.processes[leader].send_signal(signal.SIGHUP)
                expect(client.file.read() == b"", "the password has changed")
            said = run("redis-cli", "-p", str(port), "--no-auth-warning", "--user", "shop",
                       "--pass", "second", "GET", "a")
            expect(said == "1\n", said)
            with Client(port) as client:
                expect(client.ask("AUTH shop first").startswith(b"-WRONGPASS"), "an old password")
                expect(client.ask("AUTH shop second") == b"+OK\r\n", "the new password")
                expect(client.ask("INCR a").startswith(b"-NOPERM"), "shop may only read now")
            wait_for(lambda: "redis client refused" in cluster.log(leader), "a logged refusal")


@testing.needs(*NODE_CLIENTS, "python:redis", "perl:Redis", "header:hiredis/hiredis.h")
def test_client_libraries_lose_no_increments_in_failovers():
    with tempfile.TemporaryDirectory() as home, RedisCluster() as cluster:
        hiredis = pathlib.Path(home) / "hiredis"
        run("g++", "-std=c++20", "-o", str(hiredis), str(HERE / "clients/hiredis.cpp"), "-lhiredis")
        leader = cluster.wait_served()
        followers = cluster.followers_ports(leader)
        everyone = [str(cluster.redis_ports[leader]), *followers]
        libraries = {
            "hiredis": [str(hiredis)],
            # Use the system's own Python, because the package redis is installed there on Debian.
            "redis-py": ["/usr/bin/python3", "-B", str(HERE / "clients/redis_py.py")],
            "perl": ["perl", str(HERE / "clients/redis_perl.pl")],
            "ioredis": ["node", str(HERE / "clients/ioredis.js"), "{}"],
            "ioredis-no-retries": ["node", str(HERE / "clients/ioredis.js"),
                                   '{"maxRetriesPerRequest": 0}'],
            "node-redis": ["node", str(HERE / "clients/node_redis.js")],
        }
        environment = dict(os.environ, NODE_PATH=str(NODE_MODULES))
        # Each client keeps sending increments as long as its file exists. The test deletes the file
        # to stop the client.
        files = {where: pathlib.Path(home) / f"count-{where}" for where in ("followers", "all")}
        began = {}
        for name, command in libraries.items():
            # We are going to kill the leader. This affects a client differently if it is connected
            # to the leader than if it is connected to a follower. So start one client of each kind.
            for where, ports in (("followers", followers), ("all", everyone)):
                files[where].touch()
                words = [*command, f"{name}-{where}", str(files[where]), *ports]
                began[name, where] = subprocess.Popen(
                    words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                    env=environment)
        # On a busy computer, some libraries may need long to connect. Wait until all of them have
        # sent increments before the first node is killed.
        until = time.monotonic() + PATIENCE
        for (name, where), process in began.items():
            while cluster.value(f"{name}-{where}") == 0:
                if process.poll() is not None:
                    raise Failure(f"{name}, {where} has ended: {process.stderr.read()}")
                expect(time.monotonic() < until, f"{name}, {where} does not count")
                time.sleep(0.1)
        killed = leader
        for round_number in range(3):
            cluster.kill(killed)
            time.sleep(1.5)
            cluster.start(killed)
            time.sleep(1)
            if round_number == 1:
                # Tell the clients that use only follower nodes to exit, and wait for them. They
                # need their nodes to stay up, but from now on we may kill any node.
                files["followers"].unlink()
                for (_, where), process in began.items():
                    if where == "followers":
                        process.wait(timeout=300)
                killed = cluster.wait_leader()
        files["all"].unlink()
        for (name, where), process in began.items():
            out, errors = process.communicate(timeout=300)
            expect(process.returncode == 0, f"{name}, {where}: {out}{errors}")
            said = json.loads(out)
            value = cluster.value(f"{name}-{where}")
            print(f"   {name}, {where}: {said}, counted {value}")
            expect(said["ok"] > 100, f"{name}, {where}: {said}")
            # By default, ioredis sends its unanswered commands again when its node is killed. Some
            # increments may then be applied twice, as docs/counter/redis.md explains.
            repeats = name == "ioredis" and where == "all"
            expect(said["ok"] <= value and (repeats or value <= said["ok"] + said["unknown"]),
                   f"{name}, {where}: {said}, but the counter is {value}")
            if where == "followers":
                expect(said["reconnects"] == 0 and said["unknown"] == 0,
                       f"{name}: a leader's death behind the front end is survived: {said}")
            else:
                expect(said["reconnects"] > 0, f"{name} did not notice the kills: {said}")
        cluster.wait_equal()


class LostReply:
    """Forwards connections to a Redis port. When the first reply to an INCR arrives, it breaks the
    connection instead of passing the reply on. For the client, this looks like a node that has died
    after it has applied the increment.
    """

    def __init__(self, port):
        self.node_port = port
        self.is_lost = False
        self.server = socket.create_server(("127.0.0.1", 0))
        self.port = self.server.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_rest):
        self.server.close()

    def accept(self):
        with contextlib.suppress(OSError):  # the server was closed
            while True:
                client, _ = self.server.accept()
                threading.Thread(target=self.forward, args=(client,), daemon=True).start()

    def forward(self, client):
        counts = False
        node = socket.create_connection(("127.0.0.1", self.node_port))
        with client, node, contextlib.suppress(OSError):
            while True:
                for source in select.select([client, node], [], [])[0]:
                    data = source.recv(65_536)
                    if not data or (source is node and counts and not self.is_lost):
                        self.is_lost = self.is_lost or bool(data)
                        return
                    counts = counts or (source is client and b"incr" in data.lower())
                    (client if source is node else node).sendall(data)


IOREDIS = """
const client = new (require("ioredis"))(process.argv[1], OPTIONS);
client.on("error", () => {});
client.incr("lost").then(console.log, () => {}).then(() => process.exit());
"""
NODE_REDIS = """
const client = require("redis").createClient({ url: `redis://127.0.0.1:${process.argv[1]}` });
client.on("error", () => {});
client.connect().then(() => client.incr("lost")).then(console.log, () => {})
    .then(() => process.exit());
"""
PERL = 'print Redis->new(server => "127.0.0.1:$ARGV[0]")->incr("lost")'
PYTHON = 'import redis, sys; print(redis.Redis(port=int(sys.argv[1])).incr("lost"))'


@testing.needs(*NODE_CLIENTS, "python:redis", "perl:Redis")
def test_libraries_retry_after_a_lost_reply_as_documented():
    """Checks the table "Libraries that repeat commands" in docs/counter/redis.md."""
    version = subprocess.check_output(
        ["/usr/bin/python3", "-c", "import redis; print(redis.VERSION[0])"])
    programs = {
        "redis-py": (["/usr/bin/python3", "-c", PYTHON], int(version) >= 6),
        "Perl's Redis": (["perl", "-MRedis", "-e", PERL], False),
        "node-redis": (["node", "-e", NODE_REDIS], False),
        "ioredis": (["node", "-e", IOREDIS.replace("OPTIONS", "{}")], True),
        "ioredis, switched off": (
            ["node", "-e", IOREDIS.replace("OPTIONS", "{ maxRetriesPerRequest: 0 }")], False),
    }
    with RedisCluster() as cluster:
        port = cluster.redis_ports[cluster.wait_served()]
        for name, (command, repeats) in programs.items():
            before = cluster.value("lost")
            with LostReply(port) as proxy:
                said = subprocess.run([*command, str(proxy.port)], capture_output=True, text=True,
                                      timeout=PATIENCE, check=False,
                                      env=dict(os.environ, NODE_PATH=str(NODE_MODULES)))
                expect(proxy.is_lost, f"{name} has not counted: {said}")
            counted = cluster.value("lost") - before
            expect(counted == (2 if repeats else 1), f"{name} has counted {counted} times: {said}")
            # The proxy has dropped the reply to the increment. A library that retries has therefore
            # incremented the counter twice, and must print `before + 2`. A library that does not
            # retry must fail and print nothing.
            expect(said.stdout.strip() == (str(before + 2) if repeats else ""), f"{name}: {said}")


def test_the_history_is_linearizable_despite_leader_kills():
    with RedisCluster() as cluster:
        leader = cluster.wait_served()
        lines = []
        lock = threading.Lock()
        stop = threading.Event()
        lane_count = 0

        def next_lane():
            nonlocal lane_count
            with lock:
                lane_count += 1
                return lane_count

        def worker(number):
            draw = random.Random(number)
            client, lane, sequence = None, next_lane(), 0
            while not stop.is_set():
                if client is None:
                    try:
                        client = Client(cluster.redis_ports[draw.choice(cluster.ids)])
                    except OSError:
                        continue
                counter = f"h{draw.randrange(3)}"
                delta = draw.choice((1, 10, 100))
                reads = draw.random() < 0.3
                sequence += 1
                line = {"client": lane, "seq": sequence, "op": "get" if reads else "add",
                        "counter": counter}
                if not reads:
                    line["delta"] = delta
                line["invoke"] = time.monotonic_ns()
                answer = b""
                try:
                    answer = client.ask(f"GET {counter}" if reads else f"INCRBY {counter} {delta}")
                except OSError:
                    pass
                line["return"] = time.monotonic_ns()
                if answer[:1] == b":":
                    line.update(status="ok", value=int(answer[1:]))
                elif answer[:2] == b"$-":
                    line.update(status="ok", value=0)
                elif answer[:1] == b"$":
                    line.update(status="ok", value=int(answer.split(b"\r\n")[1]))
                elif b"NOT_APPLIED" in answer:
                    line.update(status="failed")
                else:  # the connection broke, or the node answered UNKNOWN
                    line.update(status="unknown")
                    line["return"] = None
                    lane, sequence = next_lane(), 0
                    if not answer:
                        client = None
                with lock:
                    lines.append(line)

        threads = [threading.Thread(target=worker, args=(number,)) for number in range(8)]
        for thread in threads:
            thread.start()
        for _ in range(2):
            time.sleep(1.5)
            cluster.kill(leader)
            time.sleep(1.5)
            cluster.start(leader)
            leader = cluster.wait_leader()
        time.sleep(1)
        stop.set()
        for thread in threads:
            thread.join()
        history = cluster.home / "history.jsonl"
        history.write_text("".join(json.dumps(line) + "\n" for line in lines))
        ok = sum(line["status"] == "ok" for line in lines)
        expect(ok > 200, f"{ok} of {len(lines)} were answered")
        said = run(str(BIN / "tallysim"), "check", str(history))
        print(f"   {said.strip()}")


def test_exactly_once_across_the_clients_own_retries():
    with RedisCluster() as cluster:
        leader = cluster.wait_served()
        with Client(cluster.redis_ports[leader]) as client:
            session = client.ask("TALLY.OPEN").split()[1].decode()
        done = 0
        ports = list(cluster.redis_ports.values())

        def killer():
            time.sleep(0.5)
            cluster.kill(leader)
            time.sleep(1)
            cluster.start(leader)

        thread = threading.Thread(target=killer)
        thread.start()
        turn, client = 0, None
        until = time.monotonic() + PATIENCE
        # True if the last increment was not confirmed, so that it must be sent again.
        pending = False
        while (thread.is_alive() or done < 200 or pending) and time.monotonic() < until:
            sequence = done + 1
            try:
                if client is None:
                    client = Client(ports[turn % 3])
                    # This timeout is short on purpose. Some increments should time out and be sent
                    # again, to test that they still count only once.
                    client.socket.settimeout(0.2)
                answer = client.ask(
                    f"TALLY.INCRBY once 1 SESSION {session} SEQ {sequence} FIRST {sequence}")
            except OSError:
                answer = b""
            if answer == b":%d\r\n" % sequence:
                done += 1
                pending = False
                continue
            pending = True
            expect(not answer or answer.startswith((b"-UNKNOWN", b"-CLUSTERDOWN")),
                   f"{sequence}: {answer}")
            client = None
            turn += 1
        thread.join()
        expect(done >= 200 and cluster.value("once") == done, f"{cluster.value('once')} of {done}")


@testing.needs("redis-cli")
def test_a_follower_redirects_redis_clients_with_moved():
    with RedisCluster("--redis-redirect") as cluster:
        leader = cluster.wait_leader()
        follower = next(node for node in cluster.ids if node != leader)
        wait_for(lambda: cluster.status()[follower - 1].get("leader") == leader,
                 "the follower knows the leader")
        with Client(cluster.redis_ports[follower]) as client:
            answer = client.ask("INCR foo").decode()
            where = f"127.0.0.1:{cluster.redis_ports[leader]}"
            expect(answer == f"-MOVED 12182 {where}\r\n", answer)
        said = run("redis-cli", "-c", "-p", str(cluster.redis_ports[follower]), "INCR", "foo")
        expect(said == "1\n", f"redis-cli -c follows: {said}")


def memory_kib(process):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search("VmRSS:\\s+(\\d+)", status).group(1))


def test_the_redis_port_survives_garbage_and_stalled_clients():
    with RedisCluster() as cluster:
        leader = cluster.wait_served()
        port = cluster.redis_ports[leader]
        process = cluster.processes[leader]
        before = memory_kib(process)
        draw = random.Random(1)
        wrong = [b"*1\r\n$-5\r\n", b"*99999999\r\n", b"*1\r\n$999999999\r\n", b"\x00" * 5000,
                 b"*1\r\n:1\r\n", b"a" * 100_000, b"\"\r\n",
                 b"*2\r\n$4\r\nINCR\r\n$3\r\nabcdef\r\n"]
        for bytes_ in wrong:
            with Client(port) as client:
                try:
                    client.socket.sendall(bytes_)
                    said = client.file.read()
                    expect(b"-ERR Protocol error" in said, f"{bytes_[:30]}: {said}")
                except ConnectionError:
                    pass
        for _ in range(300):  # random bytes, and incomplete commands
            noise = draw.choice((draw.randbytes(draw.randrange(1, 500)),
                                 b"*2\r\n$4\r\nINCR\r\n$4\r\nhits\r\n"[:draw.randrange(1, 26)],
                                 b"*3\r\n$4\r\nMGET\r\n$16000\r\n" + b"x" * 9000))
            with Client(port) as client:
                client.socket.sendall(noise)
        # Many clients send the first part of a command at the same time, and never send the rest.
        slow = [Client(port) for _ in range(500)]
        for client in slow:
            client.socket.sendall(b"*2\r\n$4\r\nECHO\r\n$16000\r\n" + b"x" * 8000)
        with Client(port) as client:
            expect(client.ask("INCR alive").startswith(b":"), "others are served")
        for client in slow:
            client.socket.close()
        # `greedy` sends commands all the time, but never reads the answers.
        greedy = Client(port)
        greedy.socket.settimeout(0.5)
        try:
            for _ in range(10_000):
                greedy.socket.sendall(b"COMMAND DOCS\r\n" * 100)
        except OSError:
            pass
        with Client(port) as client:
            expect(client.ask("INCR alive") == b":2\r\n", "others are served")
        grown = memory_kib(process) - before
        # The node's memory use must have grown by less than 64 MiB. Builds with AddressSanitizer
        # are exempt, because they hold on to freed memory for a while.
        expect(grown < 64 << 10 or "TALLY_SANITIZE" in os.environ, f"the node grew by {grown} KiB")
        until = time.monotonic() + PATIENCE
        while b"cut off" not in (cluster.home / f"node{leader}.log").read_bytes():
            expect(time.monotonic() < until, "a client that does not read stays")
            time.sleep(0.2)
        greedy.socket.close()
        cluster.assert_running()


@testing.needs("redis-benchmark")
def test_many_connections_and_slow_readers():
    """Opens 10,000 idle and 1,000 busy connections, and then connects clients that never read
    their answers. `./dev bench` does the same. But here the limits are less strict, because
    other programs may use the computer at the same time.
    """
    if "TALLY_SANITIZE" in os.environ:
        testing.skip("with sanitizers, nodes are slower and need more memory")
    with Tally(BIN, within=None, redis=True) as tally:
        done = connections(tally, BIN, seconds=1, rounds=2)
        print("   " + done.line().replace("\n", "\n   "))
        # A measurement can miss its limit just because the computer is busy. So raise TooSlow,
        # which makes the test runner try again before it reports a failure.
        failures = done.failures(busy_ratio=0.5)
        if failures:
            raise TooSlow("; ".join(failures))
        tally.cluster.assert_running()
