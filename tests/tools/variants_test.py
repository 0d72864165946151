"""Tests how planted bugs and mutants are linked with the objects of a finished build."""

import pathlib
import subprocess
import sys
import tempfile
import unittest

import testing

sys.path.append(str(testing.TOP / "tools/dev"))
import planted  # noqa: E402
from variants import Build, Failed  # noqa: E402

FILES = {
    "CMakeLists.txt": """cmake_minimum_required(VERSION 3.25)
        project(small LANGUAGES CXX)
        include_directories(.)
        add_library(parts STATIC units/unit.cpp code/lone.cpp)
        target_precompile_headers(parts PRIVATE <code/precompiled.h>)
        add_executable(small code/main.cpp)
        target_link_libraries(small parts)""",
    "units/unit.cpp": '#include "code/joined.cpp"',
    "code/joined.cpp": '#include "code/plain.h"\nint joined() { return 1 + kPlain; }',
    "code/lone.cpp": "int lone() { return 1 + kPrecompiled; }",
    "code/plain.h": "constexpr int kPlain = 10;",
    "code/precompiled.h": "constexpr int kPrecompiled = 10;",
    "code/main.cpp": """#include <cstdio>
        #include "code/plain.h"
        int joined(), lone();
        int main() { printf("%d %d %d", joined(), lone(), 1 + kPlain); }"""}


class Variants(unittest.TestCase):
    def setUp(self):
        testing.require("ninja")
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(" a space")))
        for name, text in FILES.items():
            (self.top / name).parent.mkdir(exist_ok=True)
            (self.top / name).write_text(text + "\n")
        for command in "cmake -G Ninja -B build", "ninja -C build":
            subprocess.run(command.split(), cwd=self.top, check=True, capture_output=True)
        self.program = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "variant")

    def output_with(self, name, number):
        Build(self.top, self.top / "build").make_variant(
            "small", {name: FILES[name].replace("1", number)}, self.program)
        return subprocess.check_output([self.program], text=True)

    def test_a_change_reaches_every_object_that_reads_it_and_no_file_of_the_build(self):
        def files():
            return {path: path.read_bytes() for path in self.top.rglob("*") if path.is_file()}

        before = files()
        for name, wanted in (("joined.cpp", "12 11 11"), ("lone.cpp", "11 12 11"),
                             ("main.cpp", "11 11 12"), ("plain.h", "21 11 21"),
                             ("precompiled.h", "11 21 11")):
            self.assertEqual(self.output_with(f"code/{name}", "2"), wanted, name)
        self.assertEqual(files(), before)

    def test_other_files_are_not_compiled(self):
        (self.top / "code/lone.cpp").write_text("#error")
        self.assertEqual(self.output_with("code/joined.cpp", "2"), "12 11 11")

    def test_an_error_is_reported_and_leaves_no_earlier_variant(self):
        self.output_with("code/lone.cpp", "2")
        with self.assertRaisesRegex(Failed, "(?s)does not build.*unheard_of"):
            self.output_with("code/lone.cpp", "unheard_of")
        self.assertFalse(self.program.exists())


def test_every_planted_bug_applies():
    patches = sorted(planted.BUGS.glob("*.patch"))
    assert patches
    for patch in patches:
        assert any(text != (testing.TOP / name).read_text("utf-8")
                   for name, text in planted.patched_files(patch).items()), patch
