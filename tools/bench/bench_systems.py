"""Starts the systems that `./dev bench` compares: three nodes of Tally, redis-server alone and with
two replicas, and three nodes of etcd.

All systems run on this computer, on free ports, and store their data in one temporary directory.
At the end, all processes and files are removed. The processor time and the memory of all systems
are read from /proc, so they are measured in the same way.
"""

import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import urllib.request

from cluster import Cluster, expect, free_ports, wait_for

TICKS = os.sysconf("SC_CLK_TCK")


def fetch(port, path, body=None):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", body, timeout=5) as answer:
        return answer.read().decode()


def cpu_seconds(pid):
    words = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(words[11]) + int(words[12])) / TICKS


def peak_bytes(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.search(r"VmHWM:\s+(\d+) kB", status).group(1)) << 10


class System:
    """A system of one or several servers, which are measured together."""

    def pids(self):
        raise NotImplementedError

    def sync_count(self):
        """Returns how many syncs all servers together have made since their start, or None if
        the system does not report this.
        """
        return None

    def cpu_seconds(self):
        return sum(map(cpu_seconds, self.pids()))

    def forget_peaks(self):
        for pid in self.pids():
            try:
                pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")
            except OSError:
                pass  # peak_bytes() then returns the peak since the start of the process

    def peak_megabytes(self):
        """Returns the peak memory of the node that has used the most."""
        return max(map(peak_bytes, self.pids())) / (1 << 20)


class Tally(System):
    def __init__(self, binaries, within, redis, **how):
        self.cluster = Cluster(binaries, within=within, redis=redis, **how)
        self.leader = None

    def __enter__(self):
        self.cluster.__enter__()
        try:
            self.leader = self.cluster.wait_leader()
        except BaseException as trouble:
            self.cluster.__exit__(type(trouble))
            raise
        return self

    def __exit__(self, *why):
        self.cluster.__exit__(*why)

    def pids(self):
        return list(self.cluster.pids().values())

    def peaks(self):
        """Returns the peak memory of each node, in bytes."""
        return {node: peak_bytes(pid) for node, pid in self.cluster.pids().items()}

    def sync_count(self):
        return sum(node["syncs"] for node in self.cluster.status())

    def redis_port(self):
        """Returns the Redis port of the leader, which may have changed since the last call."""
        self.leader = self.cluster.wait_leader()
        return self.cluster.redis_ports[self.leader]

    def follower_redis_port(self):
        self.leader = self.cluster.wait_leader()
        follower = next(node for node in self.cluster.ids if node != self.leader)
        return self.cluster.redis_ports[follower]


class Peer(System):
    """A system other than Tally, for comparison."""

    def __init__(self, within, name):
        self.home = pathlib.Path(within) / name
        self.processes = []

    def __enter__(self):
        self.home.mkdir()
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_why):
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()
        shutil.rmtree(self.home, ignore_errors=True)

    def start(self):
        raise NotImplementedError

    def spawn(self, *command):
        log = self.home / f"log{len(self.processes)}"
        with open(log, "wb") as out:
            self.processes.append(subprocess.Popen(command, cwd=self.home, stdout=out, stderr=out))

    def expect_running(self):
        for number, process in enumerate(self.processes):
            log = (self.home / f"log{number}").read_text(errors="replace")
            expect(process.poll() is None,
                   f"{process.args[0]} ended with {process.returncode}: {log[-500:]}")

    def pids(self):
        return [process.pid for process in self.processes]


class Redis(Peer):
    """A redis-server and its replicas. Each is configured like Tally: it answers an increment
    only after the increment was synced to disk.
    """

    def __init__(self, within, replicas=0):
        super().__init__(within, f"redis{1 + replicas}")
        self.port, *self.replica_ports = free_ports(1 + replicas)

    def start(self):
        for port in (self.port, *self.replica_ports):
            (self.home / str(port)).mkdir()
            follows = () if port == self.port else ("--replicaof", "127.0.0.1", str(self.port))
            self.spawn("redis-server", "--port", str(port), "--bind", "127.0.0.1", "--save", "",
                       "--dir", str(port), "--appendonly", "yes", "--appendfsync", "always",
                       "--repl-diskless-sync-delay", "0", *follows)
        wait_for(self.answers, "redis-server answers")

    def answers(self):
        self.expect_running()
        try:
            return (ask_redis(self.port, "INFO", "replication").count("state=online") ==
                    len(self.replica_ports) and
                    all("aof_rewrite_in_progress:0" in ask_redis(port, "INFO", "persistence")
                        for port in self.replica_ports))
        except OSError:
            return False

    def redis_port(self):
        return self.port


class Floor(Peer):
    """A program that does nothing for an increment but two syncs (see floor_server.cpp)."""

    def __init__(self, binaries: pathlib.Path, within: pathlib.Path) -> None:
        super().__init__(within, "floor")
        self.program = binaries / "floor_server"
        self.port = free_ports(1)[0]

    def start(self) -> None:
        self.spawn(self.program, str(self.port))
        wait_for(self.answers, "floor_server answers")

    def answers(self) -> bool:
        self.expect_running()
        try:
            return ask_redis(self.port, "GET", "any") == "0"
        except OSError:
            return False

    def redis_port(self) -> int:
        return self.port


def ask_redis(port, *words):
    """Sends one command to a Redis port. Returns the answer: a string, an integer, or None for nil.
    """
    command = "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)
    with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
        connection.sendall(f"*{len(words)}\r\n{command}".encode())
        lines = connection.makefile("r", newline="\r\n")
        line = lines.readline().rstrip("\r\n")
        kind, rest = line[:1], line[1:]
        if kind == "$":
            return None if rest == "-1" else lines.read(int(rest))
        expect(kind in ("+", ":"), f"{' '.join(words)} is answered by: {line}")
        return int(rest) if kind == ":" else rest


class Etcd(Peer):
    """A cluster of etcd with its default settings: an election timeout of 1000 ms, heartbeats
    every 100 ms, and a sync for every put.
    """

    def __init__(self, within, nodes=3, entry=()):
        super().__init__(within, "etcd")
        self.entry = entry
        ports = free_ports(2 * nodes)
        self.client_ports, self.peer_ports = ports[:nodes], ports[nodes:]

    def start(self):
        members = ",".join(f"n{number}=http://127.0.0.1:{port}"
                           for number, port in enumerate(self.peer_ports))
        for number, (client, peer) in enumerate(zip(self.client_ports, self.peer_ports)):
            self.spawn(*self.entry, "etcd", "--name", f"n{number}", "--data-dir", f"data{number}",
                       "--listen-client-urls", f"http://127.0.0.1:{client}",
                       "--advertise-client-urls", f"http://127.0.0.1:{client}",
                       "--listen-peer-urls", f"http://127.0.0.1:{peer}",
                       "--initial-advertise-peer-urls", f"http://127.0.0.1:{peer}",
                       "--initial-cluster", members, "--initial-cluster-state", "new",
                       "--logger", "zap", "--log-level", "error")
        wait_for(self.leader_port, "etcd elects a leader")

    def leader_port(self):
        """Returns the client port of the leader, because puts are fastest there. Returns None if
        there is no leader.
        """
        self.expect_running()
        for port in self.client_ports:
            try:
                answer = json.loads(fetch(port, "/v3/maintenance/status", b"{}"))
            except OSError:
                continue
            if answer.get("leader", "0") == answer["header"]["member_id"]:
                return port
        return None

    def sync_count(self):
        """Returns how many syncs the logs and databases of all nodes have made."""
        total = 0
        for port in self.client_ports:
            for name in ("wal_fsync", "backend_commit"):
                line = rf"^etcd_disk_{name}_duration_seconds_count (\S+)$"
                total += float(re.search(line, fetch(port, "/metrics"), re.M).group(1))
        return int(total)
