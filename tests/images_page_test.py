#!/usr/bin/env python3
"""Runs the example in docs/guides/images.md. servers/images.py stands in for Docker."""

import os
import platform
import re
import shlex
import sys
import unittest

from pages_test import STEP, TOP, blocks, matches, run_in_one_shell
import testing


@unittest.skipUnless(platform.machine() == "x86_64", "cluster files need x86-64")
@testing.needs("redis-server")
class ImagesPageTest(unittest.TestCase):
    def test_the_page_shows_real_output(self) -> None:
        page = (TOP / "docs/guides/images.md").read_text("utf-8")
        [cluster] = re.findall(r"(?ms)^    nodes \{.*?^    model.*?$", page)
        [block] = blocks(page, "console image")
        docker = shlex.join([sys.executable, "-B", str(TOP / "tests/servers/images.py")])
        setup = f"""docker() {{ {docker} "$@"; }}
            PATH={shlex.quote(os.environ["TALLY_BIN_DIR"])}:$PATH
            export XDG_CACHE_HOME=${{PWD%/*}}/cache
            echo {shlex.quote(cluster)} >cluster.txtpb"""
        steps = [(setup, ""), *STEP.findall(block)]
        results, errors = run_in_one_shell(steps)
        for (command, shown), (printed, code) in zip(steps, results, strict=True):
            self.assertEqual(code, command.partition("# exit code ")[2] or "0", printed + errors)
            self.assertTrue(matches(shown, printed), printed)


if __name__ == "__main__":
    testing.main()
