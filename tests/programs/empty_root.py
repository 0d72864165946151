#!/usr/bin/env python3
"""Runs the archive of `./dev package` as a plain user, in a root that has no C library, no shell,
and neither /etc nor /dev. Needs root. TALLY_BIN_DIR has the tallysim to compare with."""

import argparse
import json
import os
import subprocess
import unittest

from luggage import NOBODY, REPLAY, SWEEP, LuggageTest


class EmptyRoot(LuggageTest):
    def inside(self, command, code=0):
        done = subprocess.run(
            ["unshare", "--mount-proc", f"--root={self.root}", "--wd=/luggage",
             f"--setuid={NOBODY}", f"--setgid={NOBODY}", "/link", *command.split(), "--json"],
            env={}, stdout=subprocess.PIPE, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return json.loads(done.stdout.splitlines()[-1])

    def test_runs_are_those_of_this_system(self):
        unpacked = self.root / "any where"
        unpacked.mkdir()
        subprocess.run(["tar", "-xzf", ARGUMENTS.archive, "--strip-components=1", "-C", unpacked],
                       check=True)
        (self.root / "link").symlink_to("any where/bin/tallysim")
        self.compile_server(unpacked / "bin/sibling", "-static")
        self.write("static.txtpb", """nodes { count: 1 run: "sibling" ready_when: "random" }
            model: "none" election_timeout_ms: 100 survives: [KILL]""")
        self.let_all_read()

        for command in "sweep --seeds 1..5", SWEEP:
            self.check_sweep(self.inside(command), command)
        self.check_replay(self.inside(REPLAY, code=1))
        self.assertEqual(self.inside("sweep --cluster static.txtpb --seeds 1..4")["ok"], 4)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("archive", type=os.path.abspath)
    ARGUMENTS = parser.parse_args()
    unittest.main(argv=[__file__])
