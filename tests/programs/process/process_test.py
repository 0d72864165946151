"""Tests the simulated Linux of sim/programs/process: that it answers as the real one does, that
nothing gets out, that runs repeat, and what its disks lose."""

import os
import pathlib
import platform
import re
import resource
import select
import socket
import subprocess
import tempfile
import textwrap
import time
import unittest

import testing

HERE = pathlib.Path(__file__).resolve().parent
PROGRAMS = testing.BUILD / "tests"
PYTHON = ["/usr/bin/python3", "-BSu"]
# What we refuse on purpose cannot be compared. sync() would wait for all real disks.
FIXED_ANSWERS = {
    "EPERM": "setgroups capset chroot mount umount2 unshare setns sethostname settimeofday "
             "clock_settime reboot bpf perf_event_open userfaultfd ptrace",
    "ENOSYS": "rseq clone3 io_uring_setup openat2 fchmodat2 seccomp "
              "landlock_create_ruleset pkey_alloc get_mempolicy set_mempolicy mbind "
              "name_to_handle_at",
    "ENOTSUP": " ".join(f"{form}{verb}xattr" for form in ("", "l", "f")
                        for verb in ("get", "set", "list", "remove")),
    "0": "sync",
}


def setUpModule():
    if platform.machine() != "x86_64":
        testing.skip("real programs need x86-64")


def command_for(command, *settings):
    return [PROGRAMS / "run_simulated", f"/probes={HERE}", f"/static={PROGRAMS / 'static_probe'}",
            *settings, "--", *command]


def run(command, **options):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=300, **options)


def simulate(command, *settings, **options):
    return run(command_for(command, *settings), **options)


def python(code, *settings, **options):
    head = "import os, sys, time; sys.path.append('/probes'); from probe import attempt, call\n"
    result = simulate([*PYTHON, "-c", head + textwrap.dedent(code)], *settings, **options)
    assert result.returncode == 0, result.stderr
    return result


class Conformance(unittest.TestCase):
    maxDiff = None

    def compare(self, native, simulated, *settings):
        """Returns the names of the calls that were made."""
        with tempfile.TemporaryDirectory() as folder:
            real = run(native, cwd=folder)
        with tempfile.TemporaryDirectory() as folder:
            ours = simulate(simulated, "calls=1", *settings, cwd=folder)
        with self.subTest(simulated):
            self.assertEqual(real.returncode, 0, real.stderr)
            remarks = re.sub(r"(?m)^(\[|digest).*\n", "", ours.stderr)
            self.assertEqual(real.stdout, ours.stdout + remarks)
            self.assertEqual(ours.returncode, 0)
        return set(re.findall(r"(?m)^\[\d+\] (\w+)\(", ours.stderr))

    def test_every_call_answers_as_linux_does(self):
        made = self.compare([PROGRAMS / "static_probe", "faults"], ["/static", "faults"])
        for name, peer in (("files", ""), ("processes", ""), ("sockets", "127.0.0.1"),
                           ("sockets", "n2"), ("datagrams", ""), ("inotify", ""),
                           ("terminals", ""), ("sigio", "")):
            made |= self.compare([*PYTHON, HERE / f"probe_{name}.py", "127.0.0.1"],
                                 [*PYTHON, f"/probes/probe_{name}.py", peer],
                                 "machines=2" if peer == "n2" else "machines=1")
        for name, setting in ("user", "processors=4"), ("memory", "test=1"):
            made |= self.compare([*PYTHON, HERE / f"probe_{name}.py"],
                                 [*PYTHON, f"/probes/probe_{name}.py"], setting)
        emulated = set(run([PROGRAMS / "run_simulated"]).stdout.split())
        self.assertGreater(len(emulated), 200)
        self.assertEqual(emulated - made - set(" ".join(FIXED_ANSWERS.values()).split()), set())

    @testing.needs("ip")
    def test_ipv6_answers_as_linux_does(self):
        alone = ["unshare", "-rn", "sh", "-c",
                 'ip link set lo up && grep -q lo /proc/net/if_inet6 && exec "$@"', "sh"]
        if run([*alone, "true"]).returncode != 0:
            self.skipTest("this computer gives no private network with IPv6")
        self.compare([*alone, *PYTHON, HERE / "probe_ipv6.py"], [*PYTHON, "/probes/probe_ipv6.py"])

    @testing.needs("ip")
    def test_a_listener_of_ipv6_hears_localhost_and_other_machines(self):
        result = python("""
            import socket
            if os.environ["MACHINE"] == "1":
                time.sleep(1)
                socket.create_connection(("::ffff:127.1.0.1", 7000)).recv(1)
            listener = socket.create_server(("", 7000), family=socket.AF_INET6, dualstack_ipv6=True)
            kept = [socket.create_connection(one[4][:2])
                    for one in socket.getaddrinfo("localhost", 7000, type=socket.SOCK_STREAM)]
            print(*(listener.accept()[1][0] for _ in range(3)))
            os.system("ip -6 -br address")""", "machines=2")
        self.assertEqual(result.stdout.split(), ["::ffff:127.0.0.1", "::1", "::ffff:127.1.0.2",
                                                 "lo", "UNKNOWN", "::1/128"])

    def test_refusals_are_no_lacks(self):
        result = python(f"for names in {list(FIXED_ANSWERS.values())}: "
                        "print(*set(map(call, names.split())))")
        self.assertEqual(result.stdout.split(), list(FIXED_ANSWERS))
        self.assertNotIn("lacks", result.stderr)

    def test_a_refusal_is_a_lack_if_the_program_cannot_do_without(self):
        need = "import socket; socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 4)"
        self.assertIn("lacks netlink", simulate([*PYTHON, "-c", need]).stderr)
        later = simulate(["sh", "-c", f"python3 -Sc '{need}'; sleep 1; exit 1"])
        self.assertNotIn("lacks", later.stderr)

    def test_what_a_test_as_root_cannot_compare(self):
        result = python("""
            import mmap, resource
            os.mkdir("d", 0o500)
            direct = os.open("f", os.O_WRONLY | os.O_CREAT | os.O_DIRECT)
            resource.setrlimit(resource.RLIMIT_NPROC, (0, 0))
            print(attempt(open, "d/f", "w"), attempt(os.write, direct, b"abc"),
                  os.write(direct, mmap.mmap(-1, 512)), attempt(os.fork),
                  [name for name in os.listdir("/") if name.startswith(".")])""")
        self.assertEqual(result.stdout, "EACCES EINVAL 512 EAGAIN []\n")

    def test_a_damaged_program_is_refused_while_its_caller_lives(self):
        result = python("""
            good = open("/bin/true", "rb").read()
            first = next(at for at in range(64, 999, 56) if good[at] == 1)
            damaged = [good[:at] + b"\\x7f" + good[at + 1:]
                       for at in range(first + 15, first + 48, 8)]
            del damaged[2]  # nobody reads the physical address
            for bad in good[:9000], good[:99], *damaged:
                open("bad", "wb").write(bad), os.chmod("bad", 0o755)
                print(attempt(os.execv, "bad", ["bad"]))""")
        self.assertEqual(result.stdout, "ENOEXEC\n" * 6)

    def test_a_loopback_address_stays_on_its_machine(self):
        result = python("""
            import socket
            own, other = ("127.1.0.1", 9), ("127.1.0.2", 9)
            if os.environ.get("MACHINE") == "1":
                time.sleep(99)
            for ip in "127.0.0.1", "127.0.1.1", own[0]:
                tcp, udp = socket.socket(), socket.socket(type=socket.SOCK_DGRAM)
                tcp.bind((ip, 0)), udp.bind((ip, 0))
                print(attempt(tcp.connect, own), attempt(tcp.connect, other), udp.sendto(b"x", own),
                      attempt(udp.sendto, b"x", other), attempt(udp.connect, other))
            source = socket.IPPROTO_IP, 8, bytes(4) + socket.inet_aton("127.0.0.1") + bytes(4)
            print(attempt(socket.socket(type=socket.SOCK_DGRAM).sendmsg, [], [source], 0, other))
            unbound = socket.socket()
            print(attempt(unbound.connect, ("127.0.0.1", 9)), attempt(unbound.connect, other))
            """, "machines=2")
        self.assertEqual(result.stdout.splitlines(), ["ECONNREFUSED EINVAL 1 EINVAL EINVAL"] * 2 + [
            "ECONNREFUSED ECONNREFUSED 1 1 None", "EINVAL", "ECONNREFUSED ECONNREFUSED"])

    @testing.needs("ip")
    def test_ip_shows_routes(self):
        result = simulate(["sh", "-c", """exec 2>&1; ip route
            for to in 1 127.1.0.2 127.1.0.1 127.0.0.1 '127.1.0.2 from 127.0.0.1'; do
              ip route get $to | head -1
            done
            ip -br address show eth0; ip address show eth1"""])
        self.assertEqual([" ".join(line.split()) for line in result.stdout.splitlines()], [
            "default via 127.1.255.254 dev eth0",
            "127.1.0.0/16 dev eth0 proto kernel scope link src 127.1.0.1",
            "1.0.0.0 via 127.1.255.254 dev eth0 src 127.1.0.1 uid 1000",
            "127.1.0.2 dev eth0 src 127.1.0.1 uid 1000",
            "local 127.1.0.1 dev lo src 127.1.0.1 uid 1000",
            "local 127.0.0.1 dev lo src 127.0.0.1 uid 1000",
            "RTNETLINK answers: Invalid argument",
            "eth0 UP 127.1.0.1/16", 'Device "eth1" does not exist.'])
        self.assertNotIn("lacks", result.stderr)

    def test_a_lack_is_named(self):
        result = python("print(call('mq_open'))")
        self.assertEqual(result.stdout, "ENOSYS\n")
        self.assertIn("lacks the system call mq_open", result.stderr)

    def test_what_sockets_and_aio_lack(self):
        result = python("""
            import ctypes, socket
            from probe import words
            attempt(socket.socket(type=socket.SOCK_DGRAM).setsockopt, socket.IPPROTO_UDP, 1, 1)
            kept = [attempt(socket.create_server, (ip, 7000), reuse_port=True) for ip in ("", "n1")]
            context, block = words(), words(0, 0, os.pipe()[0] << 32)
            call("io_setup", 1, context)
            call("io_submit", context[0], 1, words(ctypes.addressof(block)))""")
        for lack in "UDP_CORK", "listeners that share a port at", "AIO that reads or writes a pipe":
            self.assertIn("lacks " + lack, result.stderr)


class RunningATest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name).resolve()

    def python(self, code, *settings):
        return python(code, "test=1", *settings, cwd=self.folder)

    def test_it_changes_only_copies(self):
        (self.folder / "d").mkdir()
        for name in "a", "b", "c", "m", "d/e":
            (self.folder / name).write_text("old")
        (self.folder / "shell").symlink_to("/bin/sh")
        (self.folder / "link").symlink_to("shell")
        before = {one: one.lstat().st_ctime_ns for one in self.folder.rglob("*")}
        result = self.python("""
            import mmap, pwd, shutil
            early, mapped = open("a"), mmap.mmap(os.open("m", 0), 3, prot=mmap.PROT_READ)
            open("a", "a").write("er"), open("b", "w").write("new"), os.remove("c")
            mmap.mmap(os.open("m", os.O_RDWR), 3).write(b"map")
            print(early.read(), open("b").read(), mapped[:], attempt(os.rmdir, "d"))
            os.rename("d", "f"), os.chmod("f/e", 0o700), os.rename("f/e", "g"), shutil.rmtree("f")
            print(*sorted(os.listdir()), open("g").read(), os.readlink("link"),
                  pwd.getpwuid(os.getuid()).pw_dir == os.getcwd())""")
        self.assertEqual(result.stdout,
                         "older new b'map' ENOTEMPTY\na b g link m shell old shell True\n")
        self.assertEqual(before, {one: one.lstat().st_ctime_ns for one in self.folder.rglob("*")})

    def test_small_files_take_no_descriptors_of_the_simulator(self):
        def limit():
            resource.setrlimit(resource.RLIMIT_NOFILE, (99, 99))

        script = "for i in $(seq 2000); do echo $i >f$i; done; cat f* | wc -l"
        command = command_for(["sh", "-c", script + "; for i in $(seq 99); do cp /bin/true t$i; "
                               "./t$i; done"], "test=1")
        result = run(command, cwd=self.folder, preexec_fn=limit)
        self.assertEqual(result.stdout, "2000\n")
        self.assertIn("each large or mapped file takes one, so raise ulimit -Hn", result.stderr)

    def test_inputs_are_what_it_has_read(self):
        for name in "appended", "replaced":
            (self.folder / name).write_text("old")
        result = run(command_for(["sh", "-c", "echo >>appended; echo >replaced; echo >new"],
                                 "test=1", "inputs=1"), cwd=self.folder)
        self.assertEqual(re.findall(rf"input {self.folder}(\S*)", result.stderr), ["/appended"])

    def test_hidden_names_and_real_times_leave_no_trace(self):
        code = "print(os.listdir(), os.stat('.'), os.stat('f')); os.mkdir('a.hidden'); os.listdir()"
        (self.folder / "f").touch()
        first = self.python(code, "inputs=1")
        (self.folder / "a.hidden").mkdir()
        os.utime(self.folder / "f", (9, time.time() + 9999))
        second = self.python(code, "inputs=1")
        self.assertEqual((first.stdout, first.stderr), (second.stdout, second.stderr))

    def write_in_order(self, names, first=1000, step=0.001):
        for number, name in enumerate(names):
            (self.folder / name).parent.mkdir(exist_ok=True)
            (self.folder / name).touch()
            os.utime(self.folder / name, (0, first + number * step))

    def test_times_keep_their_order_and_nothing_else(self):
        code = """
            def order(): print(*sorted(os.listdir("d"), key=lambda n: os.stat("d/" + n).st_mtime))
            order(), print(os.stat("d/a"), os.stat("d").st_mtime > os.stat("d/a").st_mtime)
            os.chmod("d/b", 0o700), open("d/b", "a").close(), open("d/c", "a").write("x"), order()
            open("d/new", "w"), os.utime("d/a", ns=(0, os.stat("d/b").st_mtime_ns - 1)), order()"""
        self.write_in_order(["unseen", "d/c", "d/b", "d/a"])
        first = self.python(code, "inputs=1")
        lines = first.stdout.splitlines()
        self.assertEqual([lines[0], lines[1][-4:], *lines[2:]],
                         ["c b a", "True", "b a c", "a b c new"])
        self.write_in_order(["d/c", "unseen", "d/b", "d/a"], first=99999, step=777)
        second = self.python(code, "inputs=1")
        self.assertEqual((first.stdout, first.stderr), (second.stdout, second.stderr))

    def test_thousands_of_times_keep_their_order(self):
        self.write_in_order(map(str, range(3000)))
        for order in "range(3000)", "[0, *range(2999, 0, -1)]", "sorted(range(3000), key=str)":
            self.python(f"""
                times = {{number: os.stat(str(number)).st_mtime_ns for number in {order}}}
                assert all(times[number] < times[number + 1] for number in range(2999))""")

    @testing.needs("make")
    def test_make_rebuilds_what_is_older_than_its_source(self):
        (self.folder / "Makefile").write_text("built: source.py\n\t@echo rebuilt\n")
        lists = set()
        for names, step, expected in ((["built", "source.py"], 0.001, "rebuilt\n"),
                                      (["source.py", "built"], 0.001, ""),
                                      (["built", "source.py"], 0, "")):
            self.write_in_order(names, step=step)
            result = simulate(["make", "-s"], "test=1", "inputs=1", cwd=self.folder)
            self.assertEqual(result.stdout, expected)
            lists.add(re.search(r"make's files by age (\d+)", result.stderr)[1])
        self.assertEqual(len(lists), 3)

    def test_python_runs_the_same_in_any_order_of_times(self):
        results = set()
        for names in ["a.py", "d/b.py", "d/c.py"], ["d/c.py", "a.py", "d/b.py"]:
            self.write_in_order(names)
            run([*PYTHON, "-m", "compileall", "-f", self.folder / "d/b.py"])
            results.add(simulate([PYTHON[0], "-Sc", "import a, d.b, d.c"], "test=1", "inputs=1",
                                 cwd=self.folder).stderr)
        self.assertEqual(len(results), 1)

    def test_old_bytecode_is_not_used(self):
        for name in "abc":
            (self.folder / f"{name}.py").write_text(f"print('{name}')")
        run([*PYTHON, "-m", "compileall", self.folder])
        time.sleep(0.02)  # a tick of the clock for files
        (self.folder / "a.py").write_text("print('A')")
        result = self.python("""
            open("b.py", "w").write("print('B')")
            os.system("python3 -Sc 'import a, b, c'; mv c.py a.py; python3 -Sc 'import a'")""")
        self.assertEqual(result.stdout.split(), ["A", "B", "c", "c"])

    def test_timers_are_exact_and_only_polling_slows_down(self):
        result = self.python("""
            import select
            begin = time.monotonic()
            for _ in range(50):
                time.sleep(0.0001)
            for _ in range(5000):
                os.getppid()
            for _ in range(1000):
                os.sched_yield()
            print(time.monotonic() - begin < 0.02)
            while time.monotonic() < begin + 0.5:
                select.select([], [], [], 0)""")
        self.assertEqual(result.stdout, "True\n")
        self.assertLess(int(re.search(r"after (\d+) calls", result.stderr)[1]), 70_000)

    def test_it_ends_with_its_first_process(self):
        self.assertEqual(self.python("os.system('(sleep 1; echo late) &')").stdout, "")

    def test_only_a_test_lacks_the_files_of_linux(self):
        code = "for path in '/dev/full', '/proc/self/smaps', '/proc/no': attempt(open, path)"
        self.assertEqual(re.findall("lacks the file (.*)", self.python(code).stderr),
                         ["/dev/full", "/proc/PID/smaps"])
        self.assertNotIn("lacks", python(code).stderr)

    def test_a_server_finds_only_its_stack_in_its_maps(self):
        code = "print(*{name for line in open('/proc/self/maps') for name in line.split()[5:]})"
        self.assertEqual(python(code).stdout, "[stack]\n")
        self.assertIn("/libc.so", self.python(code).stdout)

    def test_only_a_command_needs_privileges_for_low_ports(self):
        code = """
            import socket
            for family, ip in (socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1"):
                for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
                    print(*(attempt(socket.socket(family, kind).bind, (ip, port))
                            for port in (0, 1, 1023, 1024)))"""
        self.assertEqual(self.python(code).stdout, "None EACCES EACCES None\n" * 4)
        self.assertEqual(python(code).stdout, "None None None None\n" * 4)

    def test_a_connection_holds_megabytes_unless_its_buffers_are_small(self):
        self.python("""
            import socket
            listener = socket.create_server(("127.0.0.1", 0))
            socket.create_connection(listener.getsockname(), 1).sendall(bytes(2 << 20))
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            client = socket.create_connection(listener.getsockname(), 1)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
            assert client.send(bytes(1 << 20)) < 100_000""")

    def test_unknown_hosts_and_extended_attributes_do_not_exist(self):
        result = self.python("""
            import socket
            try:
                socket.getaddrinfo("nobody.invalid", 80)
            except socket.gaierror as error:
                print(error.errno == socket.EAI_NONAME)
            print(os.listxattr("."), attempt(os.getxattr, ".", "user.a"),
                  attempt(os.listxattr, "x"))""")
        self.assertEqual(result.stdout, "True\n[] ENODATA ENOENT\n")

    def test_a_slow_loopback_loses_and_reorders_nothing(self):
        for seed in range(3):
            self.python("""
                import select, socket
                listener, waits = socket.create_server(("127.0.0.1", 0)), []
                for count in [0, 1, 9] * 20:
                    client = socket.create_connection(listener.getsockname())
                    server, begin = listener.accept()[0], time.monotonic()
                    for byte in range(count):
                        client.send(bytes([byte]))
                    client.close()
                    if len(waits) % 4 == 3:
                        server.send(b"to nobody")
                    with select.epoll() as poller:
                        poller.register(server, select.EPOLLRDHUP | select.EPOLLET)
                        poller.poll()
                    assert server.recv(99, socket.MSG_DONTWAIT) == bytes(range(count))
                    waits.append(time.monotonic() - begin)
                assert min(waits) < 0.0001 and 0.01 < max(waits) < 0.051, waits
                udp, got = socket.socket(type=socket.SOCK_DGRAM), []
                udp.bind(("127.0.0.1", 0)), udp.setblocking(False)
                for number in range(600):
                    udp.sendto(b"%d" % number, udp.getsockname())
                    got += iter(lambda: attempt(udp.recv, 9), "EAGAIN")
                time.sleep(0.05)
                got += iter(lambda: attempt(udp.recv, 9), "EAGAIN")
                assert list(map(int, got)) == list(range(600))
                """, "loopback_ms=50", f"seed={seed}")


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

    def test_real_datagram_sockets_are_out_of_reach(self):
        with socket.socket(type=socket.SOCK_DGRAM) as real:
            real.bind(("127.0.0.1", 0))
            result = python(f"""
                import socket
                one = socket.socket(type=socket.SOCK_DGRAM)
                one.connect({real.getsockname()})
                print(one.send(b"x"), attempt(one.recv, 1))""")
            self.assertEqual(result.stdout, "1 ECONNREFUSED\n")
            self.assertEqual(select.select([real], [], [], 0)[0], [])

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
            states = [pathlib.Path(f"/proc/{pid}/status").read_text() for pid in children]
            outer.kill()
        for state in states:
            self.assertIn("Seccomp:\t2", state)
            self.assertIn("THP_enabled:\t0", state)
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

    def test_only_polling_is_slowed(self):
        result = python("""
            for step in (lambda n: call("close", n + 9), lambda n: call("access", b"%d" % n, 0),
                         lambda n: call("close", 9)):
                begin = time.monotonic()
                for number in range(6000):
                    step(number)
                print(time.monotonic() - begin < 0.01)""")
        self.assertEqual(result.stdout.split(), ["True", "True", "False"])

    def test_idle_connections_cost_nothing(self):
        def cpu_seconds(count):
            before = sum(os.times()[2:4])
            python(f"""
                import select, socket, threading
                pairs = [socket.socketpair() for _ in range({count})]
                for waiter in select.epoll(), select.poll():
                    for pair in pairs:
                        waiter.register(pair[0], select.POLLIN)
                    threading.Thread(target=waiter.poll, daemon=True).start()
                for _ in range(30000):
                    os.getppid()""", "checks=0")
            return sum(os.times()[2:4]) - before
        self.assertLess(cpu_seconds(2000), 4 * cpu_seconds(1))

    def test_the_work_of_the_scheduler_is_linear_in_the_threads(self):
        def visits(count):
            result = python(f"""
                import select, socket, threading
                event, pairs = threading.Event(), [socket.socketpair() for _ in range({count})]
                waits = [lambda _: event.wait(), lambda _: time.sleep(1), lambda end: end.recv(1),
                         lambda end: os.read(end.fileno(), 1), lambda end: poll(end)]
                def poll(end):
                    poller = select.poll()
                    poller.register(end, select.POLLIN), poller.poll(9000)
                for number, pair in enumerate(pairs):
                    threading.Thread(target=waits[number % 5], args=pair[:1]).start()
                event.set()
                for pair in pairs:
                    pair[1].send(b"x")""", "checks=0", "visits=1")
            return [int(re.search(rf"(\d+) {what}", result.stderr)[1])
                    for what in ("visits", "calls")]
        for visit_count, call_count in visits(100), visits(400):
            self.assertLess(visit_count, 4 * call_count)

    def test_the_seed_orders_listings_and_sets_the_uptime(self):
        script = "touch a b c d e f; ls -U | tr -d '\\n'; echo; cat /proc/uptime"
        found = [simulate(["sh", "-c", script], f"seed={seed}").stdout.split() for seed in range(4)]
        self.assertEqual({"".join(sorted(one[0])) for one in found}, {"abcdef"})
        self.assertEqual([len({one[i] for one in found}) for i in (0, 1)], [4, 4])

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


class Invariants(unittest.TestCase):
    def test_each_part_notices_a_mistake(self):
        listener = ("kept = socket.create_server(('127.0.0.1', 0)); "
                    "other = socket.create_connection(kept.getsockname())")
        for part, setup, message in (
                ("process", "os.pipe()", "nobody can wait for process 100"),
                ("thread", "os.pipe()", "thread 100 has changed unnoticed"),
                ("file", "os.write(os.open('f', os.O_CREAT | os.O_WRONLY), b'x')",
                 "/data/f has 2 bytes, but its changes give it 1"),
                ("pipe", "os.pipe()", "a queue has 0 bytes, but counts 1"),
                ("socket", listener, "has a backlog, but no listener")):
            code = f"import os, socket, time; {setup}; print('!break {part}'); time.sleep(1)"
            with self.subTest(part):
                self.assertIn(message, simulate([*PYTHON, "-c", code]).stderr)
                self.assertNotIn("CHECK", simulate([*PYTHON, "-c", code], "checks=0").stderr)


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
        self.assertEqual(self.outcomes(steps, boots=150),
                         {"old", "olda", "oldab", "old0", "old00", "olda0"})
        self.assertIn('takes 2 unsynced bytes of /data/f, beginning at offset 3: "a"', self.story)
        self.assertIn("leaves 2 zeros at the end of /data/f, from offset 3", self.story)

    def test_only_a_harsh_disk_has_zeros_in_a_new_block(self):
        steps = f"printf {'a' * 4090} >> f; sync; printf bbbbbb >> f"
        self.assertEqual({one[4093:] for one in self.outcomes(steps)}, {"", "000", "bbb", "bbbbbb"})
        self.assertTrue(any("0" in one[4096:] for one in self.outcomes(steps, "harsh=1")))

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
        self.assertEqual(self.outcomes(steps, "harsh=1"), {"new", "missing"})

    def test_truncating_can_leave_nothing(self):
        self.assertEqual(self.outcomes("printf x > f"), {"old", "", "x"})
        self.assertEqual(self.outcomes("printf x > f; sleep 7", boots=8), {"x"})

    def test_mapped_writes_need_a_sync(self):
        steps = "python3 -Sc \"import mmap, os; m = mmap.mmap(os.open('f', 2), 0); m[0] = 79; {}\""
        self.assertIn("old", self.outcomes(steps.format(""), boots=16))
        self.assertEqual(self.outcomes(steps.format("m.flush()"), boots=6), {"Old"})

    def test_a_failed_sync_is_not_made_up_for(self):
        steps = "printf new 1<> f; echo '!fail sync'; sleep 1; sync f || { sync f && cat f; echo; }"
        self.assertEqual(self.outcomes(steps, boots=1), {"new", "old"})
        dropped = f"{steps}; dd if=f iflag=nocache count=0"
        self.assertEqual(self.outcomes(dropped, order="kill", boots=1), {"new", "old"})
        rewritten = f"{steps}; printf x >> f; sync f"
        self.assertEqual(self.outcomes(rewritten, boots=1), {"new", "newx"})

    def test_a_failed_direct_write_stays_in_no_cache(self):
        for flags, expected in ("0", "b'b'"), ("os.O_DIRECT", "b'a'"):
            result = python(f"""
                import mmap
                file = os.open("f", os.O_CREAT | os.O_WRONLY | os.O_DSYNC | {flags})
                page = mmap.mmap(-1, 4096)
                page[:1] = b"a"
                os.pwrite(file, page, 0)
                print("!fail sync")
                time.sleep(1)
                page[:1] = b"b"
                print(attempt(os.pwrite, file, page, 0), open("f", "rb").read(1))""")
            self.assertEqual(result.stdout, f"EIO {expected}\n")

    def test_a_failed_sync_reaches_every_open_file_once(self):
        result = python("""
            files = [os.open("f", os.O_CREAT | os.O_WRONLY) for _ in range(2)]
            for first in lambda: os.fsync(files[1]), os.sync:
                os.write(files[0], b"x")
                print("!fail sync")
                time.sleep(1)
                print(attempt(first), attempt(os.fsync, os.open("f", os.O_RDONLY)),
                      attempt(os.fsync, files[0]), attempt(os.fsync, files[0]))""")
        self.assertEqual(result.stdout, "EIO None EIO None\nNone EIO EIO None\n")

    def test_a_sync_of_a_range_saves_only_its_pages(self):
        start = (f"printf {'a' * 8192} > f; sync; python3 -Sc \"import mmap, os; "
                 "m = mmap.mmap(os.open('f', 2), 0); m[4096] = 98; {}\"")
        for step in ("m[0] = 99; m.flush(0, 1)", "os.write(os.open('f', 1 | os.O_DSYNC), b'c')"):
            found = self.outcomes(start.format(step))
            self.assertEqual({one[::4096] for one in found}, {"ca", "cb"})

    def test_an_append_with_o_dsync_saves_the_length(self):
        steps = "printf a >> f; printf b | dd of=f oflag=append,dsync conv=notrunc status=none"
        self.assertEqual(self.outcomes(steps, "harsh=1", boots=8), {"oldab"})

    def test_asynchronous_writes_need_a_sync(self):
        steps = ("python3 -SBc \"import os, sys, ctypes; sys.path.append('/probes'); "
                 "from probe import *; c, d = words(), words(79); call('io_setup', 1, c); "
                 "b = words(0, {} << 32, 1 | os.open('f', 1) << 32, ctypes.addressof(d), 1); "
                 "call('io_submit', c[0], 1, words(ctypes.addressof(b))); "
                 "call('io_getevents', c[0], 1, 1, words())\"")
        self.assertIn("old", self.outcomes(steps.format(0), boots=16))
        self.assertEqual(self.outcomes(steps.format(os.RWF_DSYNC), boots=4), {"Old"})

    def test_the_monotonic_clock_begins_anew(self):
        script = ("echo $(date +%s) $(cut -d. -f1 /proc/uptime); [ $BOOT = 1 ] && exit; "
                  "echo '!lose power'; read -r never")
        wall, up, next_wall, next_up = map(int, simulate(["sh", "-c", script]).stdout.split())
        self.assertEqual((next_wall - wall, up >= 1000, next_up <= 100), (0, True, True))

    def test_a_full_disk_counts_blocks(self):
        result = python("""
            begun, reserved, sparse = [os.open(name, os.O_CREAT | os.O_WRONLY) for name in "abc"]
            os.write(begun, b"x"), call("fallocate", reserved, 1, 0, 9999), os.ftruncate(sparse, 99)
            print("!fill disk")
            time.sleep(1)
            print(*[attempt(os.write, file, b"y" * 9999) for file in (begun, begun, reserved)])
            os.unlink("b")
            print(attempt(os.write, sparse, b"y"), os.close(reserved), os.write(sparse, b"y"))""")
        self.assertEqual(result.stdout, "4095 ENOSPC 9999\nENOSPC None 1\n")
