"""Finds the tests that a build has registered with ctest, and selects them by name or label."""

import ast
import dataclasses
import difflib
import json
import os
import pathlib
import subprocess
from typing import Any

FILTER = "--gtest_filter="


@dataclasses.dataclass(frozen=True)
class Test:
    """A C++ test, a script, or a function of a script."""

    name: str
    command: tuple[str, ...]  # of a C++ test: without the filter
    directory: str
    timeout_seconds: float
    needs_real_time: bool
    case: str  # what googletest calls a C++ test; empty for a script
    labels: tuple[str, ...]


class UnknownName(Exception):
    pass


def from_ctest(described: dict[str, Any]) -> Test:
    properties = {one["name"]: one["value"] for one in described["properties"]}
    words = ["env", *properties.get("ENVIRONMENT", ()), *described["command"]]
    case = next((word.removeprefix(FILTER) for word in words if word.startswith(FILTER)), "")
    return Test(name=described["name"].partition("  # ")[0], case=case,
                command=tuple(word for word in words if not word.startswith("--gtest_")),
                directory=properties["WORKING_DIRECTORY"], timeout_seconds=properties["TIMEOUT"],
                needs_real_time="RESOURCE_LOCK" in properties,
                labels=tuple(properties.get("LABELS", ())))


def all_tests(build: pathlib.Path) -> list[Test]:
    """A program that is not built has no tests, and so its name selects nothing."""
    listed = subprocess.check_output(["ctest", "--test-dir", str(build), "--show-only=json-v1"])
    return [from_ctest(one) for one in json.loads(listed)["tests"]
            if not one["name"].endswith("_NOT_BUILT")]


def names_of(test: Test) -> set[str]:
    file = test.command[-1]
    if not test.case:
        return {test.name, os.path.basename(file), os.path.relpath(file), "scripts", *test.labels}
    # A test with a parameter is called Instance/Suite.Test/Parameter.
    suite, _, case = test.name.partition(".")
    suites = {suite, suite.partition("/")[2] or suite}
    return {test.name, test.case, os.path.basename(file), *suites, *test.labels,
            *(f"{one}.{case.partition('/')[0]}" for one in suites)}


def functions_of(script: Test) -> dict[str, Test]:
    """Returns each function by its name, with and without the script's name before it."""
    text = "" if script.case else pathlib.Path(script.command[-1]).read_text("utf-8")
    functions = {}
    for node in ast.walk(ast.parse(text)):
        if not isinstance(node, ast.FunctionDef) or not node.name.startswith("test_"):
            continue
        name = f"{script.name}.{node.name}"
        functions[node.name] = functions[name] = dataclasses.replace(
            script, name=name, command=(*script.command, node.name))
    return functions


def select(tests: list[Test], names: list[str]) -> list[Test]:
    known: dict[str, list[Test]] = {}
    for test in tests:
        for name, meant in (dict.fromkeys(names_of(test), test) | functions_of(test)).items():
            known.setdefault(name, []).append(meant)
    selected = []
    for name in (os.path.relpath(one) if one.endswith(".py") else one for one in names):
        if name not in known:
            similar = ", ".join(difflib.get_close_matches(name, known))
            raise UnknownName(f"no C++ test, script or function of a script is called '{name}'"
                              + (f"; similar names: {similar}" if similar else ""))
        selected += known[name]
    return list(dict.fromkeys(selected))
