"""Tests `./dev VERB --bug NAME`, with a copy of ./dev that takes the finished build as it is."""

import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import testing
from testing import BIN, TOP

BUG = "commit-prior-term"
NO_BUILD = """need() { :; }; build() { echo "$2" >>"$top/built"; }\n"""
CAUGHT = "a leader commits by counting an older entry"


class Planted(unittest.TestCase):
    def setUp(self):
        if not testing.can_plant_bugs():
            testing.skip("only ./dev's own build can get a planted bug")
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(" a space")))
        dev = pathlib.Path(shutil.copy(TOP / "dev", self.home))
        dev.write_text(dev.read_text().replace("\nverb=", f"\n{NO_BUILD}verb="))
        (self.home / "tools").symlink_to(TOP / "tools")

    def with_whole_tallysim(self):
        (self.home / "build/release").mkdir(parents=True)
        (self.home / "build/release/bin").symlink_to(BIN)

    def shell(self, command, code):
        done = subprocess.run(command, shell=True, cwd=self.home, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, code, f"{command}\n{done.stdout}")
        return done.stdout

    def offered(self, label, text):
        return re.search(rf"(?m)^ *{label}: +(.*)$", text)[1]

    def test_the_first_build_is_enough_to_catch_the_bug_and_tell_why(self):
        source = (TOP / "core/raft/leader.cpp").stat().st_mtime_ns
        text = self.shell(f"./dev sim --scenario figure-8 --bug {BUG}", 1)
        self.assertIn(CAUGHT, text)
        self.assertRegex(text, r"commits entry \d+ of the older term 1, without an entry of its")
        self.assertEqual((self.home / "built").read_text(), "tallysim_run\n")
        self.assertEqual((TOP / "core/raft/leader.cpp").stat().st_mtime_ns, source)

    def test_a_run_of_servers_keeps_the_bug_when_it_moves_to_the_whole_program(self):
        text = self.shell(f"./dev sim --bug={BUG} --level server --scenario no-faults", 0)
        self.assertIn(f"commit planted-{BUG}, server level", text)
        self.assertIn(f"replay: ./dev --bug {BUG} run ", text)
        self.assertEqual((self.home / "built").read_text(), "tallysim_run\ntallysim\n")

    def test_the_offered_commands_run_with_the_bug(self):
        self.with_whole_tallysim()
        swept = self.shell(f"./dev sweep --bug {BUG} --scenario figure-8 --seeds 1..1", 1)
        self.assertIn(CAUGHT, self.shell(self.offered("details", swept), 1))
        run = self.shell(f"./dev sim --scenario figure-8 --bug {BUG}", 1)
        self.assertIn(CAUGHT, self.shell(self.offered("replay", run), 1))
        shrunk = self.shell(self.offered("next", run) + " --for 2s", 0)
        self.assertIn(CAUGHT, self.shell(self.offered("next", shrunk), 1))
        self.assertIn("PASSED", self.shell("./dev explain figure-8", 0))
        (story,) = self.home.glob("**/*.txtpb")
        story.write_text(re.sub(r"(?ms)^expect \{.*", "", story.read_text()))
        self.assertNotIn("warning", self.shell(f"./dev sim --scenario '{story}'", 0))
        self.assertIn(CAUGHT, self.shell(f"./dev sim --scenario '{story}' --bug {BUG}", 1))

    def test_a_wrong_name_or_verb_is_refused_before_any_build(self):
        for words, error in (("sim --bug comit-prior-term", f"near ones: {BUG}"),
                             ("sim --bug prior", BUG), ("sim --bug ../sim/one-byte", "near ones"),
                             ("sim --bug", "takes the name"), ("sim --bug --seed 1", "the name"),
                             (f"sim --bug {BUG} --bug {BUG}", "only once"),
                             (f"cluster --bug {BUG}", "--bug works with")):
            self.assertIn(error, self.shell(f"./dev {words}", 2))
        self.assertFalse((self.home / "built").exists())
