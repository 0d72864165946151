"""Tests that the first `./dev sim`, which builds only a part of tallysim, gives the same runs."""

import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import testing
from testing import BUILD, TOP

# In place of a build, the copy of ./dev notes the target, and takes the finished program.
FAKE_BUILD = f"""build() {{
  echo "$2" >>built
  local folder=bin
  [[ $2 == tallysim ]] || folder=libexec
  mkdir -p build/release/$folder
  ln -sf "{BUILD}/$folder/$2" build/release/$folder
}}
"""


class FirstRun(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(" a space")))
        dev = pathlib.Path(shutil.copy(TOP / "dev", self.home))
        dev.write_text(dev.read_text().replace("\nverb=", f"\n{FAKE_BUILD}verb="))

    def outcome(self, *command):
        done = subprocess.run(command, cwd=TOP, capture_output=True, text=True, check=False)
        return done.returncode, re.sub(r"[\d,]+ ms real|-- \[.*\n", "", done.stdout + done.stderr)

    def targets_of(self, arguments):
        """Checks the output of `./dev sim`, and returns what it has built."""
        (self.home / "built").write_text("")
        self.assertEqual(self.outcome(self.home / "dev", "sim", *arguments.split()),
                         self.outcome(BUILD / "bin/tallysim", "run", *arguments.split()))
        return (self.home / "built").read_text().split()

    def test_the_node_level_needs_only_the_small_program(self):
        of_readme = re.findall(r"(?m)^\./dev sim([^#]*)", (TOP / "README.md").read_text("utf-8"))
        self.assertTrue(of_readme)
        for arguments in (*of_readme, *(f"--seed {seed}" for seed in range(1, 10)), "", "--help",
                          "--seed 10 --level node", "--seed x", "--sed 1", "--scenario gone",
                          "--set event_count_max=1000", "--to 500 --trail 1..3"):
            self.assertEqual(self.targets_of(arguments), ["tallysim_run"], arguments)

    def test_only_real_programs_need_the_whole_program(self):
        parts = ["tallysim_run", "tallysim_counter"]
        for arguments in "--seed 10", "--level server --scenario no-faults":
            self.assertEqual(self.targets_of(arguments), parts, arguments)
        for arguments in ("--cluster tests/programs/forgetful/cluster.txtpb",
                          "--scenario tests/data/releases/e7e08a07/failures/exit-shrunken.txtpb"):
            self.assertEqual(self.targets_of(arguments), [*parts, "tallysim"], arguments)
            self.assertEqual(self.targets_of("--seed 4"), ["tallysim"])
            shutil.rmtree(self.home / "build")

    def test_tallysim_can_be_called_afterwards(self):
        self.targets_of("")
        for verb, last_target in ("run", "tallysim_run"), ("list", "tallysim_counter"):
            self.assertEqual(self.outcome(self.home / "build/release/bin/tallysim", verb),
                             self.outcome(BUILD / "bin/tallysim", verb))
            self.assertEqual((self.home / "built").read_text().split()[-1], last_target)

    def test_the_small_program_has_only_one_object_of_its_own(self):
        if not (BUILD / "build.ninja").exists():
            testing.skip("only Ninja lists the commands of a target")
        small, whole = ({*re.findall(r" -o (\S+) -c ", subprocess.check_output(
            ["ninja", "-C", BUILD, "-t", "commands", target], text=True))}
            for target in ("tallysim_run", "tallysim"))
        self.assertEqual(len(small - whole), 1, small - whole)
        self.assertLess(len(small), 0.6 * len(whole))

    def test_the_counter_compiles_nothing_of_real_programs(self):
        if not (BUILD / "build.ninja").exists():
            testing.skip("only Ninja lists the commands of a target")
        layers = "core", "storage", "checker", "sim"
        commands = subprocess.check_output(
            ["ninja", "-C", BUILD, "-t", "commands", "tallysim_counter", "tallyd", "tallyctl",
             "tallyproxy", *(f"{layer}_tests" for layer in layers)], text=True)
        self.assertFalse(re.findall(r"tally_pro(?:grams|cess)|libdw|Zydis|libarchive", commands))
