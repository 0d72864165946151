#!/usr/bin/env python3
"""Builds the examples of each recorded release against today's library, and runs them."""

import json
import os
import pathlib
import subprocess
import sys
import tempfile

from release import HERE, expect, releases, run, unpack
from cluster import free_ports, run_tests

sys.path.append(str(HERE.parent))
from compiler_cache import compiler_cache  # noqa: E402

BINARIES = pathlib.Path(os.environ["TALLY_BIN_DIR"]).resolve()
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


def test_examples_build_and_run():
    if "TALLY_SANITIZE" in os.environ:
        return  # the examples would have to be built with the same sanitizers
    with tempfile.TemporaryDirectory() as folder:
        prefix = pathlib.Path(folder) / "prefix"
        run("cmake", "--install", BINARIES.parent, "--prefix", prefix)
        known = []  # the examples of several releases are the same
        for release in (each for each in releases() if (each / "examples.tar.xz").exists()):
            home = pathlib.Path(folder) / release.name
            unpack(release / "examples.tar.xz", home / "source")
            files = {path.relative_to(home): path.read_bytes() for path in home.rglob("*")
                     if path.is_file()}
            if files in known:
                continue
            known.append(files)
            for example in ("locks", "single"):
                run("cmake", "-S", home / "source" / example, "-B", home / example,
                    f"-DCMAKE_PREFIX_PATH={prefix}")
                run("cmake", "--build", home / example, "--parallel", 2)
            python = ("env", f"TALLY_LIBRARY={prefix / 'lib' / 'libtally.so'}", sys.executable,
                      "-B", home / "source/locks/locks.py")
            for simulator in ([home / "locks/locksim"], [home / "single/singlesim"],
                              [*python, "simulate"]):
                summary = run(*simulator, "sweep", "--seeds", "1..3", "--json").stdout
                expect(json.loads(summary.splitlines()[-1])["ok"] == 3, f"{simulator}: {summary}")
            check_lock_server([home / "locks/lockd"], home / "data", home / "locks/lockctl")
            check_lock_server([*python, "serve"], home / "python-data")


if __name__ == "__main__":
    sys.exit(run_tests(BINARIES, globals()))
