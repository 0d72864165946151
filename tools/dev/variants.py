"""Builds a variant of a program, in which some source files have another text.

The changed files go into a folder that the compiler searches first. Only the objects that have read
these files are compiled again, and are linked with all other objects of a finished build. Neither
that build nor the source tree changes.
"""

import concurrent.futures
import os
import pathlib
import re
import shlex
import shutil
import subprocess


class Failed(Exception):
    """Raised if a variant could not be tested. The message is reported in place of a result."""


def after(flag: str, command: list[str]) -> str:
    return command[command.index(flag) + 1] if flag in command else ""


class Build:
    """A folder below `top` in which Ninja has built the programs from the present sources."""

    def __init__(self, top: pathlib.Path, folder: pathlib.Path) -> None:
        self.top = top
        self.folder = folder
        self.commit_source = folder / "generated" / "tally_commit.cpp"
        # For each object and precompiled header: the files that its compiler has read.
        self.inputs: dict[str, set[str]] = {}
        for block in self.run(["ninja", "-t", "deps"]).strip().split("\n\n"):
            head, *files = block.split("\n    ")
            self.inputs[self.name_of(head.partition(": #deps")[0])] = set(map(self.name_of, files))

    def name_of(self, path: str) -> str:
        """Makes a path in a command of the build relative to the top of the source tree."""
        return os.path.relpath(os.path.join(self.folder, path), self.top)

    def run(self, command: list[str]) -> str:
        # In its direct mode, ccache would overlook a file that hides one of an earlier compilation.
        done = subprocess.run(command, cwd=self.folder, env=dict(os.environ, CCACHE_NODIRECT="1"),
                              stdin=subprocess.DEVNULL, text=True, capture_output=True, check=False)
        if done.returncode != 0:
            raise Failed(f"does not build:\n{done.stderr.rstrip()}")
        return done.stdout

    def sources_id(self) -> str:
        return re.findall(r'sources_id\(\) { return "(\w+)', self.commit_source.read_text())[0]

    def commit_change(self, commit: str) -> dict[str, str]:
        """Returns the change that makes a variant report `commit`, for example in its capsules."""
        text = re.sub(r'(?<=commit_id\(\) { return ")[^"]*', commit, self.commit_source.read_text())
        return {self.name_of(str(self.commit_source)): text}

    def compile(self, command: list[str], changed: set[str], overlay: str) -> dict[str, str]:
        """Repeats `command` if it reads a changed file. Returns {old object: new object}, or {}."""
        old = after("-o", command)
        header = after("-include", command)
        spoils_header = changed & self.inputs.get(self.name_of(header + ".gch"), set())
        if not spoils_header and not changed & self.inputs[self.name_of(old)]:
            return {}
        new = f"{overlay}/{old}"
        (self.folder / new).parent.mkdir(parents=True, exist_ok=True)
        moved = {old: new, f"{old}.d": f"{new}.d"}
        if spoils_header:  # a copy has no precompiled form beside it
            moved[header] = f"{new}.h"
            shutil.copyfile(self.folder / header, self.folder / moved[header])
        if (source := self.name_of(after("-c", command))) in changed:
            moved[after("-c", command)] = f"{overlay}/{source}"
        command = [moved.get(word, word) for word in command]
        first_flag = next(at for at, word in enumerate(command) if word.startswith("-"))
        command.insert(first_flag, f"-I{overlay}")
        # The compiler rightly warns about what some variants do.
        self.run([*command, f"-ffile-prefix-map={overlay}/=", "-w"])
        return {old: new}

    def link(self, command: list[str], objects: dict[str, str], program: pathlib.Path) -> None:
        # A new object defines all that the old one did, which therefore stays in its library.
        of_libraries = [new for old, new in objects.items() if old not in command]
        command = [objects.get(word, word) for word in command
                   if word not in (":", "&&") and not word.startswith("-Wl,--dependency-file")]
        at = command.index("-o")
        command[at:at + 2] = [*of_libraries, "-o", str(program)]
        self.run(command)

    def make_variant(self, target: str, changes: dict[str, str], program: pathlib.Path,
                     jobs: int = 1) -> None:
        """Writes `program`, which is `target` with the files in `changes`, by their names."""
        overlay = program.with_name(program.name + ".parts")
        shutil.rmtree(overlay, ignore_errors=True)
        program.unlink(missing_ok=True)
        for name, text in changes.items():
            (overlay / name).parent.mkdir(parents=True, exist_ok=True)
            (overlay / name).write_text(text, encoding="utf-8")
        *steps, link = map(shlex.split, self.run(["ninja", "-t", "commands", target]).splitlines())
        relative = os.path.relpath(overlay, self.folder)
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            compiled = pool.map(lambda step: self.compile(step, set(changes), relative),
                                [step for step in steps if after("-o", step).endswith(".o")])
            self.link(link, {old: new for one in compiled for old, new in one.items()}, program)
        shutil.rmtree(overlay)
