#!/usr/bin/env python3
"""Runs the `console tutorial` blocks of pages, and compares what they print.

For the counter, that is all except commits and real times. Runs of real programs depend on the
computer too, so for your-server.md and Redis it is the words without the numbers and the lanes, and
for etcd-watch.md the broken rule. That page takes a minute, and is run only if it is named.

With --rewrite, as in `./dev tutorial`, writes today's seed, output and picture into the pages.

The commands run in a directory that has only the examples, the patch and the file that it changes.
There, ./dev compiles nothing, but takes the program that the build has made from this content of
the file.
"""

import base64
import difflib
import pathlib
import platform
import re
import shlex
import subprocess
import sys
import tempfile
import unittest

from pages_test import FENCE, NAMED_PAGES, STEP, TOP, blocks, run_in_one_shell
from servers.wrapping import unwrapped
import testing

LABEL = "console tutorial"
TUTORIAL = TOP / "docs/start/tutorial.md"
YOUR_SERVER = TOP / "docs/start/your-server.md"
README = TOP / "README.md"
SCENARIO = TOP / "docs/counter/scenarios.md"
REDIS = TOP / "docs/bugs/redis-lost-value.md"
ETCD = TOP / "docs/bugs/etcd-watch.md"
BUILD = testing.BUILD
SERVERS = {REDIS: ["redis-server"], ETCD: ["etcd"]}
REWRITES = "--rewrite" in sys.argv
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
COMMIT = re.compile(r"(?<=commit )(?:[0-9a-f]{7,}|unknown)(?:-dirty)?")
PROGRESS = re.compile(r"^tallysim: \[\d+:\d+\].*\n", re.M)
OF_COUNTER = re.compile(r"[\d,]+ ms real|[\d.,]+ s of CPU|in [\d.]+ s:|[\d,]+ kB")
LANES = r"^(n\d +[-x=~*p]+| +0 s .*| +(\^ )?violation at .*)\n"
UNSTEADY = {
    TUTORIAL: OF_COUNTER,
    README: OF_COUNTER,
    SCENARIO: OF_COUNTER,
    YOUR_SERVER: re.compile(LANES + r"|^(faults that|gaps:|note:|remark:).*\n|"
                            r"digest \w+|[\d., ]", re.M),
    REDIS: re.compile(LANES + r"|\d", re.M),
    ETCD: re.compile(r"^(?!\$ |FAIL|  rule:|next:).*\n|\d", re.M),
}


def outputs_of(commands, directory):
    directory.mkdir()
    steps = [f"cd {shlex.quote(str(directory))} || exit{CLONE}", *commands]
    results, errors = run_in_one_shell([(command, "") for command in steps])
    assert len(results) == len(steps), f"$ {steps[len(results)]}\ndoes not end\n{errors}"
    for command, (printed, code) in zip(steps, results):
        wanted = re.search(r"# exit code (\d+)$", command)
        assert code == (wanted[1] if wanted else "0"), f"$ {command}\nends with {code}:\n{printed}"
    return [PROGRESS.sub("", COMMIT.sub("...", printed)) for printed, _ in results[1:]]


def commands_of(text):
    return [command for command, _ in STEP.findall("".join(blocks(text, LABEL)))]


def with_todays_seed(commands, directory):
    """Returns the commands with the seed that their sweep finds."""
    sweep = next(i for i, command in enumerate(commands) if command.startswith("./dev sweep"))
    found = outputs_of(commands[:sweep + 1], directory.with_suffix(".sweep"))[-1]
    seed = re.search(r"FAIL  seed (\d+): .*\(leader completeness\)", found)
    assert seed, f"the page tells of leader completeness; change it or its --seeds:\n{found}"
    return [re.sub(r"--seed \d+", f"--seed {seed[1]}", command) for command in commands]


def up_to_date(page, directory):
    """Returns the text of the page with the output of its commands."""
    text = page.read_text("utf-8")
    commands = commands_of(text)
    if page == TUTORIAL:
        commands = with_todays_seed(commands, directory)
    unsteady = UNSTEADY[page]
    steps = (f"$ {command}\n{printed}"
             for command, printed in zip(commands, outputs_of(commands, directory)))

    def step(shown):
        real = next(steps)
        old, new = ("".join(unsteady.sub("", unwrapped(one)).split()) for one in (shown[0], real))
        return shown[0] if old == new else real

    return FENCE.sub(lambda block: f"```{LABEL}\n{STEP.sub(step, block[2])}```"
                     if block[1] == LABEL else block[0], text)


def check_the_kept_scenario_catches_the_bug(directory):
    done = subprocess.run([WITH_BUG, "run", "--scenario", "lost-entry"], cwd=directory, text=True,
                          capture_output=True, check=False)
    assert done.returncode == 1 and "leader completeness" in done.stdout, done


def test_the_pages_quote_their_cluster_files():
    for page, name in ((README, "redis/always.txtpb"), (REDIS, "redis/always.txtpb"),
                       (ETCD, "etcd/watch.txtpb")):
        [quoted] = blocks(page.read_text("utf-8"), "txtpb")
        lines = (TOP / "examples/servers" / name).read_text("utf-8").splitlines()
        missing = [line for line in quoted.splitlines() if line not in lines]
        assert not missing, f"{page.name} quotes lines that {name} lacks: {missing}"


def has_programs_of_the_pages():
    system = platform.freedesktop_os_release().get("VERSION_CODENAME")
    return platform.machine() == "x86_64" and system == "bookworm"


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
    if UNSTEADY[page] != OF_COUNTER and not has_programs_of_the_pages():
        testing.skip("the page shows Debian 12 on x86-64")
    testing.require(*SERVERS.get(page, []))
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name, "clone")
        shown = page.read_text("utf-8")
        real = up_to_date(page, directory)
        sys.stdout.writelines(difflib.unified_diff(
            shown.splitlines(True), real.splitlines(True), page.name, "today", n=1))
        if page == TUTORIAL:
            check_the_kept_scenario_catches_the_bug(directory)
        if REWRITES and page == SCENARIO:
            take_picture(directory / "cut.html", TOP / "docs/scenario.png")
        if REWRITES and real != shown:
            if page == TUTORIAL:
                take_picture(directory / "lost-entry.html", TOP / "docs/report.png")
            if page == ETCD:
                take_picture(directory / "story.html", TOP / "docs/etcd-report.png")
            page.write_text(real, "utf-8")
    if real != shown:
        assert REWRITES, "The output has changed. `./dev tutorial` writes it into the pages."
        print("Check that the text still fits the output.")


class Pages(unittest.TestCase):
    def test_they_show_todays_output(self):
        known = ", ".join(str(page.relative_to(TOP)) for page in UNSTEADY)
        quick = [page for page in UNSTEADY if page != ETCD]
        for page in [TOP / name for name in NAMED_PAGES] or quick:
            assert page in UNSTEADY, f"the pages are {known}"
            with self.subTest(page.name):
                check_page(page)


if __name__ == "__main__":
    own_words = "--rewrite", *NAMED_PAGES
    testing.main(arguments=[word for word in sys.argv[1:] if word not in own_words])
