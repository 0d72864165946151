#!/usr/bin/env python3
"""Runs clang-tidy, flake8, mypy, eslint and shellcheck.

Without arguments, checks all files except those in tools/dev/lint_exempt.txt. mypy leaves out
tests/. The exit code is 1 if there are findings.

A run of a linter that has found nothing is remembered in ~/.cache/tally/lint, for all checkouts. It
is repeated only if the linter, its configuration, or a file that it reads has changed.
"""

import argparse
import contextlib
import functools
import hashlib
import json
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

TOP = pathlib.Path(__file__).resolve().parents[2]
# clang-tidy spends nearly all its time in the headers of libraries. So it gets this many files as
# one translation unit.
BATCH_FILES = 40
DIAGNOSTIC = re.compile(r"^(\S+?):\d+:\d+: (warning|error|fatal error): .*\n"
                        r"(?:(?!\S+:\d+:\d+: (?:warning|error|fatal error): ).*\n)*", re.M)
INCLUDE = re.compile(rb'^\s*#\s*include\s*["<]([^">]+)', re.M)
MEMORY = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"),
                      "tally", "lint")
CONFIGURATION = [TOP / name for name in ("tools/dev/lint.py", ".clang-tidy", ".flake8",
                                         ".eslintrc.json")]
# mypy and shellcheck look for these in the tree.
SETTINGS = ("mypy.ini", ".mypy.ini", "pyproject.toml", "setup.cfg", ".shellcheckrc", "shellcheckrc",
            ".eslintignore")


def files_below(top: pathlib.Path) -> list[str]:
    """Does not ask git, because a copy of the sources may have no repository."""
    found = []
    for directory, folders, names in os.walk(top):
        folders[:] = [name for name in folders if name not in (".git", "node_modules")
                      and pathlib.Path(directory, name) != top / "build"]
        found += [pathlib.Path(directory, name).relative_to(top).as_posix() for name in names]
    return sorted(found)


def language_of(path: pathlib.Path) -> str | None:
    if path.suffix:
        return {".cpp": "c++", ".h": "c++", ".py": "python", ".js": "javascript", ".sh": "shell",
                ".bash": "shell"}.get(path.suffix)
    with open(path, "rb") as file:
        interpreter = re.match(rb"#!.*\b(python|(?:ba)?sh)", file.readline(200))
    if not interpreter:
        return None
    return "python" if interpreter[1] == b"python" else "shell"


@functools.cache
def installed_headers() -> str:
    """Returns a text that changes with the headers of the system and of its libraries."""
    paths = sorted(os.path.join(directory, name) for root in ("/usr/include", "/usr/local/include")
                   for directory, _, names in os.walk(root) for name in names)
    return "".join(f"{path} {os.lstat(path).st_mtime_ns}\n" for path in paths)


class Linter:
    def __init__(self, top: pathlib.Path, jobs: int) -> None:
        self.top = top
        self.jobs = jobs
        self.work = top / "build" / "lint"
        self.tree = files_below(top)
        self.checked: set[str] = set()  # the files that were given to a linter
        # The examples include the headers by their installed paths, such as <tally/simulate.h>.
        (self.work / "tally").mkdir(parents=True, exist_ok=True)
        for source in (top / "core", top / "sim", *top.glob("*/api/*.h"), top / "tools/c/tally.h"):
            link = self.work / "tally" / source.name
            link.unlink(missing_ok=True)
            link.symlink_to(source.resolve())

    def run(self, *command: str) -> tuple[int, str]:
        # Debian's eslint finds its modules only with this path if node comes from elsewhere.
        done = subprocess.run(command, cwd=self.top, text=True, check=False, errors="replace",
                              env=dict(os.environ, NODE_PATH="/usr/share/nodejs"),
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return done.returncode, done.stdout

    def findings(self, command: list[str], files: list[str]) -> list[str]:
        if not files:
            return []
        code, output = self.run(*command, *files)
        return [output or f"{command[0]} has failed with exit code {code}\n"] if code else []

    def unless_known(self, tool: str, files: list[str], inputs: Iterable[pathlib.Path],
                     check: Callable[[], list[str]]) -> list[str]:
        """Returns the findings of `check`, which gives `files` to `tool` and reads `inputs`."""
        if not files:
            return []
        system = self.run(tool, "--version"), tool == "clang-tidy" and installed_headers()
        paths = sorted(inputs)

        def key() -> str:
            contents = [hashlib.sha256(path.read_bytes()).digest()
                        for path in (*CONFIGURATION, *paths)]
            names = [os.path.relpath(path, self.top) for path in paths]
            return hashlib.sha256(repr((tool, system, files, names, contents)).encode()).hexdigest()

        before = key()
        if os.path.exists(MEMORY / before):
            return []
        self.checked.update(files)
        findings = check()
        if not findings and key() == before:  # a file may have been saved meanwhile
            with contextlib.suppress(OSError):  # the next run then only takes longer
                MEMORY.mkdir(parents=True, exist_ok=True)
                (MEMORY / before).touch()
        return findings

    def check_scripts(self, command: list[str], files: list[str], language: str) -> list[str]:
        """A script can import any other of its language."""
        inputs = [path for name in self.tree if (path := self.top / name).is_file()
                  and (path.name in SETTINGS or language_of(path) == language)]
        return self.unless_known(command[0], files, {*inputs, *(self.top / name for name in files)},
                                 lambda: self.findings(command, files))

    def with_headers(self, files: list[str]) -> set[pathlib.Path]:
        """Returns the files and all that they may include, except for the installed headers."""
        found = {self.top / name for name in files}
        unread = list(found)
        while unread:
            path = unread.pop()
            for name in INCLUDE.findall(path.read_bytes()):
                for folder in path.parent, self.top, self.work:
                    header = pathlib.Path(os.path.normpath(folder / os.fsdecode(name)))
                    if header not in found and header.is_file():
                        found.add(header)
                        unread.append(header)
        return found

    def tidy_batch(self, files: list[str]) -> list[str]:
        """Files may define the same private names, and so fail to compile together. Those are
        checked again in smaller batches.
        """
        unit = self.work / (files[0].replace("/", "-") + ".cpp")
        unit.write_text("".join(f'#include "{self.top / name}"\n' for name in files), "utf-8")
        code, output = self.run(
            "clang-tidy", "--quiet", f"--config-file={TOP / '.clang-tidy'}", "--header-filter=.*",
            "--line-filter=" + json.dumps([{"name": str(self.top / name)} for name in files]),
            str(unit), "--", "-std=c++20", "-w", "-ferror-limit=0", f"-I{self.top}",
            f"-isystem{self.work}", '-DTALLY_SOURCE_DIR="."')
        found = list(DIAGNOSTIC.finditer(output.replace(f"{self.top}/", "")))
        broken = {one[1] for one in found if one[2] != "warning"}
        if len(files) == 1 or not code:
            return [one[0] for one in found] or ([output] if code else [])
        again = [name for name in files if name in broken]
        if not again or again == files or "file not found" in output:
            half = len(files) // 2
            return self.tidy_batch(files[:half]) + self.tidy_batch(files[half:])
        return ([one[0] for one in found if one[1] not in broken] + self.tidy_batch(again))

    def tidy(self, files: list[str]) -> list[str]:
        if not files:
            return []
        protos = [name for name in self.tree if name.endswith(".proto")]
        failed = self.findings(["protoc", "--proto_path=.", f"--cpp_out={self.work}"], protos)
        (self.work / "tally_commit.h").write_bytes(
            (TOP / "tools/dev/tally_commit.h.in").read_bytes())
        # A header costs almost nothing beside its source file, so only sources fill a batch.
        # Each folder at the top has its own batches, so that a new file changes no others.
        batches: list[list[str]] = []
        for name in files:
            if (not batches or batches[-1][0].split("/")[0] != name.split("/")[0]
                    or name.endswith(".cpp")
                    and sum(one.endswith(".cpp") for one in batches[-1]) == BATCH_FILES):
                batches.append([])
            batches[-1].append(name)

        # What clang-tidy finds in a file can depend on the others, so whole batches are remembered.
        def check(batch: list[str]) -> list[str]:
            return self.unless_known("clang-tidy", batch, self.with_headers(batch),
                                     lambda: self.tidy_batch(batch))

        with ThreadPoolExecutor(self.jobs) as pool:
            return failed + [one for found in pool.map(check, batches) for one in found]

    def lint(self, files: list[str]) -> list[str]:
        def written_in(language: str) -> list[str]:
            return [name for name in files if language_of(self.top / name) == language]

        python = written_in("python")
        mypy = ["mypy", "--disallow-untyped-defs", "--ignore-missing-imports", "--no-error-summary",
                "--follow-imports=silent", "--explicit-package-bases",
                f"--cache-dir={self.work / 'mypy'}"]
        eslint = ["eslint", "--no-eslintrc", "--config", str(TOP / ".eslintrc.json"), "--format",
                  "unix"]
        return (self.check_scripts(["flake8", f"--config={TOP / '.flake8'}"], python, "python")
                + self.check_scripts(mypy, [name for name in python
                                            if not name.startswith("tests/")], "python")
                + self.check_scripts(eslint, written_in("javascript"), "javascript")
                + self.check_scripts(["shellcheck", "--format=gcc"], written_in("shell"), "shell")
                + self.tidy(written_in("c++")))


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev lint", description=__doc__)
    parser.add_argument("files", metavar="FILE", nargs="*", type=pathlib.Path,
                        help="check only these files, even if they are exempt")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--top", type=pathlib.Path, default=TOP, help="the tree to check")
    arguments = parser.parse_args()
    top = arguments.top.resolve()
    for path in arguments.files:
        if not path.is_file() or not path.resolve().is_relative_to(top):
            parser.error(f"{path} is no file in {top}")
    exempt = set((TOP / "tools/dev/lint_exempt.txt").read_text("utf-8").splitlines())
    files = (sorted({path.resolve().relative_to(top).as_posix() for path in arguments.files})
             or [name for name in files_below(top) if name not in exempt])
    files = [name for name in files if language_of(top / name)]
    linter = Linter(top, arguments.jobs)
    findings = linter.lint(files)
    print("".join(findings), end="")
    print(f"lint: {len(files)} files, {len(files) - len(linter.checked)} of them remembered, "
          f"{'with' if findings else 'no'} findings", file=sys.stderr)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
