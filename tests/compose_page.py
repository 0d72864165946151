#!/usr/bin/env python3
"""Runs docs/guides/compose.md, for `./dev check --full`. servers/images.py stands in for Docker."""

import os
import shlex
import sys
import unittest

from pages_test import NUMBERS, TEST_NAMES, TOP, commands_of, outdated, outputs_of, with_output
import testing

PAGE = TOP / "docs/guides/compose.md"
LABEL = "console compose"
ELSEWHERE = """mkdir other && cp -r app cluster.txtpb images.tar found/*.capsule other
rm cluster.txtpb && cd other && set -- *.capsule
PATH=${PATH%%:*} tallysim replay $1 | grep -c 'has changed\\|^FAILED'"""


@testing.needs("docker-compose", "redis-server", "/usr/lib/postgresql/15", "python:psycopg2",
               "python:redis")
class ComposePageTest(unittest.TestCase):
    def test_the_page_shows_real_output(self) -> None:
        page = PAGE.read_text("utf-8")
        docker = shlex.join([sys.executable, "-B", str(TOP / "tests/servers/images.py")])
        setup = f"""docker() {{ {docker} "$@"; }}
            PATH={shlex.quote(os.environ["TALLY_BIN_DIR"])}:$PATH
            export XDG_CACHE_HOME=${{PWD%/*}}/cache
            cp -r {shlex.quote(str(TOP / "examples/payments"))} . && cd payments"""
        commands = commands_of(page, LABEL)
        _, *outputs, elsewhere = outputs_of([setup, *commands, ELSEWHERE], seconds=1200)
        self.assertEqual(elsewhere, "1\n")
        self.assertFalse(outdated(PAGE, with_output(page, LABEL, commands, outputs, NUMBERS)))


if __name__ == "__main__":
    testing.main(arguments=TEST_NAMES)
