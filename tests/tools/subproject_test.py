"""Tests Tally as a part of another CMake project, with add_subdirectory() and FetchContent.

With TALLY_BUILD_SUBPROJECT, also compiles all libraries in that project, and runs the example and
tallysim. That takes minutes.
"""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import testing

TOP = pathlib.Path(__file__).resolve().parents[2]
BUILDS = "TALLY_BUILD_SUBPROJECT" in os.environ
FETCH = """include(FetchContent)
FetchContent_Declare(Tally GIT_REPOSITORY "{}" GIT_TAG main)
FetchContent_MakeAvailable(Tally)"""


def run(*command):
    done = subprocess.run([str(word) for word in command], text=True, capture_output=True,
                          check=False)
    if done.returncode:
        raise AssertionError(f"{command}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return done.stdout


@testing.needs("ninja")
class Subproject(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.build = self.home / "build"

    def configure(self, instead_of_find_package, *flags):
        """Configures the lock service, and checks that Tally imposes nothing on it."""
        project = shutil.copytree(TOP / "examples" / "locks", self.home / "locks")
        lists = project / "CMakeLists.txt"
        lists.write_text(lists.read_text().replace(
            "find_package(Tally REQUIRED)", "enable_testing()\n" + instead_of_find_package))
        run("cmake", "-G", "Ninja", "-S", project, "-B", self.build,
            "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON", *flags)
        for entry in json.loads((self.build / "compile_commands.json").read_text()):
            self.assertNotIn("-Werror", entry["command"])
            if entry["file"].startswith(str(project)):
                self.assertNotRegex(entry["command"], r" -[WOfI]|NDEBUG|/generated")
                self.assertRegex(entry["command"], r"-isystem \S+/include ")
        self.assertIn("Total Tests: 0", run("ctest", "--test-dir", self.build, "-N"))
        self.assertNotRegex(run("ninja", "-C", self.build, "-t", "commands", "all"),
                            r"tallyctl\.dir|tallyd\.dir|c_interface\.cpp")
        run("cmake", "--install", self.build, "--prefix", self.home / "prefix")
        self.assertFalse((self.home / "prefix").exists())

    def test_add_subdirectory(self):
        self.configure(f'add_subdirectory("{TOP}" tally)', "-DCMAKE_BUILD_TYPE=None")
        run("ninja", "-C", self.build, "CMakeFiles/lockd.dir/lockd.cpp.o")

    @testing.needs("git")
    def test_fetch_content(self):
        builds = [path.name for path in TOP.iterdir() if testing.is_build_folder(path)]
        repository = shutil.copytree(TOP, self.home / "tally",
                                     ignore=shutil.ignore_patterns(".git", *builds))
        for words in ("init -b main", "add .", "commit -m all"):
            run("git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@invalid",
                *words.split())
        self.configure(FETCH.format(repository.as_uri()))
        if BUILDS:
            run("cmake", "--build", self.build, "--parallel", os.cpu_count())
            run(self.build / "locksim", "sweep", "--seeds", "1..20")
            self.assertIn("lockd: Tally", run(self.build / "lockd", "--version"))
            run("cmake", "--build", self.build, "--parallel", os.cpu_count(), "-t", "tallysim")
            tallysim = self.build / "_deps/tally-build/bin/tallysim"
            run(tallysim, "sweep", "--seeds", "1..20")
            with self.assertRaisesRegex(AssertionError, "built with -DTALLY_PROGRAMS=ON"):
                run(tallysim, "run", "--cluster", TOP / "examples/servers/redis/cluster.txtpb")
