"""Tests counters with lifetimes on a real cluster: against redis-server, with a rate limiter, and
through the death of a leader.

Debian's redis-server has no INCREX. To compare that too, name a newer one in TALLY_REDIS_SERVER.
"""

import contextlib
import json
import os
import pathlib
import random
import subprocess
import tempfile
import threading
import time

from cluster import expect, expect_within, free_ports, wait_for
from redis_clients_test import Client, RedisCluster, run
import testing

HERE = pathlib.Path(__file__).resolve().parent
NAMES = ("a", "b", "c")
NUMBERS = ("0", "0", "1", "1", "-1", "2", "7", "9223372036854775807", "-9223372036854775808")


@contextlib.contextmanager
def redis_server():
    program = os.environ.get("TALLY_REDIS_SERVER", "redis-server")
    testing.require(program)
    port = free_ports(1)[0]
    with tempfile.TemporaryDirectory() as home:
        server = subprocess.Popen([program, "--bind", "127.0.0.1", "--port", str(port), "--save",
                                   "", "--dir", home], stdout=subprocess.DEVNULL)
        try:
            with Client(port) as client:
                yield client
        finally:
            server.kill()
            server.wait()


class Commands:
    """Draws commands. No two lifetimes end within 100 seconds of each other, so that the moment at
    which a server executes a command decides nothing."""

    def __init__(self, seed, has_increx):
        self.random = random.Random(seed)
        self.has_increx = has_increx
        self.seconds = iter(self.random.sample(range(1000, 10_000_000, 1000), 9000))

    def time(self, unit):
        if self.random.random() < 0.12:
            return self.random.choice(("0", "-5", "x", "1.5", "9223372036854775807")
                                      if unit in ("EX", "PX") else ("0", "-5", "1", "x"))
        seconds = next(self.seconds) + (int(time.time()) if unit.endswith("AT") else 0)
        return str(seconds * (1000 if unit.startswith("P") else 1))

    def options(self, *choices):
        words = [self.random.choice(choices) for _ in range(self.random.choice((0, 1, 1, 2, 3)))]
        return " ".join(f"{word} {self.time(word)}" if word in ("EX", "PX", "EXAT", "PXAT")
                        else f"{word} {self.random.choice(NUMBERS)}" if word[1:] == "BOUND"
                        or word == "BYINT" else word for word in words)

    def draw(self):
        pick = self.random.choice
        name, number = pick(NAMES), pick(NUMBERS)
        verb, unit = pick((("EXPIRE", "EX"), ("PEXPIRE", "PX"), ("EXPIREAT", "EXAT"),
                           ("PEXPIREAT", "PXAT")))
        units = ("EX", "PX", "EXAT", "PXAT")
        increx = self.options("BYINT", "LBOUND", "UBOUND", "SATURATE", "PERSIST", "ENX", *units)
        return pick((
            f"{verb} {name} {self.time(unit)} {self.options('NX', 'XX', 'GT', 'LT', 'gt')}",
            f"{verb} {name} {self.time(unit)} {pick(('', '', '', 'SOON'))}",
            f"SET {name} {number} {self.options('NX', 'XX', 'GET', 'KEEPTTL', *units)}",
            f"SET {name} {number} EX {self.time('EX')} NX",
            f"SETEX {name} {self.time('EX')} {number}", f"PSETEX {name} {self.time('PX')} {number}",
            f"SETNX {name} {number}", f"GETDEL {name}", f"{pick(('DEL', 'UNLINK'))} {name} a",
            f"PERSIST {name}", f"TTL {name}", f"TTL {name}", f"PTTL {name}", f"GET {name}",
            f"MSET {name} {number} b {pick(NUMBERS)}", f"TYPE {name}", f"SETNX {name} 0",
            "MGET a b c", "EXISTS a b c a", f"INCR {name}", f"DECR {name}",
            f"INCRBY {name} {number}", *[f"INCREX {name} {increx}"] * (5 * self.has_increx)))


def ask_all(client, commands, in_transaction):
    """Sends the commands at once, and returns a reply for each."""
    lines = ["MULTI", *commands, "EXEC"] if in_transaction else commands
    client.socket.sendall("".join(line + "\r\n" for line in lines).encode())
    if in_transaction:
        queued = [client.read() for _ in lines[:-1]]
        expect(set(queued) == {b"+OK\r\n", b"+QUEUED\r\n"}, f"{lines}: {queued}")
        expect(client.file.readline() == f"*{len(commands)}\r\n".encode(), f"EXEC of {lines}")
    return [client.read() for _ in commands]


def agree(command, ours, theirs):
    if "TTL" not in command.split()[0] or b"-" in ours + theirs:
        return ours == theirs
    return abs(int(ours[1:]) - int(theirs[1:])) < (60_000 if command[0] == "P" else 60)


def wait_for_lifetimes(cluster):
    """Returns the leader, once it has heard from all nodes that they know lifetimes."""
    leader = cluster.wait_served()
    with Client(cluster.redis_ports[leader]) as client:
        wait_for(lambda: client.ask("PERSIST warm").startswith(b":"), "commands for lifetimes")
    return leader


def test_random_commands_get_the_answers_of_redis():
    seed = int(os.environ.get("TALLY_SEED", "1"))
    with RedisCluster() as cluster, redis_server() as redis:
        wait_for_lifetimes(cluster)
        commands = Commands(seed, has_increx=b"unknown" not in redis.ask("INCREX probe"))
        redis.ask("DEL probe")
        clients = [Client(port) for port in cluster.redis_ports.values()]
        kinds = set()
        for _ in range(400):
            batch = [commands.draw() for _ in range(commands.random.choice((1, 1, 4, 8)))]
            in_transaction = commands.random.random() < 0.3
            ours = ask_all(commands.random.choice(clients), batch, in_transaction)
            theirs = ask_all(redis, batch, in_transaction)
            for command, our, their in zip(batch, ours, theirs):
                expect(agree(command, our, their),
                       f"seed {seed}: '{command}' in {batch} gets {our}, and from Redis {their}")
                kinds.add((command.split()[0], our[:1]))
        expect(len(kinds) > 25, f"the commands and their answers vary: {kinds}")
        cluster.wait_equal()


def expect_replies(client, *conversation):
    for command, answer in conversation:
        said = " ".join(client.ask(command).decode().split())
        expect(said == answer, f"{command}: {said}")


def test_zero_is_a_value_whichever_interface_leads_there():
    with RedisCluster() as cluster:
        cluster.wait_leader()
        with Client(cluster.redis_ports[2]) as client:
            expect_replies(
                client, ("SETNX job 0", ":1"), ("SETNX job 0", ":0"),
                ("SET window 0", "+OK"), ("EXPIRE window 1000", ":1"), ("INCR window", ":1"),
                ("EXPIRE window 2000 NX", ":0"),
                ("SET stock 2 NX", "+OK"), ("DECR stock", ":1"),
                ("TALLY.INCRBY keyed 1 ONCE a", ":1"))
        for name, delta in (("stock", "-1"), ("keyed", "-1"), ("native", "1"), ("native", "-1")):
            cluster.ctl("inc", name, delta)
        cluster.ctl("snapshot")
        for node in cluster.ids:
            cluster.kill(node)
        for node in cluster.ids:
            cluster.start(node)
        cluster.wait_served()
        with Client(cluster.redis_ports[3]) as client:
            expect_replies(client, ("SET stock 2 NX", "$-1"), ("GET keyed", "$1 0"),
                           ("EXISTS native", ":0"), ("DEL job", ":1"), ("SETNX job 0", ":1"))
            expect(cluster.ctl("counters", "stock").stdout == "0\tstock\n", "the list")
            cluster.ctl("counters", "stock", "--remove", "--yes")
            expect_replies(client, ("SET stock 2 NX", "+OK"))


def test_increx_and_what_is_refused():
    with RedisCluster() as cluster:
        wait_for_lifetimes(cluster)
        with Client(cluster.redis_ports[2]) as client:
            expect_replies(client, *(
                    ("INCREX n UBOUND 2 EX 1000 ENX", "*2 :1 :1"),
                    ("INCREX n UBOUND 2 EX 5 ENX", "*2 :2 :1"),
                    ("INCREX n UBOUND 2 PERSIST", "*2 :2 :0"),
                    ("EXPIRE n 500 GT", ":0"),
                    ("INCREX n BYINT -9 LBOUND 0 SATURATE", "*2 :0 :-2"),
                    ("GET n", "$1 0"),
                    ("INCREX n BYINT 0 PERSIST", "*2 :0 :0"),
                    ("EXISTS n", ":1"),
                    ("INCREX n ENX", "-ERR ENX flag requires an expiration"),
                    ("INCREX n EX 1 PX 1", "-ERR syntax error")))
            expect(b"only 64-bit integers" in client.ask("SET n text"), "SET of a text")
            expect(b"INCREX" in client.ask("EVAL 'return 1' 0"), "EVAL names INCREX")
            name = f"$200\r\n{'x' * 200}\r\n"
            client.socket.sendall(f"*301\r\n$3\r\nDEL\r\n{name * 300}".encode())
            expect(b"Split it" in client.read(), "a DEL that is too long for an entry")


def test_a_lifetime_ends_in_an_idle_cluster_which_then_writes_nothing():
    with RedisCluster() as cluster:
        leader = wait_for_lifetimes(cluster)
        with Client(cluster.redis_ports[leader]) as client:
            began = time.monotonic()
            client.ask("SET window 0 PX 1500")
            time.sleep(0.3)
            left = int(client.ask("PTTL window")[1:])
            expect(left <= 1250, f"PTTL falls while nobody writes: {left}")
            while client.ask("EXISTS window") == b":1\r\n":
                time.sleep(0.005)
            lived = time.monotonic() - began
        expect(lived >= 1.5, f"the counter lived for only {lived} s")
        expect_within(1.8, lived, "the end of a lifetime of 1.5 s")
        before = cluster.wait_equal()[0]["applied_index"]
        time.sleep(1)
        expect(cluster.wait_equal()[0]["applied_index"] == before, "no entries")


def test_a_limit_holds_while_its_leader_is_killed():
    with RedisCluster() as cluster:
        leader = wait_for_lifetimes(cluster)
        admitted, unknown = [], []

        def send(number):
            for node in (cluster.ids[number % 3], cluster.ids[leader % 3]):
                with contextlib.suppress(OSError), Client(cluster.redis_ports[node]) as client:
                    if not started:
                        ready.wait()
                    while answer := client.ask("INCREX api UBOUND 1000 EX 600 ENX"):
                        if answer == b"*2\r\n:1000\r\n:0\r\n":
                            return
                        if answer.startswith(b"*"):
                            admitted.append(int(answer.split()[1][1:]))
                        elif b"NOT_APPLIED" not in answer:
                            unknown.append(number)
                        time.sleep(0.02)
                unknown.append(number)

        started = []
        ready = threading.Barrier(64, action=lambda: started.append(True))
        threads = [threading.Thread(target=send, args=(number,)) for number in range(64)]
        for thread in threads:
            thread.start()
        while len(admitted) < 200:
            time.sleep(0.001)
        cluster.kill(leader)
        for thread in threads:
            thread.join()
        expect(len(set(admitted)) == len(admitted), "no two requests got the same place")
        expect(1000 - len(unknown) <= len(admitted) <= 1000,
               f"{len(admitted)} admitted, {len(unknown)} unknown")


@testing.needs("ruby:redis", "ruby:rack/attack")
def test_rack_attack_throttles_and_bans():
    with RedisCluster() as cluster:
        wait_for_lifetimes(cluster)
        said = run("ruby", HERE / "clients/rack_attack.rb", str(cluster.redis_ports[2]))
        expect(json.loads(said) == [[200] * 5 + [429] * 2, [200, 200, 403]], said)


def test_tallyctl_sets_shows_and_removes_lifetimes():
    with RedisCluster() as cluster:
        wait_for_lifetimes(cluster)
        cluster.ctl("inc", "w:a", "0", "--expire", "10m")
        cluster.ctl("inc", "w:b", "2", "--expire", "3600000ms")
        cluster.ctl("inc", "w:b", "9", "--max", "5", "--expire", "1s", code=5)
        said = cluster.ctl("inc", "w:b", "9", "--max", "5", "--saturate", "--expire", "1s",
                           "--keep-expiry").stdout
        expect(said == "5\n", said)
        cluster.ctl("inc", "w:c")
        expect("60s" in cluster.ctl("inc", "w:c", "--expire", "60", code=2).stderr, "a unit")
        listed = [json.loads(line)
                  for line in cluster.ctl("--json", "counters", "w:").stdout.splitlines()]
        minutes = [round(each.get("ttl_ms", 0) / 60_000) for each in listed]
        expect(minutes == [10, 60, 0] and listed[2] == {"name": "w:c", "value": 1}, listed)

        for node in cluster.ids:
            cluster.kill(node)
        for node in cluster.ids:
            cluster.start(node)
        lines = wait_for(lambda: cluster.ctl("counters", "w:", code=None).stdout, "the counters")
        expect(lines.startswith("0\tw:a\texpires in ") and lines.endswith("\n1\tw:c\n"), lines)
        (cluster.home / "list").write_text(lines)
        cluster.ctl("counters", "--file", str(cluster.home / "list"), "--remove", "--yes")
        expect(cluster.ctl("counters", "w:").stdout == "", "all are removed")
