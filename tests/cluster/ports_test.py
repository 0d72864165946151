"""Tests what the clients of the Redis and HTTP ports see when nodes stop, stall, fail over, or
reach a limit.
"""

import concurrent.futures
import contextlib
import http.client
import json
import tempfile
import time
import urllib.request

from cluster import FAST, Cluster, expect, expect_within, require_small_disks, wait_for
from records_test import BIN, Records
from redis_clients_test import Client, RedisCluster

RECORD = "/v1/tables/t/records/x"


def send(client, lines):
    client.socket.sendall("".join(line + "\r\n" for line in lines).encode())


def pipeline(client, lines):
    send(client, lines)
    return [client.read() for _ in lines]


def count_until_closed(port, depth):
    """Keeps `depth` increments under way, and returns how many were acknowledged."""
    count = 0
    with Client(port) as client, contextlib.suppress(ConnectionError):
        send(client, ["INCR n"] * depth)
        while reply := client.read():
            expect(reply.startswith(b":") or b"NOT_APPLIED" in reply, reply)
            count += reply.startswith(b":")
            with contextlib.suppress(ConnectionError):
                send(client, ["INCR n"])
    return count


def test_a_planned_stop_answers_every_increment_that_it_applies():
    with RedisCluster() as cluster, concurrent.futures.ThreadPoolExecutor(4) as pool:
        total = 0
        for role in ("follower", "leader"):
            leader = cluster.wait_served()
            node = leader if role == "leader" else leader % 3 + 1
            jobs = [pool.submit(count_until_closed, cluster.redis_ports[node], depth)
                    for depth in (1, 10, 100, 1000)]
            wait_for(lambda least=total + 3000: cluster.value("n") > least, "increments")
            cluster.stop(node)
            total += sum(job.result() for job in jobs)
            value = cluster.value("n")
            expect(value == total, f"{role}: {total} were acknowledged, and {value} applied")
            cluster.start(node)


def waiting_count(cluster, node):
    url = f"http://127.0.0.1:{cluster.metrics_ports[node]}/metrics"
    with urllib.request.urlopen(url, timeout=20) as page:
        return sum(int(line.split()[-1]) for line in page if line.startswith(b"tally_waiting"))


def test_a_planned_stop_answers_the_requests_of_tallyctl_and_http():
    cluster = Records()
    # The leader is paused for a moment, and must stay the leader.
    cluster.flags[cluster.flags.index("--election-timeout-ms") + 1] = "2000"
    with cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
        cluster.wait_until_ready()
        leader = next(each["id"] for each in cluster.status("--group", "metadata")
                      if each["role"] == "leader")
        node = leader % 3 + 1
        peers = f"{node}={cluster.address(node)}"
        requests = {
            "HTTP": lambda: cluster.ask(node, "PUT", "t/records/a", {"labels": {}})[0] < 300,
            "tallyctl": lambda: cluster.ctl("--group", "metadata", "select", "t", peers=peers)}
        for name, ask in requests.items():
            cluster.wait_until_ready()
            cluster.pause(leader)
            job = pool.submit(ask)
            wait_for(lambda: waiting_count(cluster, node) > 0, f"the request of {name}")
            cluster.processes[node].terminate()
            time.sleep(0.1)
            cluster.resume(leader)
            expect(job.result(), f"{name} has failed")
            expect(cluster.processes.pop(node).wait(timeout=20) == 0, "the exit code")
            cluster.start(node)


def test_a_stalled_node_does_not_repeat_a_command_whose_key_has_expired():
    with RedisCluster() as cluster:
        leader = cluster.wait_served()
        node = leader % 3 + 1
        with Client(cluster.redis_ports[node]) as client, \
                Client(cluster.redis_ports[leader]) as other:
            # The follower forwards the command, and stalls before the answer arrives.
            cluster.pause(leader)
            send(client, ["TALLY.INCRBY n 1 ONCE k FOR 1s"])
            time.sleep(0.05)
            cluster.pause(node)
            cluster.resume(leader)
            until = time.monotonic() + 1.5
            while time.monotonic() < until:
                other.ask("INCR time-passes")
                time.sleep(0.1)
            cluster.resume(node)
            reply = client.read()
            other.ask("INCR time-passes")
            client.ask("INCR time-passes")
        value = cluster.value("n")
        expect(value == 1 if reply == b":1\r\n" else value <= 1, f"{reply}, and n is {value}")


def test_commands_with_keys_keep_their_order_in_a_fail_over():
    with RedisCluster("--request-timeout-ms", "30000") as cluster:
        leader = cluster.wait_served()
        lines = [f"TALLY.INCRBY n {delta} ONCE k{i}{delta} MIN 0"
                 for i in range(60) for delta in (1, -1)]
        with Client(cluster.redis_ports[leader % 3 + 1]) as client:
            cluster.kill(leader)
            replies = pipeline(client, lines)
        expect(replies == [b":1\r\n", b":0\r\n"] * 60, replies)


def test_the_limit_on_counters_refuses_only_new_ones_and_says_so():
    with RedisCluster("--counters-max", "101") as cluster:
        leader = cluster.wait_served()
        clients = [Client(cluster.redis_ports[node]) for node in cluster.ids if node != leader]
        for number, client in enumerate(clients):
            send(client, [f"INCR c{number}-{i}\r\nINCR warm" for i in range(100)])
        created = 0
        for client in clients:
            with client:
                for _ in range(100):
                    new, old = client.read(), client.read()
                    expect(new == b":1\r\n" or new.startswith(b"-ERR NOT_APPLIED"), new)
                    expect(old.startswith(b":"), old)
                    created += new == b":1\r\n"
        expect(created == 100, f"{created} counters were created")


def test_full_disks_refuse_increments_at_once_and_reads_go_on():
    require_small_disks()
    with tempfile.NamedTemporaryFile("w", suffix=".txtpb") as config:
        config.write("segment_bytes: 1048576")
        config.flush()
        with Cluster(BIN, flags=(*FAST, "--config", config.name), small_disks=True,
                     redis=True) as cluster:
            cluster.wait_leader()
            with Client(cluster.redis_ports[1]) as client:
                expect(client.ask("INCR a") == b":1\r\n", "the first increment")
                for disk in cluster.disks.values():
                    disk.fill()

                # The pause lets the leader learn of full followers. An entry that only it has
                # stored would keep its next term from answering reads (storage/FORMAT.md).
                def is_refused():
                    time.sleep(0.3)
                    return b"disks are full" in pipeline(client, ["INCR " + "x" * 250] * 50)[-1]
                wait_for(is_refused, "full disks", 120)
            with Client(cluster.redis_ports[cluster.wait_leader()]) as client:
                wait_for(lambda: client.ask("GET a") == b"$1\r\n1\r\n", "a read at the leader")
            for node in cluster.status():
                with Client(cluster.redis_ports[node["id"]]) as client:
                    begun = time.monotonic()
                    replies = pipeline(client, ["INCR a", "TALLY.INCRBY a 1 ONCE k"])
                    expect_within(1, time.monotonic() - begun, f"node {node['id']} answers")
                    replies += pipeline(client, ["INCR a", "GET a"])
                expect(all(reply.startswith(b"-TRYAGAIN NOT_APPLIED the disks are full")
                           for reply in replies[:3]), replies)
                expect(replies[3] == b"$1\r\n1\r\n", replies)
                expect([b"that copy may count" in reply for reply in replies[:2]] == [False, True],
                       replies)


def test_a_follower_that_a_full_disk_keeps_behind_answers_reads():
    require_small_disks()
    with tempfile.NamedTemporaryFile("w", suffix=".txtpb") as config:
        config.write("segment_bytes: 1048576")
        config.flush()
        with Cluster(BIN, flags=(*FAST, "--config", config.name), small_disks=True,
                     redis=True) as cluster:
            leader = cluster.wait_leader()
            full = leader % 3 + 1
            cluster.disks[full].fill()

            def is_full():
                return any(node["id"] == full and node["disk_full"] for node in cluster.status())
            with Client(cluster.redis_ports[leader]) as client:
                wait_for(lambda: pipeline(client, ["INCR " + "x" * 250] * 1000) and is_full(),
                         "a full disk", 120)
                expect(client.ask("SET a 7 EX 1000") == b"+OK\r\n", "a write that it cannot store")
            with Client(cluster.redis_ports[full]) as client:
                replies = pipeline(client, ["GET a", "INCR a", "GET a", "EXISTS a b", "TTL a"])
            expect(replies[:4] == [b"$1\r\n7\r\n", b":8\r\n", b"$1\r\n8\r\n", b":1\r\n"], replies)
            expect(900 < int(replies[4][1:]) <= 1000, replies)
            expect(cluster.ctl("get", "a", "--node", str(full)).stdout == "8\n", "tallyctl get")


def request(connection, method, body=None, path=RECORD, **headers):
    """Returns the status, the headers and the body of the response."""
    connection.request(method, path, body,
                       {name.replace("_", "-"): value for name, value in headers.items()})
    response = connection.getresponse()
    return response.status, response.headers, response.read()


def connect(cluster, node):
    return contextlib.closing(
        http.client.HTTPConnection("127.0.0.1", cluster.http_ports[node], timeout=30))


def test_web_pages_do_not_reach_the_records_on_loopback():
    empty = b'{"labels":{}}'
    with Records(nodes=1) as cluster, connect(cluster, 1) as web:
        cluster.wait_until_ready()
        port = cluster.http_ports[1]
        for foreign in ({"Host": f"example.com:{port}"}, {"Host": "localhost.example.com"},
                        {"Origin": "http://example.com"}, {"Origin": "null"},
                        {"Origin": f"http://127.0.0.1:{port + 1}"},
                        {"Host": f"example.com:{port}", "Origin": f"http://example.com:{port}"}):
            for method, body in (("PUT", empty), ("GET", None)):
                status, _, said = request(web, method, body, **foreign)
                expect(status == 403 and b"another site" in said, f"{foreign}: {status} {said}")
        expect(request(web, "GET")[0] == 404, "a refused request was applied")
        for own in ({}, {"Host": f"LocalHost:{port}"}, {"Host": "[::1]:80"},
                    {"Origin": f"http://127.0.0.1:{port}"}):
            expect(request(web, "PUT", empty, **own)[0] == (200 if own else 201), own)


def test_http_follows_the_standard():
    empty = b'{"labels":{}}'
    with Records(nodes=1) as cluster, connect(cluster, 1) as web:
        cluster.wait_until_ready()
        expect(request(web, "PUT", empty, If_Match="*")[0] == 412, "the record is missing")
        expect(request(web, "PUT", iter([empty[:5], empty[5:]]), If_None_Match="*")[0] == 201,
               "a body in chunks")
        expect(request(web, "PUT", empty, If_None_Match="*")[0] == 412, "the record exists")
        _, headers, body = request(web, "GET")
        tag = headers["ETag"]
        status, headers, nothing = request(web, "HEAD", path="http://localhost" + RECORD)
        expect((status, headers["ETag"], headers["Content-Length"], nothing) ==
               (200, tag, str(len(body)), b""), f"HEAD: {status} {headers}")
        expect(request(web, "GET", If_None_Match=tag)[0] == 304, "the record is unchanged")
        expect(request(web, "PUT", body, If_Match='"999"')[0] == 412, "a version of the future")
        expect(request(web, "PUT", body, If_Match=tag)[0] == 200, "the answer of GET as a body")
        expect(request(web, "DELETE", If_Match=tag)[0] == 412, "an old version")
        status, headers, _ = request(web, "POST", empty)
        expect(status == 405 and "PUT" in headers["Allow"], f"POST: {status} {headers}")
        begun = time.monotonic()
        status, _, body = request(web, "PUT", b'{"labels":' + b"[" * 30000 + b"]" * 30000 + b"}")
        expect(status == 400 and "nested" in json.loads(body)["error"], body)
        expect_within(1, time.monotonic() - begun, "nested arrays")
        status, _, body = request(web, "PUT", b" " * 5_000_000)
        expect(status == 413 and json.loads(body)["error"], body)


def test_conditional_writes_lose_no_update():
    def add(node):
        count = 0
        with connect(cluster, node) as web:
            while count < 10:
                status, headers, body = request(web, "GET")
                if status == 503:
                    continue
                value = int(json.loads(body)["records"][0]["labels"]["n"]) + 1
                status, _, body = request(web, "PUT", json.dumps({"labels": {"n": str(value)}}),
                                          If_Match=headers["ETag"])
                expect(status in (200, 412, 503), body)
                count += status == 200

    with Records() as cluster, concurrent.futures.ThreadPoolExecutor(3) as pool:
        cluster.wait_until_ready()
        cluster.ask(1, "PUT", "t/records/x", {"labels": {"n": "0"}})
        list(pool.map(add, cluster.ids))
        answer = cluster.ask(1, "GET", "t/records/x")[1]
        expect(answer["records"][0]["labels"] == {"n": "30"}, answer)
