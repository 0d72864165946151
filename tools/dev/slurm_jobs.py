"""Submits, lists and cancels the job arrays of one sweep, for slurm_sweep.py."""

# Slurm limits the indexes of an array, so a shard's number is its index plus the array's offset.
# The offset is part of the job's name, from which a later process can read it.

import argparse
import dataclasses
import hashlib
import itertools
import os
import pathlib
import re
import signal
import subprocess
import sys

SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class SlurmFailed(Exception):
    pass


def show_progress(text: str) -> None:
    if sys.stderr.isatty():
        # A line that wraps could not be overwritten.
        width = os.get_terminal_size(sys.stderr.fileno()).columns or 80
        print(f"\r\x1b[K{text[:width - 1]}", end="", file=sys.stderr, flush=True)


def say(text: str) -> None:
    show_progress("")
    print(f"slurm: {text}", file=sys.stderr, flush=True)


def ranges_text(numbers: list[int]) -> str:
    """Writes ascending numbers as sbatch reads them, such as "1-3,7"."""
    present = set(numbers)
    firsts = [number for number in numbers if number - 1 not in present]
    lasts = [number for number in numbers if number + 1 not in present]
    return ",".join(str(a) if a == b else f"{a}-{b}" for a, b in zip(firsts, lasts))


def call(*command: str) -> str:
    """Returns the output of a command. Signals wait for its end, so that it submits nothing after
    the jobs were cancelled. They kill one that lingers, as sbatch does before a full queue."""
    # These settings of a user's profile would hide jobs, show ended ones, or make a command wait.
    environment = {name: value for name, value in os.environ.items()
                   if not name.startswith(("SQUEUE_", "SCANCEL_")) and name != "SBATCH_WAIT"}
    before = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    try:
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, text=True, errors="replace", env=environment,
                              start_new_session=True) as process:
            for turn in itertools.count():
                try:
                    out, errors = process.communicate(timeout=2)
                    break
                except subprocess.TimeoutExpired as late:
                    if any(callable(signal.getsignal(each)) for each in signal.sigpending()):
                        os.killpg(process.pid, signal.SIGKILL)
                    elif turn == 1 and late.stderr:
                        say(late.stderr.decode(errors="replace").strip())
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    if process.returncode != 0:
        raise SlurmFailed(f"{command[0]} has failed: {errors.strip()}")
    return out


def split_sbatch_options(options: list[str]) -> tuple[list[str], str | None]:
    """Returns the user's options that sbatch gets, and the N of an --array that ends in %N."""
    parser = argparse.ArgumentParser(prog="dev slurm --sbatch", usage=argparse.SUPPRESS,
                                     add_help=False, allow_abbrev=False)
    parser.add_argument("-a", "--array", default=os.environ.get("SBATCH_ARRAY_INX", ""))
    parser.add_argument("-M", "--clusters", "--cluster", default=os.environ.get("SBATCH_CLUSTERS"))
    parser.add_argument("-J", "--job-name")
    parser.add_argument("-o", "--output")
    parser.add_argument("-W", "--wait", action="store_true")
    parser.add_argument("--test-only", action="store_true")
    parser.add_argument("--wrap")
    given, others = parser.parse_known_args(options)
    if given.clusters:
        parser.error("with --clusters or SBATCH_CLUSTERS, squeue would not find the jobs; set "
                     "SLURM_CLUSTERS instead")
    if given.test_only or given.wrap:
        parser.error("with --test-only or --wrap, no shard would run")
    indexes, percent, throttle = given.array.partition("%")
    for what, value in (("the range of --array", indexes), ("--job-name", given.job_name),
                        ("--output", given.output), ("--wait", given.wait)):
        if value:
            say(f"{what} is ignored, because the sweep sees to this itself")
    return others, throttle if percent else None


@dataclasses.dataclass
class Task:
    array_id: str
    is_waiting: bool
    state: str  # for people


@dataclasses.dataclass
class Jobs:
    folder: pathlib.Path
    sbatch_options: list[str]
    cores: int
    throttle: int | None
    offsets: dict[int, int] = dataclasses.field(default_factory=dict)  # of each shard's last job

    @property
    def name(self) -> str:
        return "tally-" + hashlib.sha256(bytes(self.folder)).hexdigest()[:12]

    def log_path(self, offset: int, index: int | str) -> str:
        return f"{self.folder}/shard-{f'{offset}+' if offset else ''}{index}.log"

    def last_log(self, shard: int) -> str:
        return self.log_path(self.offsets[shard], shard - self.offsets[shard])

    def queue(self) -> dict[int, Task]:
        """Returns the queued shards."""
        listed = call("squeue", f"--user={os.getuid()}", "--all", "--array", "--noheader",
                      "--format=%j %K %F %T %r")
        tasks = {}
        for offset, index, array_id, state, reason in re.findall(
                rf"^{self.name}(\+\d+)? (\d+) (\d+) (\S+) (.*)$", listed, re.M):
            shard = int(offset or 0) + int(index)
            self.offsets[shard] = int(offset or 0)
            is_waiting = state == "PENDING"
            tasks[shard] = Task(array_id, is_waiting,
                                f"waiting ({reason})" if is_waiting else state.lower())
        return tasks

    def submit(self, shards: list[int], offset: int) -> str:
        """Returns the id of the new array. Its job.sh gets the cores and the offset."""
        indexes = ranges_text([shard - offset for shard in shards])
        answer = call(
            "sbatch", f"--cpus-per-task={self.cores}", *self.sbatch_options, "--parsable",
            "--no-requeue", f"--job-name={self.name}{f'+{offset}' if offset else ''}",
            f"--array={indexes}{f'%{self.throttle}' if self.throttle else ''}",
            "--open-mode=append", f"--output={self.log_path(offset, '%a')}",
            str(self.folder / "job.sh"), str(self.cores), str(offset))
        self.offsets.update(dict.fromkeys(shards, offset))
        return answer.strip().split(";")[0]

    def cancel(self) -> None:
        if arrays := {task.array_id for task in self.queue().values()}:
            call("scancel", "--quiet", *sorted(arrays))
