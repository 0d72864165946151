#!/usr/bin/env python3
"""Writes an archive with tallysim and all its libraries including glibc, which runs wherever it
is unpacked."""

import argparse
import os
import pathlib
import platform
import re
import shutil
import subprocess
import tarfile
import tempfile

from package import TOP, pages, put, run

START = """tallysim, from {version}

    bin/tallysim sweep --cluster examples/servers/redis/cluster.txtpb --seeds 1..30

It needs Linux on {machine}, and brings its own C library. Keep bin and lib beside each other. A
link to bin/tallysim works from anywhere. The servers that it tests are those of your system.

docs/start/your-server.md shows how to test a server, and docs/guides/ci.md how to do so in CI.
Where the pages say build/release/bin/tallysim, use bin/tallysim. ./dev and links to source files
need a clone.
"""
GCONV_MODULES = b"module UTF-16// INTERNAL UTF-16 1\nmodule UTF-32// INTERNAL UTF-32 1\n"


def libraries_of(program: pathlib.Path) -> dict[str, pathlib.Path]:
    """Returns the libraries that it loads, even through others, by the names that it asks for."""
    found = re.findall(r"^\t(\S+) => (.*?)(?: \(0x\w+\))?$", run("ldd", program), re.M)
    if missing := [name for name, path in found if path == "not found"]:
        raise SystemExit(f"{program} needs libraries that are not installed: {', '.join(missing)}")
    return {name: pathlib.Path(path) for name, path in found}


def add_licences(libraries: list[pathlib.Path], folder: pathlib.Path) -> None:
    """Copies what Debian says about the licences of these libraries."""
    if not shutil.which("dpkg-query"):
        return
    # A library from elsewhere has no package, and makes dpkg-query fail.
    patterns = [f"*/{path.parent.name}/{path.name}" for path in libraries]
    owners = subprocess.run(["dpkg-query", "--search", *patterns], text=True, capture_output=True,
                            check=False).stdout
    for package in set(re.findall(r"^([\w.+-]+):", owners, re.M)):
        notice = pathlib.Path("/usr/share/doc", package, "copyright")
        if notice.exists():
            put(folder / package, notice.read_bytes())
            for name in re.findall(r"common-licenses/([\w.-]*\w)", notice.read_text("utf-8")):
                if (text := pathlib.Path("/usr/share/common-licenses", name)).exists():
                    put(folder / name, text.read_bytes())


def drop_dead_links(page: pathlib.Path) -> None:
    """Leaves only the text of links to sources, which the archive lacks."""
    link = re.compile(r"!?\[([^][]*)\]\(([^\s()#:]+)(#[^\s()]*)?\)")
    text = link.sub(lambda found: found[0 if (page.parent / found[2]).exists() else 1],
                    page.read_text("utf-8"))
    page.write_text(text, "utf-8")


def add_program(root: pathlib.Path, built: pathlib.Path) -> None:
    """Adds the launcher, and the loader, program and libraries that it starts."""
    libraries = libraries_of(built)
    for name, path in libraries.items():
        put(root / "lib" / name, path.read_bytes())
    add_licences(list(libraries.values()), root / "lib/licences")
    # iconv loads these for files with a byte order mark.
    modules = libraries["libc.so.6"].resolve().parent / "gconv"
    for name in "UTF-16", "UTF-32":
        put(root / f"lib/gconv/{name}.so", (modules / f"{name}.so").read_bytes())
    put(root / "lib/gconv/gconv-modules", GCONV_MODULES)

    program = root / "lib/tallysim"
    run("strip", "-o", program, built)
    # Unlike a RUNPATH, an RPATH also holds for what the libraries load, and beats LD_LIBRARY_PATH.
    run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN", program)
    program.chmod(0o644)  # the system's loader would crash with our glibc

    # The loader becomes /proc/self/exe, beside which tallysim seeks programs, so it lies in bin.
    # Linux names the process after the link that was executed.
    loader = pathlib.Path(run("patchelf", "--print-interpreter", built).strip())
    put(root / "bin/.tallysim-loader", loader.read_bytes(), 0o755)
    (root / "lib/loader").mkdir()
    (root / "lib/loader/tallysim").symlink_to("../../bin/.tallysim-loader")

    launcher = TOP / "tools/packaging/launcher.cpp"
    run("g++", "-std=c++20", "-Os", "-s", "-static", "-o", root / "bin/tallysim", launcher)
    # The LGPL asks that users can link the launcher with another glibc.
    put(root / "lib/licences" / launcher.name, launcher.read_bytes())


def fill(root: pathlib.Path, built: pathlib.Path, version: str) -> None:
    add_program(root, built)
    for page in [*pages(), TOP / "sim/plan/scenario.proto"]:
        put(root / page.relative_to(TOP), page.read_bytes())
    for folder in "examples/ci", "examples/race", "examples/servers":
        shutil.copytree(TOP / folder, root / folder, ignore=shutil.ignore_patterns("__pycache__"))
    for page in root.glob("**/*.md"):
        drop_dead_links(page)
    put(root / "START.txt", START.format(version=version, machine=platform.machine()).encode())


def without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = "root"
    return member


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="the build directory")
    parser.add_argument("out", type=pathlib.Path, help="where to write the archive")
    parser.add_argument("--level", type=int, default=6, choices=range(10), help="of compression")
    arguments = parser.parse_args()
    built = arguments.build / "bin/tallysim"
    if not built.is_file():
        parser.error(f"{built} is not built")
    for tool in "strip", "g++", "patchelf":
        if not shutil.which(tool):
            parser.error(f"{tool} is not installed")
    os.umask(0o022)
    version = run(built, "--version").partition(": ")[2].strip()
    name = f"tallysim-{version.split()[1].rstrip(',')}-{platform.machine()}"
    arguments.out.mkdir(parents=True, exist_ok=True)
    for old in arguments.out.glob("tallysim-*.tar.gz"):
        old.unlink()
    path = arguments.out / f"{name}.tar.gz"
    with tempfile.TemporaryDirectory() as work:
        fill(pathlib.Path(work, name), built, version)
        with tarfile.open(path, "w:gz", compresslevel=arguments.level) as archive:
            archive.add(pathlib.Path(work, name), name, filter=without_owner)
    print(path)


if __name__ == "__main__":
    main()
