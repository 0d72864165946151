"""The harness of all test scripts, on top of unittest. Each script ends in testing.main().

A test is a method of a unittest.TestCase, or a plain function whose name begins with test_.

    tests/cli_test.py                  runs all tests of the script
    tests/cli_test.py NAME...          runs test_name, Class or Class.test_name

TALLY_BIN_DIR names the folder of Tally's programs. If TALLY_SKIPS_FAIL is 1, a test that lacks a
server, a tool or a module fails instead of being skipped.

The exit code is 1 if a test fails, 2 if a name selects no test, and 77 if all tests are skipped.
"""

import argparse
import functools
import inspect
import os
import pathlib
import shutil
import subprocess
import sys
import time
import unittest

TOP = pathlib.Path(__file__).resolve().parents[1]
BIN = pathlib.Path(os.environ.get("TALLY_BIN_DIR", TOP / "build/release/bin")).resolve()
BUILD = BIN.parent
ALL_SKIPPED = 77
# Commands that succeed if the module {} is installed. Only Debian's Python sees Debian's modules.
PROBES = {
    "python": ("/usr/bin/python3", "-c", "import {}"),
    "ruby": ("ruby", "-e", "require '{}'"),
    "perl": ("perl", "-M{}", "-e", "1"),
    "header": ("c++", "-E", "-x", "c++", "-include", "{}", os.devnull),
}
MEMORY_BYTES_MIN = 2 << 30
# Where real nodes keep their data; None means the usual temporary folder. Only main() sets it, so
# benchmarks and `./dev chaos` use the disk. It may be mounted with noexec: put no programs there.
data_folder = None


class Failure(Exception):
    """An exception whose text explains why a test has failed."""


class TooSlow(Failure):
    """Something took longer than it may. The reason can also be another program that keeps the
    computer busy. So the harness repeats a test function, and reports a failure only if the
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


# ---- Finding, running and reporting tests


def as_method(function):
    @functools.wraps(function)
    def method(_self):
        for _ in range(2):
            try:
                return function()
            except TooSlow as failure:
                print(f"too slow, so it is repeated: {function.__name__}: {failure}")
        return function()
    return method


def name_of(test):
    return test.id().replace("__main__.", "").removeprefix("_Functions.")


def tests_of(script):
    methods = {name: as_method(value) for name, value in vars(script).items()
               if name.startswith("test_") and inspect.isfunction(value)}
    functions = type("_Functions", (unittest.TestCase,), {"__module__": "__main__", **methods})
    classes = unittest.defaultTestLoader.loadTestsFromModule(script)
    return [*map(functions, methods), *(test for suite in classes for test in suite)]


class Report(unittest.TestResult):
    """Prints each outcome at once, so that a script that later hangs has shown its failures. The
    seconds of a class's first test include setUpClass(). tools/dev/run_tests.py reads these lines.
    """

    def __init__(self):
        super().__init__()
        self.began = self.subtest_began = time.monotonic()
        self.has_passed = False

    def say(self, outcome, test, rest=""):
        seconds = time.monotonic() - self.began
        sys.stdout.write(f"{outcome} {name_of(test)} ({seconds:.1f} s){rest}\n")

    def stopTest(self, test):
        super().stopTest(test)
        self.began = self.subtest_began = time.monotonic()

    def addSuccess(self, test):
        self.has_passed = True
        self.say("ok", test)

    def addSkip(self, test, reason):
        self.say("skipped", test, f": {reason}")

    def addError(self, test, err):
        super().addError(test, err)
        cause = str(err[1]).partition("\n")[0]
        self.say("FAILED", test, f": {err[0].__name__}: {cause}\n{self.errors[-1][1]}")

    addFailure = addError

    def addSubTest(self, test, subtest, err):
        if err:
            self.addError(subtest, err)
        else:
            self.has_passed = True
            if (seconds := time.monotonic() - self.subtest_began) >= 1:
                print(f"  part {name_of(subtest)} ({seconds:.1f} s)")
        self.subtest_began = time.monotonic()


def run_here(tests):
    report = Report()
    unittest.TestSuite(tests).run(report)
    if not report.wasSuccessful():
        return 1
    return 0 if report.has_passed else ALL_SKIPPED


def run_in_processes(path, tests, count):
    running = [subprocess.Popen([sys.executable, "-B", path, *map(name_of, tests[part::count])])
               for part in range(min(count, len(tests)))]
    codes = {each.wait() for each in running}
    return min(codes) if codes <= {0, ALL_SKIPPED} else 1


def main(processes=1, arguments=None, on_disk=False):
    """Runs the script's tests at the top of the source tree, and exits.

    Several `processes` share the tests and run at the same time, which saves time if the tests
    mostly wait. A script with flags of its own passes the rest of its command line as `arguments`.
    Real nodes keep their data in memory, unless the script tests disks and passes `on_disk`.
    """
    global data_folder
    data_folder = None if on_disk else memory_folder()
    script = sys.modules["__main__"]
    parser = argparse.ArgumentParser(description=script.__doc__, epilog=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME")
    wanted = set(parser.parse_args(arguments).names)
    tests = {test: {name_of(test), *name_of(test).split(".")} for test in tests_of(script)}
    if unknown := wanted.difference(*tests.values()):
        parser.error(f"no test is called {', '.join(sorted(unknown))}")
    if not tests:
        parser.error("this script has no tests")
    os.environ["TALLY_BIN_DIR"] = str(BIN)
    os.chdir(TOP)
    sys.stdout.reconfigure(line_buffering=True)
    if processes > 1 and not wanted:
        sys.exit(run_in_processes(script.__file__, list(tests), processes))
    sys.exit(run_here([test for test, names in tests.items() if not wanted or wanted & names]))
