"""Measures for `./dev bench` how a cluster behaves under overload. There are more increments than
it can handle, thousands of idle connections, and clients that never read their answers.

These results are not compared with other systems. They are compared with the limits that Tally
promises to keep, and the benchmark fails if one of them is exceeded.
"""

import contextlib
import dataclasses
import shutil
import statistics
import time

import bench_loads as loads
import crowd
from bench_systems import Tally, ask_redis
from bench_table import number, spread
from cluster import expect

MIB = 1 << 20
# The nodes run with these limits. memory_bound() uses them to compute how much memory a node may
# need.
SNAPSHOT_LOG_BYTES, KEPT_LOG_BYTES, WAITING_MAX = 64 * MIB, 16 * MIB, 10_000
CONFIG = (f"snapshot_log_bytes: {SNAPSHOT_LOG_BYTES}\nkept_log_bytes: {KEPT_LOG_BYTES}\n"
          f"waiting_requests_max: {WAITING_MAX}\n")
# Each node has two queues of messages for each of the other two nodes, and each queue may contain
# up to 16 MiB (docs/reference/limits.md).
PEER_QUEUES_BYTES = 2 * 2 * 16 * MIB
# How many bytes of memory each log entry needs in addition to its data: the struct in
# core/wire/entry.h, plus malloc's overhead.
ENTRY_BYTES = 56
# A log entry's data has at least this many bytes. This includes 20 bytes for the counter's name
# (core/counter/operations.h).
ENTRY_DATA_BYTES = 32
# How many bytes a node may use for each waiting request, and for each answer that a client has not
# read yet.
WAITING_BYTES, ANSWER_BYTES = 1024, 512
# The estimated time to write a snapshot. We use it to calculate how much the log may grow in the
# meantime.
SNAPSHOT_SECONDS = 1

NOT_APPLIED = ("-TRYAGAIN NOT_APPLIED", "-CLUSTERDOWN NOT_APPLIED")
SUSTAINED_SECONDS = 3
# The load that overloads a node through Tally's own protocol: 256 clients with 64 requests in
# flight each. That is 16,384 requests, and the node's queue holds only 10,000. With 128 clients,
# the requests would still fit.
NATIVE_CLIENTS, NATIVE_PIPELINE = 256, 64
# 1000 Redis clients are enough to overload a node. With 128, the node can still keep up.
REDIS_CLIENTS, REDIS_SUSTAINED_CLIENTS = 1000, 128
IDLE, BUSY = 10_000, 1000
IDLE_BYTES, BUSY_RATIO = 2048, 0.7
# The numbers of clients that send requests but never read the answers: 20 send GET, 2 send INCR,
# and 10 ask for the status in Tally's own protocol.
SLOW = (20, 2, 10)
SLOW_BEGINS = 10 ** 18
# A node must disconnect a client that does not read its answers within this time. The node's own
# timeout is 10 seconds (docs/reference/limits.md), and the other 3 seconds are a safety margin.
CUT_OFF_SECONDS = 13
BESIDE_SECONDS = 1
# How much memory a node may use for answers that its clients do not read:
# - REDIS_BYTES for all Redis clients together.
# - NATIVE_BYTES for each client that uses Tally's own protocol.
REDIS_BYTES, NATIVE_BYTES = 256 * MIB, 8 * MIB
SPARE_BYTES = 16 * MIB


def memory_bound(at_rest, per_second, outstanding):
    """Returns how many bytes of memory a node may need. `per_second` is the number of increments
    that clients send per second, and `outstanding` is the largest number of unanswered
    increments.
    """
    log = SNAPSHOT_LOG_BYTES + KEPT_LOG_BYTES
    log += log // ENTRY_DATA_BYTES * ENTRY_BYTES
    growing = round(SNAPSHOT_SECONDS * per_second) * (ENTRY_DATA_BYTES + ENTRY_BYTES)
    return (at_rest + log + growing + PEER_QUEUES_BYTES + 2 * WAITING_MAX * WAITING_BYTES +
            outstanding * ANSWER_BYTES)


@dataclasses.dataclass
class Overload:
    """The result of a test with overload. In this test, clients send increments at twice the
    rate that the cluster can handle, no matter how long the answers take.
    """
    how: str
    seconds: int
    rate: float  # how many increments per second should be sent
    begun: int
    not_begun: int  # increments that were not sent, because no connection was free
    accepted: int
    # For each kind of refusal: how many increments were refused in this way.
    refused: dict
    # The error answers that mean "this increment was definitely not applied".
    certain: tuple
    # Median latency of the accepted increments, in seconds, from sending to answer.
    p50: float
    p99: float
    terms_before: list  # the Raft term of each node; shows whether there were elections
    terms_after: list
    peaks: dict  # peak memory in bytes, by node
    bound: int

    def line(self):
        refused = ", ".join(f"{count:,} {what}" for what, count in sorted(self.refused.items()))
        terms = sorted(set(self.terms_after))
        return (f"overload, {self.how}: {number(self.rate)} per second asked for {self.seconds} s; "
                f"{number(self.begun / self.seconds)} begun and "
                f"{number(self.accepted / self.seconds)} accepted per second, p50 "
                f"{self.p50 * 1000:.0f} ms and p99 {self.p99 * 1000:.0f} ms after they were sent; "
                f"refused: {refused or 'none'}; {self.not_begun:,} not begun by the load itself; "
                f"peaks of {', '.join(f'{peak / MIB:.0f}' for peak in self.peaks.values())} MB, at "
                f"most {self.bound / MIB:.0f} may be; "
                f"{'no election' if self.terms_before == self.terms_after else 'AN ELECTION'} "
                f"(term {', '.join(map(str, terms))})")

    def failures(self):
        found = [f"node {node} took {peak / MIB:.0f} MB, more than its bound of "
                 f"{self.bound / MIB:.0f} MB" for node, peak in self.peaks.items()
                 if peak > self.bound]
        if self.terms_before != self.terms_after:
            found.append(f"there was an election: terms {self.terms_before} before, "
                         f"{self.terms_after} after")
        found += [f"{count} increments that were not accepted were answered by '{what}', which "
                  "does not say that they were not applied"
                  for what, count in self.refused.items() if count and what not in self.certain]
        if not any(self.refused.values()) and not self.not_begun:
            found.append("nothing was refused or held back: this was no overload, and proves "
                         "nothing")
        if not self.accepted:
            found.append("nothing was accepted")
        return [f"overload, {self.how}: {each}" for each in found]


@dataclasses.dataclass
class Crowd:
    """The result of the test with thousands of connections."""
    idle: int
    trouble: str  # the reason if there are fewer connections than planned, or ""
    idle_bytes: float  # the node's memory for each idle Redis connection
    native_bytes: float  # the node's memory for each idle connection in Tally's protocol
    # The throughput with idle connections, divided by the throughput without them. For example, 0.9
    # means that the idle connections cost 10 %. There is one ratio for each repetition of the
    # measurement.
    ratios: list
    # We measure the throughput of Tally's native protocol with and without idle connections. Each
    # measurement adds one ratio (with / without) to this list. The list is empty if we skip these
    # measurements.
    native_ratios: list
    slow: crowd.CutOff
    slow_bound: int  # how much memory a node may use because of slow readers

    def line(self):
        fewer = f" ({IDLE:,} wanted: {self.trouble})" if self.trouble else ""
        slow = self.slow
        native = (f", in the own protocol {number(statistics.median(self.native_ratios), 2)} "
                  f"({spread(self.native_ratios, 2)})" if self.native_ratios else "")
        return (f"{self.idle:,} idle and {BUSY:,} busy connections of redis to the leader{fewer}: "
                f"none refused, {self.idle_bytes:.0f} bytes for each idle one, and "
                f"{self.native_bytes:.0f} in the own protocol; INCR of the busy ones "
                f"{number(statistics.median(self.ratios), 2)} ({spread(self.ratios, 2)}) times of "
                f"what they do alone{native}\n"
                f"{sum(SLOW)} clients that never read, beside one that does: the last one was cut "
                f"off {slow.stalled:.1f} s after the node last took something of it; the other one "
                f"was served {slow.served:,} times, in {slow.longest * 1000:.0f} ms at most; peak "
                f"of {slow.peak_bytes / MIB:.0f} MB, at most {self.slow_bound / MIB:.0f} may be")

    def failures(self, busy_ratio=BUSY_RATIO):
        most = max(self.idle_bytes, self.native_bytes)
        ratio = min(statistics.median(each) for each in (self.ratios, self.native_ratios) if each)
        slow = self.slow
        judged = (
            (most <= IDLE_BYTES,
             f"an idle connection takes {most:.0f} bytes, not {IDLE_BYTES}"),
            (ratio >= busy_ratio, f"busy connections do {ratio:.2f} times of what they do without "
                                  f"idle ones, not {busy_ratio}"),
            (slow.left == 0, f"{slow.left} clients that never read were not cut off"),
            (slow.stalled <= CUT_OFF_SECONDS, f"a client that does not read was cut off after "
                                              f"{slow.stalled:.1f} s, not {CUT_OFF_SECONDS}"),
            (slow.longest <= BESIDE_SECONDS, f"beside slow readers an increment took "
                                             f"{slow.longest:.1f} s, not {BESIDE_SECONDS}"),
            (slow.peak_bytes <= self.slow_bound,
             f"slow readers made a node take {slow.peak_bytes / MIB:.0f} MB, more than its bound "
             f"of {self.slow_bound / MIB:.0f} MB"))
        return [f"connections: {failure}" for holds, failure in judged if not holds]


def slow_readers(tally, binaries):
    """Connects clients that never read their answers. Returns what happened to them, and how
    much memory the leader may use for them.
    """
    port, pid = tally.redis_port(), tally.cluster.pids()[tally.leader]
    reads, increments, native = SLOW
    hello, question = crowd.native_words(binaries / "tallyctl", tally.leader)
    before = crowd.resident_bytes(pid)
    # Give the counter a 19-digit value, so that the answers are long and fill the buffers sooner.
    ask_redis(port, "INCRBY", "slow", str(SLOW_BEGINS))
    with contextlib.ExitStack() as stack:
        # Start clients that never read their answers. Only a few send INCR, because INCRs grow the
        # log, which distorts our measurement of the node's memory.
        readers = [stack.enter_context(crowd.SlowReaders(*each)) for each in (
            (port, reads, b"GET slow\r\n"), (port, increments, b"INCR slow\r\n"),
            (tally.cluster.ports[tally.leader], native, question, hello))]
        done = crowd.cut_off(readers, port, pid)
    executed = int(ask_redis(port, "GET", "slow")) - SLOW_BEGINS + done.served
    bound = (before + SPARE_BYTES + REDIS_BYTES + native * NATIVE_BYTES +
             executed * (ENTRY_BYTES + ENTRY_DATA_BYTES))
    return done, bound


def beside_idle(busy, rest, rounds):
    """Measures how much idle connections slow down the load `busy`. In each round, measures its
    throughput without idle connections, and then together with those that `rest` opens. Returns
    the second value divided by the first, for each round.
    """
    ratios = []
    for _ in range(rounds):
        alone = busy().per_second
        with rest() as resting:
            ratios.append(busy().per_second / alone)
            resting.expect_open()
    return ratios


def bytes_of_each(pid, rest):
    """Opens connections with `rest`, and returns how much memory the node uses for each of them."""
    before = crowd.resident_bytes(pid)
    with rest() as resting:
        each = (crowd.resident_bytes(pid) - before) / len(resting.connections)
        resting.expect_open()
    return each


def connections(tally, binaries, seconds, rounds, native_rounds=0):
    """Measures idle connections, busy connections and slow readers. REQUIRES: the cluster has
    not served any clients yet. A process does not return memory to the system, so earlier
    clients would falsify the results.
    """
    trouble = crowd.allow_files() if crowd.idle_beside(BUSY) < IDLE else ""
    idle = min(IDLE, crowd.idle_beside(BUSY))
    port, leader, pids = tally.redis_port(), tally.leader, tally.cluster.pids()
    follower = next(node for node in pids if node != leader)

    def rest_native(node):
        hello, _ = crowd.native_words(binaries / "tallyctl", node)
        return crowd.Idle(tally.cluster.ports[node], idle, hello, b"TLNT")

    def rest():
        return crowd.Idle(port, idle)

    redis_bytes = bytes_of_each(pids[leader], rest)
    native_bytes = bytes_of_each(pids[follower], lambda: rest_native(follower))
    load = loads.RedisBenchmark("incr", BUSY, 1)
    load.prepare("", port)
    ratios = beside_idle(lambda: load.run_for("", port, seconds), rest, rounds)
    native_ratios = beside_idle(lambda: loads.native(tally.cluster, BUSY, 1, seconds + 1),
                                lambda: rest_native(leader), native_rounds)
    return Crowd(idle, trouble, redis_bytes, native_bytes, ratios, native_ratios,
                 *slow_readers(tally, binaries))


def terms(tally):
    return [node["term"] for node in tally.cluster.wait_equal()]


def native_overload(tally, seconds):
    """Overloads the cluster through Tally's own protocol. Uses `tallyctl bench`, because it sends
    each operation at the planned time, even if answers are late. With --no-retry, it does not
    repeat refused operations.
    """
    rate = 2 * loads.native(tally.cluster, NATIVE_CLIENTS // 2, NATIVE_PIPELINE,
                            SUSTAINED_SECONDS).per_second
    tally.forget_peaks()
    done = loads.tallyctl_bench(tally.cluster, NATIVE_CLIENTS, NATIVE_PIPELINE, seconds, "--rate",
                                str(round(rate)), "--no-retry")
    refused = {what: done[what] for what in ("not_applied", "unknown", "rejected") if done[what]}
    return {"how": "own protocol", "rate": rate, "begun": done["ok"] + sum(refused.values()),
            "not_begun": done["not_begun"], "accepted": done["ok"], "refused": refused,
            "certain": ("not_applied",), "p50": done["sent_p50_us"] / 1e6,
            "p99": done["sent_p99_us"] / 1e6}


def redis_overload(tally, seconds):
    port = tally.redis_port()
    with crowd.Increments(port, REDIS_SUSTAINED_CLIENTS, "sustained-by-the-cluster") as load:
        load.run(SUSTAINED_SECONDS)
        expect(not load.refused, f"half of what may wait is refused: {load.refused}")
        rate = 2 * load.accepted / SUSTAINED_SECONDS
    tally.forget_peaks()
    counter = f"overload-{time.monotonic_ns():014}"
    with crowd.Increments(port, REDIS_CLIENTS, counter) as load:
        not_begun = load.run(seconds, rate)
        p50, p99 = load.quantile(0.5), load.quantile(0.99)
    value = int(ask_redis(port, "GET", counter) or 0)
    expect(value == load.accepted,
           f"overload: {load.accepted} increments were accepted, the counter says {value}")
    return {"how": "redis", "rate": rate, "begun": load.accepted + load.refused.total(),
            "not_begun": not_begun, "accepted": load.accepted, "refused": dict(load.refused),
            "certain": NOT_APPLIED, "p50": p50, "p99": p99}


def overload(tally, seconds, measure, outstanding):
    at_rest, before = max(tally.peaks().values()), terms(tally)
    done = Overload(seconds=seconds, terms_before=before, **measure(tally, seconds), peaks={},
                    terms_after=[], bound=0)
    done.terms_after, done.peaks = terms(tally), tally.peaks()
    done.bound = memory_bound(at_rest, done.begun / seconds, outstanding)
    return done


def measure_all(binaries, home, seconds, rounds, overload_seconds, say):
    """Runs all tests, and yields their results one by one. Each result has the functions line()
    and failures().
    """
    config = home / "config"
    config.write_text(CONFIG)

    def cluster():
        return Tally(binaries, home, redis=True, flags=("--config", str(config)))

    for measure, outstanding in ((native_overload, NATIVE_CLIENTS * NATIVE_PIPELINE),
                                 (redis_overload, REDIS_CLIENTS * crowd.BATCH)):
        say(f"{measure.__name__.replace('_', ' ')} for {overload_seconds} s")
        with cluster() as tally:
            yield overload(tally, overload_seconds, measure, outstanding)
    if shutil.which("redis-benchmark"):
        say("connections")
        with cluster() as tally:
            # Run at least three rounds with Redis clients and three with native clients, so that a
            # brief slowdown of the computer cannot decide the result.
            yield connections(tally, binaries, seconds, max(3, rounds), max(3, rounds))
