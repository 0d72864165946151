"""Runs the `console tutorial` blocks of pages, and compares what they print.

For the counter, that is all except commits and real times. Runs of real programs depend on the
computer too, so for your-server.md and Redis it is the words without the numbers and the lanes, and
for etcd/watch.md the broken rule. That page takes a minute, and is run only if it is named.

In `./dev tutorial`, writes today's seed, output and picture into the pages.

The commands run in a directory that has only the examples, the patch and the file that it changes.
There, ./dev compiles nothing, but takes the program that the build has made from this content of
the file.
"""

import base64
import pathlib
import re
import shlex
import subprocess
import tempfile
import unittest

from pages_test import (LANES, NAMED_PAGES, NUMBERS, REAL_TIMES, REWRITES, TOP, blocks,
                        commands_of, has_programs_of_the_pages, outdated, outputs_of, with_output)
import testing

LABEL = "console tutorial"
TUTORIAL = TOP / "docs/start/tutorial.md"
YOUR_SERVER = TOP / "docs/start/your-server.md"
README = TOP / "README.md"
SCENARIO = TOP / "docs/counter/scenarios.md"
REDIS = TOP / "examples/servers/redis/lost-value.md"
ETCD = TOP / "examples/servers/etcd/watch.md"
BUILD = testing.BUILD
SERVERS = {REDIS: ["redis-server"], ETCD: ["etcd"]}
WITH_BUG = BUILD / "tests/tallysim_tutorial"
CLONE = f"""
exec 2>&1
top={shlex.quote(str(TOP))} build={shlex.quote(str(BUILD))} file=core/raft/election.cpp
mkdir -p core/raft tests scenarios build/release/bin
cp "$top/$file" $file
ln -s "$top/tests/bugs" tests
ln -s "$top/examples" .
ln -s "$build/bin/tallysim" build/release/bin
PATH=$PWD/build/release/bin:$PATH
unset "${{!GIT_@}}"
export GIT_CEILING_DIRECTORIES=${{PWD%/*}}
command -v git >/dev/null || git() {{ patch -s -p1 "${{@:2:$#-2}}" < "${{!#}}"; }}
function ./dev() {{
  if [[ ${{*: -2:1}} == --bug ]]; then
    local program
    program=$(python3 -B "$top/tools/dev/planted.py" build "${{!#}}" tallysim 2>/dev/null) || return
    "$program" "${{1/sim/run}}" "${{@:2:$#-3}}"
    return
  fi
  if cmp -s $file "$top/$file"; then
    ln -sf "$build/bin/tallysim" build/release/bin/tallysim
  else
    cmp $file "$build/tests/patched/tallysim_tutorial/election.cpp" || return 3
    ln -sf "$build/tests/tallysim_tutorial" build/release/bin/tallysim
  fi
  build/release/bin/tallysim "${{1/sim/run}}" "${{@:2}}"
}}
"""
UNSTEADY = {
    TUTORIAL: REAL_TIMES,
    README: REAL_TIMES,
    SCENARIO: REAL_TIMES,
    YOUR_SERVER: NUMBERS,
    REDIS: re.compile(LANES + r"|\d", re.M),
    ETCD: re.compile(r"^(?!\$ |FAIL|  rule:|next:).*\n|\d", re.M),
}


def outputs_in(directory, commands):
    directory.mkdir()
    return outputs_of([f"cd {shlex.quote(str(directory))} || exit{CLONE}", *commands])[1:]


def with_todays_seed(commands, directory):
    """Returns the commands with the seed that their sweep finds."""
    sweep = next(i for i, command in enumerate(commands) if command.startswith("./dev sweep"))
    found = outputs_in(directory.with_suffix(".sweep"), commands[:sweep + 1])[-1]
    seed = re.search(r"FAIL  seed (\d+): .*votes for an older log", found)
    assert seed, f"the page tells of a wrong vote; change it or its --seeds:\n{found}"
    return [re.sub(r"--seed \d+", f"--seed {seed[1]}", command) for command in commands]


def up_to_date(page, directory):
    """Returns the text of the page with the output of its commands."""
    text = page.read_text("utf-8")
    commands = commands_of(text, LABEL)
    if page == TUTORIAL:
        commands = with_todays_seed(commands, directory)
    return with_output(text, LABEL, commands, outputs_in(directory, commands), UNSTEADY[page])


def check_the_kept_scenario_catches_the_bug(directory):
    done = subprocess.run([WITH_BUG, "run", "--scenario", "lost-entry"], cwd=directory, text=True,
                          capture_output=True, check=False)
    assert done.returncode == 1 and "votes for an older log" in done.stdout, done


def test_the_pages_quote_their_cluster_files():
    for page, name in ((README, "redis/always.txtpb"), (REDIS, "redis/always.txtpb"),
                       (ETCD, "etcd/watch.txtpb")):
        [quoted] = blocks(page.read_text("utf-8"), "txtpb")
        lines = (TOP / "examples/servers" / name).read_text("utf-8").splitlines()
        missing = [line for line in quoted.splitlines() if line not in lines]
        assert not missing, f"{page.name} quotes lines that {name} lacks: {missing}"


def take_picture(report, picture):
    from report_test import Browser
    browser = Browser()
    try:
        browser.open(report)
        picture.write_bytes(base64.b64decode(browser.call("GET", "/screenshot")))
    finally:
        browser.close()


def check_page(page):
    if page == README and not testing.can_plant_bugs():
        testing.skip("only ./dev's own build can get a planted bug")
    if UNSTEADY[page] != REAL_TIMES and not has_programs_of_the_pages():
        testing.skip("the page shows Debian 12 on x86-64")
    testing.require(*SERVERS.get(page, []))
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name, "clone")
        shown = page.read_text("utf-8")
        real = up_to_date(page, directory)
        if page == TUTORIAL:
            check_the_kept_scenario_catches_the_bug(directory)
        if REWRITES and page == SCENARIO:
            take_picture(directory / "cut.html", TOP / "docs/scenario.png")
        if REWRITES and real != shown:
            if page == TUTORIAL:
                take_picture(directory / "lost-entry.html", TOP / "docs/report.png")
            if page == ETCD:
                take_picture(directory / "story.html", TOP / "examples/servers/etcd/watch.png")
    assert not (difference := outdated(page, real)), difference


class Pages(unittest.TestCase):
    def test_they_show_todays_output(self):
        known = ", ".join(str(page.relative_to(TOP)) for page in UNSTEADY)
        quick = [page for page in UNSTEADY if page != ETCD]
        for page in [TOP / name for name in NAMED_PAGES] or quick:
            assert page in UNSTEADY, f"the pages are {known}"
            with self.subTest(page.name):
                check_page(page)
