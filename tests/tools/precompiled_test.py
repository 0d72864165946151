"""Tests that ccache and the precompiled headers of tools/dev/units.cmake work together."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import testing

PROJECT = f"""cmake_minimum_required(VERSION 3.25)
    project(small LANGUAGES CXX)
    set(CMAKE_CXX_COMPILER_LAUNCHER ccache)
    set(GENERATED_DIR ${{PROJECT_BINARY_DIR}})
    include("{testing.TOP}/tools/dev/units.cmake")
    include_directories(.)
    add_library(tally_flags INTERFACE)
    add_library(fmt::fmt ALIAS tally_flags)
    tally_precompile(small HEADERS text.h)
    add_executable(small main.cpp)
    tally_use_headers(small small)"""


class Precompiled(unittest.TestCase):
    def setUp(self):
        testing.require("ninja")
        testing.require("ccache")
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write("CMakeLists.txt", PROJECT)
        self.write("main.cpp", '#include <cstdio>\n#include "text.h"\nint main() { puts(TEXT); }')

    def write(self, name, text):
        (self.top / name).write_text(text + "\n")

    def output_of_clean_build(self, line):
        self.write("text.h", f"#pragma once\n{line}\nstruct Once {{}};")
        shutil.rmtree(self.top / "build", ignore_errors=True)
        settings = dict(os.environ, CCACHE_DIR=str(self.top / "cache"),
                        CCACHE_SLOPPINESS="pch_defines,time_macros,include_file_ctime,"
                                          "include_file_mtime")
        for command in "cmake -G Ninja -B build", "ninja -C build", "build/small":
            done = subprocess.run(command.split(), cwd=self.top, env=settings, text=True,
                                  capture_output=True)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.strip()

    def test_a_clean_build_notices_a_change_of_only_a_macro_or_a_comment(self):
        self.assertEqual(self.output_of_clean_build('#define TEXT "old"'), "old")
        first = next(self.top.rglob("*.gch")).read_bytes()
        self.assertEqual(self.output_of_clean_build('#define TEXT "new"'), "new")
        self.assertEqual(self.output_of_clean_build('#define TEXT "new"  // a comment'), "new")
        # The compiler never writes the same bytes twice, so these come from the cache.
        self.assertEqual(self.output_of_clean_build('#define TEXT "old"'), "old")
        self.assertTrue(next(self.top.rglob("*.gch")).read_bytes() == first)
