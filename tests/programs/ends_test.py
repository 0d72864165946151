"""The end of a process has one class and one name, whatever might excuse it."""

from compiled import CompiledTest
from toys import FAST, fault

FULL = fault("DISK_FULL", 100, more="duration_ms: 100")
REST = "while sleep 0.02; do :; done"
UNTIL_FULL = "while sleep 0.02 && echo > f; do rm f; done 2> /dev/null"
MEMBERS = 'probe: "true" remove_member: "true" add_member: "true" join_with: "-join"'
# A script with a place for the program, fields of its nodes, and faults.
CIRCUMSTANCES = {
    "at its start": ("exec %s", "", ""),
    "later": ("sleep 0.4; exec %s", "", ""),
    "after SIGTERM": (f"trap 'exec %s' TERM; {REST}", "", fault("STOP", 100)),
    "with may_exit": ("sleep 0.4; exec %s", "may_exit: true", ""),
    "under a supervisor": (f"%s; {REST}", "", ""),
    "through a pipe": (f"%s 2>&1 | sed s/^/db:/; {REST}", "", ""),
    "without a log": (f"%s > /dev/null 2>&1; {REST}", "", ""),
    "in a new member": (f'[ -z "$2" ] || exec %s; {REST}', MEMBERS, fault("NEW_DISK", 50, more="")),
    "after a full disk": (f"{UNTIL_FULL}; exec %s", "", FULL),
}


class Ends(CompiledTest):
    def test_a_nil_pointer_has_one_name_in_all_circumstances(self):
        self.compile_go("package main\nvar p *int\nfunc main() { *p = 1 }\n")
        self.write("nil.py", "def put(): None.size\nput()")
        for program, name in [("/cluster/server", "nil pointer dereference: in main.main"),
                              ("python3 -S /cluster/nil.py", "no attribute: in put < <module>")]:
            found = set()
            for script, nodes, plan in CIRCUMSTANCES.values():
                self.shell("echo is up; " + script % program, nodes=nodes,
                           count=3 if nodes == MEMBERS else 1)
                found.add(self.outcome(plan))
            self.assertEqual(len(found), 1, found)
            self.assertRegex(found.pop(), f"^process: a process crashes: .*{name}: on node.sh$")

    def test_a_plain_exit_is_counted_where_it_may_happen(self):
        for when, remark in [("after SIGTERM", "asked to stop exits with the code 1"),
                             ("under a supervisor", "the process false exits with the code 1"),
                             ("after a full disk", "ends after a full or failing disk")]:
            with self.subTest(when):
                script, _, plan = CIRCUMSTANCES[when]
                self.shell("echo is up; " + script % "/bin/false")
                self.assertEqual(self.outcome(plan), "ok")
                self.assertIn(remark, str(self.result["remarks"]))

    def test_a_disk_error_excuses_only_who_gives_up_because_of_it(self):
        for end, wanted in [("echo panic: cannot save; exit 2", "ok"),
                            ("sleep 5; echo panic: No space left on device; exit 2", "ok"),
                            ("sleep 5; echo panic: no vote; exit 2", "process: a process crashes"),
                            ("sleep 4; echo INFO no space left; sleep 1; kill -ABRT $$",
                             "process: a process crashes"),
                            ("sleep 5; exit 1", "process: a process ends without a cause")]:
            with self.subTest(end):
                self.shell(f"echo is up; {UNTIL_FULL}; {end}")
                self.assertRegex(self.outcome(FULL, duration_ms=5400), "^" + wanted)

    def test_an_earlier_warning_is_no_part_of_a_name(self):
        for end in "kill -ABRT $$", "exit 1":
            found = set()
            for warning in "", "echo state: fail; echo connected;":
                self.shell(f"echo is up; {warning} sleep 0.05; echo FATAL: two leaders; {end}")
                found.add(self.outcome())
            self.assertEqual(len(found), 1, found)
            self.assertIn("two leaders", found.pop())

    def test_an_old_line_gets_the_line_to_write(self):
        old = "a server does not start again: FATAL no"
        self.shell("[ -e f ] && echo FATAL no && kill -ABRT $$; : > f; echo is up; sleep 99",
                   f'known: "{old}"')
        kill = fault("KILL", 100)
        said = " ".join(self.sweep("1..1", "--scenario", self.story(kill), code=1).split())
        self.assertIn('known: "process: a process crashes', said)
        self.assertIn(f'known: "{old}" may need', said)
        self.outcome(kill + f'expect {{ violation: "process" clause: "{old}" }}')
        line = self.result["violation"]["message"].rpartition("write: ")[2]
        self.assertEqual(self.outcome(kill + line), "ok")

    def test_the_line_for_an_exit_hides_no_defect_after_the_same_error(self):
        for end, is_known in ("exit 1", True), ("kill -SEGV $$", False):
            self.shell(f"echo is up; echo cannot load; {end}",
                       'known: "process: a server does not start: cannot load"')
            text = self.sim("run", "--cluster", "cluster.txtpb", "--scenario", "no-faults",
                            codes=(1,))
            self.assertEqual("sweeps set this aside" in text, is_known, text)

    def test_a_free_client_is_named_by_its_last_words(self):
        for end, name in [("sys.exit('the sum is wrong')", "the sum is wrong"),
                          ("assert 0, 'a gap'", "AssertionError a gap: in <module>"),
                          ("sys.exit(3)", "exits with the code 3")]:
            self.write("client.py", f"import sys, time\nprint('error: refused', flush=True)\n"
                                    f"time.sleep(0.05)\n{end}")
            self.write("cluster.txtpb", FAST + """nodes { count: 1 run: "sleep 99" } model: "none"
                clients { count: 1 free: true run: "/usr/bin/python3 -S {here}/client.py" }""")
            self.assertEqual(self.outcome(), "client: a client fails: " + name)

    def test_log_files_count_and_data_files_do_not(self):
        for script, wanted in [
                ("echo a BUG >> server.log", "process: a server prints a failure: a BUG"),
                ("exec > any 2>&1; echo a BUG", "process: a server prints a failure: a BUG"),
                ("echo panic: no >> server.log; exit 2", "process: a process crashes: panic no"),
                ("echo error: no id >> /tmp/db.log; exit 1",
                 "process: a server does not start: exits with the code 1: error no id"),
                ("echo put BUG >> store.log; sync store.log", "ok"),
                ("echo BUG >> items", "ok")]:
            with self.subTest(script):
                self.shell(f"echo is up; {script}; sleep 99", nodes='fails_when: "BUG"')
                self.assertEqual(self.outcome().removesuffix(": on node.sh"), wanted)

    def test_a_story_has_each_line_of_a_log_file_once(self):
        self.shell("echo is up; echo first >> a.log; echo second | tee -a a.log; exit 1")
        story = self.sim("explain", self.story('cluster: "cluster.txtpb"'), codes=(1,))
        self.assertRegex(story, r"\| first\n.*\| second\n(?!.*\| second)")
