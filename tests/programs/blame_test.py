"""A verdict blames the right party, and shows what is needed to see why."""

import json
import subprocess

from simulated import BIN
from toys import FAST, LOST, ToyTest, fault, operations


class SetUp(ToyTest):
    def test_a_mistake_in_a_command_is_no_lack_of_the_simulator(self):
        self.write("prepare.py", "import ctypes, sys\n"
                                 "ctypes.CDLL(None).syscall(239, 0, 0, 0, 0, 0)  # get_mempolicy\n"
                                 "sys.exit('unknown option --colour')\n")
        self.write("cluster.txtpb", """
            model: "none" election_timeout_ms: 100 recovers_within_ms: 5000
            nodes { count: 1 prepare: "/usr/bin/python3 -S {here}/prepare.py" run: "sleep 99" }""")
        self.assertIn("the set-up of the cluster file fails", self.outcome())
        self.assertIn("unknown option --colour", self.result["violation"]["message"])

    def test_a_start_is_not_blamed_for_what_the_last_one_was_refused(self):
        self.python("""
            try:
                socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 4)
            except OSError:
                serve(register)
        """, 'model: "register" operations: ["read", "write"]')
        self.write("node.sh", "[ -e started ] && exit 3; exec python3 -S /cluster/node.py 1 -")
        self.write("cluster.txtpb", FAST + """model: "none"
            nodes { count: 1 run: "sh {here}/node.sh" ready_when: "is up" }""")
        self.assertIn("does not start again", self.outcome(fault("KILL", 1, more="duration_ms: 5")))

    def test_a_restart_is_not_blamed_on_what_its_like_do_without(self):
        self.write("node.py", "import ctypes, os, sys, time\n"
                              "ctypes.CDLL(None).syscall(239, 0, 0, 0, 0, 0)  # get_mempolicy\n"
                              "if os.path.exists('id'): sys.exit('error: an empty id')\n"
                              "open('id', 'w').close(); print('is up')\n"
                              "while True: time.sleep(0.05)\n")
        nodes = 'nodes { count: %d run: "python3 -S {here}/node.py" ready_when: "is up" } '
        for text, wanted in (nodes % 2, "an empty id"), (2 * (nodes % 1), "unsupported"):
            with self.subTest(wanted):
                self.write("cluster.txtpb", FAST + text + 'model: "none"')
                self.assertIn(wanted, self.outcome(fault("KILL", 1, more="duration_ms: 300")))
        # A run that would pass keeps its doubt.
        script = self.folder / "node.py"
        script.write_text(script.read_text().replace("sys.exit(", "os.remove('id'); sys.exit("))
        self.write("cluster.txtpb",
                   FAST + (nodes % 2).replace("run:", "may_exit: true run:") + 'model: "none"')
        self.assertEqual(self.outcome(fault("KILL", 1, more="duration_ms: 300")), "unsupported")

    def test_a_server_that_complains_of_a_refusal_is_not_accused(self):
        for end, wanted in [("sys.exit(1)", "unsupported"), ("time.sleep(99)", "unsupported"),
                            ("sys.exit('fatal: no log')", "fatal no log")]:
            with self.subTest(end):
                self.python(f"""
                    try:
                        os.setxattr(".", "user.a", b"1")
                    except OSError as error:
                        print("cannot mark the disk:", error)
                    time.sleep(0.5)
                    {end}
                """, 'model: "register"')
                self.assertIn(wanted, self.outcome())

    def test_each_node_that_waits_is_named(self):
        self.shell("[ $1 = 2 ] && echo is up; [ $1 = 1 ] && echo no peers || echo no key; sleep 99",
                   count=4)
        self.outcome()
        self.assertRegex(self.result["violation"]["message"],
                         ", n1 has not printed .*no peers; n3 has not .*no key; n4 too$")

    def test_the_first_run_shows_progress(self):
        self.shell("while :; do i=0; while [ $i != 999 ]; do i=$((i + 1)); done; [ -e f ]; done")
        with subprocess.Popen([BIN / "tallysim", "sweep", "--cluster", "cluster.txtpb", "--seeds",
                               "1..1", "--progress", "100ms"], cwd=self.folder, text=True,
                              stderr=subprocess.PIPE) as sweep:
            line = sweep.stderr.readline()
            sweep.kill()
        self.assertIn("trying a run without faults", line)


class Liveness(ToyTest):
    def test_a_late_run_goes_on_to_see_if_it_recovers(self):
        for seconds, words in (3, "It recovered after 2 s$"), (9, "did not recover within 4 s$"):
            with self.subTest(seconds):
                self.shell(f"[ -e f ] && sleep {seconds}; : > f; echo is up; sleep 99")
                self.assertEqual(self.outcome(fault("KILL", 100)),
                                 "liveness: a healed node does not work again: a node is not up: "
                                 "on node.sh")
                self.assertRegex(self.result["violation"]["message"], words)
                self.assertLess(self.result["sim_ns"], 2e9)
                self.assertIn(words[:-1], self.sweep("1..1", "--scenario", "story.txtpb", code=1))
        self.python("time.sleep(3 * IS_RESTARTED); serve(register)",
                    'model: "register" operations: ["read", "write"]', nodes="")
        self.assertIn("do not execute commands", self.outcome(fault("KILL", 400)))
        self.assertIn("It recovered after 2 s", self.result["violation"]["message"])


class Stories(ToyTest):
    def test_an_unanswered_write_of_the_failing_key_is_shown(self):
        self.python("""
            def answer(verb, key, *value):
                if value and value[0].startswith("66"):
                    values.pop(key, None)
                    return "unknown"
                return register(verb, key, *value)
            serve(answer)
        """, 'model: "register"')
        plan = operations("write k0 1", "write k0 666", "write k2 667", *["read k1"] * 20,
                          "read k0")
        story = self.sim("explain", "--cluster", "cluster.txtpb", self.story(plan), codes=(1,))
        self.assertIn("write k0 666 -> unknown", story)
        self.assertNotIn("667", story)

    def test_a_lost_directory_stands_for_its_files(self):
        self.write("cluster.txtpb",
                   FAST + 'model: "none" nodes { count: 1 run: "sh {here}/node.sh" }')
        self.write("node.sh", """
            if [ -e started ]; then cat a1 a2 a3 a4 a5 a6 a7; [ -d s ] || exit 1; fi 2> /dev/null
            : > started; sync; for i in 1 2 3 4 5 6 7; do echo > a$i; done
            mkdir -p s/t; echo > s/t/meta.inf; sleep 99""")
        plan = self.story(fault("CRASH loses: EVERYTHING", 100))
        story = self.sim("explain", "--cluster", "cluster.txtpb", plan, codes=(1,))
        self.assertRegex(story, "undoes the creation of /data/s, with .*t/meta.inf")


class Judges(ToyTest):
    def test_a_write_counts_for_the_node_that_got_it(self):
        # The first write wins everywhere.
        server = """
            def answer(verb, key, value=None, *is_copy):
                if value and not is_copy and key not in values:
                    ask(IPS[ID % 2], verb, key, value, "copy")
                return register(verb, key, value and values.get(key, value))
            serve(answer)
        """
        for first, wanted in (1, "ok"), (0, LOST):
            self.python(server, 'model: "register" consistency: "eventual" keys: 1 '
                        'request { text: "write k9 {unique}" }', count=2, client=f"""
                for line in sys.stdin:
                    print(ask(IPS[{first}] if line == "write k0 1\\n" else NODE, *line.split()))
            """)
            self.assertEqual(self.outcome(operations("write k0 1", "write k0 2")), wanted)

    def test_a_log_must_not_repeat_an_item(self):
        self.python('serve(lambda verb, key, *item: 1 if item else "1=5 1=5")', 'model: "log"')
        self.assertEqual(self.outcome(operations("append k0 5", "read k0")),
                         "log: a read is out of order")

    def test_the_history_is_that_of_jepsen(self):
        def ends(model, answers, *requests):
            self.python(f"left = {answers}\nserve(lambda *_: left.pop(0) if left else 'failed')",
                        f'model: "{model}" check: "true"')
            self.outcome(operations(*requests), "--history", "history")
            events = map(json.loads, (self.folder / "history").read_text().splitlines())
            return [(one["type"], one["value"]) for one in events][1:2 * len(requests):2]

        self.assertEqual(ends("set", ["", "ok", "5"], "read k0", "add k0 5", "read k0"),
                         [("ok", []), ("ok", 5), ("ok", [5])])
        self.assertEqual(ends("register", ["false", "ok", "true"],
                              "cas k0 1 2", "write k0 1", "cas k0 1 2"),
                         [("fail", [1, 2]), ("ok", 1), ("ok", [1, 2])])
        self.assertEqual(ends("queue", ["nil"], "dequeue k0"), [("fail", None)])
        self.python("""
            def answer(verb, key, amount=0):
                values[key] = values.get(key, 0) + int(amount)
                return values[key]
            serve(answer)
        """, 'model: "counter" check: "true"')
        self.assertEqual(self.outcome("", "--history", "history"), "ok")
        events = [json.loads(line) for line in (self.folder / "history").read_text().splitlines()]
        adds = [one for one in events if one["f"] == "add"]
        self.assertTrue(adds)
        self.assertTrue(all(one["request"].endswith(f" {one['value']}") for one in adds))
