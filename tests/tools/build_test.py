"""Tests how the build groups files into units, and what ./dev says before and during a build."""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import testing
from testing import TOP

PROJECT = f"""cmake_minimum_required(VERSION 3.25)
project(small LANGUAGES CXX)
include("{TOP}/tools/dev/units.cmake")
set(cold_paths code/cold)
add_library(tally_flags INTERFACE)
target_include_directories(tally_flags INTERFACE .)
add_library(small STATIC)
tally_sources(small SOURCES code)
"""


class InFolder(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, text):
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        return path

    def call(self, *command, code=0, **environment):
        done = subprocess.run(command, cwd=self.home, env=os.environ | environment, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout


class Sources(InFolder):
    def sources_id(self, tree="tree", commit="0123abc"):
        self.call("cmake", f"-DSOURCE_DIR={self.home / tree}", f"-DCOMMIT={commit}",
                  "-DOUTPUT=id.cpp", "-P", TOP / "tools/dev/commit.cmake")
        return re.search(r'sources_id\(\) { return "([0-9a-f]{12})"',
                         (self.home / "id.cpp").read_text())[1]

    def test_only_a_change_of_the_simulator_draws_other_seeds(self):
        known = [self.sources_id()]
        for name in ("core/raft/a.cpp", "storage/a.h", "net/a.proto", "sim/world/a.cpp",
                     "sim/api/simulator/a.cpp", "tools/tallysim.cpp", "scenarios/a.txtpb"):
            for text in "new", "changed":
                self.write(f"tree/{name}", text)
                known.append(self.sources_id())
        self.assertEqual(len(set(known)), len(known))
        for name in ("README.md", "docs/guides/ci.md", "sim/README.md", "scenarios/README.md",
                     "sim/page/report.css", "tests/a.cpp", "examples/a.cpp", "build/core/a.h"):
            self.write(f"tree/{name}", "new")
        (self.home / "tree").rename(self.home / "moved tree")
        self.assertEqual(self.sources_id("moved tree", commit="4567def"), known[-1])


@testing.needs("ninja")
class Units(InFolder):
    def units_of(self, private_code, *flags):
        """Builds files with this private code. Returns the files of each unit, as one string."""
        self.write("CMakeLists.txt", PROJECT)
        for name, code in private_code.items():
            self.write(f"code/{name}.cpp", f"\nnamespace {{\n{code}\n}}  // namespace\n")
        self.call("cmake", "-G", "Ninja", "-B", "build", *flags)
        self.call("ninja", "-C", "build")
        texts = [unit.read_text() for unit in self.home.glob("build/units/**/*.cpp")]
        return sorted(" ".join(re.findall(r"(\w+)\.cpp", text)) for text in texts)

    def test_small_folders_share_a_unit_but_not_with_cold_files(self):
        self.assertEqual(self.units_of({"a": "", "b": "", "cold": "", "new/c": ""}),
                         ["a b c", "cold"])

    def test_a_folder_is_not_torn_apart_to_fill_a_unit(self):
        files = {f"{folder}/{folder}{number:02}": "" for folder in "ab" for number in range(15)}
        self.assertEqual([{name[0] for name in unit.split()} for unit in self.units_of(files)],
                         [{"a"}, {"b"}])

    def test_folders_with_the_same_private_name_are_kept_apart(self):
        self.assertEqual(self.units_of({"a/a": "int x = 1;", "b/b": "int x = 2;", "c/c": ""}),
                         ["a c", "b"])

    def test_files_with_the_same_private_name_are_kept_apart(self):
        files = {"a": "int x[] = {1};", "b": "struct x final {};", "c": "void x(int) {}",
                 "d": "void x(long) {}", "e": "enum class x : int {};", "f": "using x = int;",
                 "g": "using x = int;", "h": "using x = long;", "i": "int xx;",
                 "j": "[[noreturn]] void x() { throw 1; }"}
        self.assertEqual(self.units_of(files), ["a i", "b", "c", "d", "e", "f g", "h", "j"])

    def test_an_edited_file_is_compiled_by_itself(self):
        self.assertEqual(self.units_of({"a": "", "b": ""}, "-DTALLY_APART=code/a.cpp"), ["b"])
        self.assertTrue((self.home / "build/CMakeFiles/small.dir/code/a.cpp.o").exists())

    def test_a_program_gets_the_optimised_copy_of_an_inline_function(self):
        shared = ("[[gnu::noipa]] inline int is_cold() {{ return {1}; }}\n"
                  "int {0}() {{ return is_cold(); }}\n")
        self.write("code/cold.cpp", shared.format("cold", 1))
        self.write("code/hot.cpp", shared.format("hot", 0))
        self.write("main.cpp", "int cold();\nint main() { return cold(); }\n")
        self.write("CMakeLists.txt", PROJECT + "add_executable(main main.cpp)\n"
                   "target_link_libraries(main small)\ntally_link_hot_first(main small)\n")
        self.call("cmake", "-G", "Ninja", "-B", "build")
        self.call("ninja", "-C", "build")
        self.call("build/main")


@testing.needs("ninja")
class Configuring(InFolder):
    def configure(self, *flags, **options):
        return self.call("cmake", "-S", TOP, "--preset", "release", "-B", self.home,
                         "-DTALLY_TESTS=OFF", *flags, **options)

    def test_warnings_are_errors_only_on_request(self):
        for value in ("ON", ""):
            self.configure(TALLY_WERROR=value)
            self.assertEqual("-Werror" in (self.home / "build.ninja").read_text(), bool(value))

    def test_the_quick_tests_build_no_higher_layer(self):
        self.configure("-DTALLY_TESTS=ON")
        for layer, unwanted in (("core", "storage|sim|net"), ("checker", "storage|sim|net"),
                                ("sim", "net|process|programs|commands")):
            commands = self.call("ninja", "-t", "commands", f"{layer}_tests")
            self.assertIn("/tally_core.dir/", commands)
            self.assertEqual(re.findall(rf"/tally_({unwanted})\.dir/", commands), [], layer)

    def test_one_option_leaves_real_programs_out(self):
        self.configure("-DTALLY_TESTS=ON", "-DTALLY_PROGRAMS=OFF")
        commands = self.call("ninja", "-t", "commands", "all")
        self.assertIn("-DTALLY_WITHOUT_PROGRAMS", commands)
        self.assertFalse(re.findall(r"tally_pro(?:grams|cess)|libdw|Zydis|libarchive", commands))

    def test_one_error_names_all_missing_libraries(self):
        said = self.configure("-DCMAKE_DISABLE_FIND_PACKAGE_fmt=ON",
                              "-DCMAKE_DISABLE_FIND_PACKAGE_CLI11=ON", code=1)
        self.assertRegex(said, r"fmt \(in Debian: libfmt-dev\)\s+CLI11 ")


class DevWithoutApt(InFolder):
    def dev(self, programs, code):
        """Runs `./dev sim` on a system that has little more than these imitated programs."""
        shutil.copy(TOP / "dev", self.home)
        (self.home / "build/release").mkdir(parents=True)
        for name, script in programs.items():
            self.write(f"bin/{name}", f"#!/bin/sh\n{script}\n").chmod(0o755)
        for name in "chmod cksum dirname env find mkdir mktemp rm seq sleep touch".split():
            (self.home / "bin" / name).symlink_to(shutil.which(name))
        return self.call("./dev", "sim", code=code, PATH=str(self.home / "bin"), TALLY_JOBS="2",
                         TALLY_PROGRESS_SECONDS="1")

    def test_missing_programs_are_named(self):
        self.assertIn("install these programs: cmake ninja protoc\n", self.dev({"g++": ""}, 3))

    def test_a_build_is_announced_and_shows_progress_and_errors_in_a_pipe(self):
        ninja = """[ "$3" != -t ] || exec seq -f 'g++ -o a/units/%g.o -c a.cpp' 120
            echo '[step 3 of 9] a.o'; printf 'an '; sleep 3; echo error; exit 1"""
        said = self.dev({"g++": "sleep 1", "cmake": "", "protoc": "", "ninja": ninja}, 3)
        self.assertRegex(said, r"(?s)takes about \d+ CPU minutes.*release: step 3 of 9\n.*an error")
        self.assertGreater(int(re.search(r"about (\d+)", said)[1]), 3, "a slow compiler counts")
        self.assertNotIn("a.o", said)

    def test_a_build_is_repeated_only_after_a_change(self):
        source = self.write("core/a.cpp", "")
        tools = ("g++", "protoc", "ninja", "python3", "patch", "openssl", "xz")
        self.dev({**dict.fromkeys(tools, ""), "cmake": "echo >>configured"}, 127)
        self.write("build/release/bin/tallysim", "")

        def builds(**environment):
            self.write("configured", "")
            self.call("./dev", "build", PATH=str(self.home / "bin"), TALLY_JOBS="2", **environment)
            return bool((self.home / "configured").read_text())

        for change in (lambda: None, lambda: source.write_text("new"), source.unlink,
                       lambda: self.write("sim/b/c.h", ""),
                       (self.home / "build/release/bin/tallysim").unlink):
            change()
            self.assertEqual((builds(), builds()), (True, False))
        self.write("run.html", "")
        self.assertEqual((builds(), builds(TALLY_WERROR="other")), (False, True))
