"""Faults at the steps of real programs, and the seeds with a harsh disk."""

import re

from toys import ToyTest, at_step

# It does not start without a state, which it lacks for a moment in each 20th round.
ROTATING = """
    if os.path.exists("backup") and not os.path.exists("state"):
        sys.exit("error: no state")
    open("state", "a").close()
    print("is up")
    log = os.open("log.1", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
    for number in range(1, 1000):
        time.sleep(0.01)
        try:
            os.write(log, b"x")
            os.fsync(log)
        except OSError as error:
            print("round", number, "meets", error.errno)
        if number % 20 == 0:
            print("rotates in round", number)
            open("state.new", "w").close()
            os.rename("state", "backup")
            os.rename("state.new", "state")
"""
NO_STATE = "process: a server does not start again: error no state: on node.sh"
SECOND_RENAME = 'name: "rename state.new state"'


class StepsTest(ToyTest):
    def program(self, text=ROTATING, top=""):
        self.python(text, "")
        self.shell("exec /usr/bin/python3 -S /cluster/node.py 1 none", top)

    def trace(self, plan, *more, code=0):
        return self.sim("run", "--cluster", "cluster.txtpb", "--scenario", self.story(plan),
                        "--trace", "text", *more, codes=(code,))

    def test_a_kill_comes_before_its_call_and_after_its_line(self):
        self.program()
        self.assertIn("between n1's steps 'rename state backup' and 'rename state.new state'",
                      self.trace(at_step("KILL", SECOND_RENAME), code=1))
        self.assertEqual(self.outcome(at_step("KILL", 'name: "rename state backup"')), "ok")
        self.assertEqual(self.outcome(at_step("KILL", SECOND_RENAME + ' after: "x"')), "vacuous")
        self.assertIn("'rename state.new state' after 'x'", self.result["reason"])
        self.assertIn("fault 1 did not begin", str(self.result["remarks"]))
        self.outcome(at_step("KILL", 'name: "print rotates in round"', ""))
        self.assertEqual(self.result["work"]["steps"]["print rotates in round"],
                         {"taken": 1, "faults": {"kill": 1}})
        self.assertNotIn("create state.new", self.result["work"]["steps"])

    def test_an_error_hits_that_call_alone(self):
        self.program()
        for plan, errors in (
                (at_step("SYNC_FAILS", 'name: "sync log.#" count: 3'), [("3", "5")]),
                (at_step("DISK_FULL", 'name: "write log.#" count: 4',
                         "duration_ms: 1 copy_on_write: true"), [("4", "28")])):
            self.assertEqual(re.findall(r"\| round (\d+) meets (\d+)", self.trace(plan)), errors)

    def test_a_call_that_has_waited_happens_once(self):
        self.program("""
            print("is up")
            time.sleep(0.1)
            log, began = os.open("log", os.O_CREAT | os.O_WRONLY | os.O_DSYNC), time.time()
            print("wrote", os.write(log, b"abc"), os.path.getsize("log"), time.time() > began + 0.1)
            time.sleep(100)
        """)
        for kind in "PAUSE", "STALL_THREADS":
            plan = at_step(kind, 'name: "write log"', "duration_ms: 200")
            self.assertIn("| wrote 3 3 True", self.trace(plan))

    def test_the_first_start_and_actions_have_steps_but_commands_take_none(self):
        self.program(top='action { name: "tidy" run: "touch by-action" }')
        plan = (at_step("KILL", 'name: "create state" after: ""',
                        trigger="first_start: true deadline_ms: 100")
                + at_step("PAUSE", 'name: "run tidy"')
                + 'fault { kind: ACTION action: "tidy" trigger { at_ms: 50 } target { node: 1 } }')
        self.assertEqual(self.outcome(plan), "ok")
        steps = self.result["work"]["steps"]
        self.assertEqual(steps["create state"], {"taken": 2, "faults": {"kill": 1}})
        self.assertEqual(steps["run tidy"]["faults"], {"pause": 1})
        self.assertNotIn("create by-action", steps)

    def test_no_random_kill_hides_a_crash(self):
        self.shell('echo is up; test -e once || { : >once; sleep 0.1; echo panic: oh; '
                   'for word in aa bb cc dd ee ff; do echo in $word; done; exit 2; }; sleep 100')
        plan = "".join(at_step("KILL", f"pick: {i}", trigger="from_ms: 50") for i in range(30))
        self.assertIn("panic oh", self.outcome(plan))

    def test_a_sweep_finds_the_step_and_shrinking_keeps_it(self):
        self.program(top="survives: KILL")
        found = self.results("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..300",
                             "--jobs", 1, "--stop-at-first", codes=(1,))[0]
        self.assertEqual(found["violation"]["fingerprint"], NO_STATE)
        self.sim("shrink", "--cluster", "cluster.txtpb", "--seed", found["seed"], "--out", "small")
        self.assertIn(f"step {{ {SECOND_RENAME} }}", (self.folder / "small").read_text())

    def test_a_sweep_kills_at_each_crash_point_and_at_few_lines_of_a_banner(self):
        words = [first + second for first in "ghijkl" for second in "mnopqrst"]
        self.shell(f"""for word in {" ".join(words)}; do echo about $word; done
                       for word in {" ".join(words)}; do : >$word; done; echo is up; sleep 100""",
                   "survives: KILL")
        steps = self.summary("1..140")["work"]["steps"]  # 32 with faults in the first start
        missed = [name.split()[0] for name, row in steps.items() if not row["faults"]]
        self.assertEqual(missed.count("create") + missed.count("empty"), 0)
        self.assertGreaterEqual(missed.count("print"), len(words) - 1)

    def test_no_dealt_crash_joins_one_that_names_its_step(self):
        self.program()
        dealt = "".join(at_step("KILL", f"pick: {-1 - turn}") for turn in range(16))
        named = at_step("KILL", 'name: "write log.#"')
        for plan in dealt, dealt + named:
            self.assertEqual(len(re.findall(r"fault \d+: kill.* and 'write log.#'",
                                            self.trace(plan))), 1)

    def test_merge_unites_the_steps(self):
        self.program(top='survives: KILL known: "no state"')
        parts = [self.summary("1..12", "--shard", f"{i}/2", "--out", "all") for i in (1, 2)]
        steps = self.results("merge", "all")[-1]["work"]["steps"]
        self.assertEqual(steps, self.summary("1..12")["work"]["steps"])
        self.assertNotEqual(steps, parts[0]["work"]["steps"])
        missed = [name for name, row in steps.items() if not row["faults"]]
        text = self.sim("merge", "all", "--verbose")
        self.assertIn(f"{len(steps) - len(missed)} of {len(steps)} steps met a fault: kill", text)
        words = {"risk unsynced restart": "a restart with unsynced data",
                 "risk unsynced rename": "a rename of unsynced data"}
        shown = sorted(words.get(name, name) for name in missed)
        self.assertIn(f"met none: {'; '.join(shown)}\n", text)

    def test_bad_steps_are_refused(self):
        self.program()
        for step, trigger, error in (("", "", "needs either the name"),
                                     ('name: "a" pick: 1', "", "needs either the name"),
                                     ('name: "a" count: 0', "", "at least 1"),
                                     ('name: "a" node: 2', "", "waits for node 2"),
                                     ('name: "a"', "first_start: true", "deadline_ms")):
            self.assertIn(error, self.trace(at_step("KILL", step, trigger=trigger), code=2))

    def test_some_seeds_of_a_boot_have_a_harsh_disk_unless_the_file_says_no(self):
        self.program("""
            if os.path.exists("flag") and os.path.getsize("flag") and not os.path.exists("new"):
                sys.exit("error: lost")
            flag = os.open("flag", os.O_CREAT | os.O_WRONLY | os.O_SYNC)
            os.sync()
            print("is up")
            time.sleep(0.03)
            os.fsync(os.open("new", os.O_CREAT | os.O_WRONLY))
            os.write(flag, b"x")
            time.sleep(100)
        """, "survives: CRASH")
        flags = ("--stop-at-first", "--set", "boot_seed=1")
        output = self.sweep("1..200", *flags, code=1)
        self.assertIn("[needs disk.harsh", output)
        self.write("cluster.txtpb",
                   (self.folder / "cluster.txtpb").read_text() + " harsh_disk: false")
        self.sweep("1.." + re.search(r"seed (\d+): violation", output)[1], *flags)
