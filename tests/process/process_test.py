#!/usr/bin/env python3
"""Tests the simulated Linux of sim/process: that it answers as the real one does, that nothing gets
out, that runs repeat, and what its disks lose."""

import os
import pathlib
import platform
import re
import select
import socket
import subprocess
import tempfile
import textwrap
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
PROGRAMS = pathlib.Path(os.environ["TALLY_BIN_DIR"]).resolve().parent / "tests"
PYTHON = ["/usr/bin/python3", "-BSu"]
# What we refuse on purpose cannot be compared. sync() would wait for all real disks.
FIXED_ANSWERS = {
    "EPERM": "setgroups capset chroot mount umount2 unshare setns sethostname settimeofday "
             "clock_settime reboot bpf perf_event_open userfaultfd ptrace",
    "ENOSYS": "rseq clone3 io_uring_setup io_setup openat2 fchmodat2 pidfd_open seccomp "
              "landlock_create_ruleset pkey_alloc get_mempolicy set_mempolicy mbind "
              "copy_file_range name_to_handle_at",
    "ENOTSUP": " ".join(f"{form}{verb}xattr" for form in ("", "l", "f")
                        for verb in ("get", "set", "list", "remove")),
    "0": "sync",
}


def command_for(command, *settings):
    return [PROGRAMS / "run_simulated", f"/probes={HERE}", f"/static={PROGRAMS / 'static_probe'}",
            *settings, "--", *command]


def run(command, **options):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=300, **options)


def simulate(command, *settings):
    return run(command_for(command, *settings))


def python(code, *settings):
    head = "import os, sys, time; sys.path.append('/probes'); from probe import attempt, call\n"
    result = simulate([*PYTHON, "-c", head + textwrap.dedent(code)], *settings)
    assert result.returncode == 0, result.stderr
    return result


class Conformance(unittest.TestCase):
    maxDiff = None

    def compare(self, native, simulated, *settings):
        """Returns the names of the calls that were made."""
        with tempfile.TemporaryDirectory() as folder:
            real = run(native, cwd=folder)
        ours = simulate(simulated, "calls=1", *settings)
        with self.subTest(simulated):
            self.assertEqual(real.returncode, 0, real.stderr)
            remarks = re.sub(r"(?m)^(\[|digest).*\n", "", ours.stderr)
            self.assertEqual(real.stdout, ours.stdout + remarks)
            self.assertEqual(ours.returncode, 0)
        return set(re.findall(r"(?m)^\[\d+\] (\w+)\(", ours.stderr))

    def test_every_call_answers_as_linux_does(self):
        made = self.compare([PROGRAMS / "static_probe", "faults"], ["/static", "faults"])
        for name, peer in (("files", ""), ("processes", ""), ("sockets", "127.0.0.1"),
                           ("sockets", "n2")):
            made |= self.compare([*PYTHON, HERE / f"probe_{name}.py", "127.0.0.1"],
                                 [*PYTHON, f"/probes/probe_{name}.py", peer],
                                 "machines=2" if peer == "n2" else "machines=1")
        emulated = set(run([PROGRAMS / "run_simulated"]).stdout.split())
        self.assertGreater(len(emulated), 200)
        self.assertEqual(emulated - made - set(" ".join(FIXED_ANSWERS.values()).split()), set())

    def test_refusals_are_no_lacks(self):
        result = python(f"for names in {list(FIXED_ANSWERS.values())}: "
                        "print(*set(map(call, names.split())))")
        self.assertEqual(result.stdout.split(), list(FIXED_ANSWERS))
        self.assertNotIn("lacks", result.stderr)

    def test_a_refusal_is_a_lack_if_the_program_cannot_do_without(self):
        need = "import socket; socket.socket(socket.AF_INET6)"
        self.assertIn("lacks IPv6", simulate([*PYTHON, "-c", need]).stderr)
        later = simulate(["sh", "-c", f"python3 -Sc '{need}'; sleep 1; exit 1"])
        self.assertNotIn("lacks", later.stderr)

    def test_a_lack_is_named(self):
        result = python("print(call('mq_open'))")
        self.assertEqual(result.stdout, "ENOSYS\n")
        self.assertIn("lacks the system call mq_open", result.stderr)


class NothingGetsOut(unittest.TestCase):
    def test_real_files_stay_as_they_are(self):
        with tempfile.TemporaryDirectory() as folder:
            file = pathlib.Path(folder, "file")
            file.write_text("old")
            before = file.stat()
            result = python(f"""
                os.symlink("/real", "link")
                for path in ("/real/file", "link/file", "../../real/file"):
                    opened = os.open(path, os.O_RDONLY)
                    print(attempt(open, path, "w"), attempt(open, path + "2", "w"),
                          attempt(os.open, path, os.O_TRUNC), attempt(os.truncate, path, 0),
                          attempt(os.unlink, path), attempt(os.rename, path, path + "2"),
                          attempt(os.fchmod, opened, 0), attempt(os.utime, path),
                          attempt(open, f"/proc/self/fd/{{opened}}", "w"))
                print(attempt(os.link, path, "hard"), attempt(os.rename, path, "moved"),
                      call("mprotect", call("mmap", 0, 1, 1, 1, opened), 1, 3))
                attempt(os.makedirs, "{folder}/new")""", f"/real={folder}")
            self.assertEqual(result.stdout.split(), ["EROFS"] * 27 + ["EXDEV", "EXDEV", "EACCES"])
            self.assertEqual(os.listdir(folder), ["file"])
            self.assertEqual((file.read_text(), file.stat().st_ctime_ns),
                             ("old", before.st_ctime_ns))

    def test_real_sockets_and_processes_are_out_of_reach(self):
        with (tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as local,
              socket.create_server(("127.0.0.1", 0)) as listener,
              subprocess.Popen(["cat"], stdin=subprocess.PIPE) as bystander):
            local.bind(f"{folder}/s")
            local.listen()
            result = python(f"""
                import socket
                print(attempt(socket.socket().connect, {listener.getsockname()}),
                      attempt(socket.socket(socket.AF_UNIX).connect, "/real/s"),
                      call("kill", {bystander.pid}, 9), call("tkill", {bystander.pid}, 9),
                      attempt(os.stat, "/proc/{bystander.pid}"))""", f"/real={folder}")
            self.assertEqual(result.stdout, "ECONNREFUSED ENOENT ESRCH ESRCH ENOENT\n")
            self.assertEqual(select.select([local, listener], [], [], 0)[0], [])
            self.assertIsNone(bystander.poll())

    def test_programs_die_with_the_simulator(self):
        def living_parents():
            for pid in filter(str.isdigit, os.listdir("/proc")):
                try:
                    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().split(")")[-1].split()
                except OSError:
                    continue
                if fields[0] != "Z":
                    yield pid, int(fields[1])

        script = "sleep 999 & echo started >&2; while :; do :; done"
        with subprocess.Popen(command_for(["sh", "-c", script]), stderr=subprocess.PIPE) as outer:
            outer.stderr.readline()
            children = {pid for pid, parent in living_parents() if parent == outer.pid}
            outer.kill()
        self.assertEqual(len(children), 2)
        end = time.monotonic() + 30
        while children & dict(living_parents()).keys():
            self.assertLess(time.monotonic(), end)


class Threads(unittest.TestCase):
    def test_the_seed_decides_everything(self):
        outputs = []
        for seed in range(6):
            one, again = (simulate(["/static", "chance"], f"seed={seed}") for _ in range(2))
            self.assertEqual((one.stdout, one.stderr), (again.stdout, again.stderr))
            outputs.append(one.stdout.split())
        for column in (1, 3):  # the random bytes, and the order of the threads
            self.assertGreater(len({output[column] for output in outputs}), 4)

    def test_a_spinning_thread_lets_others_run(self):
        results = [simulate(["/static", "spin"]) for _ in range(3)]
        self.assertEqual({(one.stdout, one.stderr) for one in results},
                         {(" done\n", results[0].stderr)})

    def test_a_loop_that_counts_is_not_parked(self):
        self.assertEqual(simulate(["/static", "count"]).stderr, simulate(["/static", "no"]).stderr)

    def test_an_endless_loop_is_named(self):
        self.assertIn("breakdown: thread 100 (static) is in a loop that never yields",
                      simulate(["/static", "forever"]).stderr)

    def test_one_thread_stalls_and_the_wall_clock_jumps(self):
        result = python("""
            def order(text):
                print("!" + text)
                time.sleep(1)
            begin = time.time()
            order("jump back")
            print(round(time.time() - begin))
            if os.fork() == 0:
                for _ in range(100):
                    time.sleep(0.001)
                os._exit(0)
            for text in ("stall", "release"):
                order(text)
                print(os.waitpid(-1, os.WNOHANG)[0])""")
        self.assertEqual(result.stdout.split(), ["-99", "0", "101"])


class PowerLoss(unittest.TestCase):
    def outcomes(self, steps, *settings, order="lose power", boots=40):
        """Returns what the file f, which durably held "old", can hold after the steps."""
        script = f"""
            [ $BOOT = 0 ] || {{ tr '\\0' 0 < f || printf missing; echo; }}
            [ $BOOT = {boots} ] && exit
            printf old > f; sync; {steps}; echo '!{order}'; read -r never"""
        result = simulate(["sh", "-c", script], *settings)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.story = result.stderr
        return set(result.stdout.splitlines())

    def test_appends_keep_a_prefix(self):
        steps = "printf a >> f; printf b >> f"
        self.assertEqual(self.outcomes(steps), {"old", "olda", "oldab"})
        self.assertIn('takes 2 unsynced bytes of /data/f, beginning at offset 3: "a"', self.story)
        self.assertTrue(any("0" in one for one in self.outcomes(steps, "harsh=1")))

    def test_what_must_survive(self):
        for more, order in (("sync f", "lose power"), ("sleep 40", "lose power"), (":", "kill")):
            found = self.outcomes(f"printf a >> f; {more}", order=order, boots=8)
            self.assertEqual(found, {"olda"})

    def test_overwrites_tear_at_sectors(self):
        found = self.outcomes(f"printf {'a' * 1024} > f; sync; printf {'b' * 1024} 1<> f")
        self.assertEqual(found, {x * 512 + y * 512 for x in "ab" for y in "ab"})

    def test_zeros_count_as_data(self):
        steps = "head -c 8192 /dev/zero >> f; printf x >> f; sync f"
        self.assertEqual(self.outcomes(steps, boots=3), {f"old{'0' * 8192}x"})

    def test_renames(self):
        steps = "printf new > g; mv g f"
        self.assertEqual(self.outcomes(steps), {"old", "new"})
        self.assertIn("undoes the renaming of /data/g to /data/f", self.story)
        self.assertIn("", self.outcomes(steps, "harsh=1"))
        careful = "printf new > g; sync g; mv g f; sync ."
        self.assertEqual(self.outcomes(careful, "harsh=1", boots=8), {"new"})

    def test_only_ext4_syncs_the_name_with_the_file(self):
        steps = "rm f; sync; printf new > f; sync f"
        self.assertEqual(self.outcomes(steps, boots=12), {"new"})
        self.assertEqual(self.outcomes(steps, "harsh=1", boots=12), {"new", "missing"})

    def test_truncating_can_leave_nothing(self):
        self.assertEqual(self.outcomes("printf x > f"), {"old", "", "x"})
        self.assertEqual(self.outcomes("printf x > f; sleep 7", boots=8), {"x"})

    def test_mapped_writes_need_a_sync(self):
        steps = "python3 -Sc \"import mmap, os; m = mmap.mmap(os.open('f', 2), 0); m[0] = 79; {}\""
        self.assertIn("old", self.outcomes(steps.format(""), boots=6))
        self.assertEqual(self.outcomes(steps.format("m.flush()"), boots=6), {"Old"})

    def test_a_failed_sync_is_not_made_up_for(self):
        steps = "printf new 1<> f; echo '!fail sync'; sleep 1; sync f || { sync f && cat f; echo; }"
        self.assertEqual(self.outcomes(steps, boots=1), {"new", "old"})
        dropped = f"{steps}; dd if=f iflag=nocache count=0"
        self.assertEqual(self.outcomes(dropped, order="kill", boots=1), {"new", "old"})
        rewritten = f"{steps}; printf x >> f; sync f"
        self.assertEqual(self.outcomes(rewritten, boots=1), {"new", "newx"})

    def test_a_full_disk_takes_what_fits(self):
        result = python("""
            print("!fill disk")
            time.sleep(1)
            file = os.open("f", os.O_CREAT | os.O_WRONLY)
            print(*[attempt(os.pwrite, file, b"12345678", at) for at in (0, 8, 10, 0)])""")
        self.assertEqual(result.stdout, "8 2 ENOSPC 8\n")


if __name__ == "__main__" and platform.machine() == "x86_64":
    unittest.main()
