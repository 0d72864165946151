#!/usr/bin/env python3
"""Builds the examples of each recorded release against today's library, and runs them."""

import json
import os
import pathlib
import subprocess
import sys
import tarfile
import tempfile

from release import expect, releases, run
from cluster import free_ports
from compiler_cache import compiler_cache
import testing

BINARIES = testing.BIN
PATIENT = ("--timeout-ms", "60000")
os.environ.update(compiler_cache())


def check_lock_server(server, home, *client):
    """Starts a node of the lock service, and takes a lock."""
    peers = f"1=127.0.0.1:{free_ports(1)[0]}"
    with subprocess.Popen([*server, "--id", "1", "--data", home, "--peers", peers, "--bootstrap"],
                          stderr=subprocess.DEVNULL) as node:
        try:
            taken = run(BINARIES / "tallyctl", *PATIENT, "--peers", peers, "execute",
                        "take door a 600000").stdout
            expect(taken == "a\n", f"{server} says {taken}")
            if client:
                refused = run(*client, peers, "door", "b", codes=(1,)).stdout
                expect(refused == "the lock belongs to a\n", f"{client} says {refused}")
        finally:
            node.kill()


def check_simulator(*simulator):
    summary = run(*simulator, "sweep", "--seeds", "1..3", "--json").stdout
    expect(json.loads(summary.splitlines()[-1])["ok"] == 3, f"{simulator}: {summary}")


def versions_of(example):
    """Returns the files of each version of an example. Several releases have the same version."""
    versions = []
    for release in (each for each in releases() if (each / "examples.tar.xz").exists()):
        with tarfile.open(release / "examples.tar.xz") as packed:
            files = {one.name: packed.extractfile(one).read() for one in packed
                     if one.isfile() and one.name.startswith(f"{example}/")}
        if files not in versions:
            versions.append(files)
    return versions


def build(example, files, home):
    """Builds over the previous version, so that only the sources that differ are compiled."""
    source = home / "source"
    (source / example).mkdir(parents=True, exist_ok=True)
    for path in (source / example).iterdir():
        if path.read_bytes() != files.get(f"{example}/{path.name}"):
            path.unlink()
    for name, content in files.items():
        if not (source / name).exists():
            (source / name).write_bytes(content)
    run("cmake", "-S", source / example, "-B", home / example,
        f"-DCMAKE_PREFIX_PATH={home / 'prefix'}")
    run("cmake", "--build", home / example, "--parallel", 2)


@testing.needs("cmake", "make")
def test_examples_build_and_run():
    if "TALLY_SANITIZE" in os.environ:
        testing.skip("the examples would have to be built with the same sanitizers")
    with tempfile.TemporaryDirectory() as folder:
        home = pathlib.Path(folder)
        run("cmake", "--install", testing.BUILD, "--prefix", home / "prefix")
        for files in versions_of("single"):
            build("single", files, home)
            check_simulator(home / "single/singlesim")
        python = ("env", f"TALLY_LIBRARY={home / 'prefix/lib/libtally.so'}", sys.executable, "-B",
                  home / "source/locks/locks.py")
        for number, files in enumerate(versions_of("locks")):
            build("locks", files, home)
            check_simulator(home / "locks/locksim")
            check_simulator(*python, "simulate")
            check_lock_server([home / "locks/lockd"], home / f"data{number}",
                              home / "locks/lockctl")
            check_lock_server([*python, "serve"], home / f"python-data{number}")


if __name__ == "__main__":
    testing.main()
