"""Runs the loads of `./dev bench` on the systems that it compares, and measures them.

After each load, the counter must have grown by exactly the number of increments that were
answered. Otherwise, the measurement does not count, and the benchmark fails.
"""

import collections
import csv
import dataclasses
import json
import pathlib
import socket
import subprocess
import time

from bench_systems import ask_redis
from cluster import expect

# The name of the counter that `redis-benchmark -t incr` increments, unless it is told to choose
# random names.
REDIS_KEY = "counter:__rand_int__"
RUN_SECONDS_MAX = 120


@dataclasses.dataclass
class Done:
    """What the clients have measured during a load, in which they send many requests."""
    count: int
    per_second: float
    p50_us: float
    p99_us: float


@dataclasses.dataclass
class Figures(Done):
    """The results of a load, and the resources that the servers needed for it."""
    cpu_s_per_million: float
    syncs_per_second: float  # None if the system does not report its syncs
    megabytes: float  # the peak memory of the node that used the most


def measure(system, load):
    """Runs a load and measures how many resources the servers need for it. `load` is a function
    without arguments that returns a Done.
    """
    system.forget_peaks()
    syncs, cpu, began = system.sync_count(), system.cpu_seconds(), time.monotonic()
    done = load()
    elapsed, cpu = time.monotonic() - began, system.cpu_seconds() - cpu
    if syncs is not None:
        syncs = (system.sync_count() - syncs) / elapsed
    return Figures(**vars(done), cpu_s_per_million=cpu / done.count * 1e6, syncs_per_second=syncs,
                   megabytes=system.peak_megabytes())


def run(command):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                          timeout=RUN_SECONDS_MAX, check=False)
    expect(done.returncode == 0,
           f"{' '.join(map(str, command))} ended with {done.returncode}: {done.stdout[-500:]}"
           f"{done.stderr[-500:]}")
    return done.stdout


class RedisBenchmark:
    """Runs redis-benchmark for a certain time. The program has no option for this, only for the
    number of requests. So this class computes the number from the speed of the last run on the
    same system. Before the first run, a short run measures the speed.
    """

    def __init__(self, what, connections, pipeline):
        self.command = {"incr": ["-t", "incr"], "get": ["get", REDIS_KEY]}[what]
        self.is_write = what == "incr"
        self.connections = connections
        self.pipeline = pipeline
        # Maps each system's name to the requests per second that it reached in its last run. We use
        # this rate to decide how many requests to send in its next run.
        self.rates = {}

    def prepare(self, name, port):
        if name not in self.rates:
            self.rates[name] = self.run(port, 20_000 if self.pipeline > 1 else 4000).per_second

    def run_for(self, name, port, seconds):
        done = self.run(port, self.rates[name] * seconds)
        self.rates[name] = done.per_second
        return done

    def run(self, port, count):
        # redis-benchmark always sends a multiple of connections * pipeline requests. Round `count`
        # to such a multiple, so that exactly `count` requests are sent.
        step = self.connections * self.pipeline
        count = max(1, round(count / step)) * step
        before = int(ask_redis(port, "GET", REDIS_KEY) or 0)
        text = run(["redis-benchmark", "-h", "127.0.0.1", "-p", port, "-c", self.connections, "-P",
                    self.pipeline, "-n", count, "--csv", *self.command])
        after = int(ask_redis(port, "GET", REDIS_KEY) or 0)
        expect(after - before == (count if self.is_write else 0),
               f"redis-benchmark did {count} requests, the counter rose by {after - before}")
        row = next(csv.DictReader(line for line in text.splitlines() if line.startswith('"')))
        return Done(count, float(row["rps"]), float(row["p50_latency_ms"]) * 1000,
                    float(row["p99_latency_ms"]) * 1000)


def transactions(port: int, callers: int, seconds: float) -> Done:
    """Keeps `callers` times MULTI, INCR, EXPIRE, EXEC under way on one connection, as a limiter
    with ioredis does. redis-benchmark cannot send transactions.
    """
    request = (b"*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$6\r\nwindow\r\n"
               b"*3\r\n$6\r\nEXPIRE\r\n$6\r\nwindow\r\n$3\r\n600\r\n*1\r\n$4\r\nEXEC\r\n")
    lines_per_reply = 6
    sent_at: collections.deque[float] = collections.deque()
    latencies: list[float] = []
    line_count = 0
    with socket.create_connection(("127.0.0.1", port), timeout=RUN_SECONDS_MAX) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        began = now = time.monotonic()
        while sent_at or now < began + seconds:
            if now < began + seconds:
                connection.sendall(request * (callers - len(sent_at)))
                sent_at.extend([now] * (callers - len(sent_at)))
            replies = connection.recv(1 << 16)
            expect(replies and b"-" not in replies, "a transaction has failed")
            now = time.monotonic()
            count, line_count = divmod(line_count + replies.count(b"\n"), lines_per_reply)
            latencies += [now - sent_at.popleft() for _ in range(count)]
    count, value = len(latencies), int(ask_redis(port, "GETDEL", "window"))
    expect(value == count, f"{count} transactions were answered, the counter says {value}")
    latencies.sort()
    return Done(count, count / (now - began), latencies[count // 2] * 1e6,
                latencies[count * 99 // 100] * 1e6)


def waiting_increments(binaries: pathlib.Path, port: int, connections: int, seconds: int) -> Done:
    """Sends each INCR with a WAIT for one replica."""
    done = json.loads(run([binaries / "wait_bench", port, connections, seconds, "waited"]))
    value = int(ask_redis(port, "GETDEL", "waited"))
    expect(value == done["ok"], f"{done['ok']} increments were answered, the counter says {value}")
    return Done(done["ok"], done["ok_per_second"], done["p50_us"], done["p99_us"])


def tallyctl_bench(cluster, clients, pipeline, seconds, *more):
    """Runs `tallyctl bench` with new counters, and returns its complete report."""
    prefix = f"bench-{time.monotonic_ns():014}"
    done = json.loads(cluster.ctl("--json", "bench", "--clients", str(clients), "--pipeline",
                                  str(pipeline), "--seconds", str(seconds), "--prefix", prefix,
                                  *more, timeout=seconds + RUN_SECONDS_MAX).stdout)
    value = int(cluster.ctl("get", prefix).stdout)
    expect(done["ok"] <= value <= done["ok"] + done["unknown"],
           f"tallyctl bench: {done['ok']} increments were done and {done['unknown']} unknown, the "
           f"counter says {value}")
    return done


def native(cluster, clients, pipeline, seconds):
    done = tallyctl_bench(cluster, clients, pipeline, seconds)
    expect(done["ok"] > 0, f"tallyctl bench did nothing: {done}")
    return Done(done["ok"], done["ok_per_second"], done["p50_us"], done["p99_us"])


def etcd_puts(binaries, etcd, connections, outstanding, seconds):
    done = json.loads(run([binaries / "etcd_bench", f"127.0.0.1:{etcd.leader_port()}",
                           "--connections", connections, "--outstanding", outstanding,
                           "--seconds", seconds]))
    return Done(done["ok"], done["ok_per_second"], done["p50_us"], done["p99_us"])


def floors(binaries, directory, milliseconds):
    return json.loads(run([binaries / "floor_bench", directory, "--milliseconds", milliseconds]))
