"""Tests Tally as a library, as a user would use it: installs Tally into an empty directory, and
builds and runs the lock service in examples/locks against it. The simulator must find the two
mistakes in its folder mistakes. The page examples/locks/README.md must show the same code.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.error
import urllib.request

from compiler_cache import compiler_cache
from pages_test import REAL_TIMES, commands_of, outdated, wanted_code, with_output
from wrapping import unwrapped

from cluster import free_ports, wait_for
import testing

TOP = pathlib.Path(__file__).resolve().parents[2]
EXAMPLE = TOP / "examples" / "locks"
OTHER_SYSTEM = TOP / "examples" / "single"
BUILD = testing.BUILD
os.environ.update(compiler_cache())

# A program that uses only Tally::core.
CORE_PROJECT = """
cmake_minimum_required(VERSION 3.25)
project(core LANGUAGES CXX)
find_package(Tally 0.1 REQUIRED COMPONENTS core)
add_executable(program program.cpp)
target_link_libraries(program PRIVATE Tally::core)
"""
CORE_PROGRAM = """
#include <tally/core/counter/counters.h>
int main() { return tally::Counters().value("hits") == 0 ? 0 : 1; }
"""
# A server that registers a callback for leader changes. The callback ends the program as soon as
# the server's own node is the leader.
LISTENING_SERVER = """
#include <tally/core/node/node.h>
#include <tally/serve.h>
#include <cstdlib>
#include "locks.h"
struct Listener : tally::LeaderListener {
  void on_leader(const Leader& leader) override {
    if (leader.is_this_node) std::_Exit(42);
  }
} listener;
int main(int argc, char** argv) { return tally::serve(argc, argv, Locks(), &listener); }
"""
# A client that reads one command or query from each line of its input, and prints the result.
INTERACTIVE_CLIENT = """
#include <tally/client.h>
#include <iostream>
int main(int, char** argv) {
  tally::BlockingClient client({.peers = argv[1], .timeout = std::chrono::seconds(3)});
  for (std::string line; std::getline(std::cin, line);) {
    const auto result = line.find(' ') == line.npos ? client.query(line) : client.execute(line);
    std::cout << to_string(result.outcome) << ' ' << result.reply << '|' << result.error
              << std::endl;
  }
}
"""
# The beginning of Locks::apply(), with several mistakes.
MISTAKES = """\
    const std::string mistake = std::getenv("MISTAKE");
    Command command(text);
    if (mistake == "throw" && command.verb == "free") leases_.at("no such lock");
    if (mistake == "null" && command.verb == "free") *static_cast<volatile int*>(nullptr) = 1;
    if (mistake == "owner") command.owner += "?";
    if (mistake == "clock") now = now + std::chrono::system_clock::now().time_since_epoch().count();
"""
# C++ code for a function crash(), which a test inserts into single.h. The environment variable
# CRASH selects how the function crashes.
CRASHES = """
#include <unistd.h>
#include <cassert>
int recurse(int depth) { return depth < 0 ? 0 : 1 + recurse(depth + 1); }
void crash() {
  const std::string how = std::getenv("CRASH");
  if (how == "exit") std::exit(0);
  if (how == "_exit") _exit(1);
  if (how == "assert") assert(1 + 1 == 3);
  if (how == "throw") throw std::runtime_error("out of luck");
  if (how == "abort") std::abort();
  if (how == "recurse") recurse(0);
}
"""


def run(*command, code=0, cwd=None):
    """Runs a command, and returns what it has printed to stdout."""
    done = subprocess.run([str(word) for word in command], cwd=cwd, text=True, capture_output=True,
                          stdin=subprocess.DEVNULL, check=False)
    if done.returncode != code:
        raise AssertionError(f"{command} ended with exit code {done.returncode}, and not {code}:\n"
                             f"{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return unwrapped(done.stdout)


@unittest.skipIf("TALLY_SANITIZE" in os.environ,
                 "the example would have to be built with the same sanitizers")
class LibraryTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.home = pathlib.Path(tempfile.mkdtemp(prefix="tally-library-"))
        cls.addClassCleanup(shutil.rmtree, cls.home, ignore_errors=True)
        cls.data = pathlib.Path(
            cls.enterClassContext(tempfile.TemporaryDirectory(dir=testing.data_folder)))
        cls.prefix = cls.home / "prefix"
        run("cmake", "--install", BUILD, "--prefix", cls.prefix)
        cls.example = cls.home / "locks"
        shutil.copytree(EXAMPLE, cls.example)
        run("cmake", "-B", "build", f"-DCMAKE_PREFIX_PATH={cls.prefix}", cwd=cls.example)
        # The programs of the unchanged example are built once, and kept.
        cls.original = cls.home / "original"
        cls.original.mkdir()
        run("cmake", "--build", "build", "--parallel", os.cpu_count(), cwd=cls.example)
        for program in "lockd", "lockctl", "locksim":
            shutil.copy(cls.example / "build" / program, cls.original)
        # The default linker has now been tested. lld is three times as fast for the variants.
        if testing.installed("ld.lld"):
            run("cmake", "-B", "build", "-DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=lld", cwd=cls.example)

    @classmethod
    def build(cls, *programs):
        """Builds only these programs, from the example as it is now. Returns their paths."""
        run("cmake", "--build", "build", "--parallel", os.cpu_count(), "--target", *programs,
            cwd=cls.example)
        return [cls.example / "build" / program for program in programs]

    def test_the_lock_example_passes_a_sweep(self):
        summary = json.loads(run(self.original / "locksim", "sweep", "--seeds", "1..300",
                                 "--json").splitlines()[-1])
        self.assertEqual(summary["ok"], 300)

    def find_mistake(self, name, *flags):
        """Builds the example with a mistake, and searches for a failing run. Shrinks and explains
        this run. Returns its result, the scenario file, and the explanation.
        """
        patch = EXAMPLE / "mistakes" / f"{name}.patch"
        run("patch", "-p1", "-i", patch, cwd=self.example)
        try:
            [locksim] = self.build("locksim")
            lines = run(locksim, "sweep", "--seeds", "1..1000", "--stop-at-first", "--json",
                        *flags, code=1)
            found = next(failure for failure in map(json.loads, lines.splitlines())
                         if failure.get("violation"))
            self.assertTrue(found["replay"].startswith("locksim run --seed "), found["replay"])
            scenario = self.home / f"{name}.txtpb"
            run(locksim, "shrink", "--seed", found["seed"], "--out", scenario, *flags)
            replayed = run(locksim, "run", "--seed", found["seed"], "--json", *flags, code=1)
            return (json.loads(replayed.splitlines()[-1]), scenario.read_text(encoding="utf-8"),
                    run(locksim, "explain", scenario, code=1))
        finally:
            run("patch", "-R", "-p1", "-i", patch, cwd=self.example)

    def test_the_simulator_finds_a_snapshot_bug_at_once(self):
        found, scenario, explanation = self.find_mistake("lease-missing-in-snapshot")
        self.assertLessEqual(found["seed"], 2)
        self.assertNotIn("fault {", scenario)
        self.assertIn("save() or load() leaves out a field", explanation)

    def test_every_listed_scenario_runs(self):
        locksim = self.original / "locksim"
        names = [json.loads(line)["name"] for line in run(locksim, "list", "--json").splitlines()]
        self.assertIn("figure-8", names)
        for name in names:
            run(locksim, "run", "--scenario", name)
        guide = (EXAMPLE / "README.md").read_text(encoding="utf-8")
        scenario = self.home / "replies.txtpb"
        scenario.write_text(re.search(r"```txtpb\n(.*?)```", guide, re.S)[1], encoding="utf-8")
        self.assertRegex(run(locksim, "run", "--scenario", scenario),
                         r"class: +\d+ commands, \d+ queries, [1-9]\d* expir")

    def add_mistakes(self):
        """Lets the variable MISTAKE choose a mistake of the example."""
        self.edit_example("locks.h", "    const Command command(text);\n", MISTAKES)
        self.edit_example("locks.h", "#include <map>", "#include <chrono>\n#include <map>")

    def test_a_mistake_leads_to_its_line(self):
        self.add_mistakes()
        [locksim] = self.build("locksim")
        lines = (self.example / "locks.h").read_text(encoding="utf-8").splitlines()
        for mistake, named in ("throw", "'map::at'"), ("null", "segmentation fault"):
            line = next(number for number, text in enumerate(lines, 1) if f'"{mistake}"' in text)
            for command in ("sweep", "--seeds", "1..2"), ("run", "--seed", "1"):
                said = run("env", f"MISTAKE={mistake}", locksim, *command, code=1)
                self.assertIn(named, said)
                self.assertRegex(said, r"in the command 'free \w+ \w+' of entry \d+")
                self.assertRegex(said, rf"in Locks::apply\(\) at \S*locks.h:{line}\b")
        with_clock = ("env", "MISTAKE=clock", locksim)
        run(*with_clock, "sweep", "--seeds", "1..1", "--out", self.home / "clock", code=1)
        said = run(*with_clock, "replay", self.home / "clock" / "seed-1.capsule", code=1)
        self.assertIn("this program is not deterministic", said)
        self.assertNotIn("every event matches", said)

    def test_real_nodes_notice_a_different_state_and_name_the_entry_of_a_crash(self):
        self.add_mistakes()
        [lockd] = self.build("lockd")
        *ports, metrics_port = free_ports(4)
        peers = ",".join(f"{node}=127.0.0.1:{port}" for node, port in enumerate(ports, 1))
        tallyctl = [self.prefix / "bin" / "tallyctl", "--timeout-ms", "30000", "--peers", peers]
        log = self.home / "differs.log"

        def start(node, mistake, *more):
            process = self.enterContext(subprocess.Popen(
                [lockd, "--id", str(node), "--data", self.data / f"differs{node}", "--peers", peers,
                 "--bootstrap", *more], env=dict(os.environ, MISTAKE=mistake),
                stderr=self.enterContext(log.open("ab")) if node == 3 else subprocess.DEVNULL))
            self.addCleanup(process.kill)
            return process

        def status():
            return subprocess.run([*tallyctl, "--json", "status"], capture_output=True, text=True,
                                  check=False)

        majority = [start(1, ""), start(2, "")]
        third = start(3, "owner", "--priority", "9",
                      "--metrics-listen", f"127.0.0.1:{metrics_port}")
        taken = json.loads(run(*tallyctl, "--json", "execute", "take door ann 600000"))
        wait_for(lambda: "outvotes node 3" in status().stderr, "the difference")
        wait_for(lambda: json.loads(status().stdout)["nodes"][2]["leader"] in (1, 2), "a leader")
        said = status()
        self.assertEqual(said.returncode, 1)
        index = int(re.search(r"nodes 1 and 3 after entry (\d+)", said.stderr)[1])
        self.assertGreaterEqual(index, int(taken["token"].split(":")[-1]))
        self.assertEqual(run(*tallyctl, "query", "--node", "3", "door"), "ann\n")
        with urllib.request.urlopen(f"http://127.0.0.1:{metrics_port}/metrics", timeout=20) as page:
            self.assertRegex(page.read().decode(), r'tally_peer_differs_at\{.*peer="1"\} [1-9]')
        self.assertRegex(log.read_text("utf-8"), r"warning .* node 2 differ after entry \d+")

        # After a restart, it needs no peer to know that it is outvoted.
        node_file = self.data / "differs3" / "NODE"
        wait_for(lambda: "outvoted: true" in node_file.read_text("utf-8"), "the stored verdict")
        for process in majority:
            process.send_signal(signal.SIGSTOP)
        third.kill()
        third.wait()
        third = start(3, "owner")
        wait_for(lambda: log.read_text("utf-8").count("neither leads nor") == 2, "the old verdict")
        for process in majority:
            process.send_signal(signal.SIGCONT)

        # The node has no snapshot, so it applies the log again, and now without that mistake.
        third.kill()
        third.wait()
        third = start(3, "throw")
        wait_for(lambda: status().returncode == 0, "equal states")
        freed = json.loads(run(*tallyctl, "--json", "execute", "free gate bob"))
        self.assertEqual(third.wait(timeout=30), -signal.SIGABRT)
        what, last = log.read_text("utf-8").splitlines()[-2:]
        self.assertIn("map::at", what)
        self.assertRegex(last, r"^lockd: crashed while it applied entry \d+ ")
        self.assertLessEqual(int(re.search(r"\d+", last)[0]), int(freed["token"].split(":")[-1]))

    def test_the_simulator_finds_a_bug_in_apply_without_faults(self):
        found, scenario, explanation = self.find_mistake("anybody-can-free")
        self.assertEqual(found["violation"]["oracle"], "witness")
        self.assertNotIn("fault {", scenario)
        self.assertIn("free ", explanation)

    def test_the_lock_example_runs_as_a_real_node(self):
        address = f"1=127.0.0.1:{free_ports(1)[0]}"
        node = subprocess.Popen([self.original / "lockd", "--id", "1", "--data",
                                 self.data / "data", "--peers", address, "--bootstrap"],
                                stderr=subprocess.DEVNULL)
        try:
            tallyctl = [self.prefix / "bin" / "tallyctl", "--peers", address]
            until = time.monotonic() + 30
            while subprocess.run([*tallyctl, "status"], capture_output=True,
                                 check=False).returncode != 0:
                self.assertLess(time.monotonic(), until, "the node does not lead")
            self.assertEqual(run(*tallyctl, "execute", "take door ann 60000"), "ann\n")
            self.assertEqual(run(*tallyctl, "execute", "take", "door", "bob", "60000", code=5), "")
            self.assertEqual(run(*tallyctl, "query", "door"), "ann\n")
            run(*tallyctl, "execute", "open door", code=2)
            answer = json.loads(run(*tallyctl, "--json", "query", "gate"))
            self.assertEqual((answer["outcome"], answer["reply"]), ("ok", "nobody"))
            self.check_keys_and_tokens(tallyctl)
            self.check_the_example_client(address)
        finally:
            node.terminate()
            self.assertEqual(node.wait(), 0)
        refused = subprocess.run([self.prefix / "bin" / "tallyd", "--id", "1", "--data",
                                  self.data / "data", "--peers", address], text=True,
                                 capture_output=True, check=False, timeout=30)
        self.assertIn("contains locks, but this node was started to store counters", refused.stderr)

    def check_keys_and_tokens(self, tallyctl):
        take = [*tallyctl, "--json", "execute", "--once", "k", "take safe eve 60000"]
        run(*take)
        token = json.loads(run(*tallyctl, "--json", "execute", "free safe eve"))["token"]
        self.assertEqual(json.loads(run(*take))["reply"], "eve")
        self.assertEqual(run(*tallyctl, "query", "--at-least", token, "safe"), "nobody\n",
                         "the repeated command must not take the lock again")
        run(*tallyctl, "execute", "--once", "k", "take safe bob 1", code=5)
        run(*tallyctl, "execute", "--once", "long", f"take {600 * 'x'} bob 1", code=2)
        run(*tallyctl, "get", "door", code=2)

    def check_the_example_client(self, address):
        lockctl = self.original / "lockctl"
        self.assertRegex(run(lockctl, address, "gate", "bob"), r"^taken at log index \d+\n$")
        self.assertEqual(run(lockctl, address, "gate", "eve", code=1), "the lock belongs to bob\n")
        for peers, lock, error in ((address, "two words", "write 'take LOCK OWNER MS'"),
                                   ("nonsense", "gate", "peers")):
            failed = subprocess.run([lockctl, peers, lock, "eve"], text=True, capture_output=True,
                                    check=False)
            self.assertIn(error, failed.stderr)

    def test_a_blocking_client_survives_a_restart_of_the_node(self):
        source = self.example / "lockctl.cpp"
        self.addCleanup(source.write_text, source.read_text(encoding="utf-8"), encoding="utf-8")
        source.write_text(INTERACTIVE_CLIENT, encoding="utf-8")
        [lockctl] = self.build("lockctl")
        address = f"1=127.0.0.1:{free_ports(1)[0]}"

        def start(program, *arguments, **streams):
            process = self.enterContext(subprocess.Popen(
                [program, *arguments], text=True, **streams))
            self.addCleanup(process.kill)
            return process

        def start_node():
            return start(self.original / "lockd", "--id", "1", "--data", self.data / "restart",
                         "--peers", address, "--bootstrap", stderr=subprocess.DEVNULL)

        client = start(lockctl, address, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

        def ask(request):
            print(request, file=client.stdin, flush=True)
            return client.stdout.readline().strip().split("|")

        def wait_for_node():
            run(self.prefix / "bin" / "tallyctl", "--peers", address, "--timeout-ms", "30000",
                "query", "door")

        node = start_node()
        wait_for_node()
        self.assertEqual(ask("take door ann 60000"), ["ok ann", ""])
        self.assertEqual(ask("take door bob 60000"), ["rejected ann", "rejected: ann"])
        # Pause the node, so that the next request times out. The client must report the timeout,
        # and not repeat the previous request's error ("rejected: ann").
        node.send_signal(signal.SIGSTOP)
        os.waitpid(node.pid, os.WUNTRACED)
        self.assertRegex(ask("take gate bob 60000")[1], r"^outcome unknown \(timed_out\)")
        node.kill()
        node.wait()
        self.assertEqual(ask("free door ann")[0], "not_applied ")
        start_node()
        wait_for_node()
        self.assertEqual(ask("door"), ["ok ann", ""])
        self.assertEqual(ask("free door ann"), ["ok nobody", ""])

    def edit_example(self, name, old, new):
        """Changes a file of the example until the end of the test."""
        path = self.example / name
        code = path.read_text(encoding="utf-8")
        self.assertIn(old, code)
        self.addCleanup(path.write_text, code, encoding="utf-8")
        path.write_text(code.replace(old, new), encoding="utf-8")

    def test_long_commands_and_replies_cause_no_false_alarms_in_the_simulator(self):
        # Give one lock a long name, so that its commands cannot have an idempotency key. Also make
        # the reply to one query too long to send.
        self.edit_example("locks_workload.h", 'lock = random % 2 == 0 ? "door" : "gate"',
                          'lock = random % 2 == 0 ? "door" : std::string(3000, 103)')
        self.edit_example("locks_workload.h", '"door" : "gate"; }', '"door" : "all"; }')
        for name in "locks.h", "locks_workload.h":
            self.edit_example(name, "owner;\n    return true;",
                              'owner;\n    if (lock == "all") reply.resize(200000);\n'
                              "    return true;")
        run(*self.build("locksim"), "sweep", "--seeds", "1..20", "--set",
            "workload.keyed_percent=30")

    def test_a_run_with_binary_commands_can_be_shrunk_and_explained(self):
        self.edit_example("locks_workload.h", 'lock = random % 2 == 0 ? "door" : "gate"',
                          r'lock = std::string("g\0e", 3)')
        self.assertIn("g\\x00e", self.find_mistake("anybody-can-free")[2])

    def test_a_node_says_that_it_does_not_know_a_command(self):
        self.edit_example("locks.h", '(verb == "free" && words)', '(verb != "take" && words)')
        old, [new] = self.original / "lockd", self.build("lockd")
        *ports, metrics_port = free_ports(4)
        peers = ",".join(f"{node}=127.0.0.1:{port}" for node, port in enumerate(ports, 1))
        tallyctl = [self.prefix / "bin" / "tallyctl", "--timeout-ms", "30000", "--peers", peers]

        def start(program, node, *more):
            process = self.enterContext(subprocess.Popen(
                [program, "--id", str(node), "--data", self.data / f"mixed{node}", "--peers", peers,
                 "--bootstrap", *more], stderr=subprocess.DEVNULL))
            self.addCleanup(process.kill)
            return process

        start(new, 1)
        start(new, 2)
        founder = start(new, 3)
        run(*tallyctl, "execute", "take door ann 1000")
        founder.terminate()
        founder.wait()
        run(*tallyctl, "execute", "drop door ann")
        start(old, 3, "--metrics-listen", f"127.0.0.1:{metrics_port}")
        wait_for(lambda: "node 3: cannot catch up" in run(*tallyctl, "status"), "a warning")
        with self.assertRaises(urllib.error.HTTPError) as answer:
            urllib.request.urlopen(f"http://127.0.0.1:{metrics_port}/readyz", timeout=20)
        self.assertIn(b"cannot be applied", answer.exception.read())

    def test_a_state_machine_needs_a_name(self):
        self.edit_example("locks.h", 'return "locks";', 'return "";')
        run("timeout", 30, *self.build("lockd"), "--id", "1", "--data",
            self.data / "nameless", "--peers", f"1=127.0.0.1:{free_ports(1)[0]}", "--bootstrap",
            code=2)

    def test_the_simulator_compares_refused_queries_with_the_model(self):
        # Change the state machine so that it refuses queries about free locks. The simulator must
        # notice that the reference implementation still answers them.
        sweep = ("sweep", "--seeds", "1..20")
        end_of_read = "owner;\n    return true;"
        self.edit_example("locks.h", end_of_read, "owner;\n    return lease != leases_.end();")
        self.assertRegex(run(*self.build("locksim"), *sweep, code=1),
                         r"refused at entry \d+.*model answered 'nobody'")
        self.edit_example("locks_workload.h", end_of_read, 'owner;\n    return reply != "nobody";')
        run(*self.build("locksim"), *sweep)

    def test_a_leader_listener_is_notified_of_the_new_leader(self):
        source = self.example / "lockd.cpp"
        self.addCleanup(source.write_text, source.read_text(encoding="utf-8"), encoding="utf-8")
        source.write_text(LISTENING_SERVER, encoding="utf-8")
        run("timeout", 30, *self.build("lockd"), "--id", "1", "--data",
            self.data / "listener", "--peers", f"1=127.0.0.1:{free_ports(1)[0]}", "--bootstrap",
            code=42)

    def test_a_python_state_machine_passes_a_sweep(self):
        environment = dict(os.environ, TALLY_LIBRARY=str(self.prefix / "lib" / "libtally.so"))
        done = subprocess.run([sys.executable, self.example / "locks.py", "simulate", "sweep",
                               "--seeds", "1..10", "--json"], env=environment, text=True,
                              capture_output=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual(json.loads(done.stdout.splitlines()[-1])["ok"], 10)

    def test_a_python_state_machine_can_opt_in_to_the_server_level(self):
        command = ("env", f"TALLY_LIBRARY={self.prefix / 'lib' / 'libtally.so'}", sys.executable,
                   self.example / "locks.py", "simulate", "run", "--seed", "1", "--level", "server")
        run(*command, code=2)
        self.edit_example("locks.py", "    # Merge the script name",
                          "    library.tally_enable_server_level()\n    # Merge the script name")
        self.assertIn("verdict ok", run(*command))

    def test_a_python_state_machine_is_compared_with_its_model(self):
        # The model is a copy of the state machine whose answer to every query is "wrong".
        self.edit_example("locks.py", "    # Merge the script name", """\
    model = Machine.from_buffer_copy(machine)
    wrong = callbacks(Machine, read=lambda *arguments: answer(arguments[-1], "wrong") or True)
    model.read = wrong.read
    workload.model = ctypes.addressof(model)
    # Merge the script name""")
        said = run("env", f"TALLY_LIBRARY={self.prefix / 'lib' / 'libtally.so'}", sys.executable,
                   self.example / "locks.py", "simulate", "run", "--seed", "1", code=1)
        self.assertIn("the model answered 'wrong'", said)

    @contextlib.contextmanager
    def python_node(self, name, old, new):
        """Runs a node with a version of locks.py in which `new` replaces `old`. Yields the process
        and the beginning of a tallyctl command for this node.
        """
        code = (self.example / "locks.py").read_text(encoding="utf-8")
        self.assertIn(old, code)
        script = self.home / f"{name}.py"
        script.write_text(code.replace(old, new), encoding="utf-8")
        address = f"1=127.0.0.1:{free_ports(1)[0]}"
        environment = dict(os.environ, TALLY_LIBRARY=str(self.prefix / "lib" / "libtally.so"))
        with subprocess.Popen([sys.executable, script, "serve", "--id", "1", "--data",
                               self.data / name, "--peers", address, "--bootstrap"],
                              env=environment, stderr=subprocess.DEVNULL) as node:
            try:
                yield node, [self.prefix / "bin" / "tallyctl", "--timeout-ms", "30000", "--peers",
                             address]
            finally:
                node.kill()

    def test_a_state_machine_of_a_user_can_be_recovered(self):
        with self.python_node("lost", "import", "import") as (_, tallyctl):
            run(*tallyctl, "execute", "take door ann 600000")
            run(*tallyctl, "snapshot")
        (self.data / "lost" / "NODE").unlink()
        run(*tallyctl, "unsafe-recover", self.data / "lost", "--accept-data-loss")
        with self.python_node("lost", "import", "import") as (_, tallyctl):
            self.assertEqual(run(*tallyctl, "query", "door"), "ann\n")

    def test_a_client_in_c_keeps_to_the_identity_that_it_is_given(self):
        source, client, libraries = self.home / "client.c", self.home / "c", self.prefix / "lib"
        source.write_text("""#include <stdio.h>
            int main(int argc, char** argv) {
              tally_client_options options = {.peers = argv[1], .identity = argv[argc - 1]};
              tally_client* client = tally_client_open(&options);
              tally_client_execute(client, "take door ann 60000", 19);
              tally_result result = tally_client_query(client, "door", 4);
              printf("%s%s", result.reply, result.error);
              tally_client_close(client);
              return result.outcome;
            }""")
        run("cc", "-include", self.prefix / "include/tally/tally.h", source, "-o", client,
            f"-L{libraries}", f"-Wl,-rpath,{libraries}", "-ltally")
        with self.python_node("told", "import", "import") as (_, tallyctl):
            word = run(*tallyctl, "identity")
            self.assertIn("another cluster", run(client, tallyctl[-1], 16 * "a", code=3))
            self.assertEqual(run(client, tallyctl[-1], word), "ann")

    def test_an_exception_in_python_stops_the_node(self):
        with self.python_node("raises", "states[state].save()", "1 / 0") as (node, tallyctl):
            for words in ("execute", "take door ann 60000"), ("snapshot",):
                # A client would wait for the dead node until its time is over.
                with subprocess.Popen([*tallyctl, *words], stdout=subprocess.DEVNULL) as client:
                    wait_for(lambda: (client.poll(), node.poll()) != (None, None), "an end", 60)
                    client.kill()
            self.assertEqual(node.wait(timeout=30), -signal.SIGABRT)

    def test_long_commands_and_replies(self):
        # Patch the example program so that it repeats the text of each reply ten times. This
        # produces very long replies.
        with self.python_node("long", "answer(reply, text)", "answer(reply, 10 * text)") as (
                node, tallyctl):
            self.assertEqual(len(run(*tallyctl, "execute", f"take a {5000 * 'x'} 1")), 50_001)
            run(*tallyctl, "execute", f"take b {60_000 * 'x'} 60000", code=4)
            self.assertEqual(len(run(*tallyctl, "query", "b")), 60_001)
            run(*tallyctl, "execute", f"take c {70_000 * 'x'} 1", code=2)
            self.assertIsNone(node.poll())

    def test_crashes_of_a_third_party_system_are_violations(self):
        project = self.home / "crashing"
        shutil.copytree(OTHER_SYSTEM, project)
        source = project / "single.h"
        code = source.read_text(encoding="utf-8").replace("class Server", CRASHES + "class Server")
        source.write_text(code.replace("    if (request.is_read) return", "    crash();\n"
                                       "    if (request.is_read) return"), encoding="utf-8")
        run("cmake", "-B", "build", f"-DCMAKE_PREFIX_PATH={self.prefix}", cwd=project)
        run("cmake", "--build", "build", cwd=project)
        for crash, named in (("exit", "exit()"), ("_exit", "exited with code 1"),
                             ("assert", "1 + 1 == 3"), ("throw", "out of luck"),
                             ("abort", "abort()"), ("recurse", "segmentation fault")):
            with self.subTest(crash=crash):
                program = ("env", f"CRASH={crash}", project / "build" / "singlesim")
                lines = run(*program, "sweep", "--seeds", "1..4", "--json", code=1).splitlines()
                self.assertEqual(json.loads(lines[-1])["violations"], 4)
                self.assertIn(named, json.loads(lines[0])["violation"]["fingerprint"])
                if crash in ("exit", "recurse"):
                    scenario = project / "story.txtpb"
                    run(*program, "shrink", "--seed", "1", "--for", "2s", "--out", scenario)
                    story = run(*program, "explain", scenario, code=1)
                    self.assertIn(named, " ".join(story.split()))

    def check_the_output_in(self, guide, project):
        """Runs the guide's `console library` block, by the rules of pages_test.py."""
        page, label = TOP / guide, "console library"
        text = page.read_text("utf-8")
        commands = commands_of(text, label)
        outputs = [run("sh", "-c", command, code=int(wanted_code(command)), cwd=project)
                   for command in commands]
        self.assertFalse(outdated(page, with_output(text, label, commands, outputs, REAL_TIMES)))

    def test_the_simulator_finds_a_bug_in_a_third_party_system(self):
        project = self.home / "single"
        shutil.copytree(OTHER_SYSTEM, project)
        run("cmake", "-B", "build", f"-DCMAKE_PREFIX_PATH={self.prefix}", cwd=project)
        run("cmake", "--build", "build", cwd=project)
        program = project / "build" / "singlesim"
        self.check_the_output_in("examples/single/README.md", project)
        symbols = run("nm", "--demangle", program)
        self.assertIn("tally::sim::World::", symbols)
        own = run("nm", "--demangle", self.prefix / "bin" / "tallysim")
        for name in ("Raft", "Node", "Wal", "ReplicatedState", "sim::TallyHost"):
            self.assertTrue(f" tally::{name}::" in own, name)
            self.assertFalse(f" tally::{name}::" in symbols, name)
        shown = run(program, "run", "--parameters", "--emit-plan", project / "plan.txtpb")
        shown += (project / "plan.txtpb").read_text("utf-8") + run(program, "run", "--help")
        self.assertIn("sync_us_max", shown)
        self.assertNotRegex(shown, "snapshot|session|lease|segment|level|entries")
        faults = [json.loads(run(program, "run", "--seed", str(seed), "--json").splitlines()[-1])
                  ["faults"] for seed in range(1, 41)]
        self.assertLess(4 * sum(one["idle"] for one in faults), sum(one["fired"] for one in faults))
        # ANSWER_EARLY switches on a deliberate bug: the server answers before its disk has synced.
        hasty = ("env", "ANSWER_EARLY=1", program)
        run(*hasty, "sweep", "--seeds", "1..200", "--stop-at-first", "--out", project / "failures",
            code=1)
        capsule = min((project / "failures").glob("*.capsule"))
        run(*hasty, "replay", capsule, code=1)
        scenario = project / "story.txtpb"
        run(*hasty, "shrink", capsule, "--out", scenario)
        self.assertLessEqual(scenario.read_text(encoding="utf-8").count("operation {"), 5)
        self.assertIn("linearizability", run(*hasty, "explain", scenario, code=1))
        self.assertEqual(run(program, "list"), "", "Tally's scenarios need several nodes")
        self.check_the_output_in("examples/single/unit-tests.md", project)
        tests = project / "build" / "single_test"
        said = run("env", "ANSWER_EARLY=1", f"TMPDIR={self.home}", tests,
                   "--gtest_filter=*RandomRuns", code=1)
        run(*hasty, "replay", re.search(r"capsule: +(.*)", said)[1], code=1)

    def test_the_unit_tests_of_the_lock_example_pass(self):
        self.assertIn("3 tests", run("env", "RC_PARAMS=max_success=10", *self.build("locks_test")))

    def test_the_core_is_usable_without_tls_json_or_cli_packages(self):
        project = self.home / "core"
        project.mkdir()
        (project / "CMakeLists.txt").write_text(CORE_PROJECT, encoding="utf-8")
        (project / "program.cpp").write_text(CORE_PROGRAM, encoding="utf-8")
        run("cmake", "-B", "build", f"-DCMAKE_PREFIX_PATH={self.prefix}",
            *(f"-DCMAKE_DISABLE_FIND_PACKAGE_{package}=ON"
              for package in ("simdjson", "prometheus-cpp", "OpenSSL", "CLI11")), cwd=project)
        run("cmake", "--build", "build", cwd=project)
        run(project / "build" / "program")

    def test_programs_show_their_version(self):
        for program in (self.prefix / "bin" / "tallyd", self.prefix / "bin" / "tallyctl",
                        self.prefix / "bin" / "tallysim", self.original / "locksim"):
            self.assertRegex(run(program, "--version"), rf"^{program.name}: Tally \d+\.\d+\.\d+")


class PageTest(unittest.TestCase):
    def test_code_in_the_docs_matches_the_example_sources(self):
        for name, example in (("examples/locks/README.md", EXAMPLE),
                              ("examples/single/README.md", OTHER_SYSTEM),
                              ("examples/single/unit-tests.md", OTHER_SYSTEM)):
            page = (TOP / name).read_text(encoding="utf-8")
            shown = re.findall(r"```(?:cpp|cmake)\n(.*?)```", page, re.S)
            self.assertGreater(len(shown), 3)
            code = "".join(path.read_text(encoding="utf-8") for path in example.iterdir()
                           if path.suffix in (".h", ".cpp", ".txt"))
            for part in shown:
                self.assertIn(part, code)
