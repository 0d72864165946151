"""Lets a benchmark import the modules with which the tests run clusters and browsers."""

import pathlib
import sys

TESTS = pathlib.Path(__file__).resolve().parents[2] / "tests"
sys.path += [str(TESTS / "cluster"), str(TESTS)]
