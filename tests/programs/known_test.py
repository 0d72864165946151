"""A known or admitted failure steps aside, and hides no other."""

import re
from xml.etree import ElementTree

from simulated import ENOUGH_SEEDS
from toys import IDLE, LOST, ToyTest, fault, operations

# It cannot start again, and with `flaw`, it crashes when it is asked to stop.
FRAGILE = """[ -e id ] && {{ echo 'fatal: the "id" is \\ empty'; exit 1; }}
trap '{flaw}; rm id; exit' TERM; : > id; echo is up; while :; do sleep 0.05; done"""
LOSSY_LOG = """
    items = []
    def answer(verb, key, value=None):
        if value is None:
            return " ".join(items[1:])
        items.append(f"{len(items) + 1}={value}")
        return len(items)
    serve(answer)
"""


class Known(ToyTest):
    def fragile(self, known="", flaw=":"):
        self.shell(FRAGILE.format(flaw=flaw), "survives: [KILL, STOP, PAUSE] " + known)

    def test_an_unmet_expectation_is_nothing_to_set_aside(self):
        self.fragile()
        run = "run", "--cluster", "cluster.txtpb", "--scenario"
        self.assertIn("known: ", self.sim(*run, self.story(fault("KILL", 100)), codes=(1,)))
        unmet = self.story('expect { violation: "process" }')
        self.assertNotIn("known: ", self.sim(*run, unmet, codes=(1,)))

    def test_a_marked_line_tells_ends_with_one_error_apart(self):
        for reason in "a gap", "no member":
            self.shell(f"echo is up; sleep 0.2; echo WARN unusable: {reason}; echo fatal; exit 1",
                       nodes='fails_when: "unusable"')
            self.assertRegex(self.outcome(), f"fatal: WARN unusable {reason}: on node.sh$")

    def test_the_printed_line_sets_a_failure_aside_and_no_other(self):
        self.fragile()
        lines = set(re.findall("  (known: .*)", self.sweep("1..12", code=1)))
        self.assertEqual(len(lines), 1)
        known = lines.pop()
        self.fragile(known + ' known: "pigs fly"')
        # One seed must pass, and one in four does.
        text = self.sweep("1..32", "--out", "found", "--shrink", "5s", "--junit", "junit.xml")
        self.assertRegex(text, r"0 violations.*, [1-9]\d* known\n")
        self.assertIn('remark: known: "pigs fly" has set no run aside', text)
        self.assertCountEqual([path.name for path in (self.folder / "found").iterdir()],
                              ["index.html", "sweep.json"])
        self.assertEqual(len(ElementTree.parse(self.folder / "junit.xml").findall(".//skipped")), 2)
        self.assertRegex(self.sim("merge", "found", "--verbose"), r"known, \d+ times?: process")
        self.assertIn("does not start again", self.outcome(fault("KILL", 100)))
        self.fragile(known, flaw="kill -SEGV $$")
        self.assertIn("a process crashes", self.sweep(ENOUGH_SEEDS, "--stop-at-first", code=1))

    def test_the_printed_line_hides_no_similar_failure(self):
        def sweep(failure, known, code):
            self.shell(f"if [ -e f ]; then {failure}; fi; : > f; echo is up; sleep 99", known)
            return self.sweep("1..1", "--scenario", self.story(fault("KILL", 100)), code=code)

        for form, one, same, other in [
                ("echo panicked at None, a.rs:%s; exit 1", "10:5", "10:7", "105:5"),
                ("echo cannot open /data/%s; exit 1", "wal/1a.log", "wal/27.log", "id"),
                ("echo SUMMARY: AddressSanitizer: %s", "SEGV 0x1 in f", "SEGV 0x2 in f", "leak"),
                (r"printf 'WARNING: DATA RACE\nRead at 0x1:\n  f()\n    /a.go:%s\n'; sleep 99",
                 "7 +0x1", "7 +0x2", "9 +0x1"),
                ("echo error: %s; sleep 99", "entry 1 is bad", "entry 2 is bad", "lock held")]:
            with self.subTest(form):
                known = re.search("  (known: .*)", sweep(form % one, "", 1))[1]
                self.assertIn(", 1 known", sweep(form % same, known, 4))
                sweep(form % other, known, 1)

    def test_a_known_line_hides_none_that_follows_at_once(self):
        for then, count in [("echo BUG new", 1), ("echo BUG new; exit 1", 1),
                            ("[ $1 = 2 ] && echo BUG new", 2)]:
            with self.subTest(then):
                self.shell(f"echo is up; sleep 0.4; [ $1 = 1 ] && echo error BUG old; sleep 0.01; "
                           f"{then}; sleep 99", 'known: "BUG old"', 'fails_when: "BUG"', count)
                self.assertEqual(self.outcome(),
                                 "process: a server prints a failure: BUG new: on node.sh")

    def test_a_sweep_of_nothing_but_known_failures_is_vacuous(self):
        self.shell("echo is up; sleep 0.1; exit 1", 'known: "process"')
        self.assertIn("every run has ended with a known failure", self.sweep("1..3", code=4))

    def test_the_answers_before_a_known_failure_are_judged(self):
        self.python(LOSSY_LOG.replace("items = []", "items = []; IS_RESTARTED and sys.exit(1)"),
                    'model: "log" known: "does not start again"')
        kill = fault("KILL", 200)
        self.assertIn("does not start again", self.outcome(operations("append k0 5") + kill))
        self.assertEqual(self.outcome(operations("append k0 5", "read k0") + kill),
                         "log: an item is lost")

    def test_the_signal_of_a_known_end_is_no_new_failure(self):
        self.shell("[ -e f ] && kill -SEGV $$; : > f; echo is up; sleep 99",
                   'known: "dash dies of the signal 11: in dash"')
        self.assertIn(", 1 known", self.sweep("1..1", "--scenario", self.story(fault("KILL", 100)),
                                              code=4))

    def test_a_check_that_a_known_failure_prevents_is_counted(self):
        self.write("cluster.txtpb",
                   IDLE.replace("sleep 1000", "sleep 0.4") + 'check: "true" known: "process"')
        self.outcome()
        self.assertIn("`check` does not see it", str(self.result["remarks"]))

    def test_a_history_of_free_clients_that_is_not_judged_is_counted(self):
        self.write("cluster.txtpb", """nodes { count: 1 run: "sleep 0.4" } election_timeout_ms: 100
            clients { free: true run: "cat" } check: "true" known: "process" """)
        self.outcome()
        self.assertIn("its history is not judged", str(self.result["remarks"]))

    def test_a_known_wrong_answer_hides_no_rule(self):
        self.write("verdict", '{"broken": "known rule"} {"broken": "new rule"}')
        self.python(LOSSY_LOG,
                    'model: "log" check: "cat {here}/verdict" known: "is lost" known: "known"')
        self.assertEqual(self.outcome(operations("append k0 5", "read k0")), "rule: new rule")

    def test_no_line_is_offered_that_hides_every_exit(self):
        script = "[ -e f ] && exit 1; : > f; echo is up; sleep 99"
        plan = "--scenario", self.story(fault("KILL", 100))
        self.shell(script)
        self.assertNotIn("known: ", self.sweep("1..1", *plan, code=1))
        self.shell(script, 'known: "exits with the code 1"')
        self.assertIn("line hides all such failures", self.sweep("1..1", *plan, code=4))

    def test_a_known_assertion_does_not_end_its_run(self):
        line = """echo '{"antithesis_assert": {"assert_type": "unreachable", "id": "%s"}}'"""
        for then, code, words in [(":", 0, "3 known"), (line % "new", 1, "assertion: new"),
                                  ("exit 1", 1, "does not start again")]:
            with self.subTest(then):
                self.shell(f"{line % 'old'}; [ -e f ] && {then}; : > f; echo is up; sleep 99",
                           'known: "old" survives: [KILL]')
                self.assertIn(words, self.sweep("1..3", code=code))

    def test_a_fault_that_always_leads_to_a_known_failure_is_not_tested(self):
        self.shell("trap 'echo panic: no stop; exit 2' TERM; echo is up; "
                   "while sleep 0.05; do :; done", 'survives: [STOP, PAUSE] known: "no stop"')
        self.assertRegex(self.sweep("1..64"),  # one in six seeds has a stop
                         r"not tested, because a known failure follows: fault_stop \((\d+) of \1\)")

    def test_a_stop_soon_after_a_refused_call_is_not_blamed_on_it(self):
        for action, code in ('"DEFAULT"', 0), ("sub { exit 143 }", 0), ("sub { exit 1 }", 5):
            with self.subTest(action):
                self.shell(f"echo is up; exec perl -e '$SIG{{TERM}} = {action}; "
                           "select undef, undef, undef, 0.1; socket S, 16, 3, 4; sleep 99'")
                self.sim("run", "--cluster", "cluster.txtpb", "--scenario",
                         self.story(fault("STOP", 150)), codes=(code,))

    def test_an_empty_text_would_hide_everything(self):
        self.fragile('known: " "')
        self.assertIn("known must be a part of one line", self.sweep("1..1", code=2))


class Fingerprints(ToyTest):
    def test_the_cause_after_a_heading_tells_crashes_apart(self):
        for heading, causes in [
                ("thread 'main' panicked at src/a.rs:7:9:", ["corrupt key", "out of bounds"]),
                ("=== PANIC ===\npanicked at src/a.rs:7:9:", ["corrupt key", "out of bounds"]),
                ("1:M 01 Jan 2030 # === ASSERTION FAILED ===",
                 ["==> db.c:12 'de' is not true", "==> db.c:99 'retval' is not true"])]:
            found = set()
            for cause in causes:
                self.write("words", f"{heading}\n{cause}\nnote: see above\n")
                self.shell("echo is up; sleep 0.4; cat /cluster/words; exit 1")
                found.add(self.outcome())
                self.assertIn(cause, self.result["violation"]["message"])
            self.assertEqual(len(found), 2, found)

    def test_two_unwraps_in_one_file_differ(self):
        for line in 7, 90:
            self.shell(f"echo is up; sleep 0.4; printf 'panicked at a.rs:{line}:2:\\nNone\\n'")
            self.assertRegex(self.outcome(), f"panicked at a.rs: None: line {line}: on node.sh$")

    def test_a_scenario_may_expect_only_the_heading(self):
        self.shell("echo is up; sleep 0.4; echo 'panicked at a.rs:1:2:'; echo no key; exit 1")
        for words, wanted in ("panicked at a.rs", "ok"), ("panicked at", "process"):
            clause = "a process ends without a cause: " + words
            expect = f'expect {{ violation: "process" clause: "{clause}" }}'
            self.assertIn(wanted, self.outcome(expect))

    def test_a_node_that_does_not_stop_is_not_named_by_an_old_error(self):
        self.shell("trap '' TERM; echo cannot use huge pages; echo is up; sleep 99")
        self.assertRegex(self.outcome(fault("STOP", 100)),
                         ": it does not end after SIGTERM: on node.sh$")

    def test_two_failed_set_ups_differ(self):
        found = set()
        for error in "no such table", "access denied":
            self.shell("echo is up; sleep 99", f"""setup: "sh -c 'echo 12: {error}; false'" """)
            found.add(self.outcome())
        self.assertEqual(found, {f"setup: the set-up of the cluster file fails: setup: {error}"
                                 for error in ("no such table", "access denied")})


class Admissions(ToyTest):
    LOSS = operations("append k0 5", "append k0 6", "read k0")
    EARLY = fault("PAUSE", 1, more="duration_ms: 5")

    def test_only_what_follows_a_fault_is_admitted(self):
        self.python(LOSSY_LOG, 'model: "log" admits: "an item is lost"')
        self.assertEqual(self.outcome(self.LOSS + self.EARLY), "ok")
        self.assertEqual(self.outcome(self.LOSS + fault("PAUSE", 400)), "log: an item is lost")
        unnoticed = fault("SLOW_DISK", 1, more="duration_ms: 5 factor: 9")
        self.assertEqual(self.outcome(self.LOSS + unnoticed), "log: an item is lost")

    def test_a_file_can_name_the_faults(self):
        for kinds, wanted in ("PAUSE, KILL", "ok"), ("KILL", "log: an item is lost"):
            admission = f'admits_after {{ rule: "an item is lost" faults: [{kinds}] }}'
            self.python(LOSSY_LOG, 'model: "log" ' + admission)
            self.assertEqual(self.outcome(self.LOSS + self.EARLY), wanted)
        self.python(LOSSY_LOG, 'model: "log" admits_after { rule: "an item is lost" }')
        self.assertIn("admits_after needs", self.sweep("1..1", code=2))

    def test_a_fault_excuses_what_the_node_says_at_once(self):
        broken = '{"antithesis_assert": {"assert_type": "unreachable", "id": "no"}}'
        script = (f"echo is up; while head -c 9000 /dev/zero >>f && sync f; do sleep 0.05; done\n"
                  f"echo '{broken}' >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; sleep 99")
        for kind, other in ("DISK_FULL", "SYNC_FAILS"), ("SYNC_FAILS", "DISK_FULL"):
            for admitted, wanted in (kind, "ok"), (other, "assertion: no"):
                with self.subTest(kind=kind, admitted=admitted):
                    self.shell(script, f'admits_after {{ rule: "no" faults: {admitted} }}')
                    self.assertEqual(self.outcome(fault(kind, 99, more="duration_ms: 200")), wanted)

    def test_one_anomaly_hides_no_other(self):
        self.write("cluster.txtpb", IDLE + 'check: "cat {here}/verdict" admits: "G-single"')
        for types, wanted in (":G-single", "ok"), (":G-single :G0", "rule: G0"):
            self.write("verdict", f"{{:valid? false :anomaly-types [{types}]}}")
            self.assertEqual(self.outcome(fault("PAUSE", 50)), wanted)

    def test_a_disagreement_names_the_write_that_one_node_lacks(self):
        self.python("""
            def answer(verb, key, value=None):
                if value:
                    values[value] = key
                return "ok" if value else " ".join(one for one in values if values[one] == key)
            serve(answer)
        """, 'model: "set" consistency: "eventual"', count=2)
        self.assertIn("do not agree", self.outcome(operations("add k0 5", "add k0 6")))
        self.assertEqual(re.findall(r"add k0 \d", self.result["violation"]["message"]),
                         ["add k0 5"])

    def test_a_disagreement_hides_no_loss(self):
        for kept, wanted in (True, "ok"), (False, LOST):
            self.python(f"""
                def answer(verb, key, value=None):
                    if value is not None and ({kept} or value != "6"):
                        values[value] = key
                    if verb == "add" and int(value) > 6:
                        ask(IPS[ID % 2], "copy", key, value)
                    return "ok" if value else " ".join(one for one in values if values[one] == key)
                serve(answer)
            """, 'model: "set" consistency: "eventual" admits: "the healed nodes do not agree"',
                        count=2)
            plan = operations("add k0 5", "add k0 6") + fault("PAUSE", 200)
            self.assertEqual(self.outcome(plan), wanted)
