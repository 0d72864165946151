"""Nothing that the simulator has seen is dropped on the way to a verdict."""

import json
import random

from toys import IDLE, LOST, ToyTest, fault, operations

FULL = fault("DISK_FULL", 100, more="duration_ms: 200")
FALSE = json.dumps(
    {"antithesis_assert": {"assert_type": "always", "message": "it grows", "condition": False}})


def with_worker(end):
    return f"echo is up; while :; do sh -c 'sleep 0.2; {end}'; done 2> /dev/null"


class Crashes(ToyTest):
    def test_a_worker_must_not_crash(self):
        for name, number in (("SEGV", 11), ("BUS", 7), ("ILL", 4), ("FPE", 8), ("ABRT", 6),
                             ("TRAP", 5)):
            with self.subTest(name):
                self.shell(with_worker(f"kill -{name} $$"))
                self.assertRegex(self.outcome(),
                                 "^process: a process crashes: "
                                 f".*sh dies of the signal {number}: in ")

    def test_a_worker_may_exit_or_be_killed(self):
        for end in "exit 3", "kill -KILL $$", "sleep 9 & kill -ABRT $!":
            with self.subTest(end):
                self.shell(with_worker(end))
                self.assertEqual(self.outcome(), "ok")

    def test_the_crash_of_an_action_gets_a_remark(self):
        self.shell(with_worker("exit 0"),
                   """action { name: "a" run: "sh -c 'kill -SEGV $$'" }""")
        self.assertEqual(self.outcome(fault("ACTION", 100, more='action: "a"')), "ok")
        self.assertRegex(str(self.result["remarks"]), "signal 11")

    def test_what_commands_show_gets_a_remark(self):
        self.shell("echo is up; sleep 99", 'action { name: "a" run: "echo BUG" }',
                   nodes='fails_when: "BUG"')
        self.assertEqual(self.outcome(fault("ACTION", 100, more='action: "a"')), "ok")
        self.assertIn("the action a prints", str(self.result["remarks"]))
        self.write("check.sh", "sh -c 'kill -SEGV $$'; true")
        self.write("cluster.txtpb", IDLE + 'check: "sh {here}/check.sh"')
        self.assertEqual(self.outcome(), "ok")
        self.assertIn("signal 11", str(self.result["remarks"]))

    def test_a_server_must_not_crash_where_it_may_end(self):
        for end, wanted in ("exit 1", "ok"), ("kill -SEGV $$", "process: a process crashes"):
            with self.subTest(end):
                self.shell(f"trap '{end}' TERM; echo is up; while :; do sleep 0.05; done")
                self.assertIn(wanted, self.outcome(fault("STOP", 100, more="duration_ms: 200")))
                self.shell(f"echo is up; [ -e f ] && sleep 99; : > f; sleep 0.4; {end}",
                           nodes="may_exit: true")
                self.assertIn(wanted, self.outcome())

    def test_after_a_full_disk_only_an_abort_is_deliberate(self):
        for name, wanted in ("ABRT", "ok"), ("SEGV", "process: a process crashes"):
            with self.subTest(name):
                self.shell("echo is up; "
                           f"while sleep 0.05; do echo > f || kill -{name} $$; rm f; done")
                self.assertIn(wanted, self.outcome(FULL))

    def test_fails_when_names_lines_that_are_violations(self):
        script = "echo is up; echo 'task 7 panicked at a.rs:1:2:'; echo no quorum; sleep 99"
        self.shell(script, nodes='fails_when: "BUG"')
        self.assertEqual(self.outcome(), "ok")
        self.shell(script, nodes='fails_when: "BUG" fails_when: "panicked at"')
        self.assertEqual(self.outcome(), "process: a server prints a failure: "
                                         "task panicked at a.rs: no quorum: line 1: on node.sh")
        self.shell("echo is up; echo E12 7; sleep 99", nodes='fails_when: "E12"')
        self.assertEqual(self.outcome(), "process: a server prints a failure: E12: on node.sh")
        self.shell("echo is up; python3 -S -c '{}[1]'; sleep 99", nodes='fails_when: "Traceback"')
        self.assertIn("KeyError", self.outcome())
        self.shell(script, nodes='fails_when: ""')
        self.assertIn("a part of one line", self.sweep("1..1", code=2))

    def test_colours_hide_no_text(self):
        script = r"printf 'is \033[32mup\n\033[1;31mFATAL\033(B\033[m\033[K: no quorum\n'; "
        script += "sleep 0.2; "
        self.shell(script + "sleep 99", nodes='fails_when: "FATAL: no"')
        self.assertEqual(self.outcome(),
                         "process: a server prints a failure: FATAL: no: FATAL no quorum: "
                         "on node.sh")
        self.shell(script + "sleep 99", nodes=r'fails_when: "\033[1;31m"')
        self.assertIn("a server prints a failure", self.outcome())
        self.shell(script + "sleep 99", nodes='leads_when: "is up"')
        self.assertEqual(self.outcome(), "ok")
        self.assertNotIn("leads_when", str(self.result["remarks"]))
        self.shell(script + "exit 1")
        old = "a server does not start: exits with the code 1"  # as 0.5.0 has stored it
        self.assertEqual(self.outcome(), f"process: {old}: FATAL no quorum: on node.sh")
        self.assertEqual(self.outcome(f'expect {{ violation: "process" clause: "{old}" }}'), "ok")

    def test_a_last_line_needs_no_end(self):
        for text, place, wanted in [("BUG", "", "process: a server prints a failure: BUG"),
                                    (FALSE, "", "assertion: it grows"),
                                    (FALSE, "$ANTITHESIS_SDK_LOCAL_OUTPUT", "assertion: it grows"),
                                    (FALSE[:50], "", "unsupported")]:
            with self.subTest(text + place):
                self.shell(f"echo is up; exec {place and '>>' + place}; printf '{text}'; sleep 99",
                           nodes='fails_when: "BUG"')
                self.assertEqual(self.outcome().removesuffix(": on node.sh"), wanted)

    def test_a_sanitizer_needs_no_summary(self):
        for line, wanted in [("a.c:3:5: runtime error: signed integer overflow", "a sanitizer"),
                             ("WARNING: DATA RACE", "a sanitizer"),
                             ("serving 127.1.0.2:41000: runtime error: bad script", "ok")]:
            with self.subTest(line):
                self.shell(f"echo is up; echo '{line}'; sleep 99")
                self.assertIn(wanted, self.outcome())


class Assertions(ToyTest):
    def test_they_count_from_any_machine_and_in_any_form(self):
        self.write("line", FALSE + "\n")
        append = "sh -c 'cat {here}/line >> $ANTITHESIS_SDK_LOCAL_OUTPUT'"
        for top in f'check: "{append}"', 'check: "cat {here}/line"', 'setup: "cat {here}/line"':
            with self.subTest(top):
                self.write("cluster.txtpb", IDLE + top)
                self.assertEqual(self.outcome(), "assertion: it grows")
        self.shell("echo is up; cat /cluster/line >&2; sleep 99")
        self.assertEqual(self.outcome(), "assertion: it grows")

    def test_a_logger_does_not_hide_them(self):
        self.shell("echo is up; sleep 0.3; cat /cluster/line; sleep 99")
        for text, wanted in [("INFO {n1} " + FALSE, "assertion: it grows"),
                             (f"\033[31m{FALSE}\033[0m", "assertion: it grows"),
                             ("INFO " + FALSE.replace("false", "true"), "ok"),
                             (FALSE + " (main.c)", "unsupported"),
                             (FALSE.replace(": {", ": {\n"), "unsupported"),
                             (json.dumps(json.loads(FALSE), indent=1), "unsupported")]:
            with self.subTest(text):
                self.write("line", text + "\n")
                self.assertEqual(self.outcome(fault("PAUSE", 100)), wanted)

    def test_the_environment_cannot_send_them_elsewhere(self):
        self.shell(f"echo is up; echo '{FALSE}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; sleep 99",
                   nodes='environment: "ANTITHESIS_OUTPUT_DIR=/tmp"')
        self.assertRegex(self.sweep("1..1", code=1), "(?s)ANTITHESIS_OUTPUT_DIR stays.*it grows")

    def test_half_an_assertion_needs_a_fault(self):
        self.shell(f"echo is up; echo '{FALSE[:50]}' >> $ANTITHESIS_SDK_LOCAL_OUTPUT; sleep 99")
        self.assertEqual(self.outcome(), "unsupported")


class Clients(ToyTest):
    def printing(self, text, place="2"):
        self.write("line", text + "\n")
        answer = "; echo ok" if place == "2" else ""
        self.write("cluster.txtpb", IDLE.replace("echo ok", f"cat /cluster/line >&{place}{answer}"))
        return self.outcome()

    def test_a_logger_hides_no_broken_rule(self):
        rule = '{"broken": "it grows"}'
        self.assertEqual(self.printing("ERROR " + rule), "rule: it grows")
        self.assertEqual(self.printing(f"\033[31m{rule}\033[m"), "rule: it grows")
        self.assertEqual(self.printing(rule[:-5]), "unsupported")
        self.assertEqual(self.printing("value " + rule, place="1"), "ok")

    def test_their_sanitizers_get_a_remark(self):
        self.printing("WARNING: DATA RACE")
        self.assertIn("a client prints a sanitizer", str(self.result["remarks"]))
        self.write("cluster.txtpb", IDLE + """check: "sh -c 'cat /cluster/line >&2'" """)
        self.outcome()
        self.assertIn("check prints a sanitizer", str(self.result["remarks"]))


class Doubts(ToyTest):
    def test_a_check_may_be_undecided_or_endless(self):
        self.write("verdict", "{:valid? :unknown}\n")
        self.write("cluster.txtpb", IDLE + 'check: "cat {here}/verdict"')
        self.assertEqual(self.outcome(), "undecided")
        self.write("cluster.txtpb", IDLE + f'check: "yes {"y" * 999}"')
        self.assertEqual(self.outcome(), "unsupported")
        self.assertIn("more than 16 MiB", self.result["reason"])

    def test_a_counter_with_too_many_sums_is_never_ok(self):
        adds = operations(*(f"add k0 {one}" for one in random.Random(1).sample(range(10**8), 22)))
        for final, wanted in (0, "ok"), (10**8 + 1, "undecided"):
            with self.subTest(final):
                self.python(f"""
                    def answer(verb, key, amount="0"):
                        if int(amount) > 5:
                            return "unknown"
                        values[key] = values.get(key, {final}) + int(amount)
                        return values[key]
                    serve(answer)
                """, 'model: "counter" consistency: "eventual" keys: 1')
                self.assertEqual(self.outcome(adds + operations("add k0 1")), wanted)
        self.python('serve(lambda verb, key, *more: {("7",): "ok", (): 0}.get(more, "unknown"))',
                    'model: "counter" consistency: "eventual" keys: 1')
        self.assertEqual(self.outcome(adds + operations("add k0 7")), LOST)

    def test_a_seed_that_is_stuck_when_the_time_ends_is_undecided(self):
        def restarting(script):
            self.shell(f"[ -e started ] && {script}; : > started; echo is up; sleep 99",
                       "survives: [KILL, PAUSE]")

        restarting("exit 1")  # three in four seeds fail
        failed = {one.get("seed") for one in self.results(
            "sweep", "--cluster", "cluster.txtpb", "--seeds", "1..40", codes=(1,))}
        stuck = next(seed for seed in range(2, 41) if seed in failed and seed - 1 not in failed)
        restarting("while :; do i=0; while [ $i != 3000 ]; do i=$((i + 1)); done; [ -e f ]; done")
        self.assertIn(f"seed {stuck}: undecided: the run seems stuck",
                      self.sweep(f"{stuck - 1}..{stuck}", "--for", "6s", code=4))

    def test_a_merge_is_never_greener_than_a_part(self):
        for name, command in ("good", "true"), ("bad", "false"):
            self.write("cluster.txtpb", IDLE + 'check: "true" survives: [ACTION] '
                                               f'action {{ name: "a" run: "{command}" }}')
            self.sweep({"good": "1..4", "bad": "5..8"}[name], "--out", name,
                       code={"good": 0, "bad": 4}[name])
        self.sim("merge", "good")
        self.assertIn("'a' never succeeds", self.sim("merge", "good", "bad", codes=(4,)))
        for shard in "1/2", "2/2":
            self.sweep("1..4", "--shard", shard, "--out", "shards")
        self.sim("merge", "shards", codes=(4,))
        self.sim("report", "--sweep", "shards", "--out", "page.html")
        self.assertIn("never succeeds", (self.folder / "page.html").read_text())
        self.write("empty.json", json.dumps({"seeds": 0}))
        self.assertIn("no seed has finished", self.sim("merge", "good", "empty.json", codes=(4,)))


class Operator(ToyTest):
    def test_what_the_operator_does_is_counted(self):
        for script, nodes, plan, remark in [
                ("while sleep 0.05; do echo > f || sleep 99; rm f; done", "", FULL,
                 "is killed at healing"),
                ("while sleep 0.05; do echo > f || exit 1; rm f; done", "", FULL,
                 "ends after a full or failing disk"),
                ("sleep 0.5", "may_exit: true", "", "ends as may_exit allows"),
                ("trap '' TERM; sleep 99", 'upgrade: "sh {here}/node.sh"',
                 fault("UPGRADE", 100, more="period_ms: 100"), "does not end for its upgrade")]:
            with self.subTest(remark):
                self.shell("echo is up; " + script, nodes=nodes)
                self.assertEqual(self.outcome(plan), "ok")
                self.assertIn(remark, str(self.result["remarks"]))
