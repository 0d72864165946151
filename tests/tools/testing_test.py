"""Tests the harness in testing.py, with small scripts that use it."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
from unittest import mock

import testing

MIXED = """
def test_one(): pass
def test_one_more(): pass
class Some(unittest.TestCase):
    def test_one(self): pass
    def test_two(self): pass
"""
LACKING = """
@testing.needs("sh", "no-such-tool")
def test_tool(): pass
def test_module(): testing.require("python:no_such_module")
@testing.needs("/no/such/file")
class Base(unittest.TestCase):
    @classmethod
    def setUpClass(cls): os.abort()
class Derived(Base):
    def test_file(self): pass
class Parts(unittest.TestCase):
    def test_parts(self):
        with self.subTest("a"): testing.require("header:no_such.h")
"""


def run(text, *names, code=0, options="", strict=""):
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "a.py").write_text(
            f"import os, testing, unittest\n{text}\ntesting.main({options})\n")
        done = subprocess.run(
            [sys.executable, "-B", "a.py", *names], cwd=folder, text=True, capture_output=True,
            env=dict(os.environ, PYTHONPATH=f"{testing.TOP}/tests/cluster:{testing.TOP}/tests",
                     TALLY_SKIPS_FAIL=strict, TALLY_BIN_DIR="bin"), check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def named(outcome, said):
    return sorted(re.findall(rf"(?m)^{outcome} (.*) \(\d+\.\d s\)", said))


def test_names_select_functions_methods_and_classes():
    for name, wanted in (("test_one", ["Some.test_one", "test_one"]),
                         ("Some.test_one", ["Some.test_one"]),
                         ("Some", ["Some.test_one", "Some.test_two"])):
        assert named("ok", run(MIXED, name)) == wanted, name
    assert "no test is called test_on\n" in run(MIXED, "test_one", "test_on", code=2)
    assert "has no tests" in run("", code=2)


def test_each_kind_of_failure_counts_and_hides_no_later_test():
    case = "class Bad(unittest.TestCase):\n def test_bad(self):\n  "
    for text in ("def test_bad(): assert False", "def test_bad(): raise SystemExit(0)",
                 case + "with self.subTest(): self.fail()", case + "pass\n setUpClass = int.real"):
        said = run(text + MIXED, code=1)
        assert (len(named("FAILED", said)), len(named("ok", said))) == (1, 4), said


def test_what_is_missing_causes_a_skip_with_the_reason():
    assert re.findall(r"(?m)^skipped .*: not installed: (.*)", run(LACKING, code=77)) == [
        "no-such-tool", "python:no_such_module", "/no/such/file", "header:no_such.h"]
    run(LACKING + "        with self.subTest('b'): testing.require('sh', '/bin', 'header:stdio.h')")


def test_strictness_forbids_only_skips_for_what_is_missing():
    said = run(LACKING + "def test_root(): testing.skip('needs root')", code=1, strict="1")
    assert (len(named("FAILED", said)), named("skipped", said)) == (4, ["test_root"]), said


def test_only_a_slow_test_is_repeated_and_only_twice():
    for error, count, code in ("TooSlow", 2, 0), ("TooSlow", 3, 1), ("Failure", 1, 1):
        run(f"errors = [testing.{error}()] * {count}\n"
            "def test_it():\n if errors: raise errors.pop()", code=code)


def test_processes_share_the_tests_and_combine_their_outcomes():
    skip = "testing.skip('no')"
    two = "def test_a(): {}\ndef test_b(): {}".format
    for first, second, code in ((skip, "pass", 0), (skip, skip, 77), (skip, "1 / 0", 1),
                                ("pass", "os.kill(os.getpid(), 9)", 1)):
        run(two(first, second), code=code, options="processes=3")
    said = run(two(*["print(f'pid {os.getpid()}.')"] * 2), options="processes=3")
    assert len(set(re.findall(r"pid \d+", said))) == len(named("ok", said)) == 2, said


def test_a_script_starts_in_any_folder():
    run(f"""wanted = os.path.abspath("bin"), {str(testing.TOP)!r}
def test_it(): assert (os.environ["TALLY_BIN_DIR"], os.getcwd()) == wanted""")


def test_clusters_use_memory_only_in_tests_that_are_not_about_disks():
    text = """from cluster import Cluster
testing.memory_folder = lambda: os.path.dirname(__file__)
def show(**options):
    with Cluster("", starts=0, **options) as cluster:
        print("memory" if cluster.home.parent.samefile(testing.memory_folder()) else "disk")
show()
def test_it(): show(); show(forgetful="a.so")"""
    assert run(text).split()[:3] == ["disk", "memory", "disk"]
    assert run(text, options="on_disk=True").split()[:3] == ["disk"] * 3


def test_memory_must_exist_and_have_room():
    folder = tempfile.gettempdir()
    for path, size, wanted in (folder, 1, folder), (folder, 1 << 70, None), ("/no/such", 1, None):
        with mock.patch.object(testing, "MEMORY_BYTES_MIN", size):
            assert testing.memory_folder(path) == wanted, (path, size)
