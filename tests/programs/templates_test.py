"""Tests the commands of test templates for Antithesis."""

import re

from images import save_tagged
from projects import COMPLETE, REDIS, ProjectTest, base, mount, once, staying
from simulated import ENOUGH_SEEDS, SEARCH_SEEDS_MAX

KINDS = ("first_a", "first_b", "singleton_driver_a", "parallel_driver_a", "serial_driver_a",
         "anytime_a", "eventually_a", "finally_a")
ASK = "ask() { { echo $* >&0; read -t 1 answer; } <>/dev/tcp/store/6379; }; trap '' PIPE\n"


class TemplateTest(ProjectTest):
    def harness(self, commands, fields="", **store):
        files = {f"opt/antithesis/test/v1/{name}": f"#!/bin/bash\n{ASK}{script}\n"
                 for name, script in commands.items()}
        save_tagged(self.folder / "images.tar",
                    {"app": (base(), {}), "driver": (base() | files, {})})
        self.project(fields, driver=staying(f"sleep 40; {COMPLETE}", image="driver"),
                     store=REDIS | store)

    def seed(self, seed, code=0):
        return self.sim("run", seed, "--cluster", "cluster.txtpb", "--trace", "text", codes=(code,))

    def check_order(self, trace):
        """Returns which commands have started, each with those that ran at the time."""
        running, starts, has_killed = [], [], False
        for line in re.finditer(r"n1 +(starts )?main/(\w+)( succeeds| is killed)?\n", trace):
            name, before = line[2], trace[:line.start()]
            self.assertIn("set-up is complete", before)
            if name.startswith("first"):
                self.assertNotIn(" fault 1", before)
            if not line[1]:
                running.remove(name)
                has_killed |= "killed" in line[3]
                continue
            is_last = name in ("eventually_a", "finally_a")
            self.assertEqual(name.startswith("first"), not starts)
            self.assertEqual(is_last, "healing: " in before)
            self.assertFalse(name == "finally_a" and has_killed)
            beside = ({"anytime_a", name} if "parallel" in name else {"anytime_a"}
                      if "driver" in name else set(KINDS[2:6]) if "anytime" in name else set())
            self.assertLessEqual(set(running), beside, name)
            starts.append((name, set(running)))
            running.append(name)
        drivers = [name for name, _ in starts if "driver" in name]
        self.assertTrue("singleton_driver_a" not in drivers or len(drivers) == 1)
        self.assertEqual([name for name, _ in starts if name in KINDS[6:]], [starts[-1][0]])
        return starts

    def test_each_kind_keeps_its_rules(self):
        self.harness({f"main/{name}": "ask ping; sleep 1" for name in (*KINDS, "helper_a")})
        starts = [one for seed in range(1, 13) for one in self.check_order(self.seed(seed))]
        # Only 35 % of the seeds have a singleton.
        for seed in range(13, SEARCH_SEEDS_MAX):
            if len(dict(starts)) >= len(KINDS):
                break
            starts += self.check_order(self.seed(seed))
        self.assertEqual({name for name, _ in starts}, set(KINDS))
        self.assertTrue(any(name in beside for name, beside in starts))
        summary = self.check_sharing("cluster.txtpb", range(1, 5))["work"]["commands"]
        self.assertEqual(summary["main/finally_a"], {"succeeded": 2, "failed": 0, "interrupted": 0})

    def test_a_seed_has_one_template_of_all_services(self):
        self.write("more/finally_b", "#!/bin/sh\n").chmod(0o755)
        self.write("more/finally_c", "")
        self.harness({f"{name}/serial_driver_a": "ask ping; sleep 1" for name in ("one", "two")},
                     volumes=[mount("./more", "/opt/antithesis/test/v1/two")])
        self.assertEqual([set(re.findall(r"(n\d) +starts (\w+)/", self.seed(n))) for n in (1, 2)],
                         [{("n1", "two"), ("n2", "two")}, {("n1", "one")}])
        self.assertRegex(
            self.sim("sweep", "--cluster", "compose.json", "--seeds", "1..2"),
            r"(?s)two/finally_b +1 +0 +0.*two/finally_c is left out, because it is not executable")

    def test_a_failure_is_found_after_a_slow_start_shrunk_and_told(self):
        self.harness({
            "main/parallel_driver_add": "[ -e /warm ] || sleep 15; :>/warm\n"
                                        "ask incr n && echo ${answer//[!0-9]} >>/acks; :",
            "main/eventually_count": "sleep 2; [ -e /acks ] || exit 0; mapfile all </acks\n"
                                     "until ask incrby n 0; do sleep 1; done\n"
                                     "((${answer//[!0-9]} >= ${#all[@]})) || ! echo error: lost"},
                     "survives: KILL")
        story = self.shrunken_loss("cluster.txtpb", "1m", "eventually_count: error lost")
        self.assertEqual((story.count("fault {"), story.count("request:")), (1, 1))
        self.assertRegex(self.sim("explain", "story.txtpb", codes=(1,)),
                         r"(?s)driver +starts main/parallel_driver_add.*kill store")

    def test_a_workload_must_reach_a_service(self):
        words = "it has no messages from the workload"
        for address in "typo/6379", "store/1":
            self.harness({"main/parallel_driver_a": f":<>/dev/tcp/{address}; sleep 1"})
            self.assertIn(words, self.sweep("1..3", code=4))
        idle = {"main/parallel_driver_a": "sleep 1", "main/eventually_a": "sleep 1; ask ping"}
        self.harness(idle)
        self.assertIn("it has no messages between services", self.sweep("1..3", code=4))
        self.project(driver=staying(f"sleep 40; {COMPLETE}", image="driver"), store=REDIS,
                     load=once(ASK + "while sleep 2; do ask ping; done"))
        self.assertNotIn("waited in vain", self.sweep("1..3"))
        for is_read_only, code in (True, 4), (False, 0):
            self.project('test: "t"', t=once("sleep 5", volumes=[mount("v", "/v", read_only=True)]),
                         store=REDIS | {"volumes": [mount("v", "/v", read_only=is_read_only)]})
            self.assertEqual(words in self.sweep("1..3", code=code), is_read_only)

    def test_some_seeds_have_faults_for_a_driver_that_pauses_long(self):
        work = "for i in {1..99}; do ask ping || exit; sleep 0.1; done"
        self.harness({"main/singleton_driver_a": f"ask ping; sleep 25; {work}"}, "survives: KILL")
        self.assertRegex(self.sweep(ENOUGH_SEEDS, "--stop-at-first", code=1),
                         "(?s)a test command fails.*after healing")

    def test_what_is_not_tested_is_named(self):
        self.write("more/anytime_b", "#!/bin/sh\nsleep 9999").chmod(0o755)
        self.harness({"main/serial_driver_a": "ask ping", "main/eventually_a": ":", "first_a": ":"},
                     volumes=[mount("./more", "/opt/antithesis/test/v1/main")])
        text = self.sweep("1..3")
        self.assertIn("store serves others, but has test commands", text)
        self.assertIn("1 test command never finished (main/anytime_b)", text)
        self.assertIn("first_a is left out, because it is in no subdirectory", text)

    def test_a_command_is_named_by_its_test_or_its_exception(self):
        trace = "Traceback (most recent call last):\n  File \"/a.py\", line %d, in <module>\n" \
                "AssertionError"
        summary = "=== test session starts ===\n=== short test summary info ===\n" \
                  "FAILED a.py::test_pay - no\n=== 1 failed in 0.10s ==="
        for script, name in ((f"echo '{trace % 11}'; exit 1",
                              "AssertionError: line 11: in <module>"),
                             (f"echo '{summary}'; exit 1", "a.py::test_pay fails"),
                             ("kill -SEGV $$", "bash dies of the signal 11")):
            self.harness({"a/parallel_driver_a": "ask PING", "a/finally_a": script})
            outcome = self.outcome()
            self.assertIn(f"client: a test command fails: a/finally_a: {name}", outcome)
            self.assertTrue(outcome.endswith(": on driver"), outcome)

    def test_a_driver_may_end_long_after_healing(self):
        self.harness({"main/singleton_driver_a": "ask ping; sleep 100"})
        self.assertIn("main/singleton_driver_a succeeds", self.seed(1))

    def test_restart_excuses_no_crash_during_the_first_command(self):
        store = once("(sleep 41; kill -ABRT $BASHPID) & exec redis-server --protected-mode no")
        self.harness({"main/first_a": "ask set a b; sleep 2", "main/serial_driver_a": "ask ping"},
                     restart="always", **store)
        self.assertIn("a process crashes", self.seed(1, 1))

    def test_commands_that_never_end_do_not_pass(self):
        for name, others in [("serial_driver_a", {"main/finally_a": ":"}), ("serial_driver_a", {}),
                             ("singleton_driver_a", {}),
                             ("anytime_a", {"main/serial_driver_a": "ask ping"})]:
            self.harness({f"main/{name}": "ask ping; sleep 9999"} | others)
            self.assertRegex(self.seed(1, 4), f"main/{name} still runs .* after healing")
        self.harness({"main/serial_driver_a": "ask ping; sleep 9999", "main/finally_a": ":",
                      "main/eventually_a": ":"})
        self.assertIn("'main/finally_a' never runs", self.sweep("1..2", code=4))
        self.harness({"main/serial_driver_a": "ask ping",
                      "main/eventually_a": "echo harmless error; sleep 9999"},
                     "recovers_within_ms: 2000")
        self.assertIn("main/eventually_a: has not ended", self.seed(1, 1))
        self.said('operation { client: 0 at_us: 1 request: "driver main/other" }', codes=(2,))
