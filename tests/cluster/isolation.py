"""Gives each node of a test cluster its own network or its own small disk. Both need root
permissions.

own_network() starts the whole program again in a private network. In this network, the class
Wires connects the nodes: each node has its own network namespace, and a bridge connects them. So
a test can lose packets without any error at the sender, which is not possible with a proxy.
SmallDisk is a small file system inside a file, which a test can fill completely.
"""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

INSIDE = "TALLY_OWN_NETWORK"


def works(*command):
    try:
        return subprocess.run(command, capture_output=True, timeout=20, check=False).returncode == 0
    except OSError:
        return False


def run(*command):
    subprocess.run(command, capture_output=True, timeout=60, check=True)


def own_network():
    """Starts this program again with its own network and its own mounts. Returns "" if the
    program already runs like this. If it is not possible, returns the reason.
    """
    if INSIDE in os.environ:
        return ""
    if os.geteuid() != 0:
        return "needs root"
    for program in ("unshare", "nsenter", "ip"):
        if shutil.which(program) is None:
            return f"needs {program}"
    if not works("unshare", "--net", "--mount", "sh", "-c",
                 "ip link set lo up && ip link add b0 type bridge && "
                 "ip link add v0 type veth peer name v1"):
        return "the system gives no network namespaces, bridges or virtual links"
    os.environ[INSIDE] = "1"
    sys.stdout.flush()
    os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, "-B", *sys.argv])


class Wires:
    """A private network for the nodes. Node N has the address 10.77.0.N, and this process has
    the address 10.77.0.254. REQUIRES: own_network() has succeeded.
    """

    HOST = "10.77.0.254"

    def __init__(self, ids):
        self.holders = {}
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "tally", "type", "bridge")
        run("ip", "addr", "add", f"{self.HOST}/24", "dev", "tally")
        run("ip", "link", "set", "tally", "up")
        for node in ids:
            # This process creates the node's network namespace, and keeps it alive even while the
            # node is down.
            holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"],
                                      stdout=subprocess.PIPE)
            # The new process needs a moment to create the network namespace, and then prints an
            # empty line. Wait for that line, because we cannot configure the namespace before it
            # exists.
            holder.stdout.readline()
            self.holders[node] = holder
            run("ip", "link", "add", f"n{node}", "type", "veth", "peer", "name", f"p{node}")
            run("ip", "link", "set", f"n{node}", "master", "tally", "up")
            run("ip", "link", "set", f"p{node}", "netns", str(holder.pid), "name", "eth0")
            self.inside(node, "ip", "link", "set", "lo", "up")
            self.inside(node, "ip", "addr", "add", f"{self.host(node)}/24", "dev", "eth0")
            self.inside(node, "ip", "link", "set", "eth0", "up")

    def close(self):
        for holder in self.holders.values():
            holder.kill()
            holder.wait()
            holder.stdout.close()
        run("ip", "link", "del", "tally")

    def host(self, node):
        return f"10.77.0.{node}"

    def entry(self, node):
        """Returns the first words of a command line that runs a program in the node's network."""
        return ["nsenter", f"--net=/proc/{self.holders[node].pid}/ns/net", "--"]

    def inside(self, node, *command):
        run(*self.entry(node), *command)

    def unplug(self, node):
        """Drops all packets to and from the node."""
        run("ip", "link", "set", f"n{node}", "down")

    def plug(self, node):
        run("ip", "link", "set", f"n{node}", "up")

    def mute(self, node):
        """Drops all packets that the node sends. The node still receives the packets of the
        others. To do this, the node gets a wrong hardware address for each of the others, so its
        packets reach nobody.
        """
        for other in [*(self.host(each) for each in self.holders if each != node), self.HOST]:
            self.inside(node, "ip", "neigh", "replace", other, "lladdr", "02:00:00:00:00:99",
                        "dev", "eth0", "nud", "permanent")

    def unmute(self, node):
        self.inside(node, "ip", "neigh", "flush", "all", "nud", "permanent")


class SmallDisk:
    """A small file system for the data of one node."""

    BYTES = 48 << 20

    @staticmethod
    def possible():
        """Returns "" if small disks can be created on this computer. Otherwise returns the reason
        why not.
        """
        if os.geteuid() != 0:
            return "needs root"
        if not shutil.which("mkfs.ext4"):
            return "needs mkfs.ext4"
        with tempfile.TemporaryDirectory() as home:
            try:
                SmallDisk(home, 0).close()
            except subprocess.CalledProcessError as error:
                return f"needs a loop device: {' '.join(error.stderr.decode().split())}"
        return ""

    def __init__(self, home, node):
        self.path = pathlib.Path(home) / f"disk{node}"
        self.path.mkdir()
        image = pathlib.Path(home) / f"disk{node}.img"
        with open(image, "wb") as file:
            file.truncate(self.BYTES)
        run("mkfs.ext4", "-q", "-F", "-O", "^has_journal", str(image))
        run("mount", "-o", "loop", str(image), str(self.path))

    def close(self):
        run("umount", "-l", str(self.path))

    def fill(self):
        """Fills the disk completely with one file, and returns the file. Delete it to free the
        space.
        """
        filler = self.path / "filler"
        with open(filler, "wb", buffering=0) as file:
            size = 1 << 20
            while size >= 512:
                try:
                    file.write(b"x" * size)
                except OSError:
                    size //= 2
        return filler
