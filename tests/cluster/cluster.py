"""Runs a real cluster for tests. It consists of several tallyd processes on this computer. With
`proxied`, a proxy forwards the messages between them, so that a test can cut single links.

    with Cluster(binaries, nodes=3, proxied=True) as cluster:
        cluster.wait_leader()
        cluster.ctl("inc", "hits", "5")
"""

import collections
import functools
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request

from isolation import SmallDisk, Wires
from power_loss import forget, has_unsynced

# This also lets the scripts of this folder import the harness, after this module.
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
import testing  # noqa: E402
from testing import Failure, TooSlow  # noqa: E402

SHORT_TIMEOUTS = ("--election-timeout-ms", "300", "--heartbeat-ms", "50")
# All nodes share one disk. While one fills a log file of the default size, the syncs of the others
# can take longer than a short election timeout, and their leader steps down.
SMALL_FILES = ("--segment-bytes", "4194304")
FAST = (*SHORT_TIMEOUTS, *SMALL_FILES)
# No node has privileges, even if root runs the tests for their networks and disks. Without its
# capabilities, root has to obey the permissions of files and all limits, like any other user.
UNPRIVILEGED = ("setpriv", "--bounding-set=-all", "--inh-caps=-all") if os.geteuid() == 0 else ()


def expect(condition, message):
    if not condition:
        raise Failure(message)


def expect_within(limit, seconds, what):
    """Checks that `what` took less than `limit` seconds."""
    if seconds >= limit:
        raise TooSlow(f"{what}: {seconds:.1f} s, and less than {limit} s are allowed")


def require_small_disks():
    if os.geteuid() == 0:
        testing.require("mkfs.ext4")
    if why_not := SmallDisk.possible():
        testing.skip(why_not)


def wait_for(condition, what, limit=20):
    """Calls `condition` again and again until its result is true, and returns this result."""
    until = time.monotonic() + limit
    while not (result := condition()):
        expect(time.monotonic() < until, f"{what}: not within {limit} s")
        time.sleep(0.05)
    return result


@functools.cache
def own_ports():
    """Returns the ports that only this process uses for its nodes, and a socket that reserves them.
    A process reserves a range of ports when it binds a socket to the first port of the range. So
    tests that run at the same time never use the same port, even while a node is down.

    The ports are outside of the range that the system uses for outgoing connections. So when a node
    is restarted, its port is still free.
    """
    with open("/proc/sys/net/ipv4/ip_local_port_range", encoding="ascii") as given:
        first = int(given.read().split()[0])
    ports = range(10_000, first if first > 11_000 else 60_000)
    size = len(ports) // 16
    for begin in ports[:16 * size:size]:
        reservation = socket.socket()
        try:
            reservation.bind(("127.0.0.1", begin))
            return range(begin + 1, begin + size), reservation
        except OSError:
            reservation.close()
    raise Failure("sixteen other tests use all ports for nodes")


# The ports that free_ports() has returned recently. It must not return them again: such a port
# looks free until its node has started.
recent_ports = collections.deque(maxlen=100)


def free_ports(count):
    """Returns ports that are free at the moment."""
    candidates = [port for port in own_ports()[0] if port not in recent_ports]
    random.shuffle(candidates)
    ports = []
    for port in candidates:
        with socket.socket() as each:
            try:
                each.bind(("127.0.0.1", port))
            except OSError:
                continue
        ports.append(port)
        recent_ports.append(port)
        if len(ports) == count:
            return ports
    raise Failure(f"there are no {count} free ports")


class Cluster:
    def __init__(self, binaries, nodes=3, proxied=False, flags=(), environment=None,
                 forgetful=None, wired=False, small_disks=False, entry=(), redis=False,
                 within=None, tls=None, starts=None, privileged=False):
        self.binaries = pathlib.Path(binaries)
        self.ids = list(range(1, nodes + 1))
        # The cluster begins with the first `starts` nodes. The others can join later.
        self.starts = nodes if starts is None else starts
        self.joined = set()
        self.flags = list(flags)
        # The directory with the certificates of all nodes and of an administrator, or None.
        self.tls = tls
        # A command that wraps each node's command line. For example, ("prlimit", "--nofile=332")
        # starts the node with a limit on its open files.
        self.entry = list(entry)
        self.as_user = () if privileged else UNPRIVILEGED
        self.forgetful = forgetful  # the library that simulates power losses, or None
        self.environment = dict(os.environ, **(environment or {}))
        if not (within or forgetful or small_disks):
            within = testing.data_folder
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="tally-cluster-", dir=within))
        self.wires = Wires(self.ids) if wired else None
        self.disks = {}
        if small_disks:
            self.disks = {node: SmallDisk(self.home, node) for node in self.ids}
        pairs = [(a, b) for a in self.ids for b in self.ids if a != b] if proxied else []
        ports = free_ports(3 * nodes + 1 + len(pairs))
        self.ports = dict(zip(self.ids, ports))
        self.metrics_ports = dict(zip(self.ids, ports[nodes:]))
        self.redis_ports = dict(zip(self.ids, ports[2 * nodes:])) if redis else {}
        self.control_port = ports[3 * nodes]
        self.links = dict(zip(pairs, ports[3 * nodes + 1:]))
        self.processes = {}
        # The length of each node's output file when the node was last started. This lets us tell
        # whether it has printed anything since.
        self.log_began = {}
        self.proxy_process = None

    def __enter__(self):
        if self.links:
            self.start_proxy()
        for node in self.ids[:self.starts]:
            self.start(node)
        return self

    def __exit__(self, kind, *_rest):
        for node in self.ids:
            self.kill(node)
        if self.proxy_process:
            self.proxy_process.kill()
            self.proxy_process.wait()
        for disk in self.disks.values():
            disk.close()
        if self.wires:
            self.wires.close()
        if kind is not None and issubclass(kind, Exception) and kind is not unittest.SkipTest:
            for node in self.ids:
                print(f"---- node {node} said at last:\n{self.log(node)[-3000:]}",
                      file=sys.stderr)
        shutil.rmtree(self.home, ignore_errors=True)

    # ---- Processes

    def data(self, node):
        return (self.disks[node].path if node in self.disks else self.home) / f"data{node}"

    def host(self, node):
        return self.wires.host(node) if self.wires else "127.0.0.1"

    def own_host(self):
        return self.wires.HOST if self.wires else "127.0.0.1"

    def address(self, node):
        return f"{self.host(node)}:{self.ports[node]}"

    def log(self, node):
        try:
            return (self.home / f"node{node}.log").read_text()
        except OSError:
            return ""

    def peers(self, node=None):
        """Returns the value of --peers for `node`. If there is a proxy, the addresses lead
        through it. Without `node`, returns the list for clients.
        """
        link = lambda each: f"{self.own_host()}:{self.links[node, each]}"  # noqa: E731
        return ",".join(
            f"{each}={link(each) if (node, each) in self.links else self.address(each)}"
            for each in self.ids
            if node in self.joined or each in self.ids[:self.starts])

    def command(self, node, *more):
        entry = self.wires.entry(node) if self.wires else []
        redis = []
        if self.redis_ports:
            redis = ["--redis-listen", f"{self.host(node)}:{self.redis_ports[node]}"]
        # Without TLS, tallyd normally listens only on loopback addresses. Nodes in separate virtual
        # networks cannot reach each other that way. So pass --insecure to allow other addresses.
        insecure = ["--insecure"] if self.wires else []
        tls = ["--tls", str(self.tls / f"node{node}")] if self.tls else []
        return [*entry, *self.entry, *self.as_user, str(self.binaries / "tallyd"), *insecure, *tls,
                "--id", str(node), "--data", str(self.data(node)), "--peers", self.peers(node),
                *([] if "--join" in more else ["--bootstrap"]),
                "--metrics-listen", f"{self.host(node)}:{self.metrics_ports[node]}", *redis,
                *self.flags, *more]

    def start(self, node, *more):
        expect(node not in self.processes, f"node {node} runs already")
        environment = dict(self.environment)
        self.log_began[node] = len(self.log(node))
        if self.forgetful:
            environment["LD_PRELOAD"] = str(self.forgetful)
            environment["TALLY_POWER_LOSS_LOG"] = str(self.home / f"unsynced{node}")
        with open(self.home / f"node{node}.log", "ab") as log:
            self.processes[node] = subprocess.Popen(self.command(node, *more), stdout=log,
                                                    stderr=log, env=environment)

    def join(self, node):
        """Starts `node` with an empty data directory. It then waits until it is added."""
        self.joined.add(node)
        self.start(node, "--join")

    def kill(self, node):
        """Kills the node with SIGKILL. Returns False if it was not running."""
        process = self.processes.pop(node, None)
        if process is None:
            return False
        if process.poll() is None:
            process.kill()  # also works if the process is paused
        process.wait()
        return True

    def lose_power(self, nodes, seed):
        """Simulates a power loss: kills all `nodes` at once, and undoes some of their unsynced
        writes. Returns how many writes and how many changes of file names were undone.

        Waits up to five seconds for a moment at which there are unsynced writes. On a fast disk,
        such moments are rare. Right after the start of a cluster there are none, because there
        is no leader yet.
        """
        running = [node for node in nodes if node in self.processes]
        draw = random.Random(seed)
        until = time.monotonic() + 5
        while True:
            for node in running:
                self.pause(node)
            if (not running or time.monotonic() > until or
                    any(has_unsynced(self.home / f"unsynced{node}", self.data(node))
                        for node in running)):
                break
            for node in running:
                self.resume(node)
            time.sleep(draw.uniform(0.001, 0.05))
        touched = 0
        for node in nodes:
            self.kill(node)
            writes, names = forget(self.home / f"unsynced{node}", self.data(node), seed + node)
            touched += writes + names
        return touched

    def hang_disk(self, node):
        (self.home / f"unsynced{node}.hang").touch()

    def free_disk(self, node):
        (self.home / f"unsynced{node}.hang").unlink()

    def stop(self, node):
        process = self.processes.pop(node)
        process.terminate()
        code = process.wait(timeout=20)
        # The exit code is normally 0. But a node that has not printed anything yet may not have
        # installed its signal handlers. SIGTERM then kills it, and the code is -SIGTERM.
        silent = len(self.log(node)) == self.log_began.get(node, 0)
        expect(code == 0 or (code == -signal.SIGTERM and silent),
               f"node {node}, told to stop, ended with {code}")

    def pause(self, node):
        os.kill(self.processes[node].pid, signal.SIGSTOP)

    def resume(self, node):
        os.kill(self.processes[node].pid, signal.SIGCONT)

    def pids(self):
        """Returns the process id of each node."""
        return {node: process.pid for node, process in self.processes.items()}

    def assert_running(self):
        for node, process in self.processes.items():
            expect(process.poll() is None, f"node {node} ended: {self.log(node)[-500:]}")

    # ---- Links between the nodes

    def start_proxy(self):
        links = [f"{a}-{b}={self.own_host()}:{port}={self.address(b)}"
                 for (a, b), port in self.links.items()]
        self.proxy_process = subprocess.Popen(
            [str(self.binaries / "tallyproxy"), "--control", f"127.0.0.1:{self.control_port}",
             *links])
        until = time.monotonic() + 10
        while time.monotonic() < until:
            try:
                socket.create_connection(("127.0.0.1", self.control_port), timeout=1).close()
                return
            except OSError:
                time.sleep(0.02)
        raise Failure("the proxy does not start")

    def proxy(self, line):
        with socket.create_connection(("127.0.0.1", self.control_port), timeout=5) as control:
            control.sendall(line.encode() + b"\n")
            answer = control.makefile().readline().strip()
        expect(answer.startswith("ok"), f"the proxy says to '{line}': {answer}")
        return answer

    def cut(self, a, b, how="cut"):
        self.proxy(f"{how} {a}-{b}")
        self.proxy(f"{how} {b}-{a}")

    def heal(self):
        self.proxy("heal")

    # ---- Clients

    def ctl(self, *arguments, code=0, peers=None, timeout=60):
        tls = ["--tls", str(self.tls / "admin")] if self.tls else []
        done = subprocess.run(
            [str(self.binaries / "tallyctl"), "--peers", peers or self.peers(), *tls, *arguments],
            capture_output=True, text=True, timeout=timeout, check=False)
        expect(code is None or done.returncode == code,
               f"tallyctl {' '.join(arguments)} ended with {done.returncode}, not {code}: "
               f"{done.stdout}{done.stderr}")
        return done

    def status(self, *flags):
        return json.loads(self.ctl(*flags, "--json", "status", code=None).stdout)["nodes"]

    def metric(self, name):
        """Returns the sum of a metric over all running nodes, and over all labels that `name`
        leaves open. `name` can contain the first labels, as in 'tally_role{role="leader"'.
        """
        total = 0
        for node in self.processes:
            url = f"http://{self.host(node)}:{self.metrics_ports[node]}/metrics"
            with urllib.request.urlopen(url, timeout=20) as answer:
                lines = answer.read().decode().splitlines()
            total += sum(float(line.split()[-1]) for line in lines if line.startswith(name))
        return total

    def leader(self):
        """Returns the leader with the highest term, or None if there is no leader."""
        leaders = [node for node in self.status() if node["role"] == "leader"]
        return max(leaders, key=lambda node: node["term"])["id"] if leaders else None

    def wait_leader(self, other_than=None):
        """Waits until a node leads that is not the node `other_than`, and returns its number."""
        def leader():
            found = self.leader()
            return None if found == other_than else found
        return wait_for(leader, "a leader")

    def make_leader(self, node):
        """One transfer is not enough: it is aborted if a sync outlasts the election timeout."""
        wait_for(lambda: self.ctl("transfer", str(node), code=None).returncode == 0,
                 f"a transfer to node {node}")

    def wait_log(self, node, words):
        """A node does not wait long for its text log, so an answer can overtake a line."""
        wait_for(lambda: words in self.log(node), f"node {node} logs '{words}'")

    def wait_equal(self, limit=30):
        """Waits until all nodes have applied the same entries, and returns their status."""
        until = time.monotonic() + limit
        nodes = []
        while time.monotonic() < until:
            nodes = self.status()
            states = {(node.get("applied_index"), node.get("state_hash")) for node in nodes}
            if len(states) == 1 and "unreachable" not in {node["role"] for node in nodes}:
                return nodes
            time.sleep(0.1)
        raise Failure(f"the nodes do not become equal: {nodes}")
