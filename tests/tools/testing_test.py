"""Tests what testing.py and conftest.py add to pytest, with small scripts."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from unittest import mock

import testing

LACKING = """
@testing.needs("sh", "no-such-tool")
def test_tool(): pass
def test_module(): testing.require("python:no_such_module")
@testing.needs("/no/such/file")
class Some(unittest.TestCase):
    @classmethod
    def setUpClass(cls): os.abort()
    def test_file(self): pass
def test_header(): testing.require("header:no_such.h")
"""


def run(text, *flags, code=0, strict=""):
    with tempfile.TemporaryDirectory() as folder:
        for name in "conftest.py", "pytest.ini":
            shutil.copy(testing.TOP / "tests" / name, folder)
        pathlib.Path(folder, "a_test.py").write_text(f"import os, testing, unittest\n{text}\n")
        done = subprocess.run(
            [sys.executable, "-B", "-m", "pytest", *flags], cwd=folder, text=True,
            env=dict(os.environ, PYTHONPATH=f"{testing.TOP}/tests/cluster:{testing.TOP}/tests",
                     TALLY_SKIPS_FAIL=strict), capture_output=True, check=False)
    assert done.returncode == code, done
    return done.stdout


def test_what_is_missing_causes_a_skip_with_the_reason():
    assert set(re.findall(r"(?m)^SKIPPED .*: not installed: (.*)", run(LACKING, code=77))) == {
        "no-such-tool", "python:no_such_module", "/no/such/file", "header:no_such.h"}
    run(LACKING + "def test_all(): testing.require('sh', '/bin', 'header:stdio.h')", "-n2")


def test_strictness_forbids_only_skips_for_what_is_missing():
    said = run(LACKING + "def test_root(): testing.skip('needs root')", code=1, strict="1")
    assert "3 failed, 1 skipped, 1 error" in said


def test_a_skip_hides_no_failed_subtest():
    run("""class Some(unittest.TestCase):
    def test_it(self):
        with self.subTest(): self.fail()
        with self.subTest(): testing.skip("no")""", code=1)


def test_only_a_slow_test_is_repeated_and_only_twice():
    for error, count, code in ("TooSlow", 2, 0), ("TooSlow", 3, 1), ("Failure", 1, 1):
        run(f"errors = [testing.{error}()] * {count}\n"
            "def test_it():\n if errors: raise errors.pop()", code=code)


def test_clusters_use_memory_only_in_tests_that_are_not_about_disks():
    text = """from cluster import Cluster
HERE = os.path.dirname(__file__)
testing.memory_folder = lambda: HERE
def is_in_memory(**options):
    with Cluster("", starts=0, **options) as cluster:
        return cluster.home.parent.samefile(HERE)
assert not is_in_memory()
def test_it(): assert is_in_memory() != ON_DISK and not is_in_memory(forgetful="a.so")
ON_DISK = """
    run(text + "False")
    run(text + "True")


def test_memory_must_exist_and_have_room():
    folder = tempfile.gettempdir()
    for path, size, wanted in (folder, 1, folder), (folder, 1 << 70, None), ("/no/such", 1, None):
        with mock.patch.object(testing, "MEMORY_BYTES_MIN", size):
            assert testing.memory_folder(path) == wanted, (path, size)
