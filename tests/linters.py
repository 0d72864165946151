#!/usr/bin/env python3
"""Tests that `./dev lint` reports a mistake in each language. `./dev check` runs this script."""

import pathlib
import subprocess
import sys
import tempfile
import unittest

LINT = pathlib.Path(__file__).resolve().parents[1] / "tools" / "dev" / "lint.py"
# These files cannot be compiled together.
CLASHING = {f"core/{name}.cpp": "namespace {\nint same = 1;\n}\n" for name in "ab"}
INFINITE_LOOP = "inline void spin() {\n  int i = 0;\n  while (i < 9) {\n  }\n}\n"


def lint(files):
    with tempfile.TemporaryDirectory() as top:
        for name, text in files.items():
            path = pathlib.Path(top, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, "utf-8")
        done = subprocess.run([sys.executable, "-B", LINT, "--top", top], text=True,
                              capture_output=True, check=False)
        return done.returncode, done.stdout


class Linters(unittest.TestCase):
    def test_each_linter_reports_its_mistake(self):
        code, output = lint({
            **CLASHING, "core/b.cpp": CLASHING["core/b.cpp"] + INFINITE_LOOP,
            "core/c.h": INFINITE_LOOP.replace("spin", "whirl"), "core/d.cpp": "int x = y;\n",
            "tests/a.py": "import os\n", "tools/a.py": "def f(x):\n    return x\n",
            "tools/a.js": "debugger;\n", "tools/script": "#!/bin/sh\nrm $1\n"})
        self.assertEqual(code, 1)
        for finding in ("core/b.cpp.*bugprone-infinite-loop", "core/c.h.*bugprone-infinite-loop",
                        "core/d.cpp.*undeclared", "tests/a.py.*F401", "tools/a.py.*no-untyped-def",
                        "tools/a.js.*no-debugger", "tools/script.*SC2086"):
            self.assertRegex(output, finding)

    def test_clean_and_exempt_files_pass(self):
        self.assertEqual(lint({**CLASHING, "tests/a.py": "def f(x):\n    return x\n",
                               "tools/dev/bugs.py": "import os\n"}), (0, ""))


if __name__ == "__main__":
    unittest.main()
