"""What record.py and the tests in this folder share: the cluster of a recorded release, and the
names that the programs of a release offer to scripts.
"""

import io
import json
import pathlib
import platform
import re
import socket
import subprocess
import sys
import tarfile
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cluster"))
sys.path.append(str(HERE.parent / "programs"))
import images  # noqa: E402
from cluster import Cluster, expect, wait_for  # noqa: E402

# A data directory holds the addresses of the members, so it must be opened at the ports at which it
# was written. Whoever binds this port may use the forty ports after it.
FIRST_PORT = 9700
NET_HEADER_BYTES = 24
RECORDINGS = HERE.parent / "data/releases"
KEYS_ARE_DATA = (".seen", ".coincided", ".excused", ".remarks", ".activity.refused",
                 ".activity.sent_bytes")
RUNS_PROGRAMS = platform.machine() == "x86_64"


def releases():
    """Returns the folders of all recorded releases."""
    return sorted(path.parent for path in RECORDINGS.glob("*/release.json"))


def last_release():
    """Only this one keeps the recordings of programs. The others keep what users have stored."""
    (examples,) = RECORDINGS.glob("*/examples.tar.xz")
    return examples.parent


def facts_of(release):
    return json.loads((release / "release.json").read_text(encoding="utf-8"))


def unpack(archive, folder):
    with tarfile.open(archive) as packed:
        packed.extractall(folder)


def make_root(folder, *programs):
    with tarfile.open(fileobj=io.BytesIO(images.tar_of(images.programs(*programs)))) as root:
        root.extractall(folder)


def add_images(home):
    """Makes the image and the root that recorded failures name, from this computer's programs."""
    images.save_redis(home / "redis.tar")
    make_root(home / "root", "sh", "sleep")


def add_compose_images(home):
    layer = images.programs("sh", "sleep", "redis-server", "redis-cli")
    images.save_tagged(home / "images.tar", {"app:latest": (layer, {})})


def run(*command, codes=(0,), cwd=None):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                          stdin=subprocess.DEVNULL, cwd=cwd, check=False, timeout=500)
    expect(done.returncode in codes, f"{command} ended with {done.returncode}: "
                                     f"{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done


def net_frame(connection):
    """Receives one frame of a handshake, with its header."""
    header = connection.recv(NET_HEADER_BYTES, socket.MSG_WAITALL)
    return header + connection.recv(int.from_bytes(header[8:12], "little"), socket.MSG_WAITALL)


class RecordedCluster(Cluster):
    """Up to four nodes at fixed ports. Each has a directory `dataN` and a file `nodeN.conf` in
    `home`, and is started with nothing but this file. Nodes are started only by start().
    """

    def __init__(self, binaries, members):
        super().__init__(binaries, nodes=4, starts=0)
        self.members = members
        self.ports, self.metrics_ports, self.redis_ports, self.http_ports = (
            {node: FIRST_PORT + offset + node for node in self.ids} for offset in (0, 10, 20, 30))
        self.reservation = socket.socket()

    def __enter__(self):
        def reserve():
            try:
                self.reservation.bind(("127.0.0.1", FIRST_PORT))
            except OSError:
                return False
            return True
        wait_for(reserve, f"port {FIRST_PORT} becomes free", limit=300)
        return self

    def __exit__(self, *problem):
        super().__exit__(*problem)
        self.reservation.close()

    def peers(self, node=None):
        return ",".join(f"{each}={self.address(each)}" for each in self.members)

    def command(self, node, *more):
        return ["env", "-C", str(self.home), str(self.binaries.resolve() / "tallyd"), "--config",
                f"node{node}.conf", *(more or ["--bootstrap"])]

    def redis(self, command):
        """Sends a command to the Redis port of the first member. Returns the reply as one line."""
        port = self.redis_ports[self.members[0]]
        with socket.create_connection(("127.0.0.1", port), timeout=30) as connection:
            connection.sendall(command.encode() + b"\r\n")
            replies = connection.makefile()
            line = replies.readline().strip()
            return replies.readline().strip() if re.match(r"\$\d", line) else line.lstrip(":")

    def identity(self):
        """Returns the identity that the first member names, if its release knows identities."""
        return self.status()[0].get("identity")

    def metric_names(self):
        """Returns the series that the running nodes export, without the values of those labels that
        are numbers. Notes are left out too, because they appear only when they have happened.
        """
        names = set()
        for node in self.processes:
            url = f"http://127.0.0.1:{self.metrics_ports[node]}/metrics"
            with urllib.request.urlopen(url, timeout=30) as answer:
                for line in answer.read().decode().splitlines():
                    match = re.match(r"(\w+)(?:\{(.*)\})? ", line)
                    if not match:
                        continue
                    names.add(match[1])
                    for label, value in re.findall(r'(\w+)="([^"]*)"', match[2] or ""):
                        is_word = label != "note" and re.fullmatch(r"[a-z_]+", value)
                        names.add(f"{match[1]} {label}={value if is_word else ''}")
        return sorted(names)

    def json_keys(self):
        """Returns the keys in the JSON output of tallyctl, for each command."""
        commands = ("status", "members", "inc keys-of-json", "get keys-of-json", "snapshot",
                    "bench --operations 5 --clients 1")
        return {f"tallyctl {command}":
                keys_in(self.ctl("--timeout-ms", "30000", "--json", *command.split()).stdout)
                for command in commands}


def keys_in(output):
    """Returns the paths of all keys in some lines of JSON."""
    def walk(value, path):
        if isinstance(value, list):
            for item in value:
                yield from walk(item, path)
        elif isinstance(value, dict) and path not in KEYS_ARE_DATA:
            for key, item in value.items():
                yield f"{path}.{key}"
                yield from walk(item, f"{path}.{key}")
    return sorted({key for line in output.splitlines() for key in walk(json.loads(line), "")})


def with_enough_seeds(command):
    """Returns the words of a recorded command. Only one in five seeds makes the forgetful server
    fail, so the recorded seeds might all pass once their runs change.
    """
    return command.replace("--seeds 1..12", "--seeds 1..64").split()


def simulator_json_keys(binaries, release):
    """Returns the keys in the JSON output of tallysim, for each command."""
    commands = ("run --scenario figure-8", "sweep --scenario figure-8 --seeds 1..2", "list",
                "check history.jsonl", "replay capsules/too-few-commits.capsule")
    if RUNS_PROGRAMS and pathlib.Path(release, "promises").exists():
        commands += ("run --scenario promises/log-shrunken.txtpb", "replay promises/life.capsule",
                     "sweep --cluster sweeps/forgetful/cluster.txtpb --seeds 1..12")
    return {f"tallysim {command}":
            keys_in(run(binaries.resolve() / "tallysim", *with_enough_seeds(command), "--json",
                        codes=(0, 1, 4), cwd=release).stdout)
            for command in commands}


def flags_of(binaries, *words):
    """Returns the flags in the help of a program, and of all its subcommands, for each command."""
    text = run(binaries / words[0], *words[1:], "--help").stdout
    flags = {" ".join(words): sorted({flag for line in re.findall(r"(?m)^  (-\S+)", text)
                                      for flag in re.findall(r"--[\w-]+", line)})}
    for subcommand in re.findall(r"(?m)^  ([a-z][\w-]*)", text.partition("Subcommands:")[2]
                                 .partition("\n\n")[0]):
        flags |= flags_of(binaries, *words, subcommand)
    return flags


def all_flags(binaries):
    return {command: flags for program in ("tallyd", "tallyctl", "tallysim")
            for command, flags in flags_of(binaries, program).items()}
