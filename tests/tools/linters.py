"""Tests that `./dev lint` reports a mistake in each language, and remembers only what is still
true. `./dev check lint` runs this script.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import testing

TOP = pathlib.Path(__file__).resolve().parents[2]
LINTER = ("tools/dev/lint.py", "tools/dev/lint_exempt.txt", "tools/dev/tally_commit.h.in",
          ".clang-tidy", ".flake8", ".eslintrc.json")
# These files cannot be compiled together.
CLASHING = {f"core/{name}.cpp": "namespace {\nint same = 1;\n}\n" for name in "ab"}
INFINITE_LOOP = "inline void spin() {\n  int i = 0;\n  while (i < 9) {\n  }\n}\n"


@testing.needs("clang-tidy", "flake8", "mypy", "eslint", "shellcheck")
class Linters(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write(self.home, {name: (TOP / name).read_text("utf-8") for name in LINTER})

    def write(self, folder, files):
        for name, text in files.items():
            path = pathlib.Path(folder, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, "utf-8")

    def lint(self, files):
        """Checks these files in a new folder. Notes how many of them were remembered."""
        environment = dict(os.environ, XDG_CACHE_HOME=str(self.home / "cache"),
                           PATH=f"{self.home / 'bin'}:{os.environ['PATH']}")
        with tempfile.TemporaryDirectory() as top:
            self.write(top, files)
            done = subprocess.run([sys.executable, "-B", self.home / LINTER[0], "--top", top],
                                  env=environment, text=True, capture_output=True, check=False)
        self.assertRegex(done.stderr, "of them remembered")
        self.remembered = int(re.search(r"(\d+) of them", done.stderr)[1])
        return done.returncode, done.stdout

    def test_each_linter_reports_its_mistake(self):
        code, output = self.lint({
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
        self.assertEqual(self.lint({**CLASHING, "tests/a.py": "def f(x):\n    return x\n",
                                    "tools/dev/bugs.py": "import os\n"}), (0, ""))

    def test_another_checkout_checks_only_what_has_changed_or_has_findings(self):
        files = {"core/a.cpp": "int a;\n", "tests/a.py": "a = 1\n", "tools/a.js": "// a\n",
                 "tools/script": "#!/bin/sh\nrm a\n"}
        for changed, code, remembered in (({}, 0, 0), ({}, 0, 4),
                                          ({"tests/a.py": "import os\n"}, 1, 3),
                                          ({"tests/a.py": "import os\n"}, 1, 3),
                                          ({"core/a.cpp": INFINITE_LOOP}, 1, 3)):
            self.assertEqual((self.lint(files | changed)[0], self.remembered), (code, remembered))

    def test_a_change_of_what_a_file_includes_or_imports_is_noticed(self):
        # The files that change are exempt, so only their users can show it.
        for files, name, text, finding in (
                ({"core/a.cpp": '#include "core/b.h"\nint a = b;\n',
                  "core/b.h": "#include <tally/core/check.h>\n", "core/check.h": "extern int b;\n"},
                 "core/check.h", "extern int c;\n", "core/a.cpp.*undeclared"),
                ({"tools/a.py": "from tools.dev.bugs import b\n\na: int = b\n",
                  "tools/dev/bugs.py": "b = 1\n"},
                 "tools/dev/bugs.py", "b = ''\n", "tools/a.py.*assignment"),
                ({"tools/a.sh": "rm a\n", "tools/.shellcheckrc": "shell=sh\n"},
                 "tools/.shellcheckrc", "", "tools/a.sh.*SC2148")):
            self.assertEqual(self.lint(files), (0, ""))
            self.assertRegex(self.lint(files | {name: text})[1], finding)

    def test_another_configuration_or_version_is_noticed(self):
        files = {"tests/a.py": "a = 123456789\n"}
        self.assertEqual(self.lint(files), (0, ""))
        self.write(self.home, {"bin/flake8": '#!/bin/sh\n[ "$1" != --version ] || exec echo 99\n'
                                             f'exec {shutil.which("flake8")} "$@"\n'})
        (self.home / "bin/flake8").chmod(0o755)
        self.assertEqual((self.lint(files), self.remembered), ((0, ""), 0))
        self.write(self.home, {".flake8": "[flake8]\nmax-line-length = 9\n"})
        self.assertIn("E501", self.lint(files)[1])
