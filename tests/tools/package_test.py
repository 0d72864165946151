"""Builds the Debian packages, and lets dpkg install them into an empty directory. Uses them there
without the checkout, and removes them.
"""

import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import unittest

from cluster import free_ports
import testing

TOP = testing.TOP
BUILD = testing.BUILD
PROGRAMS = ("tallyd", "tallyctl", "tallysim", "tallycerts")


@unittest.skipIf("TALLY_SANITIZE" in os.environ, "sanitizer builds have no libtally.so")
@testing.needs("dpkg", "dpkg-shlibdeps", *(["git"] if (TOP / ".git").exists() else []))
class Packages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.home = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.root = cls.home / "root"
        for folder in "var/lib/dpkg", "etc":
            (cls.root / folder).mkdir(parents=True)
        (cls.root / "etc/group").touch()
        # Only root can add a user, so for all others the user exists already.
        (cls.root / "etc/passwd").write_text("tally:x:999:999:::\n" if os.geteuid() else "")
        cls.packages = cls.call(sys.executable, "-B", TOP / "tools/packaging/package.py", BUILD,
                                cls.home / "packages", "--compression", "none").split()
        cls.dpkg("--install", *cls.packages)

    @classmethod
    def environment(cls, **more):
        return {"PATH": f"{cls.root}/usr/bin:/usr/sbin:/sbin:{os.environ['PATH']}", **more}

    @classmethod
    def call(cls, *command):
        done = subprocess.run([str(word) for word in command], cwd=cls.home, text=True,
                              env=cls.environment(), capture_output=True, check=False)
        if done.returncode:
            raise AssertionError(f"{command}: {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout

    @classmethod
    def dpkg(cls, *arguments):
        # The libraries that the packages depend on are outside of this root. The last option
        # installs manuals even if this computer is configured to leave them out.
        cls.call("dpkg", f"--root={cls.root}", f"--log={cls.home}/dpkg.log", "--force-depends",
                 "--force-not-root", "--force-script-chrootless", "--path-include=*", *arguments)

    def start_nodes(self, ports, *flags):
        """Starts each node as the unit does, and waits until it tells systemd that it is ready."""
        unit = (self.root / "lib/systemd/system/tallyd.service").read_text()
        command = re.search(r"^ExecStart=(.*) \$TALLYD_FLAGS$", unit, re.M)[1].split()
        command = [f"{self.root}{word}" if word[0] == "/" else word for word in command]
        peers = ",".join(f"{node}=127.0.0.1:{port}" for node, port in enumerate(ports, 1))
        (self.root / "var/lib/tally").mkdir(exist_ok=True)
        nodes, sockets = [], []
        for node in 1, 2, 3:
            path = self.home / f"notify{node}"
            path.unlink(missing_ok=True)
            sockets.append(self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)))
            sockets[-1].bind(str(path))
            nodes.append(self.enterContext(subprocess.Popen(
                [*command, "--id", str(node), "--peers", peers, "--data",
                 self.root / f"var/lib/tally/{node}", "--tls", f"certs/node{node}", *flags],
                cwd=self.home, env=self.environment(NOTIFY_SOCKET=str(path)))))
            self.addCleanup(nodes[-1].kill)
        for each in sockets:
            each.settimeout(60)
            while b"READY=1" not in each.recv(4096):
                pass
        return nodes, ("tallyctl", "--tls", "certs/client", "--peers", peers, "--timeout-ms", 60000)

    def test_three_nodes_count_and_their_data_survives_a_purge(self):
        self.call("tallycerts")
        ports = free_ports(3)
        nodes, tallyctl = self.start_nodes(ports, "--bootstrap")
        self.assertEqual(self.call(*tallyctl, "inc", "hits", 5), "5\n")
        for node in nodes:
            node.terminate()
            self.assertEqual(node.wait(), 0)
        self.dpkg("--purge", *(pathlib.Path(path).name.split("_")[0] for path in self.packages))
        self.assertEqual([path for path in self.root.glob("usr/**/*") if path.is_file()], [])
        self.dpkg("--install", *self.packages)
        self.start_nodes(ports)
        self.assertEqual(self.call(*tallyctl, "get", "hits"), "5\n")

    def test_the_simulator_knows_its_scenarios(self):
        self.assertIn("verdict ok", self.call("tallysim", "run", "--scenario", "figure-8"))

    def test_the_user_of_the_unit_exists(self):
        self.assertRegex((self.root / "etc/passwd").read_text(), "^tally:")

    @unittest.skipUnless("TALLY_LINTIAN" in os.environ or testing.installed("systemd-analyze"),
                         "`./dev check --full` installs systemd")
    @testing.needs("systemd-analyze")
    def test_systemd_accepts_the_unit(self):
        unit = self.home / "tallyd.service"
        text = (self.root / "lib/systemd/system/tallyd.service").read_text()
        unit.write_text(text.replace("=/usr/bin/", f"={self.root}/usr/bin/"))
        said = self.call("sh", "-c", f"systemd-analyze verify --man=no {unit} 2>&1")
        self.assertNotIn("tallyd.service", said)

    @unittest.skipUnless("TALLY_LINTIAN" in os.environ, "slow, so left to `./dev check --full`")
    @testing.needs("lintian")
    def test_lintian_misses_only_a_licence_and_a_maintainer(self):
        # Only this test leaves the packages uncompressed.
        self.call("lintian", "--no-cfg", "--fail-on", "error,warning", "--suppress-tags",
                  "no-copyright-file,malformed-contact,bogus-mail-host-in-debian-changelog,"
                  "uses-no-compression-for-control-tarball,"
                  "uses-no-compression-for-data-tarball", *self.packages)

    def test_the_release_has_a_number_and_the_library_its_first_name(self):
        number = re.search(r"Tally (\S+),", self.call("tallyd", "--version"))[1]
        self.assertIn(f"| {number} | this one |", (TOP / "CHANGELOG.md").read_text())
        self.assertTrue(list(self.root.glob("usr/lib/**/libtally.so.0.1")))

    def manual(self, program):
        text = self.call("zcat", self.root / f"usr/share/man/man1/{program}.1.gz")
        return text.replace("\\&", "").replace("\\:", "").replace("\\-", "-")

    def test_manuals_describe_the_flags_of_all_commands(self):
        for program, flag in zip(PROGRAMS, ("--lease-ms", "--learner", "--shard", "--clients")):
            self.assertRegex(self.manual(program), rf"\n\.B {flag}.*\n[A-Za-z]")

    def test_help_names_no_file_of_the_checkout(self):
        for program in PROGRAMS:
            self.assertNotRegex(self.manual(program),
                                r"\./dev|(?<![\w/])(build|docs|sim|core|scenarios|tests)/")

    def test_bash_completes_commands_and_flags(self):
        script = self.root / "usr/share/bash-completion/completions/tallyctl"
        for line, wanted in (("tallyctl mem", "members"), ("tallyd --boot", "--bootstrap"),
                             ("tallyctl --group g members rep", "replace"),
                             ("tallyctl inc hits --on", "--once"),
                             ("tallyctl get hits --js", "--json")):
            self.assertEqual(self.call(
                "bash", "-c", f". {script}; COMP_WORDS=({line}); COMP_CWORD={line.count(' ')}; "
                f"_tally {line.split()[0]}; echo ${{COMPREPLY[*]}}").strip(), wanted)

    def test_the_manual_names_exactly_the_public_headers(self):
        folder = self.root / "usr/include/tally"
        public = {path.relative_to(folder).as_posix() for path in folder.rglob("*.h")
                  if "internal to Tally" not in path.read_text().partition("\n")[0]}
        section = (TOP / "tools/packaging/README.md").read_text().partition("## Public headers")[2]
        self.assertEqual(set(re.findall(r"`([\w/]+\.h)`", section)), public)

    def test_an_installed_example_builds(self):
        self.call("cmake", "-S", self.root / "usr/share/doc/tally/examples/single", "-B", "single",
                  f"-DCMAKE_PREFIX_PATH={self.root}/usr")
        self.call("cmake", "--build", "single")
        self.call("single/singlesim", "sweep", "--seeds", "1..3")
