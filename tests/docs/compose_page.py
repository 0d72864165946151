"""Runs docs/guides/compose.md, for `./dev check --full`. servers/images.py stands in for Docker."""

import shlex
import sys
import unittest

from pages_test import NUMBERS, TOP, commands_of, outdated, outputs_of, with_output
import testing

PAGE = TOP / "docs/guides/compose.md"
LABEL = "console compose"
ELSEWHERE = """cd ../shop && mkdir other && cp -r app cluster.txtpb images.tar found/*.capsule other
rm cluster.txtpb && cd other && set -- *.capsule
PATH=${PATH%%:*} tallysim replay $1 | grep -c 'has changed\\|^FAILED'"""


BUGS = {"one-connection": "web \\| error: [^|]*connection",
        "pid-file": "a server is already running"}
FIND = """tallysim sweep --cluster cluster.txtpb --env BUG={0} --seeds 1..100 --jobs 1 \\
    --stop-at-first --out {0} >/dev/null 2>&1
tallysim shrink {0}/*.capsule --for 40s --out {0}.txtpb >/dev/null 2>&1
tallysim explain {0}.txtpb 2>&1 | tr -s ' \\n' ' '"""


@testing.needs("docker-compose", "nginx", "redis-server", "/usr/lib/postgresql/15",
               "python:psycopg2", "python:redis")
class ComposePageTest(unittest.TestCase):
    def outputs(self, commands: list[str]) -> list[str]:
        docker = shlex.join([sys.executable, "-B", str(TOP / "tests/programs/images.py")])
        tallysim = shlex.join([*testing.without_network(), str(testing.BIN / "tallysim")])
        examples = shlex.quote(str(TOP / "examples"))
        setup = f"""docker() {{ {docker} "$@"; }}
            mkdir bin && printf '#!/bin/sh\\nexec %s "$@"\\n' {shlex.quote(tallysim)} >bin/tallysim
            chmod +x bin/tallysim && PATH=$PWD/bin:$PATH
            export XDG_CACHE_HOME=${{PWD%/*}}/cache
            cp -r {examples}/payments {examples}/shop . && cd shop"""
        return outputs_of([setup, *commands], seconds=1200)[1:]

    def test_the_page_shows_real_output(self) -> None:
        page = PAGE.read_text("utf-8")
        commands = commands_of(page, LABEL)
        *outputs, elsewhere = self.outputs([*commands, ELSEWHERE])
        self.assertEqual(elsewhere, "1\n")
        self.assertFalse(outdated(PAGE, with_output(page, LABEL, commands, outputs, NUMBERS)))

    def test_the_other_bugs_of_the_shop_are_found_and_told(self) -> None:
        _, *stories = self.outputs(["docker save -o images.tar shop", *map(FIND.format, BUGS)])
        for words, story in zip(BUGS.values(), stories):
            self.assertRegex(story, "(kill|stop|reset all links) .*" + words)
