"""Tests what limiters and tools need of the Redis port: SCAN, INFO, pipelined transactions, and
refusals that the operator can see.
"""

import itertools
import json
import os
import random
import re
import subprocess

from cluster import expect, wait_for
from expiry_test import ask_all, redis_server, wait_for_lifetimes
from redis_clients_test import HERE, NODE_CLIENTS, NODE_MODULES, Client, RedisCluster, run
import testing


def scan(client, cursor, options):
    reply = client.ask(f"SCAN {cursor} {options}").decode()
    expect(reply.startswith("*2"), f"SCAN {cursor} {options}: {reply}")
    lines = reply.split("\r\n")
    return lines[2], lines[5::2]


def set_all(client, names):
    expect(set(ask_all(client, [f"SET {name} 1" for name in names], False)) == {b"+OK\r\n"}, "SET")


@testing.needs("redis-cli")
def test_a_scan_goes_on_at_any_node_through_changes_and_a_failover():
    with RedisCluster() as cluster:
        leader = wait_for_lifetimes(cluster)
        staying = [f"stay:{number}" for number in range(2000)]
        with Client(cluster.redis_ports[leader]) as client:
            set_all(client, staying)
        cluster.ctl("snapshot")
        cursor, found, passing = "0", [], ["none"]
        for page in itertools.count():
            if page == 5:
                cluster.kill(leader)
                cluster.start(leader)
                cluster.wait_served()
            with Client(cluster.redis_ports[page % 3 + 1]) as client:
                cursor, names = scan(client, cursor, "MATCH stay:* COUNT 100")
                found += names
                client.ask(f"DEL {' '.join(passing)}")
                passing = [f"p{page}:{number}" for number in range(300)]
                set_all(client, passing)
            expect(int(cursor) < 2 ** 53 and page < 100, f"page {page} ends at {cursor}")
            if cursor == "0":
                break
        expect(page > 10 and sorted(found) == sorted(staying), f"{len(found)} in {page} pages")
        port = str(cluster.redis_ports[1])
        listed = run("redis-cli", "-p", port, "--scan", "--pattern", "stay:*").split()
        expect(listed == found, "redis-cli --scan")
        with subprocess.Popen(["stdbuf", "-oL", "redis-cli", "-p", port, "--stat"], text=True,
                              stdout=subprocess.PIPE) as stat:
            lines = [stat.stdout.readline() for _ in range(3)]
            stat.kill()
        expect(re.fullmatch(r"2301 +[\d.]+M +\d+ +0 +\d+ \(\+0\) +\d+\s*", lines[2]), lines)


def test_patterns_match_as_in_redis():
    draw = random.Random(int(os.environ.get("TALLY_SEED", "1")))

    def text(letters, longest):
        return "".join(draw.choices(letters, k=draw.randint(1, longest)))

    with RedisCluster() as cluster, redis_server() as redis:
        with Client(cluster.redis_ports[wait_for_lifetimes(cluster)]) as ours:
            names = ["warm", *(text("aabc-]^[*\\", 3) for _ in range(200))]
            for client in (ours, redis):
                set_all(client, names)
            for _ in range(1000):
                options = f"COUNT 1000 MATCH {text([*'abc**?[[]]^-', chr(92), '[a-c]'], 6)}"
                our, their = (sorted(scan(each, 0, options)[1]) for each in (ours, redis))
                expect(our == their, f"{options} finds {our}, and in Redis {their}")


@testing.needs(*NODE_CLIENTS)
def test_limiters_share_log_entries_and_expire():
    with RedisCluster() as cluster:
        port = cluster.redis_ports[wait_for_lifetimes(cluster) % 3 + 1]
        with Client(port) as client:
            before = cluster.wait_equal()[0]["last_index"]
            replies = ask_all(client, ["MULTI", "INCR a", "EXPIRE a 600", "EXEC"] * 500, False)
            expect(replies[3::4] == [b"*2\r\n:%d\r\n:1\r\n" % n for n in range(1, 501)], replies)
            entries = cluster.wait_equal()[0]["last_index"] - before
            expect(entries < 25, f"500 transactions took {entries} entries")
            replies = ask_all(client, ["SETNX k 0", "PEXPIRE k 50", "INCR k"], True)
            expect(replies == [b":1\r\n"] * 3, replies)
            wait_for(lambda: client.ask("TYPE k") == b"+none\r\n", "the window ends")
            statuses = json.loads(run("env", f"NODE_PATH={NODE_MODULES}", "node",
                                      HERE / "clients/rate_limit.js", str(port)))
            expect(statuses == [200] * 5 + [429] * 15 + [500], f"the middleware: {statuses}")
            expect(0 < int(client.ask("TTL requests:127.0.0.1")[1:]) <= 600, "its window")


def test_refusals_are_counted_and_logged_and_a_deletion_makes_room():
    with RedisCluster("--counters-max", "1") as cluster:
        follower = wait_for_lifetimes(cluster) % 3 + 1
        with Client(cluster.redis_ports[follower]) as client:
            for reason, line in {"name": f"INCR {'n' * 256}", "counters_full": "INCR second",
                                 "argument": "SET warm text", "script": "EVAL s 1 warm"}.items():
                ask_all(client, ["INCR warm", line] * 3, False)
                count = cluster.metric(f'tally_redis_refused_total{{reason="{reason}"')
                warnings = wait_for(lambda: re.findall(f" warning .* reason={reason} ",
                                                       cluster.log(follower)), "a warning")
                expect((count, len(warnings)) == (3, 1), f"{reason}: {count}, {warnings}")
            for old, new in itertools.pairwise(["warm", *range(40)]):
                replies = [client.ask(f"DEL {old}"), client.ask(f"INCR {new}")]
                expect(replies == [b":1\r\n"] * 2, replies)
