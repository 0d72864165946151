"""Builds the archive of tallysim, and runs the commands of the example workflow with it, as a user
without root. `./dev check --archive` also tries it on bare systems.
"""

import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
import unittest

import testing

TOP = pathlib.Path(__file__).resolve().parents[2]
BUILD = testing.BUILD
WORKFLOW = (TOP / "examples/ci/tally.yml").read_text("utf-8")
NOBODY = 65534


def output_of(*command: object) -> str:
    return subprocess.check_output([str(word) for word in command], text=True)


@unittest.skipIf("TALLY_SANITIZE" in os.environ, "only release builds are packed")
@unittest.skipUnless(platform.machine() == "x86_64", "real programs need x86-64")
@testing.needs("patchelf")
class Archive(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.home = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.home.chmod(0o755)
        script = TOP / "tools/packaging/archive.py"
        cls.archive = pathlib.Path(output_of(sys.executable, "-B", script, BUILD, cls.home,
                                             "--level", 0).strip())
        cls.unpacked = cls.home / "any where: $here"
        cls.unpacked.mkdir()
        output_of("tar", "-xzf", cls.archive, "--strip-components=1", "-C", cls.unpacked)

    def test_the_process_has_its_name_its_environment_and_no_library_of_the_system(self) -> None:
        variables = {"PATH": str(self.home / "path"), "LD_LIBRARY_PATH": "/lib/x86_64-linux-gnu"}
        (self.home / "path").symlink_to(self.unpacked / "bin")
        play = self.enterContext(subprocess.Popen(["tallysim", "play", "--port", "0"], text=True,
                                                  env=variables, stdout=subprocess.PIPE))
        self.addCleanup(play.kill)
        self.assertTrue(any("http://" in line for line in play.stdout or ()))
        process = pathlib.Path(f"/proc/{play.pid}")
        self.assertEqual((process / "comm").read_text(), "tallysim\n")
        variables["GCONV_PATH"] = str(self.unpacked / "lib/gconv")
        self.assertEqual((process / "environ").read_text(),
                         "".join(f"{name}={value}\0" for name, value in variables.items()))
        self.assertEqual((process / "exe").resolve().parent, self.unpacked / "bin")
        code = re.findall(r" r-xp .*? (/.*)", (process / "maps").read_text())
        self.assertEqual({pathlib.Path(path).parents[1] for path in code}, {self.unpacked})

    def test_a_copy_of_the_launcher_says_what_to_do(self) -> None:
        copy = shutil.copy(self.unpacked / "bin/tallysim", self.home / "copy")
        done = subprocess.run([copy], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 3)
        self.assertIn("link to bin/tallysim", done.stderr)

    def test_a_link_works(self) -> None:
        (self.home / "link").symlink_to(self.unpacked / "bin/tallysim")
        self.assertIn("verdict ok", output_of(self.home / "link", "run", "--scenario", "figure-8"))

    def test_it_reads_utf16(self) -> None:
        (self.home / "wide.txtpb").write_text("params { duration_ms: 2000 }", "utf-16")
        self.assertIn("verdict ok",
                      output_of(self.unpacked / "bin/tallysim", "run", self.home / "wide.txtpb"))

    def test_its_manual_links_only_to_what_it_has(self) -> None:
        links = [page.parent / target for page in self.unpacked.glob("**/*.md")
                 for target in re.findall(r"\]\(([^\s()#:]+)[#)]", page.read_text("utf-8"))]
        self.assertIn(self.unpacked / "docs/guides/servers.md", links)
        self.assertTrue((self.unpacked / "sim/cli/README.md").exists())
        self.assertEqual([link for link in links if not link.exists()], [])

    @testing.needs("dpkg-query")
    def test_it_has_the_licence_of_glibc(self) -> None:
        self.assertLessEqual({"libc6", "LGPL-2.1"}, set(os.listdir(self.unpacked / "lib/licences")))

    @testing.needs("curl", "redis-server")
    def run_workflow(self, files: pathlib.Path, seeds: str = "4") -> tuple[bool, pathlib.Path]:
        """Does what a runner does, in a repository with these files. Returns whether the job has
        passed, and the runner's folder."""
        runner = self.home / files.name
        shutil.copytree(files, runner / "repository")
        (runner / "path").write_text(f"/usr/bin\n{runner}\n")
        shutil.copy(TOP / "tests/programs/images.py", runner / "docker")
        user = NOBODY if os.geteuid() == 0 else None
        if user:
            output_of("chown", "-hR", user, runner)
        variables = dict(re.findall(r"^      ([A-Z_]+): (.*)$", WORKFLOW, re.M)) | {
            "TALLYSIM_URL": self.archive.as_uri(), "SEEDS": seeds, "GITHUB_SHA": "0123abcd" * 5,
            "RUNNER_TEMP": str(runner), "GITHUB_PATH": str(runner / "path"),
            "HOME": str(runner), "GITHUB_STEP_SUMMARY": str(runner / "summary")}
        has_passed = True
        for step in WORKFLOW.split("\n      - ")[1:]:
            script = textwrap.dedent(step.partition("run: |\n")[2])
            self.assertTrue(script or "uses: " in step, step)
            if not script or has_passed == ("if: failure()" in step):
                continue
            path = ":".join(reversed((runner / "path").read_text().splitlines()))
            has_passed &= subprocess.run(
                ["bash", "-e", "-o", "pipefail", "-c", script], cwd=runner / "repository",
                env=variables | {"PATH": path}, user=user, check=False).returncode == 0
        return has_passed, runner

    def test_the_workflow_passes_with_its_example(self) -> None:
        has_passed, runner = self.run_workflow(self.unpacked / "examples/ci")
        self.assertTrue(has_passed)
        self.assertIn("4 seeds: 4 ok", (runner / "repository/found/junit.xml").read_text("utf-8"))

    def test_the_workflow_fails_with_a_story_if_the_server_loses_data(self) -> None:
        # About one seed in seven shows the loss.
        has_passed, runner = self.run_workflow(TOP / "tests/programs/forgetful", seeds="64")
        self.assertFalse(has_passed)
        kept, image = re.findall(r"^ +path: (.*)$", WORKFLOW, re.M)
        self.assertTrue((runner / "repository" / image).exists())
        for path in runner / "summary", runner / "repository" / kept / "junit.xml":
            self.assertRegex(path.read_text("utf-8"), "(?s), shrunk.*the power loss takes")

    def test_the_workflow_says_why_a_server_does_not_start(self) -> None:
        files = self.home / "source/broken"
        files.mkdir(parents=True)
        (files / "cluster.txtpb").write_text('nodes { count: 1 run: "ls /nowhere" } model: "kv"')
        has_passed, runner = self.run_workflow(files)
        self.assertFalse(has_passed)
        self.assertIn("No such file", (runner / "summary").read_text("utf-8"))
