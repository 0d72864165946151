#!/usr/bin/env python3
"""Repeats runs of this computer in a guest of QEMU, with another kernel and another processor.
Needs neither root nor KVM. TALLY_BIN_DIR has the tallysim. The guest's output stays in
build/guest/console.txt."""

import argparse
import json
import pathlib
import re
import subprocess
import unittest
import sys
import tempfile

import images
from luggage import NOBODY, REPLAY, SWEEP, LuggageTest
from simulated import BIN, TOP, testing

KEPT = TOP / "build/guest"
AMD = "EPYC-Milan"
# The end of init makes the kernel panic, which ends QEMU.
KERNEL_FLAGS = "console=ttyS0 quiet panic=-1 transparent_hugepage=always"
INIT = f"""#!/bin/sh
export PATH=/bin
mount --mkdir -t devtmpfs none /dev
mount --mkdir -t sysfs none /sys
mount -t proc none /proc
echo 1 >/proc/sys/kernel/yama/ptrace_scope
cd /luggage
# On a terminal, tallysim would print its progress.
setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups sh commands.sh 2>&1 | cat >/dev/ttyS1
"""
COMMANDS = {
    "kernel": "cat /proc/sys/kernel/osrelease",
    "processor": "cat /proc/cpuinfo",
    "yama": "cat /proc/sys/kernel/yama/ptrace_scope",
    "status": "cat /proc/self/status",
    "pages": "cat /sys/kernel/mm/transparent_hugepage/enabled",
    "network": "ls /sys/class/net",
    "replay": f"tallysim {REPLAY} --json",
    "sweep": f"tallysim {SWEEP} --json",
    "end": "true",
}


def kernel_of(name):
    """Returns this file, or the kernel of this Debian package, which is unpacked only once."""
    if "/" in name:
        return pathlib.Path(name).resolve(strict=True)
    if not (KEPT / name).exists():
        # A name without a version only depends on the package with the kernel.
        needs = subprocess.check_output(["apt-cache", "depends", "--important", name], text=True)
        package = [name, *re.findall(r": (linux-image-\S+)", needs)][-1]
        with tempfile.TemporaryDirectory(dir=KEPT) as work:
            if subprocess.call(["apt-get", "-qq", "download", package], cwd=work) != 0:
                sys.exit(f"cannot download {package}; run apt-get update, or give --kernel")
            subprocess.run(["dpkg-deb", "-x", *pathlib.Path(work).glob("*.deb"), work], check=True)
            (kernel,) = pathlib.Path(work).glob("boot/vmlinuz-*")
            kernel.rename(KEPT / name)
    return KEPT / name


@testing.needs("qemu-system-x86_64", "cpio")
class Guest(LuggageTest):
    def make_initramfs(self):
        files = images.programs(BIN / "tallysim", "sh", "mount", "setpriv", "cat", "ls")
        for name, content in (files | {"init": INIT.encode()}).items():
            path = self.root / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
            path.chmod(0o755)
        self.write("commands.sh",
                   "".join(f"echo '=== {name}'; {line}\n" for name, line in COMMANDS.items()))
        self.let_all_read()
        initramfs = self.enterContext(tempfile.NamedTemporaryFile())
        subprocess.run("find . | cpio --quiet --create --format=newc --owner=0:0", shell=True,
                       cwd=self.root, stdout=initramfs, check=True)
        return initramfs.name

    def boot(self):
        """Returns the output of each command."""
        done = subprocess.run(
            ["qemu-system-x86_64", "-accel", "tcg", "-cpu", ARGUMENTS.cpu, "-m", "3G",
             "-nodefaults", "-nic", "none", "-display", "none", "-no-reboot", "-kernel", KERNEL,
             "-initrd", self.make_initramfs(), "-append", KERNEL_FLAGS, "-serial", "stdio",
             "-serial", f"file:{KEPT}/console.txt"], stdin=subprocess.DEVNULL,
            capture_output=True, errors="replace", timeout=1200, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        parts = re.split(r"(?m)^=== (\w+)\n", (KEPT / "console.txt").read_text("utf-8", "replace"))
        self.assertIn("end", parts, f"the guest has ended early:\n{done.stdout}")
        return dict(zip(parts[1::2], map(str.strip, parts[2::2])))

    def test_runs_are_those_of_this_computer(self):
        said = self.boot()
        print(f"Linux {said['kernel']} on {ARGUMENTS.cpu}")
        if ARGUMENTS.cpu == AMD:
            self.assertIn("AuthenticAMD", said["processor"])
            self.assertNotIn("cpuid_fault", said["processor"])
        self.assertEqual((said["yama"], said["network"]), ("1", "lo"))
        self.assertRegex(said["status"], rf"(?s)Uid:(\t{NOBODY}){{4}}\n.*CapEff:\t0+\n")
        self.assertIn("[always]", said["pages"])
        for name, check in ("replay", self.check_replay), ("sweep", self.check_sweep):
            with self.subTest(name):
                results = re.findall(r'(?m)^\{"(?:outcome|swept)".*', said[name])
                self.assertTrue(results, said[name])
                check(json.loads(results[-1]))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kernel", default="linux-image-cloud-amd64",
                        help="a Debian package, or a kernel's path with a slash [%(default)s]")
    parser.add_argument("--cpu", default=AMD, help="as for QEMU's -cpu [%(default)s]")
    ARGUMENTS = parser.parse_args()
    KEPT.mkdir(parents=True, exist_ok=True)
    KERNEL = kernel_of(ARGUMENTS.kernel)
    unittest.main(argv=[__file__])
