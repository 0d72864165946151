#!/usr/bin/env python3
"""Builds tallysim with one of the planted bugs in tests/bugs, for `./dev VERB --bug NAME`.

    planted.py describe NAME          prints what the bug is, and the flags that its sweep needs
    planted.py build NAME TARGET      builds the program if necessary, and prints its path

No file of the source tree changes (see variants.py). The exit code is 2 if there is no such bug,
and 3 if it does not build.
"""

import difflib
import fcntl
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

from variants import Build, Failed

TOP = pathlib.Path(__file__).resolve().parents[2]
BUGS = TOP / "tests" / "bugs"
BUILD = TOP / "build" / "release"
PROGRAMS = TOP / "build" / "bugs" / "bin"
BUILT = {"tallysim": BUILD / "bin" / "tallysim", "tallyd": BUILD / "bin" / "tallyd",
         "tallysim_run": BUILD / "libexec" / "tallysim_run"}
# With this code, the commands that a program offers run with its bug too.
OWN_NAME = """
#include <cstdlib>
#include <string>
namespace tally::tools {
std::string& program_name();
static const char* const called_as = std::getenv("TALLY_CALLED_AS");
static const bool is_renamed = called_as != nullptr && !program_name().assign(called_as).empty();
}
"""


class Bug:
    """A patch. bugs.py explains the lines with which it begins."""

    def __init__(self, patch: pathlib.Path) -> None:
        self.patch = patch
        self.name = patch.stem
        self.fields: dict[str, str] = {}
        key = None
        for line in patch.read_text(encoding="utf-8").splitlines():
            if line.startswith(("diff ", "--- ")):
                break
            line = line.removeprefix("#").strip()
            match = re.match(r"(Bug|Source|Oracle|Args):\s*(.*)", line)
            if match:
                key = match.group(1)
                self.fields[key] = match.group(2)
            elif key and line:
                self.fields[key] += " " + line

    def check_header(self) -> None:
        missing = [key for key in ("Bug", "Source", "Oracle") if not self.fields.get(key)]
        if missing:
            raise Failed(f"its header lacks {', '.join(missing)}")

    @property
    def oracles(self) -> list[str]:
        return [name.strip() for name in self.fields.get("Oracle", "").split(",")]

    @property
    def arguments(self) -> list[str]:
        given = shlex.split(self.fields.get("Args", ""))
        if not given or {"--level", "--scenario", "--cluster"} & set(given):
            return given
        # Only the server level runs net/, and the node level finds all other bugs sooner.
        is_in_net = "\n+++ b/net/" in self.patch.read_text(encoding="utf-8")
        return [*given, "--level", "server" if is_in_net else "node"]

    @property
    def is_in_tallyd(self) -> bool:
        return "--cluster" in self.arguments


def files_of(patch: pathlib.Path) -> set[str]:
    return set(re.findall(r"(?m)^(?:---|\+\+\+) [ab]/(\S+)", patch.read_text(encoding="utf-8")))


def patched_files(patch: pathlib.Path) -> dict[str, str]:
    """Returns the texts of the files that the patch changes, by their names."""
    with tempfile.TemporaryDirectory() as directory:
        copies = {name: pathlib.Path(directory, name) for name in files_of(patch)}
        for name, copy in copies.items():
            copy.parent.mkdir(parents=True, exist_ok=True)
            if (TOP / name).exists():
                shutil.copyfile(TOP / name, copy)
        done = subprocess.run(["patch", "-p1", "--batch", "--forward", "--fuzz=1",
                               "--reject-file=-", "--directory", directory, "--input", str(patch)],
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False)
        if done.returncode != 0:
            raise Failed(f"no longer applies:\n{done.stdout.rstrip()}")
        return {name: copy.read_text(encoding="utf-8") for name, copy in copies.items()}


def path_of(bug: Bug, target: str) -> pathlib.Path:
    # tallysim finds tallyd in its own folder.
    return PROGRAMS / bug.name / target if bug.is_in_tallyd else PROGRAMS / f"{target}-{bug.name}"


def is_up_to_date(bug: Bug, target: str) -> bool:
    program = path_of(bug, target)
    inputs = BUILT[target], bug.patch, pathlib.Path(__file__)
    return program.exists() and all(
        one.stat().st_mtime_ns < program.stat().st_mtime_ns for one in inputs)


def stale_targets(bug: Bug, target: str) -> list[str]:
    needed = ["tallyd", target] if bug.is_in_tallyd and target == "tallysim" else [target]
    return [one for one in needed if not is_up_to_date(bug, one)]


def program_with(bug: Bug, jobs: int, target: str = "tallysim") -> pathlib.Path:
    """Returns the path of `target` with this bug. REQUIRES: build/release has `target`."""
    PROGRAMS.mkdir(parents=True, exist_ok=True)
    with open(PROGRAMS / f"{bug.name}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for one in stale_targets(bug, target):
            build = Build(TOP, BUILD)
            commit = build.commit_change(f"planted-{bug.name}")
            if one != "tallyd":
                commit = {name: text + OWN_NAME for name, text in commit.items()}
            build.make_variant(one, patched_files(bug.patch) | commit, path_of(bug, one), jobs)
    return path_of(bug, target)


def unknown_name_text(name: str) -> str:
    names = sorted(patch.stem for patch in BUGS.glob("*.patch"))
    near = difflib.get_close_matches(name, names, n=5, cutoff=0.6)
    near += [one for one in names if name.lower() in one and one not in near]
    near = near[:8] or difflib.get_close_matches(name, names, n=3, cutoff=0)
    return (f"there is no planted bug {name!r}; near ones: {', '.join(near)}. "
            f"The folder tests/bugs has all {len(names)}")


def main(verb: str, name: str, target: str = "") -> int:
    if name not in (patch.stem for patch in BUGS.glob("*.patch")):
        print(f"dev: {unknown_name_text(name)}", file=sys.stderr)
        return 2
    bug = Bug(BUGS / f"{name}.patch")
    if verb == "describe":
        print(bug.fields.get("Bug", ""), *bug.arguments, sep="\n")
        return 0
    try:
        if stale_targets(bug, target):
            print(f"-- compiling the bug {name} into a copy of the program", file=sys.stderr)
        print(program_with(bug, int(os.environ.get("TALLY_JOBS") or os.cpu_count() or 1), target))
    except Failed as failed:
        print(f"dev: the bug {name} {failed}", file=sys.stderr)
        return 3
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
