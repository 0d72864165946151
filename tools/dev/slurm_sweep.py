#!/usr/bin/env python3
"""Runs a sweep as Slurm job arrays, repeats lost shards, and prints the merged results.

    ./dev slurm --seeds commit+1000000 --shards 100 --out sweep --sbatch=--time=30

Other arguments, such as --cluster, go to `tallysim sweep`. Ctrl-C cancels the jobs. The same
command continues a sweep that was interrupted. The output and the exit codes are those of
`./dev merge`, with 3 if Slurm fails or refuses, and 128 plus the number of an interrupting signal.
"""

# All state is in the folder and in Slurm's queue: a shard is finished if the folder has its
# summary, and lost if it is neither finished nor queued. The jobs are named after the folder, so
# that they can be found even if this program was killed before it had learnt their ids.

import argparse
import collections
import dataclasses
import hashlib
import json
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import types
from typing import Any

from slurm_jobs import (SIGNALS, Jobs, SlurmFailed, Task, ranges_text, say, show_progress,
                        split_sbatch_options)

TOP = pathlib.Path(__file__).resolve().parents[2]
USAGE, ENVIRONMENT, UNDECIDED, UNSUPPORTED = 2, 3, 4, 5
# Jobs outlive a restart of Slurm's controller, so this program waits for it too.
OUTAGE_SECONDS_MAX = 600
SCRIPT_START = b"#!/bin/sh\n# The program's SHA-256: "
PAGE_START = b"<!doctype html><!-- from a sweep of tallysim -->"

Summary = dict[str, Any]


class Failed(Exception):
    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class Interrupted(Exception):
    def __init__(self, number: int) -> None:
        super().__init__()
        self.number = number


@dataclasses.dataclass
class Sweep:
    options: argparse.Namespace
    sweep_arguments: list[str]
    folder: pathlib.Path
    jobs: Jobs
    index_max: int = 1000  # what Slurm allows by default; falls when an array is refused
    finished: dict[int, Summary] = dataclasses.field(default_factory=dict)
    attempts: collections.Counter[int] = dataclasses.field(default_factory=collections.Counter)

    def result_path(self, shard: int) -> str:
        return f"{self.folder}/sweep-{shard}-{self.options.shards}.json"

    @property
    def program_copy(self) -> pathlib.Path:
        return self.folder / "bin" / pathlib.Path(self.options.program).name

    def check_arguments(self, scratch: str) -> None:
        """Lets the simulator judge its arguments here, instead of in every job."""
        shards = self.options.shards
        trials = [["--seeds", self.options.seeds, "--shard", f"{shards}/{shards}", "--for", "1s",
                   *self.sweep_arguments]]
        if self.options.duration is not None:
            trials.append(["--seeds", "1..1", "--for", self.options.duration])
        if self.options.shrink is not None:
            trials.append(["--seeds", "1..1", "--for", "1ms", "--shrink", self.options.shrink,
                           "--out", scratch])
        for trial in trials:
            done = subprocess.run([self.options.program, "sweep", "--json", "--jobs", "1", *trial],
                                  stdin=subprocess.DEVNULL, capture_output=True, text=True,
                                  check=False)
            if done.returncode not in (0, 1, UNDECIDED, UNSUPPORTED):
                raise Failed(USAGE, done.stderr.strip() or f"{self.options.program} has failed")
            if done.returncode != 0 and not done.stdout:  # the run without faults has failed
                raise Failed(done.returncode, done.stderr.strip())

    @staticmethod
    def refuse_foreign_file(path: pathlib.Path, start: bytes) -> None:
        """Fails if `path` exists, and does not begin as the file that a sweep writes there."""
        if path.is_symlink() or path.is_dir() or (
                path.exists() and path.read_bytes()[:len(start)] not in (start, b"")):
            raise Failed(USAGE, f"--out would replace {path}, which no sweep has written; move it "
                                "away, or give another --out")

    def prepare_folder(self) -> None:
        """Writes the job's script, and a copy of the program that no later build can change."""
        options = self.options
        program = pathlib.Path(options.program)
        copy = self.program_copy
        limit = [] if options.duration is None else ["--for", options.duration]
        limit += [] if options.shrink is None else ["--shrink", options.shrink]
        command = shlex.join([str(copy), "sweep", "--seeds", options.seeds, "--out",
                              str(self.folder), *limit, *self.sweep_arguments])
        text = (f"{SCRIPT_START.decode()}{hashlib.sha256(program.read_bytes()).hexdigest()}\n"
                "# A cluster file may name programs that lie beside the original.\n"
                f'PATH="$PATH":{shlex.quote(str(program.resolve().parent))}\n'
                f'exec {command} --jobs "$1" '
                f'--shard "$(($2 + SLURM_ARRAY_TASK_ID))/{options.shards}"\n')
        script = self.folder / "job.sh"
        self.refuse_foreign_file(self.folder / "index.html", PAGE_START)
        self.refuse_foreign_file(script, SCRIPT_START)
        if not script.exists():
            self.refuse_foreign_file(copy, program.read_bytes())
        if script.exists() and script.read_text("utf-8") == text:
            return
        if script.exists() and (self.jobs.queue() or any(self.folder.glob("sweep-*.json"))):
            raise Failed(USAGE, f"{options.out} holds a sweep with other arguments or another "
                                "program (see its job.sh); give another --out")
        if any(self.folder.glob("sweep-*.json")):
            raise Failed(USAGE, f"{options.out} holds results of another sweep; give another --out")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(program, copy)
        script.write_text(text, "utf-8")

    def queue_after_outage(self) -> dict[int, Task]:
        deadline = None
        while True:
            try:
                return self.jobs.queue()
            except SlurmFailed as failed:
                if deadline is None:
                    deadline = time.monotonic() + OUTAGE_SECONDS_MAX
                    say(f"{failed}; trying again for {OUTAGE_SECONDS_MAX // 60} minutes")
                if time.monotonic() > deadline:
                    raise
                time.sleep(5)

    def read_result(self, shard: int) -> None:
        try:
            lines = pathlib.Path(self.result_path(shard)).read_bytes().splitlines()
            summary = json.loads(lines[-1])
            first, last = summary["swept"]["range"]
        except (OSError, ValueError, LookupError, TypeError):  # its job has ended while it wrote
            return
        # A sweep that gets SIGINT writes a summary of fewer seeds.
        if summary.get("interrupted"):
            return
        if (summary["seeds"] == last - first + 1
                or (self.options.duration is not None and summary["seeds"] > 0)
                or (self.stops_at_first and summary["violations"] > 0)):
            self.finished[shard] = summary

    @property
    def stops_at_first(self) -> bool:
        return "--stop-at-first" in self.sweep_arguments

    def total(self, *names: str) -> int:
        return sum(summary[name] for summary in self.finished.values() for name in names)

    def submit(self, due: list[int], queued: dict[int, Task]) -> bool:
        """Submits the first of the due shards as one array, if it is time. Returns whether the next
        turn should follow at once."""
        # A throttle holds only within one array. And jobs that would only wait fill the queue.
        if any(self.jobs.throttle or task.is_waiting for task in queued.values()):
            return False
        offset = 0 if due[-1] <= self.index_max else due[0] - 1
        shards = [shard for shard in due if shard - offset <= self.index_max]
        try:
            array_id = self.jobs.submit(shards, offset)
        except SlurmFailed:
            # Many limits can be the cause: MaxArraySize, max_array_tasks, MaxJobCount, and
            # MaxSubmitJobs of an account or a QOS. Fewer jobs satisfy them all.
            if queued:
                return False
            self.index_max = (shards[-1] - offset) // 2
            if self.index_max == 0:
                raise
            return True
        lost = [shard for shard in shards if self.attempts[shard] > 0]
        if lost:
            say(f"lost shards, which run again: {ranges_text(lost)}")
        say(f"job {array_id} runs shards {ranges_text(shards)} of {self.options.shards}")
        self.attempts.update(shards)
        return True

    def follow(self) -> None:
        """Returns when each shard has finished, or has used up its attempts."""
        began = time.monotonic()
        shards = range(1, self.options.shards + 1)
        while True:
            # The queue comes first: a job that has left it has already written its result.
            queued = self.queue_after_outage()
            results = {str(path) for path in self.folder.glob("sweep-*.json")}
            for shard in shards:
                if shard in queued:
                    self.attempts[shard] = max(1, self.attempts[shard])
                elif shard not in self.finished and self.result_path(shard) in results:
                    self.read_result(shard)
            if self.stops_at_first and self.total("violations") > 0:
                self.jobs.cancel()
                return
            due = [shard for shard in shards if shard not in queued and shard not in self.finished
                   and self.attempts[shard] < self.options.attempts]
            if not due and not queued:
                return
            if due and self.submit(due, queued):
                continue
            states = collections.Counter([*(task.state for task in queued.values()),
                                          *["to submit"] * len(due)])
            show_progress(", ".join([
                f"{len(self.finished)} of {len(shards)} shards", f"{self.total('seeds')} seeds",
                f"{self.total('violations', 'vacuous', 'undecided', 'unsupported')} failed",
                *(f"{count} {state}" for state, count in sorted(states.items()))]))
            # The controller serves many users, so a long sweep asks it rarely.
            time.sleep(min(30, 1 + (time.monotonic() - began) / 20))

    def run(self) -> int:
        with tempfile.TemporaryDirectory() as scratch:
            self.check_arguments(scratch)
        self.jobs.queue()  # without a controller, fail now instead of waiting for one
        self.prepare_folder()
        try:
            try:
                self.follow()
            except Interrupted:
                self.jobs.cancel()
                say("cancelled all jobs; the same command continues the sweep")
                raise
        except SlurmFailed as failed:
            if not self.attempts:
                raise
            raise SlurmFailed(f"{failed}\nJobs whose names begin with {self.jobs.name} may still "
                              "be running. The same command continues the sweep.") from None
        show_progress("")
        for shard, count in sorted(self.attempts.items()):
            if shard not in self.finished and count == self.options.attempts:
                say(f"gave up on shard {shard}; see {self.jobs.last_log(shard)}")
        if not self.finished:
            raise Failed(UNDECIDED, f"no shard has finished; can all nodes reach {self.folder}?")
        return self.merge()

    def merge(self) -> int:
        command = [str(self.program_copy), "merge", "--json"]
        if self.options.junit is not None:
            command += ["--junit", str(self.options.junit.resolve())]
        # Short names let the command line hold many shards.
        command += [pathlib.Path(self.result_path(shard)).name for shard in sorted(self.finished)]
        return subprocess.run(command, cwd=self.folder, check=False).returncode


def on_signal(number: int, _: types.FrameType | None) -> None:
    for each in SIGNALS:  # a second Ctrl-C must not stop the cancellation
        signal.signal(each, signal.SIG_IGN)
    raise Interrupted(number)


def count_up_to(limit: int, text: str) -> int:
    if not (text.isascii() and text.isdigit() and 1 <= int(text) <= limit):
        raise argparse.ArgumentTypeError(f"'{text}' is not a number from 1 to {limit}")
    return int(text)


def parse_arguments() -> Sweep:
    parser = argparse.ArgumentParser(prog="dev slurm", description=__doc__, allow_abbrev=False,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", required=True, metavar="A..B", help="as for tallysim sweep")
    parser.add_argument("--shards", required=True, metavar="N",
                        help="the number of jobs among which the seeds are divided; with 100%%10, "
                             "at most 10 of the 100 run at once")
    parser.add_argument("--out", required=True, metavar="DIR",
                        help="a folder that all nodes share, for results, capsules and logs")
    parser.add_argument("--jobs", type=lambda text: count_up_to(256, text), default=1, metavar="N",
                        help="the cores of each shard (default: 1)")
    parser.add_argument("--for", dest="duration", metavar="TIME",
                        help="end each shard after this time, such as 10m")
    parser.add_argument("--shrink", metavar="TIME",
                        help="let each shard shrink and explain its violations for this time")
    parser.add_argument("--junit", type=pathlib.Path, metavar="FILE",
                        help="write one report of all shards in JUnit's XML")
    parser.add_argument("--attempts", type=lambda text: count_up_to(100, text), default=3,
                        metavar="N", help="how often a shard is submitted at most (default: 3)")
    parser.add_argument("--sbatch", action="append", default=[], metavar="OPTION",
                        help="an option for sbatch, as in --sbatch=--partition=short; repeatable")
    parser.add_argument("--program", default=str(TOP / "build/release/bin/tallysim"),
                        metavar="FILE", help="your own simulator, instead of tallysim")
    options, others = parser.parse_known_args()
    if any(other.split("=")[0] == "--shard" for other in others):
        parser.error("each job gets its own --shard; give only --shards N")
    folder = pathlib.Path(options.out).resolve()
    if not options.out or set(str(folder)) & set("%\\"):
        parser.error(f"--out '{options.out}': Slurm needs a path without % and \\")
    program = shutil.which(options.program)
    if program is None:
        parser.error(f"--program {options.program}: there is no such program")
    options.program = program
    sbatch_options, throttle = split_sbatch_options(options.sbatch)
    if "%" in options.shards:
        options.shards, throttle = options.shards.split("%", 1)
    try:
        options.shards = count_up_to(100_000, options.shards)
        at_once = None if throttle is None else count_up_to(100_000, throttle)
    except argparse.ArgumentTypeError as error:
        parser.error(f"--shards or its throttle: {error}")
    return Sweep(options, others, folder, Jobs(folder, sbatch_options, options.jobs, at_once))


def main() -> int:
    sweep = parse_arguments()
    for number in SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:  # respect nohup
            signal.signal(number, on_signal)
    try:
        for command in ("sbatch", "squeue", "scancel"):
            if shutil.which(command) is None:
                raise Failed(ENVIRONMENT, f"{command} is not installed; run this on a computer "
                                          "that can submit jobs to Slurm")
        return sweep.run()
    except Interrupted as interrupted:
        return 128 + interrupted.number
    except Failed as failed:
        say(str(failed))
        return failed.code
    except SlurmFailed as failed:
        say(str(failed))
        return ENVIRONMENT
    except OSError as error:
        say(f"{error.filename}: {error.strerror}")
        return ENVIRONMENT


if __name__ == "__main__":
    sys.exit(main())
