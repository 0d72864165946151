#!/usr/bin/env python3
"""Runs the tests that have a name, for `./dev test NAME`: named_test.py BUILD JOBS NAME.

NAME is a C++ test or suite, a script with or without its path and `_test.py`, or a function of a
script, with or without `SCRIPT.` before it. The exit code is 1 if a test fails, and 2 if none has
this name.
"""

import ast
import difflib
import json
import os
import pathlib
import subprocess
import sys
from typing import Any

Test = dict[str, Any]  # as ctest describes it


def script_of(test: Test) -> pathlib.Path | None:
    last = test.get("command", [""])[-1]
    return pathlib.Path(last) if last.endswith("_test.py") else None


def names_of(test: Test) -> set[str]:
    if script := script_of(test):
        return {test["name"], script.name, os.path.relpath(script)}
    # A test with a parameter is called Instance/Suite.Test/Parameter.
    suite, _, case = test["name"].partition(".")
    suites = {suite, suite.partition("/")[2] or suite}
    return {test["name"], *suites, *(f"{one}.{case.partition('/')[0]}" for one in suites)}


def functions_of(test: Test) -> dict[str, list[str]]:
    """Returns the names of a script's functions, and the arguments with which it runs only one."""
    script = script_of(test)
    text = script.read_text("utf-8") if script else ""
    functions = {}
    for node in ast.walk(ast.parse(text)):
        if not isinstance(node, ast.FunctionDef) or not node.name.startswith("test_"):
            continue
        if node.col_offset:  # a method, for unittest
            arguments = ["-k", f"*.{node.name}"]
        else:  # a script with its own main() can only run as a whole
            arguments = [node.name] if "run_tests(" in text else []
        functions[node.name] = functions[f"{test['name']}.{node.name}"] = arguments
    return functions


def passes(test: Test, arguments: list[str]) -> bool:
    properties = {one["name"]: one["value"] for one in test["properties"]}
    return subprocess.run(["env", *properties["ENVIRONMENT"], *test["command"], *arguments],
                          cwd=properties["WORKING_DIRECTORY"], stdin=subprocess.DEVNULL,
                          check=False).returncode == 0


def main(build: str, jobs: str, name: str) -> int:
    ctest = ["ctest", "--test-dir", build]
    tests: list[Test] = json.loads(
        subprocess.check_output([*ctest, "--show-only=json-v1"]))["tests"]
    name = os.path.relpath(name) if name.endswith(".py") else name
    if numbers := [str(number) for number, test in enumerate(tests, 1) if name in names_of(test)]:
        return min(1, subprocess.run(
            [*ctest, "-j", jobs, "--output-on-failure", "--no-label-summary", "-I",
             ",".join(["0,0,0", *numbers])], stdin=subprocess.DEVNULL, check=False).returncode)
    results = [passes(test, functions[name]) for test in tests
               if name in (functions := functions_of(test))]
    if results:
        print(f"{results.count(True)} passed, {results.count(False)} failed")
        return 0 if all(results) else 1
    known = {one for test in tests for one in (*names_of(test), *functions_of(test))}
    similar = ", ".join(difflib.get_close_matches(name, known))
    print(f"dev: no C++ test, script or function of a script is called '{name}'"
          + (f"; similar names: {similar}" if similar else ""), file=sys.stderr)
    return 2


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
