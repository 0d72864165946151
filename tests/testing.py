"""What all test scripts share. pytest runs them, as in `pytest-3 tests/cli/cli_test.py -k NAME`.

TALLY_BIN_DIR names the folder of Tally's programs. If TALLY_SKIPS_FAIL is 1, a test that lacks a
server, a tool or a module fails instead of being skipped.
"""

import functools
import inspect
import os
import pathlib
import shutil
import subprocess
import unittest

TOP = pathlib.Path(__file__).resolve().parents[1]
BIN = pathlib.Path(os.environ.get("TALLY_BIN_DIR", TOP / "build/release/bin")).resolve()
BUILD = BIN.parent
REWRITES = "TALLY_REWRITE" in os.environ  # in `./dev tutorial`, today's output replaces the old
# Commands that succeed if the module {} is installed. Only Debian's Python sees Debian's modules.
PROBES = {
    "python": ("/usr/bin/python3", "-c", "import {}"),
    "ruby": ("ruby", "-e", "require '{}'"),
    "perl": ("perl", "-M{}", "-e", "1"),
    "header": ("c++", "-E", "-x", "c++", "-include", "{}", os.devnull),
}
MEMORY_BYTES_MIN = 2 << 30
# Where real nodes keep their data; None means the usual temporary folder. Only pytest sets it, so
# benchmarks and `./dev chaos` use the disk. It may be mounted with noexec: put no programs there.
data_folder = None


class Failure(Exception):
    """An exception whose text explains why a test has failed."""


class TooSlow(Failure):
    """Something took longer than it may. The reason can also be another program that keeps the
    computer busy. So conftest.py repeats a test function, and reports a failure only if the
    function is too slow three times in a row.
    """


# ---- Skips


def skip(reason):
    """Skips the test for a reason that no installation cures, such as a sanitizer or the kernel."""
    raise unittest.SkipTest(reason)


@functools.cache
def installed(name):
    """`name` is a program, an absolute path, or a module such as python:redis (see PROBES)."""
    if os.path.isabs(name):
        return os.path.exists(name)
    kind, _, module = name.partition(":")
    if not module:
        return bool(shutil.which(name))
    command = [word.format(module) for word in PROBES[kind]]
    return installed(command[0]) and not subprocess.run(
        command, cwd="/", capture_output=True, check=False).returncode


def require(*names):
    """Skips the test, subtest, class or module unless all `names` are installed()."""
    if missing := ", ".join(str(name) for name in names if not installed(name)):
        if os.environ.get("TALLY_SKIPS_FAIL") == "1":
            raise AssertionError(f"not installed: {missing}; TALLY_SKIPS_FAIL=1 forbids a skip")
        skip(f"not installed: {missing}")


def needs(*names):
    """require() as a decorator of a test. On a class, it acts before setUpClass()."""
    def decorate(test):
        if inspect.isclass(test):
            test.setUpClass = classmethod(decorate(test.setUpClass.__func__))
            return test

        @functools.wraps(test)
        def checked(*arguments, **keywords):
            require(*names)
            return test(*arguments, **keywords)
        return checked
    return decorate


@functools.cache
def without_network():
    """Returns the words that run a command in an empty network namespace.

    Simulated services have private addresses, which must mean nothing on this computer.
    """
    words = shutil.which("unshare"), "--net", *(["--map-current-user"] if os.geteuid() else [])
    if not words[0] or subprocess.run([*words, "true"], check=False).returncode:
        skip("it needs a network namespace")
    return words


def can_plant_bugs():
    """tools/dev/planted.py links with the objects that Ninja has built in build/release."""
    return BUILD == (TOP / "build/release").resolve() and (BUILD / "build.ninja").exists()


def preload_library(name):
    """Returns the library that is built from cluster/preload/NAME.cpp."""
    if "TALLY_SANITIZE" in os.environ:
        skip("no library can be preloaded into a program with sanitizers")
    return str((BUILD / f"tests/{name}.so").resolve(strict=True))


# ---- Folders


def memory_folder(path="/dev/shm"):
    """On a shared disk, the writes of a compiler can delay an fsync beyond an election timeout."""
    is_usable = os.access(path, os.W_OK) and shutil.disk_usage(path).free >= MEMORY_BYTES_MIN
    return path if is_usable else None


def is_build_folder(path):
    return path in (TOP / "build", BUILD, *BUILD.parents) or os.path.exists(path / "CMakeCache.txt")
