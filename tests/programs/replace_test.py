"""The operator replaces members of a cluster file."""

import re

from toys import FAST, ToyTest, at_step, fault

NODE = 'echo "@start$2$(ls)"; : >+data; %s echo is up; sleep 1000'
REPLACE = fault("NEW_DISK", 50, more="")
WHOLE = ["@start", "@remove", "@add", "@start-join"]
COUNTS_DISKS = """prepare: "sh -c ': >/tmp/disk$TALLY_DISK'" """
FAILS_ONCE = "test ! -e /tmp/disk2 || exit 1;"


class MembersTest(ToyTest):
    def cluster(self, remove="", add="", node="", top="", more=""):
        self.shell(NODE % node, top, f"""{more} probe: "true" join_with: "-join"
            remove_member: "sh -c 'echo @remove; sleep 0.02; {remove}'"
            add_member: "sh -c 'echo @add; sleep 0.02; {add}'" """, count=3)

    def course(self, plan, node=1):
        self.result = self.sim("run", "--cluster", "cluster.txtpb", "--scenario", self.story(plan),
                               "--trace", "text")
        return re.findall(rf" n{node} +\| .*(@\S+)", self.result)

    def test_the_order_and_the_arguments(self):
        self.cluster(more='prepare: "echo @prepare"')
        self.assertEqual(self.course(REPLACE + fault("KILL", 400)), [
            "@prepare", "@start", "@remove", "@prepare", "@add", "@start-join", "@start+data"])

    def test_the_disk_stays_until_the_removal_has_succeeded(self):
        self.cluster()
        self.assertEqual(self.course(REPLACE + fault("KILL", 60)).count("@start+data"), 1)
        self.cluster(remove="echo error: refused; exit 1")
        self.assertIn("does not work again: remove_member: error refused", self.outcome(REPLACE))

    def test_each_setback_leads_to_another_removal(self):
        again = WHOLE[:3] + WHOLE[1:]
        self.cluster(add=FAILS_ONCE, more=COUNTS_DISKS)
        self.assertEqual(self.course(REPLACE), again)
        self.cluster()
        kill = at_step("KILL", 'name: "run add_member"', trigger="after_ms: 10")
        self.assertEqual(self.course(REPLACE + kill), again)
        self.cluster(node=FAILS_ONCE, more=COUNTS_DISKS)
        self.assertEqual(self.course(REPLACE), WHOLE + WHOLE[1:])

    def test_a_server_may_exit_while_it_leaves(self):
        self.cluster(node='test -n "$2" -o $1 != 1 || { echo is up; sleep 0.065; exit 1; };')
        self.assertEqual(self.course(REPLACE), WHOLE[:2] + WHOLE[1:])
        self.assertIn("exits with the code 1, as it may while it is replaced", self.result)
        self.cluster(node='test -n "$2" -o $1 != 1 || { echo is up; sleep 0.065; exit 0; };')
        self.outcome(REPLACE)
        self.assertIn("a server ends while it is removed", str(self.result["remarks"]))

    def test_a_new_member_may_neither_panic_nor_fail_for_ever(self):
        self.cluster(node='test -z "$2" || { echo panic: no; exit 2; };')
        self.assertEqual(self.outcome(REPLACE), "process: a process crashes: panic no: on node.sh")
        self.cluster(node='test -z "$2" || { echo error: no; exit 1; };')
        self.assertEqual(self.outcome(REPLACE),
                         "liveness: a healed node does not work again: error no: on node.sh")

    def test_damage_leads_to_a_replacement(self):
        self.cluster(top="also_survives: [WIPE, CUT_FILE]",
                     node="test -e x || { echo whole >x; sync; }; grep -q whole x || exit 3;")
        self.assertEqual(self.course(fault("WIPE", 50)), WHOLE)
        self.assertEqual(self.course(fault("CUT_FILE", 50))[-3:], WHOLE[1:])

    def test_one_at_a_time(self):
        self.cluster()
        self.assertEqual(self.course(REPLACE + fault("NEW_DISK", 60, 2, ""), node=2), WHOLE[:1])
        self.assertEqual(self.course(REPLACE + fault("NEW_DISK", 400, 2, ""), node=2), WHOLE)

    def test_sweeps_replace_members(self):
        self.cluster()
        self.assertGreater(self.summary("1..30")["remarks"]["a member is replaced"], 5)

    def test_incomplete_files_are_refused(self):
        both = 'remove_member: "true" add_member: "true"'
        for nodes, top, error in (('count: 3 join_with: "-j"', "", "need `remove_member`"),
                                  (f"count: 3 {both}", "", "and `probe`"),
                                  (f'count: 2 {both} probe: "true"', "", "at least three"),
                                  ("count: 3", "also_survives: NEW_DISK", "NEW_DISK needs nodes")):
            self.write("cluster.txtpb",
                       f'nodes {{ run: "sleep 9" {nodes} }} model: "none" {FAST}{top}')
            self.assertIn(error, self.sweep("1..1", code=2))
