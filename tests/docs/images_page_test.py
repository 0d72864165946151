"""Runs the example in docs/guides/images.md. servers/images.py stands in for Docker."""

import os
import platform
import re
import shlex
import sys
import unittest

from pages_test import NUMBERS, TOP, commands_of, outdated, outputs_of, with_output
import testing

PAGE = TOP / "docs/guides/images.md"
LABEL = "console image"


@unittest.skipUnless(platform.machine() == "x86_64", "cluster files need x86-64")
@testing.needs("redis-server")
class ImagesPageTest(unittest.TestCase):
    def test_the_page_shows_real_output(self) -> None:
        page = PAGE.read_text("utf-8")
        [cluster] = re.findall(r"(?ms)^    nodes \{.*?^    model.*?$", page)
        docker = shlex.join([sys.executable, "-B", str(TOP / "tests/programs/images.py")])
        setup = f"""docker() {{ {docker} "$@"; }}
            PATH={shlex.quote(os.environ["TALLY_BIN_DIR"])}:$PATH
            export XDG_CACHE_HOME=${{PWD%/*}}/cache
            echo {shlex.quote(cluster)} >cluster.txtpb"""
        commands = commands_of(page, LABEL)
        _, *outputs = outputs_of([setup, *commands])
        self.assertFalse(outdated(PAGE, with_output(page, LABEL, commands, outputs, NUMBERS)))
