"""Builds the examples of the last release against today's library, and runs them."""

import json
import os
import pathlib
import subprocess
import sys
import tempfile

from release import expect, last_release, run, unpack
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


def build(example, home):
    run("cmake", "-S", home / "source" / example, "-B", home / example,
        f"-DCMAKE_PREFIX_PATH={home / 'prefix'}")
    run("cmake", "--build", home / example, "--parallel", 2)


@testing.needs("cmake", "make")
def test_examples_build_and_run():
    if "TALLY_SANITIZE" in os.environ:
        testing.skip("the examples would have to be built with the same sanitizers")
    with tempfile.TemporaryDirectory() as folder:
        home = pathlib.Path(folder)
        run("cmake", "--install", testing.BUILD, "--prefix", home / "prefix")
        unpack(last_release() / "examples.tar.xz", home / "source")
        build("single", home)
        check_simulator(home / "single/singlesim")
        python = ("env", f"TALLY_LIBRARY={home / 'prefix/lib/libtally.so'}", sys.executable, "-B",
                  home / "source/locks/locks.py")
        build("locks", home)
        check_simulator(home / "locks/locksim")
        check_simulator(*python, "simulate")
        check_lock_server([home / "locks/lockd"], home / "data", home / "locks/lockctl")
        check_lock_server([*python, "serve"], home / "python-data")
