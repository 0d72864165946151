"""Runs the shrunken failures in tests/scenarios, which must all pass, and sweeps those in
tests/scenarios/strain, whose expectations must hold with every seed."""

import subprocess
import unittest

import testing

TALLYSIM = testing.BIN / "tallysim"
FILES = sorted((testing.TOP / "tests/scenarios").glob("*.txtpb"))


class ServerScenariosTest(unittest.TestCase):
    def test_each_passes(self):
        self.assertTrue(FILES)
        for file in FILES:
            with self.subTest(file.name):
                ran = subprocess.run([TALLYSIM, "run", "--scenario", file], capture_output=True,
                                     text=True, check=False)
                self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)

    def test_strain_meets_its_expectations_with_every_seed(self):
        files = sorted((FILES[0].parent / "strain").glob("*.txtpb"))
        self.assertTrue(files)
        for file in files:
            with self.subTest(file.name):
                ran = subprocess.run([TALLYSIM, "sweep", "--scenario", file, "--seeds",
                                      "sources+20"], capture_output=True, text=True, check=False)
                self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
