"""Tests `tallyctl watch` with a real cluster, in a terminal and in a pipe."""

import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import termios
import time

from cluster import FAST, Cluster, expect
import testing

BIN = testing.BIN


class Screen:
    """Runs a program in a terminal, and returns what it has drawn."""

    def __init__(self, command, columns, rows):
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            environment = {key: value for key, value in os.environ.items() if key != "NO_COLOR"}
            os.execvpe(command[0], command, dict(environment, TERM="xterm"))
        self.output = ""
        self.resize(columns, rows)

    def resize(self, columns, rows):
        size = struct.pack("HHHH", rows, columns, 0, 0)
        fcntl.ioctl(self.terminal, termios.TIOCSWINSZ, size)

    def read(self, seconds):
        until = time.monotonic() + seconds
        while select.select([self.terminal], [], [], max(0, until - time.monotonic()))[0]:
            try:
                self.output += os.read(self.terminal, 65536).decode(errors="replace")
            except OSError:  # the program has ended
                return

    def wait_for(self, text, limit=20):
        """Waits until the newest screen contains `text`, and returns the lines of this screen."""
        until = time.monotonic() + limit
        while True:
            self.read(0.1)
            # Each screen begins with the escape sequence that moves the cursor to the top left
            # corner. Ignore the last screen, because it may be incomplete.
            screens = ["", *self.output.split("\033[H")[1:-1]]
            screen = re.sub(r"\033\[[\d;?]*[A-Za-z]", "", screens[-1]).replace("\r", "")
            lines = screen.removesuffix("\n").split("\n")
            if any(text in line for line in lines):
                return lines
            expect(time.monotonic() < until, f"'{text}' does not appear:\n" + "\n".join(lines))

    def interrupt(self):
        """Presses Ctrl-C, and returns how the program has ended."""
        os.write(self.terminal, b"\x03")
        self.read(5)
        return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])


def test_watch_draws_a_screen():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        screen = Screen([str(BIN / "tallyctl"), "--peers", cluster.peers(), "watch"], 80, 24)
        lines = screen.wait_for(f"node {leader} is the leader in term ")
        expect(len(lines) <= 24 and max(map(len, lines)) <= 80, "\n".join(lines))
        expect("3 of 3 nodes responding" in lines[0], lines[0])
        bench = [str(BIN / "tallyctl"), "--peers", cluster.peers(), "bench", "--seconds", "5"]
        with subprocess.Popen(bench, stdout=subprocess.DEVNULL):
            screen.wait_for("half of them within")

        leader = cluster.wait_leader()  # a busy computer may have caused an election
        cluster.kill(leader)
        screen.wait_for(f"node {leader} is not responding: ")
        new_leader = cluster.wait_leader()
        screen.wait_for(f"node {new_leader} was elected as the leader in term ")
        screen.wait_for("2 of 3 nodes responding")
        screen.resize(160, 50)
        lines = screen.wait_for("address")
        expect(max(map(len, lines)) <= 160, "\n".join(lines))
        screen.resize(30, 6)
        screen.read(3)  # the next complete screen has the new size
        lines = screen.wait_for("is the leader")
        expect(len(lines) <= 6 and max(map(len, lines)) <= 30, "\n".join(lines))
        cluster.start(leader)
        screen.resize(80, 24)
        screen.wait_for(f"node {leader} is responding again")

        expect(screen.interrupt() == -signal.SIGINT, "Ctrl-C ends the program")
        expect(screen.output.count("\033[?1049h") == 1 and screen.output.count("\033[?1049l") == 1,
               "the terminal is as it was before")


def test_watch_prints_plain_lines_into_a_pipe():
    with Cluster(BIN, flags=FAST) as cluster:
        leader = cluster.wait_leader()
        command = [str(BIN / "tallyctl"), "--peers", cluster.peers(), "watch"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watch:
            lines = [watch.stdout.readline() for _ in range(3)]
            watch.kill()
        expect(all(re.match(r"\d\d:\d\d:\d\d  \w", line) for line in lines), f"{lines}")
        expect(f"node {leader} is the leader in term" in lines[0], lines[0])
        expect("\033" not in "".join(lines), f"{lines}")
        expect("3 of 3 nodes responding; " in lines[2], lines[2])


def test_watch_fails_with_a_reason_if_all_nodes_refuse_it():
    with Cluster(BIN, flags=FAST) as cluster:
        cluster.wait_leader()
        refused = cluster.ctl("--cluster", "other", "watch", code=2)
        expect("no node accepts this client" in refused.stderr, refused.stderr)
