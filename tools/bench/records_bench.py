#!/usr/bin/env python3
"""Compares how many selections per second one client gets from one node of Tally and from one node
of etcd. Both store the same records, and each selection finds one record in a hundred.

Tally evaluates the selector itself. The client of etcd fetches all records with gRPC and filters
them. It only searches the bytes of the answer and decodes nothing, so that the speed of Python does
not count against etcd.
"""

import argparse
import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import re
import time
import urllib.parse

import grpc

import harness  # noqa: F401
from bench_systems import Etcd
from cluster import Cluster, expect, free_ports, wait_for
from native_client import text

TOP = pathlib.Path(__file__).resolve().parents[2]
TABLE = "/v1/tables/hosts/records"
# Racks are numbered 0 to 99, so "rack is 99" and "rack is not in 0..98" find the same records.
# Tally can use an index for the first condition, but not for the second.
WITH_INDEX = "rack=99"
WITHOUT_INDEX = f"rack notin ({','.join(map(str, range(99)))})"


def name_of(number):
    return f"host-{number:07}"


def labels_of(number):
    return {"rack": str(number % 100), "env": ("prod", "qa", "dev")[number % 3],
            "cpu": str(2 << number % 5), "tier": ("web", "db")[number % 2]}


class TallyClient:
    def __init__(self, port):
        self.port = port
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)

    def ask(self, method, path, body=None):
        self.connection.request(method, path, body)
        answer = self.connection.getresponse()
        content = json.load(answer)
        expect(answer.status == 200, content)
        return content

    def store(self, numbers):
        """Stores the records over several connections, so that they share syncs."""
        def store_part(part):
            client = TallyClient(self.port)
            with contextlib.closing(client.connection):
                for number in part:
                    client.ask("PUT", f"{TABLE}/{name_of(number)}",
                               json.dumps({"labels": labels_of(number)}).encode())
        with concurrent.futures.ThreadPoolExecutor(16) as threads:
            list(threads.map(store_part, (numbers[first::16] for first in range(16))))

    def select(self, selector):
        names = []
        parameters = {"selector": selector}
        while True:
            page = self.ask("GET", f"{TABLE}?{urllib.parse.urlencode(parameters)}")
            names += [record["id"] for record in page["records"]]
            if "next" not in page:
                return names
            parameters["next"] = page["next"]


class EtcdClient:
    """The numbers of the fields are those in etcd's file etcdserverpb/rpc.proto."""

    def __init__(self, port):
        self.channel = grpc.insecure_channel(
            f"127.0.0.1:{port}",
            [("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)])

    def ask(self, method, request):
        return self.channel.unary_unary(f"/etcdserverpb.KV/{method}")(request, timeout=60)

    def store(self, numbers):
        """Stores the records in transactions of 100 puts."""
        def put(number):
            value = json.dumps(labels_of(number), separators=(",", ":")).encode()
            return text(2, text(2, text(1, name_of(number).encode()) + text(2, value)))
        for first in range(0, len(numbers), 100):
            self.ask("Txn", b"".join(map(put, numbers[first:first + 100])))

    def select(self):
        everything = self.ask("Range", text(1, b"host-") + text(2, b"host."))
        keys = (everything.rfind(b"host-", 0, label.start())
                for label in re.finditer(b'"rack":"99"', everything))
        return [everything[key:key + len(name_of(0))].decode() for key in keys]


def rate(select, expected, seconds):
    """Returns how often per second `select` can be called, and checks all its results."""
    count = 0
    began = time.monotonic()
    while time.monotonic() < began + seconds:
        expect(select() == expected, "a selection has found the wrong records")
        count += 1
    return count / (time.monotonic() - began)


def main():
    parser = argparse.ArgumentParser(prog="./dev bench records", description=__doc__)
    parser.add_argument("--records", type=int, nargs="+", default=[1000, 10_000, 100_000],
                        metavar="COUNT")
    parser.add_argument("--seconds", type=float, default=3, help="the length of each measurement")
    options = parser.parse_args()
    with Etcd(TOP / "build", nodes=1) as etcd:
        cluster = Cluster(TOP / "build/release/bin", nodes=1, within=TOP / "build")
        port = next(port for port in free_ports(3)
                    if port not in (cluster.ports[1], cluster.metrics_ports[1]))
        cluster.flags = ["--groups", "metadata=records", "--http-listen", f"127.0.0.1:{port}"]
        with cluster:
            wait_for(lambda: cluster.status("--group", "metadata")[0].get("applied_index"),
                     "Tally is ready")
            theirs = EtcdClient(etcd.leader_port())
            print("| records | selected | Tally with an index | Tally without an index | etcd |")
            print("|---|---|---|---|---|")
            stored = 0
            for count in sorted(options.records):
                ours = TallyClient(port)
                ours.store(range(stored, count))
                theirs.store(range(stored, count))
                stored = count
                expected = [name_of(number) for number in range(99, count, 100)]
                rates = [f"{rate(select, expected, options.seconds):,.1f}" for select in (
                    lambda: ours.select(WITH_INDEX), lambda: ours.select(WITHOUT_INDEX),
                    theirs.select)]
                print(f"| {count:,} | {len(expected):,} | {' | '.join(rates)} |", flush=True)


if __name__ == "__main__":
    main()
