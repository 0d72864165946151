#!/usr/bin/env python3
"""Tests `./dev slurm` with Debian's slurm-wlm and munge. `./dev check --full` runs this file.

The test starts a cluster of one computer. Its daemons listen only on loopback, and have their own
key, configuration and state in a temporary folder, so they never meet another cluster.
"""

import contextlib
import getpass
import json
import os
import pathlib
import pty
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TOP / "tests/cluster"), str(TOP / "tests")]
from cluster import free_ports  # noqa: E402
import testing  # noqa: E402

TALLYSIM = str(testing.BIN / "tallysim")
CONFIGURATION = """
ClusterName=tally
SlurmctldHost={host}(127.0.0.1)
SlurmctldPort={ports[0]}
SlurmdPort={ports[1]}
CommunicationParameters=NoCtldInAddrAny,NoInAddrAny
SlurmUser={user}
SlurmdUser={user}
AuthInfo=socket={folder}/munge.socket
StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/spool
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd.pid
MaxArraySize=5
MaxJobCount=200
MailProg=/bin/true
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_interval=1
SlurmdParameters=config_overrides
NodeName=node NodeHostname={host} NodeAddr=127.0.0.1 CPUs=4
PartitionName=all Nodes=node Default=YES
"""
# A simulator whose jobs wait while the file hold-SHARD exists, so that a test can catch them.
HELD_SIMULATOR = """#!/bin/sh
if [ -n "$SLURM_ARRAY_TASK_ID" ]; then
  for last; do shard=$(dirname -- "$last"); done
  echo >> started-$shard
  while [ -e hold-$shard ]; do sleep 0.2; done
  [ -e fail-$shard ] && echo "this shard fails" && exit 9
fi
exec {tallysim} "$@"
"""
SEEDS = ["--seeds", "1..12", "--level", "node"]


def output_of(*command):
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def wait_until(condition, what):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.2)


def listening_addresses(port):
    rows = [line.split() for table in pathlib.Path("/proc/net").glob("tcp*")
            for line in table.read_text("ascii").splitlines()]
    return [row[1].split(":")[0] for row in rows if row[1].endswith(f":{port:04X}")
            and row[3] == "0A"]


@contextlib.contextmanager
def daemon(log, *command):
    with open(log, "wb") as file, subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file,
                                                   stderr=file) as process:
        try:
            yield
        except AssertionError:
            print(f"{log.name}:\n{log.read_text('utf-8')[-2000:]}", file=sys.stderr)
            raise
        finally:
            process.terminate()


@contextlib.contextmanager
def slurm_cluster():
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        folder.chmod(0o755)  # munged demands that everybody can reach its socket
        for name in [name for name in os.environ
                     if name.startswith(("SLURM", "SBATCH_", "SQUEUE_", "SCANCEL_"))]:
            del os.environ[name]
        os.environ["SLURM_CONF"] = str(folder / "slurm.conf")
        ports = free_ports(2)
        (folder / "slurm.conf").write_text(CONFIGURATION.format(
            host=socket.gethostname().split(".")[0], ports=ports, user=getpass.getuser(),
            folder=folder), "utf-8")
        (folder / "state").mkdir()
        (folder / "spool").mkdir()
        (folder / "munge.key").touch(0o600)
        (folder / "munge.key").write_bytes(os.urandom(128))
        stack.enter_context(daemon(
            folder / "munged.log", "/usr/sbin/munged", "--foreground",
            f"--socket={folder}/munge.socket", f"--key-file={folder}/munge.key",
            f"--pid-file={folder}/munge.pid", f"--seed-file={folder}/munge.seed"))
        wait_until((folder / "munge.socket").exists, "munged listens")
        for name, *arguments in (["slurmctld"], ["slurmd", "-N", "node"]):
            stack.enter_context(daemon(folder / f"{name}.log", f"/usr/sbin/{name}", "-D",
                                       *arguments))
        wait_until(lambda: all(map(listening_addresses, ports)), "Slurm listens")
        for port in ports:
            assert all(address.endswith("7F") and len(address) == 8
                       for address in listening_addresses(port)), "Slurm listens beyond loopback"
        wait_until(lambda: output_of("sinfo", "-h", "-o", "%T") == "idle\n", "the node is idle")
        yield


class SlurmSweep(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(" with spaces")))
        (self.folder / "held").write_text(HELD_SIMULATOR.format(tallysim=TALLYSIM), "utf-8")
        (self.folder / "held").chmod(0o755)
        self.addCleanup(self.wait_for_an_empty_queue)
        self.addCleanup(output_of, "scancel", f"--user={os.getuid()}")

    def start(self, *arguments, stderr=subprocess.PIPE, **options):
        process = self.enterContext(subprocess.Popen(
            [sys.executable, "-B", TOP / "tools/dev/slurm_sweep.py", "--program", "./held", "--out",
             "out", "--shards", "3", *arguments], cwd=self.folder, text=True,
            stdout=subprocess.PIPE, stderr=stderr,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL), **options))
        self.addCleanup(process.kill)
        return process

    def finish(self, process, code):
        out, errors = process.communicate(timeout=180)
        self.assertEqual(process.returncode, code, errors)
        return [json.loads(line) for line in out.splitlines()], errors

    def start_with_shard_2_held(self, *arguments, **options):
        (self.folder / "hold-2").touch()
        process = self.start(*SEEDS, *arguments, **options)
        wait_until(lambda: self.starts() == [1, 1, 1] and self.queue() == ["2"], "only 2 runs")
        return process

    def starts(self, shards=3):
        files = [self.folder / f"started-{shard + 1}" for shard in range(shards)]
        return [file.stat().st_size if file.exists() else 0 for file in files]

    def queue(self):
        return output_of("squeue", "--noheader", "--array", "--format=%K").split()

    def wait_for_an_empty_queue(self):
        wait_until(lambda: not self.queue(), "the queue is empty")

    def assert_is_the_whole_sweep(self, total):
        local = json.loads(output_of(TALLYSIM, "sweep", *SEEDS, "--jobs", "1", "--json"))
        for name in ("seeds", "ok", "events", "seen"):
            self.assertEqual(total[name], local[name])
        self.assertEqual(total["missing"], [])

    @unittest.skipUnless(os.uname().machine == "x86_64", "real programs need x86-64")
    @testing.needs("redis-server")
    def test_a_cluster_file_is_tried_here_and_swept_there(self):
        cluster = self.folder / "cluster.txtpb"
        arguments = ("--seeds", "1..3", "--cluster", cluster.name, "--scenario", "no-faults")
        cluster.write_text('nodes { count: 1 run: "false" } model: "kv"', "utf-8")
        self.assertIn("no seeds were swept", self.finish(self.start(*arguments), 1)[1])
        self.assertEqual(self.starts(), [0, 0, 0])
        cluster.write_bytes((TOP / "examples/servers/redis/cluster.txtpb").read_bytes())
        self.assertEqual(self.finish(self.start(*arguments), 0)[0][-1]["ok"], 3)

    def test_shards_shrink_and_share_one_report(self):
        self.finish(self.start("--seeds", "1..3", "--set", "event_count_max=1000", "--shrink", "1s",
                               "--junit", "junit.xml"), 1)
        report = (self.folder / "junit.xml").read_text("utf-8")
        self.assertIn("3 of 3 runs failed", report)
        self.assertIn("to repeat the shrunk run", report)

    def test_a_killed_shard_runs_again_and_a_terminal_shows_progress(self):
        terminal, other_end = pty.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, other_end)
        process = self.start_with_shard_2_held(stderr=other_end)
        job = output_of("squeue", "--noheader", "--format=%i").strip()
        output_of("scancel", "--signal=KILL", "--full", job)
        wait_until(lambda: self.starts() == [1, 2, 1], "shard 2 runs again")
        (self.folder / "hold-2").unlink()
        (total,), _ = self.finish(process, 0)
        self.assert_is_the_whole_sweep(total)
        shown = os.read(terminal, 65536).decode()
        self.assertIn("lost shards, which run again: 2", shown)
        self.assertIn("2 of 3 shards, 8 seeds, 0 failed, 1 ", shown)

    def test_ctrl_c_cancels_the_jobs_and_the_same_command_continues(self):
        process = self.start_with_shard_2_held()
        process.send_signal(signal.SIGINT)
        self.assertIn("cancelled all jobs", self.finish(process, 130)[1])
        self.wait_for_an_empty_queue()
        (self.folder / "hold-2").unlink()
        (total,), errors = self.finish(self.start(*SEEDS), 0)
        self.assert_is_the_whole_sweep(total)
        self.assertEqual(self.starts(), [1, 2, 1])
        self.assertRegex(errors, r"\Aslurm: job \d+ runs shards 2 of 3\n\Z")
        self.assertIn("other arguments", self.finish(self.start("--seeds", "1..13"), 2)[1])

    def test_the_same_command_finds_the_jobs_of_one_that_was_killed(self):
        process = self.start_with_shard_2_held()
        process.kill()
        terminal, other_end = pty.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, other_end)
        process = self.start(*SEEDS, stderr=other_end)
        self.assertIn("1 running", os.read(terminal, 65536).decode())
        (self.folder / "hold-2").unlink()
        self.assert_is_the_whole_sweep(self.finish(process, 0)[0][0])
        self.assertEqual(self.starts(), [1, 1, 1])

    def test_a_shard_that_always_fails_is_reported_as_missing(self):
        (self.folder / "fail-3").touch()
        (total,), errors = self.finish(self.start(*SEEDS, "--attempts", "2"), 4)
        self.assertEqual((total["seeds"], total["missing"]), (8, ["3/3 of seeds 1..12"]))
        self.assertEqual(self.starts(), [1, 1, 2])
        self.assertIn("gave up on shard 3", errors)
        self.assertIn("this shard fails", (self.folder / "out/shard-3.log").read_text("utf-8"))

    def test_a_violation_leaves_a_capsule_and_can_stop_the_other_shards(self):
        (self.folder / "hold-2").touch()
        process = self.start(*SEEDS, "--set", "event_count_max=1000", "--stop-at-first")
        (failure, *_), _ = self.finish(process, 1)
        self.wait_for_an_empty_queue()
        capsule = self.folder / f"out/seed-{failure['seed']}.capsule"
        self.assertIn("too many events", output_of(TALLYSIM, "replay", capsule))

    def test_shards_may_end_at_a_time_limit(self):
        process = self.start("--seeds", "1..3000000", "--level", "node", "--for", "1s")
        self.assertEqual(self.finish(process, 0)[0][0]["missing"], [])
        self.assertEqual(self.starts(), [1, 1, 1])

    def test_more_shards_than_an_array_holds_are_found_again_and_run_once(self):
        (self.folder / "hold-11").touch()
        process = self.start(*SEEDS, "--shards", "12")
        wait_until(lambda: self.starts(12) == [1] * 12 and len(self.queue()) == 1, "only 11 runs")
        process.kill()
        terminal, other_end = pty.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, other_end)
        process = self.start(*SEEDS, "--shards", "12", stderr=other_end)
        self.assertIn("1 running", os.read(terminal, 65536).decode())
        (self.folder / "hold-11").unlink()
        self.assert_is_the_whole_sweep(self.finish(process, 0)[0][0])
        self.assertEqual(self.starts(12), [1] * 12)

    def test_a_throttle_holds_across_arrays(self):
        for name, arguments in (("a", ["6%1"]), ("b", ["6", "--sbatch=--array=1-6%1"])):
            process = self.start(*SEEDS, "--out", name, "--shards", *arguments)
            while process.poll() is None:
                running = output_of("squeue", "--noheader", "--states=RUNNING")
                self.assertLessEqual(running.count("\n"), 1)
                time.sleep(0.1)
            self.assert_is_the_whole_sweep(self.finish(process, 0)[0][0])

    def test_the_profile_of_the_user_does_not_matter(self):
        profile = {**os.environ, "SQUEUE_PARTITION": "other", "SCANCEL_STATE": "PENDING",
                   "SBATCH_WAIT": "1"}
        process = self.start_with_shard_2_held(env=profile)
        process.send_signal(signal.SIGINT)
        self.finish(process, 130)
        self.wait_for_an_empty_queue()
        (self.folder / "hold-2").unlink()
        self.finish(self.start(*SEEDS, env={**os.environ, "SQUEUE_STATES": "all"}), 0)
        self.assertEqual(self.starts(), [1, 2, 1])

    # Ended jobs fill the queue for minutes, so the name of this test makes it the last.
    def test_while_the_queue_is_full_ctrl_c_is_quick(self):
        with self.assertRaises(subprocess.TimeoutExpired):
            for _ in range(201):
                subprocess.run(["sbatch", "--hold", "--wrap=true"], capture_output=True, timeout=5,
                               check=True)
        process = self.start(*SEEDS)
        self.assertIn("retrying", process.stderr.readline())
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(timeout=10), 130)

    def test_bad_input_submits_nothing(self):
        (self.folder / "job.sh").write_text("echo my own job\n")
        for arguments, code, words in (
                (["--seeds", "9..1"], 2, "give A..B"),
                (["--seeds", "1..2"], 2, "more parts than seeds"),
                ([*SEEDS, "--shards", "0"], 2, "not a number from 1"),
                ([*SEEDS, "--shards", "3%"], 2, "not a number from 1"),
                ([*SEEDS, "--sbatch=-Mother"], 2, "SLURM_CLUSTERS"),
                ([*SEEDS, "--sbatch=--test-only"], 2, "no shard would run"),
                ([*SEEDS, "--shard", "1/3"], 2, "give only --shards"),
                ([*SEEDS, "--for", "soon"], 2, "--for"),
                ([*SEEDS, "--shrink", "soon"], 2, "--shrink"),
                ([*SEEDS, "--set", "nodez=3"], 2, "nodez"),
                ([*SEEDS, "--program", "./gone"], 2, "no such program"),
                ([*SEEDS, "--out", "100%"], 2, "without %"),
                ([*SEEDS, "--out", "."], 2, "job.sh, which no sweep has written"),
                ([*SEEDS, "--out", "held"], 3, "Not a directory"),
                ([*SEEDS, "--sbatch=--partition=gone"], 3, "invalid partition")):
            with self.subTest(arguments):
                self.assertIn(words, self.finish(self.start(*arguments), code)[1])
        without_slurm = self.start(*SEEDS, env={"PATH": str(self.folder)})
        self.assertIn("sbatch is not installed", self.finish(without_slurm, 3)[1])
        self.assertEqual((self.queue(), self.starts()), ([], [0, 0, 0]))


def setUpModule():
    testing.require("sbatch")
    unittest.enterModuleContext(slurm_cluster())


def has_loopback_name():
    with contextlib.suppress(OSError):
        return socket.gethostbyname(socket.gethostname()).startswith("127.")
    return False


def main():
    # Slurm listens either everywhere, or on the address of the computer's name.
    if not has_loopback_name():
        assert socket.gethostname() != "localhost", "localhost is not a loopback address"
        os.execvp("unshare", ["unshare", "--uts", *(["--map-root-user"] if os.getuid() else []),
                              "sh", "-c", 'hostname localhost && exec "$@"', "sh", sys.executable,
                              "-B", *sys.argv])
    unittest.main()


if __name__ == "__main__":
    main()
