"""Tests the simulated Linux around faults of links and machines, where no probe can compare it with
the real one, and its guards."""

import os
import re
import subprocess
import textwrap
import time

from simulated import ClusterTest, testing

HEAD = """
import errno, os, socket, sys, time
FIRST = sys.argv[1] == "1"
def tell(function, *arguments):
    try:
        print("=", function(*arguments))
    except OSError as error:
        print("=", errno.errorcode[error.errno])
def pair(*options, backlog=9):
    one = socket.socket()
    for option in options:
        one.setsockopt(*option)
    if FIRST:
        time.sleep(0.1)
        one.connect(("n2", 7000))
        return one
    one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    one.bind(("", 7000))
    one.listen(backlog)
    return one.accept()[0]
TCP = socket.IPPROTO_TCP
KEEP = [(1, socket.SO_KEEPALIVE, 1), (TCP, socket.TCP_KEEPIDLE, 2),
        (TCP, socket.TCP_KEEPINTVL, 1), (TCP, socket.TCP_KEEPCNT, 3)]
"""
WAITING = 'clients { count: 1 free: true run: "cat" } model: "none"\n'


def fault(kind, duration_ms, more="target { node: 2 }"):
    return f"fault {{ kind: {kind} trigger {{ at_ms: 1000 }} duration_ms: {duration_ms} {more} }}"


CUT = fault("PARTITION", 20000, "target { node: 1 } peer { node: 2 }")


class LinuxTest(ClusterTest):
    def told(self, program, plan="", params="", more="", code=0):
        """Runs the program on two nodes. Returns what they have told, with the second of it."""
        self.write("node.py", HEAD + textwrap.dedent(program) + "\ntime.sleep(999)\n")
        run = 'run: "/usr/bin/python3 -S {here}/node.py {id}"'
        self.write("cluster.txtpb", f"nodes {{ count: 2 {run} {more} }}\n{WAITING}")
        self.write("plan.txtpb", f'name: "plan" params {{ duration_ms: 30000 {params} }} {plan}')
        self.trace = self.sim("run", "--cluster", "cluster.txtpb", "--scenario", "plan.txtpb",
                              "--seed", 1, "--trace", "text", codes=(code,))
        lines = re.findall(r"(?m)^ *([\d.]+) ms +(n\d) .*?\| = (.*)$", self.trace)
        return [f"{float(at) // 1000:.0f} s {who} {text}" for at, who, text in lines]


class Connections(LinuxTest):
    def test_keep_alive_ends_a_cut_connection_and_leaves_a_quiet_one(self):
        program = "tell(pair(*KEEP).recv, 1)"
        self.assertEqual(sorted(self.told(program, CUT)), ["5 s n1 ETIMEDOUT", "5 s n2 ETIMEDOUT"])
        self.assertEqual(self.told(program), [])
        self.assertEqual(self.told(program, fault("PAUSE", 20000)), [])

    def test_only_who_asks_learns_of_a_vanished_peer(self):
        crash = fault("CRASH", 100)
        self.assertEqual(self.told("tell(pair().recv, 1)", crash), [])
        self.assertEqual(self.told("tell(pair(*KEEP).recv, 1)", crash), ["2 s n1 ECONNRESET"])
        fills = "one = pair()\nif FIRST: tell(one.sendall, bytes(9 << 20))"
        self.assertEqual(self.told(fills, crash), ["11 s n1 ECONNRESET"])

    def test_a_user_timeout_ends_a_full_stream(self):
        self.assertEqual(self.told("""
            one = pair((TCP, socket.TCP_USER_TIMEOUT, 3000))
            if FIRST: tell(one.sendall, bytes(9 << 20))"""), ["3 s n1 ETIMEDOUT"])

    def test_a_connection_holds_what_its_options_say(self):
        for asked in "", "(1, socket.SO_SNDBUF, 99999), (1, socket.SO_RCVBUF, 50000)":
            told = self.told(f"""
                one = pair({asked})
                size = one.getsockopt(1, socket.SO_SNDBUF) + one.getsockopt(1, socket.SO_RCVBUF)
                tell(lambda: one.send(bytes(1 << 20), socket.MSG_DONTWAIT) == size)""",
                             params="tcp { buffer_bytes: 16384 }")
            self.assertEqual(sorted(told), ["0 s n1 True", "0 s n2 True"])

    def test_a_full_backlog_and_a_chosen_port(self):
        self.assertEqual(self.told("""
            if FIRST:
                time.sleep(0.1)
                kept = [socket.create_connection(("n2", 7000), 1, ("", 5555 + n)) for n in (0, 1)]
                third = socket.socket()
                third.settimeout(1)
                tell(third.connect_ex, ("n2", 7000))
            else:
                listener = socket.create_server(("", 7000), backlog=1)
                time.sleep(2)
                tell(lambda: listener.accept()[1][1])"""), ["1 s n1 11", "2 s n2 5555"])

    def test_listeners_share_a_port_and_outlive_each_other(self):
        self.assertEqual(self.told("""
            import select
            if FIRST:
                for pause in 0.1, 1:
                    time.sleep(pause)
                    kept = [socket.create_connection(("n2", 7000)) for _ in range(30)]
            else:
                group = [socket.create_server(("", 7000), reuse_port=True) for _ in range(3)]
                for _ in range(2):
                    served = set()
                    for _ in range(30):
                        served.add(ready := select.select(group, [], [])[0][0])
                        ready.accept()
                    tell(len, served), group.pop(0).close()"""), ["0 s n2 3", "1 s n2 2"])

    def test_a_killed_server_needs_so_reuseaddr(self):
        program = """
            if not FIRST and os.path.exists("ran"):
                tell(socket.socket().bind, ("", 7000))
                time.sleep(60 if "{0}" == "KILL" else 0)
            os.makedirs("ran", exist_ok=True), os.sync()
            one = pair()"""
        for kind, answer in ("KILL", "EADDRINUSE"), ("CRASH", "None"):
            self.assertEqual(self.told(program.format(kind), fault(kind, 100)),
                             [f"1 s n2 {answer}"])

    def test_an_idle_machine_writes_back(self):
        program = """
            if os.path.exists("f"): tell(open("f").read)
            with open("f", "w") as file: file.write("saved")"""
        self.told(program)
        late = "fault { kind: CRASH_ALL trigger { at_ms: 40000 } duration_ms: 100 }"
        self.write("plan.txtpb", f'name: "plan" params {{ duration_ms: 41000 }} {late}')
        for seed in 1, 2, 3:
            trace = self.sim("run", "--cluster", "cluster.txtpb", "--scenario", "plan.txtpb",
                             "--seed", seed, "--trace", "text")
            self.assertEqual(trace.count("= saved"), 2)


class Datagrams(LinuxTest):
    PROGRAM = """
        one = socket.socket(type=socket.SOCK_DGRAM)
        one.bind(("", 7000))
        time.sleep(0.5)
        if FIRST:
            for number in range(200):
                one.sendto(b"%d" % number, ("n2", 7000))
                time.sleep(0.005 * (number % 2))
        else:
            time.sleep(5)
            one.setblocking(False)
            got = []
            while True:
                try: got.append(int(one.recv(9)))
                except BlockingIOError: break
            print("= lost", len(set(got)) < 200, "copied", len(set(got)) < len(got))
            print("= overtaken", got != sorted(got), "any", len(got) > 50)"""

    def fates(self, plan="", network=""):
        told = self.told(self.PROGRAM, plan, f"network {{ {network} }}")
        return re.findall(r"(\w+) True", " ".join(told))

    def test_datagrams_are_lost_copied_and_overtaken(self):
        self.assertEqual(self.fates(network="latency_us_min: 99 latency_us_max: 99"), ["any"])
        self.assertEqual(self.fates(), ["overtaken", "any"])
        self.assertEqual(self.fates(network="loss_ppm: 99999 duplicate_ppm: 99999"),
                         ["lost", "copied", "overtaken", "any"])

    def test_none_crosses_a_cut_link(self):
        self.assertEqual(self.fates(CUT.replace("at_ms: 1000", "at_ms: 800"))[0], "lost")

    def test_a_port_without_a_socket_refuses(self):
        self.assertEqual(self.told("""
            one = socket.socket(type=socket.SOCK_DGRAM)
            one.connect(("n2", 7000))
            if FIRST: one.send(b"x"), tell(one.recv, 1)"""), ["0 s n1 ECONNREFUSED"])

    def test_a_refusal_brings_the_datagram_back(self):
        self.assertEqual(self.told("""
            one = socket.socket(type=socket.SOCK_DGRAM)
            one.setsockopt(0, 11, 1)  # IP_RECVERR
            if FIRST:
                one.sendto(b"back", ("n2", 7000)), time.sleep(0.5)
                tell(lambda: one.recvmsg(9, 99, socket.MSG_ERRQUEUE)[::3])"""),
                         ["0 s n1 (b'back', ('127.1.0.2', 7000))"])

    def test_a_peer_has_its_own_socket_with_its_own_buffer(self):
        self.assertEqual(self.told("""
            group = [socket.socket(type=socket.SOCK_DGRAM) for _ in range(3)]
            for one in group:
                one.setsockopt(1, socket.SO_REUSEADDR, 1), one.bind(("", 7000))
                one.setsockopt(0, socket.IP_TTL, 255), one.setsockopt(0, 12, 1)  # IP_RECVTTL
            one = group[1]
            one.connect(("n2" if FIRST else "n1", 7000)), time.sleep(0.2)
            if FIRST:
                one.setsockopt(0, 10, 2)  # IP_MTU_DISCOVER, which forbids fragments
                tell(one.send, bytes(1473))
                for _ in range(50): one.send(bytes(1472))
            else:
                one.setsockopt(1, socket.SO_RCVBUF, 3000), time.sleep(1)
                for one in group + [one, one]:
                    tell(lambda: one.recvmsg(9, 99, socket.MSG_DONTWAIT)[1][0][2][0])"""),
                         ["0 s n1 EMSGSIZE"] + [f"1 s n2 {text}" for text in (
                             "EAGAIN", 255, "EAGAIN", 255, "EAGAIN")])


class Libraries(LinuxTest):
    def test_a_program_that_is_linked_with_libvoidstar(self):
        self.write("main.c", """
            #include <stdio.h>
            void __sanitizer_cov_trace_pc_guard_init(), __sanitizer_cov_trace_pc_guard(),
                fuzz_set_source_name(), fuzz_info_message(), fuzz_exit();
            int fuzz_getchar(), fuzz_coin_flip();
            long fuzz_getblob(char*, long);
            int main() {
              char bytes[9];
              int guard = 0, all = 0, heads = 0;
              __sanitizer_cov_trace_pc_guard_init(&guard, &guard + 1);
              __sanitizer_cov_trace_pc_guard(&guard);
              fuzz_set_source_name("a"), fuzz_info_message("b");
              for (int i = 0; i < 99; ++i) all |= fuzz_getchar(), heads |= fuzz_coin_flip();
              fprintf(stderr, "= %d %d %ld\\n", all, heads, fuzz_getblob(bytes, 9));
              fuzz_exit(7);
            }""")
        names = re.findall(r"\b((?:fuzz|__san)\w+)\(", (self.folder / "main.c").read_text())
        self.write("stub.c", "".join(f"void {name}() {{}}\n" for name in set(names)))
        subprocess.run("gcc -shared stub.c -o libvoidstar.so && gcc -std=c99 main.c -o main -L. "
                       "-lvoidstar && rm libvoidstar.so", shell=True, cwd=self.folder, check=True)
        self.assertEqual(self.told("if FIRST: tell(lambda: os.system('/cluster/main') >> 8)"),
                         ["0 s n1 255 1 9", "0 s n1 7"])

    def test_python_uses_bytecode_only_while_it_is_fresh(self):
        def save(text, at):
            os.utime(self.write("lib/word.py", f"WORD = '{text}'"), (at, at))

        def compile_at(at):
            subprocess.run(["/usr/bin/python3", "-m", "compileall", "-qf", self.folder / "lib"],
                           check=True, env={})
            os.utime(next(self.folder.glob("lib/__pycache__/*")), (at, at))

        def outcome():
            told = self.told("""
                opened = []
                sys.addaudithook(lambda event, what: event == "open" and opened.append(what[0]))
                from lib.word import WORD
                if FIRST: print("=", WORD, "compiled" * ("/cluster/lib/word.py" in opened))""")
            return told[0].split()[3:], re.search(r"digest \w+", self.trace)[0]

        save("one", 1000.25), compile_at(1000.5)
        first = outcome()
        self.assertEqual(first[0], ["one"])
        save("one", 2000.25), compile_at(2000.5)
        self.assertEqual(outcome(), first)
        # In the same second, which Python itself would miss; later; and an older file.
        for at in 2000.75, 3000, 1000:
            save("two", at)
            self.assertEqual(outcome()[0], ["two", "compiled"])


class Guards(LinuxTest):
    def test_a_leak_is_killed_at_the_same_event_in_every_run(self):
        leak = """
            kept = []
            for _ in range({}):
                kept.append(b"x" * (8 << 20)), time.sleep(0.1)
            tell(len, kept)"""
        self.assertEqual(self.told(leak.format(8), more="memory_mb: 100"), ["0 s n1 8", "0 s n2 8"])
        digests = set()
        for _ in range(3):
            self.assertEqual(self.told(leak.format(99), more="memory_mb: 100", code=1), [])
            self.assertIn("is killed for lack of memory", self.trace)
            digests.add(re.search(r"digest \w+", self.trace)[0])
        self.assertEqual(len(digests), 1)

    def test_one_call_cannot_take_more(self):
        self.told("import mmap; mmap.mmap(-1, 1 << 40, mmap.MAP_PRIVATE | mmap.MAP_POPULATE)",
                  code=1)
        self.assertIn("4096 MiB of memory are used up", self.trace)

    def test_polling_gets_a_hint(self):
        self.told("while FIRST and time.process_time() < 15: os.path.exists('never')")
        self.assertIn("n1 mostly polls or spins", self.trace)
        self.assertNotIn("n2 mostly", self.trace)

    def test_a_loop_that_counts_yields_where_the_file_says(self):
        self.write("loop.c", """
            #include <pthread.h>
            #include <stdio.h>
            #include <unistd.h>
            volatile long count, is_over;
            void* end(void* none) { usleep(9000); is_over = 1; return none; }
            int main() {
              pthread_t other;
              pthread_create(&other, 0, end, 0);
              while (!is_over) ++count;
              fprintf(stderr, "= %ld\\n", count);
              pause();
            }""")
        subprocess.run(["gcc", "loop.c", "-o", "loop"], cwd=self.folder, check=True)
        program = "os.execv('/cluster/loop', ['loop'])"
        self.told(program, code=5)
        advice = re.search(r"yields_at: 0x\w+", self.trace)[0]
        told = self.told(program, more=advice)
        self.assertEqual((len(told), told), (2, self.told(program, more=advice)))

    def test_reading_the_clock_in_a_loop_is_polling(self):
        self.told("""
            end = time.time() + 20
            while FIRST and time.time() < end:
                os.write(os.pipe()[1], b"x"), os.closerange(3, 9), [time.time() for _ in range(999)]
            """)
        self.assertIn("n1 mostly polls or spins", self.trace)

    def test_the_report_of_a_sanitizer_is_a_violation(self):
        self.write("reads.c", "void* malloc(unsigned long); volatile char* kept; "
                              "int main(int count, char** words) "
                              "{ return (kept = malloc(2))[count] & 0; }")
        subprocess.run(["gcc", "-fsanitize=address", "reads.c", "-o", "reads"], cwd=self.folder,
                       check=True)
        self.assertEqual(self.told("tell(os.system, '/cluster/reads')")[0], "0 s n1 0")
        self.told("os.system('/cluster/reads beyond')", code=1)
        self.assertIn("prints SUMMARY: AddressSanitizer: heap-buffer-overflow", self.trace)

    def test_for_also_ends_the_run_without_faults(self):
        self.write("cluster.txtpb",
                   'nodes { count: 1 run: "sha1sum /dev/zero" }\n' + WAITING)
        begin = time.monotonic()
        said = self.sim("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..9", "--for", "1s",
                        "--out", "a/b", codes=(4,))
        self.assertIn("need longer than --for", said)
        self.assertLess(time.monotonic() - begin, 30)
        self.assertTrue((self.folder / "a/b").is_dir())


class FilesAsTyped(ClusterTest):
    def run_file(self, text, code=0, **how):
        return self.sim("run", "--cluster", self.write("cluster.txtpb", text), "--scenario",
                        "no-faults", "--trace", "text", codes=(code,), **how)

    def test_commands_and_variables(self):
        script = '#!/bin/sh\nprintf "<%s>" "$@" "$E"; echo; exec sleep 999\n'
        self.write("show", script).chmod(0o755)
        for arguments, variable, shown in [
                ('--save "" x', "E=1", "<--save><><x><1>"), ('--save ""', "E= 1", "<--save><>< 1>"),
                (r"a \\\n b", "E = 1", "<a><b><1>"), ("'a {IP}'", "E=", "<a {IP}><>"),
                ("{IP}:1", "export E={ID}", "<127.1.0.1:1><1>")]:
            said = self.run_file(f'nodes {{ count: 1 run: "{{here}}/show {arguments}" environment: '
                                 f'"{variable}" }} survives: [crash, "KILL"] {WAITING}')
            self.assertIn(shown, said)
            self.assertEqual("{IP} stays as it is" in said, "{IP}" in shown)
        self.assertIn("NAME=VALUE", self.run_file(
            f'nodes {{ count: 1 run: "true" environment: "set E=1" }} {WAITING}', 2))

    def test_a_script_that_linux_would_not_run(self):
        for text, reason in [("#!/bin/sh\r\n", "CRLF"), ("\ufeff#!/bin/sh\n", "byte order mark"),
                             ("sleep 9\n", "a first line such as #!/bin/sh")]:
            self.write("start", text).chmod(0o755)
            self.assertIn(reason, self.run_file(
                f'nodes {{ count: 1 run: "{{here}}/start" }} {WAITING}', 2))

    def test_what_only_a_shell_would_read_gets_a_warning(self):
        self.write("start.sh", "sleep 999 # a comment\r\n")
        said = self.run_file('nodes { count: 1 run: "sh {here}/start.sh # why" '
                             f'environment: "E=$E:x" }} {WAITING}')
        for warning in "(CRLF)", "'#' begins no comment", "'$E:x' stays as it is":
            self.assertRegex(said, "warning: .*" + re.escape(warning))

    def test_another_program_of_the_same_name(self):
        self.write("bin/sleep", "#!/bin/sh\n").chmod(0o755)
        said = self.run_file(f'nodes {{ count: 1 run: "sleep 999" }} {WAITING}',
                             env=os.environ | {"PATH": f"{self.folder}/bin:/usr/bin"})
        self.assertIn(f"sleep runs as /usr/bin/sleep, although your PATH has {self.folder}/", said)

    def test_what_cannot_be_a_value_is_the_fault_of_the_client(self):
        for model, text, oracle in [("register", "None", "client"), ("register", "", "client"),
                                    ("register", "7", "linearizability"), ("kv", "nil", "client"),
                                    ("kv", "v7", "linearizability"), ("set", "[]", "client")]:
            self.write("client", "while read -r word rest; do case $word in read|get) "
                                 f"echo '{text}';; cas) echo unknown;; *) echo ok;; esac; done")
            said = self.run_file('nodes { count: 1 run: "sleep 999" } '
                                 f'clients {{ run: "sh {{here}}/client" }} model: "{model}"', 1)
            self.assertIn(f"VIOLATION of {oracle}", said)

    def date_in_order(self, names, first):
        for number, name in enumerate(names):
            os.utime(self.folder / name, (0, first + number))

    @testing.needs("make")
    def test_make_tests_the_edited_program_and_another_checkout_replays_that(self):
        self.write("Makefile", "check: built\n\tsh built\nbuilt: source\n\tcp source built\n")
        self.write("built", "exit 0"), self.write("source", "exit 1")
        self.date_in_order(["Makefile", "built", "source"], 1000)
        self.sim("sweep", "--seeds", "2..2", "--out", "found", "--", "make", "check", codes=(1,))
        same, changed = "every event matches", "make's files by age has changed"
        for names, expected in ((["Makefile", "built", "source"], [same]),
                                (["built", "source", "Makefile"], [same, changed]),
                                (["Makefile", "source", "built"], [changed])):
            self.date_in_order(names, 2_000_000_000)
            said = self.sim("replay", "found/seed-2.capsule", codes=range(5))
            self.assertEqual([one for one in (same, changed) if one in said], expected)
