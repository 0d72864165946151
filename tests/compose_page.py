#!/usr/bin/env python3
"""Runs docs/guides/compose.md, for `./dev check --full`. servers/images.py stands in for Docker."""

import os
import shlex
import sys
import unittest

from pages_test import STEP, TOP, blocks, matches, run_in_one_shell
import testing

ELSEWHERE = """mkdir other && cp -r app cluster.txtpb images.tar found/*.capsule other
rm cluster.txtpb && cd other && set -- *.capsule
PATH=${PATH%%:*} tallysim replay $1 | grep -c 'has changed\\|^FAILED'"""


@testing.needs("docker-compose", "redis-server", "/usr/lib/postgresql/15", "python:psycopg2",
               "python:redis")
class ComposePageTest(unittest.TestCase):
    def test_the_page_shows_real_output(self) -> None:
        page = (TOP / "docs/guides/compose.md").read_text("utf-8")
        docker = shlex.join([sys.executable, "-B", str(TOP / "tests/servers/images.py")])
        setup = f"""docker() {{ {docker} "$@"; }}
            PATH={shlex.quote(os.environ["TALLY_BIN_DIR"])}:$PATH
            export XDG_CACHE_HOME=${{PWD%/*}}/cache
            cp -r {shlex.quote(str(TOP / "examples/payments"))} . && cd payments"""
        steps = [(setup, ""), *STEP.findall("".join(blocks(page, "console compose"))),
                 (ELSEWHERE, "1\n")]
        results, errors = run_in_one_shell(steps, seconds=1200)
        for (command, shown), (printed, code) in zip(steps, results, strict=True):
            self.assertEqual(code, command.partition("# exit code ")[2] or "0", printed + errors)
            self.assertTrue(matches(shown, printed), printed)


if __name__ == "__main__":
    testing.main()
