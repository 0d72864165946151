"""The rows of ./dev, tallyctl, the ports and the clients. A row of a cluster has the CPU time of
the client and of three nodes, and the memory of the largest of them.
"""

import contextlib
import http.client
import json
import os
import pathlib
import random
import subprocess
from collections.abc import Callable
from typing import Any

from costs import BIN, TOP, Cost, Rows, cost_of
from bench_systems import Tally, fetch
from cluster import expect, free_ports, wait_for


def dev_verbs(scale: int) -> Rows:
    """Nothing is left to build, because each verb has run once before."""
    if scale > 1:
        return
    os.environ["TALLY_CLUSTER_DIR"] = os.path.abspath("cluster")
    os.environ["TALLY_CLUSTER_PORT"] = "28080"
    try:
        for words in ("help", "build", "sim --scenario no-faults", "cluster up", "cluster status",
                      "cluster down", "test RaftPaper", "package"):
            cost_of(TOP / "dev", *words.split())
            yield f"`./dev {words}`", "", cost_of(TOP / "dev", *words.split())
    finally:
        cost_of(TOP / "dev", "cluster", "down")
    yield "`./dev certs`", "", cost_of(TOP / "dev", "certs", "certs")


class Nodes(Tally):
    def __init__(self, *flags: str, **how: Any) -> None:
        super().__init__(BIN, pathlib.Path.cwd(), redis=True, flags=flags, **how)

    def cost_with(self, work: Callable[[], object]) -> Cost:
        """The client counts if `work` returns its cost."""
        self.forget_peaks()
        before = self.cpu_seconds()
        result = work()
        client = result if isinstance(result, Cost) else Cost(0, 0)
        return Cost(client.cpu_seconds + self.cpu_seconds() - before,
                    max(client.megabytes, self.peak_megabytes()))

    def run(self, *command: Any, **how: Any) -> Cost:
        return self.cost_with(lambda: cost_of(*command, **how))

    def tallyctl(self, words: str) -> Cost:
        tls = ["--tls", self.cluster.tls / "admin"] if self.cluster.tls else []
        return self.run(BIN / "tallyctl", "--peers", self.cluster.peers(), *tls, *words.split())

    def bench(self, count: int) -> Cost:
        return self.tallyctl(f"bench --clients 4 --pipeline 16 --seconds 100 --operations {count}")


def counters(scale: int) -> Rows:
    size, count = "50,000 counters", 50_000 * scale
    names = [f"page:{number}" for number in random.sample(range(10 ** 9), count)]
    with Nodes() as nodes:
        cluster = nodes.cluster
        yield "`tallyctl bench`", "50,000 increments", nodes.bench(count)
        redis = ("redis-cli", "-p", nodes.redis_port())
        for verb in "INCR", "GET":
            yield f"Redis {verb}, pipelined", size, nodes.run(
                *redis, "--pipe", given="".join(f"{verb} {name}\r\n" for name in names))
        yield "Redis SCAN", size, nodes.run(*redis, "--scan")
        yield "`/metrics`", size, nodes.cost_with(
            lambda: fetch(cluster.metrics_ports[1], "/metrics"))
        for words in ("inc hits --once key", "outcome hits --once key", "get hits", "status",
                      "identity", "members", f"transfer {nodes.leader % 3 + 1}", "rebalance",
                      "counters", f"log dump {cluster.data(1)}", "snapshot", "backup backup"):
            yield f"`tallyctl {words.split()[0]}`", size, nodes.tallyctl(words)
        with Nodes("--restore", os.path.abspath("backup")) as restored:
            expect(restored.cluster.ctl("get", names[-1]).stdout == "1\n", "a counter is lost")
            yield "`tallyd --restore`", size, Cost(restored.cpu_seconds(),
                                                   restored.peak_megabytes())
        yield "`tallyctl counters --remove`", size, nodes.tallyctl("counters page: --remove --yes")
        for node in cluster.ids:
            cluster.kill(node)
        yield "`tallysim dump`", size, cost_of(BIN / "tallysim", "dump", cluster.data(1))
        yield "`tallyctl unsafe-recover`", size, cost_of(
            BIN / "tallyctl", "unsafe-recover", cluster.data(1), "--accept-data-loss")
    subprocess.run([TOP / "dev", "certs", "certs"], check=True, stdout=subprocess.DEVNULL)
    with Nodes(tls=pathlib.Path("certs").resolve()) as nodes:
        yield "`tallyctl bench` with TLS", "50,000 increments", nodes.bench(count)
    groups = ",".join(["counter", *(f"g{number}" for number in range(1, 10 * scale))])
    with Nodes("--groups", groups) as nodes:
        wait_for(lambda: nodes.cluster.ctl("rebalance", code=None).returncode == 0, "leaders", 120)
        yield "`tallyctl status`, groups", "10", nodes.tallyctl("status")


def records(scale: int) -> Rows:
    size, count = "1,000 records", 1000 * scale
    nodes = Nodes("--groups", "counter,metadata=records")
    cluster = nodes.cluster
    taken = {*cluster.ports.values(), *cluster.metrics_ports.values(),
             *cluster.redis_ports.values()}
    port = next(one for one in free_ports(len(taken) + 1) if one not in taken)
    with nodes, contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
        cluster.stop(1)
        cluster.start(1, "--http-listen", f"127.0.0.1:{port}")
        wait_for(lambda: cluster.ctl("rebalance", code=None).returncode == 0, "leaders")
        cluster.wait_equal()

        def ask(method: str, path: str, body: object = None) -> int:
            text = json.dumps(body) if body else None
            connection.request(method, f"/v1/tables/hosts/records{path}", text)
            answer = connection.getresponse()
            expect(answer.status in (200, 201), answer.read())
            return answer.status

        racks = [random.randrange(100) for _ in range(count)]
        yield "HTTP PUT, one at a time", size, nodes.cost_with(lambda: [
            ask("PUT", f"/h{at}", {"labels": {"rack": str(rack)}})
            for at, rack in enumerate(racks)])
        yield "HTTP GET, 100 selectors", size, nodes.cost_with(lambda: [
            ask("GET", f"?selector=rack%3D{rack}") for rack in range(100)])
        for language, program in ("C++", "cpp_client_bench"), ("C", "c_client_bench"):
            yield f"the {language} client, one at a time", size, nodes.run(
                BIN / program, cluster.peers(), "metadata",
                given="".join(f"put hosts h{at} rack={rack}\n" for at, rack in enumerate(racks)))
        for words in ("put hosts new rack=1", "execute put hosts new rack=2", "select hosts",
                      "query select hosts new", "merge hosts {rack=7} env=test",
                      "delete hosts {rack=7}"):
            yield f"`tallyctl {words.split()[0]}`", size, nodes.tallyctl(
                f"--group metadata {words}")
