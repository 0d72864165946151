"""Tests what becomes of a test that was not written for faults."""

from projects import REDIS, ProjectTest, after, mount, once
from toys import fault

TWICE = 'test: "tests" test_after_healing: true'
PING = "exec 3<>/dev/tcp/db/6379 && echo ping >&3 && read -t 1 <&3"
PINGS = f"echo begins; for n in 1 2 3; do {PING} || {{ echo error: no; exit 1; }}; sleep 0.3; done"
KILL = fault("KILL", 100, more="duration_ms: 1000")


def database(first=":", **keys):
    return once(f"{first}\nexec {' '.join(REDIS['command'])} >/dev/null", **keys)


class OrdinaryTest(ProjectTest):
    def test_the_load_may_fail_and_the_second_run_decides(self):
        self.project(TWICE, db=database(), tests=once(PINGS))
        self.assertEqual([line for line in self.said(KILL) if "bash" not in line],
                         ["begins", "error: no", "begins"])
        self.sweep("1..10")
        self.check_sharing("cluster.txtpb", range(1, 4))
        self.project(TWICE, db=database("[ -e /was ] && exec sleep 999; :>/was"), tests=once(PINGS))
        self.said(KILL, codes=(1,))
        self.assertIn("began 30,000 ms (recovers_within_ms) or more after the last", self.text)

    def test_the_story_is_about_the_deciding_run(self):
        shared = {"volumes": [mount("v", "/v")]}
        broken = "[ -e /was ] && exec tail -s 0.01 -f /v/asked; :>/was; :>/v/asked"
        self.project(TWICE, db=database(broken, **shared), tests=once(
            f"sleep 1.5; echo error: unable >>/v/asked; sleep 0.03; {PINGS}", **shared))
        self.said(KILL, codes=(1,))
        load, _, rest = self.sim("explain", "story.txtpb", codes=(1,)).partition("next run decides")
        self.assertNotRegex(load, r"ms  tests +\|")
        self.assertRegex(rest, r"(?s)ms  db +\| error: unable.* ms  tests +\| error: no")

    def test_the_application_gets_its_time_to_recover(self):
        slow = database("[ -e /was ] && sleep 20; :>/was")
        for more, code in ("", 0), (" recovers_within_ms: 10000", 1):
            self.project(TWICE + more, db=slow, tests=once(PINGS))
            self.said(KILL, codes=(code,))

    def test_a_load_that_hangs_is_killed(self):
        self.project(TWICE, db=database(), tests=once(f"({PINGS}) || sleep 99999"))
        self.said(KILL)
        self.assertIn("is killed, because it does not end as load", self.text)

    def test_a_test_that_cannot_pass_twice_is_refused(self):
        self.project(TWICE, db=database(),
                     tests=once(f"[ -e /was ] && echo error: exists && exit 1; :>/was; {PING}"))
        self.assertRegex(self.error(2), "needs a test that can pass twice.*error: exists")
        self.assertIn("cannot pass twice", self.sweep("1..3", code=2))
        self.said(KILL, codes=(1,))
        self.assertIn("It fails without faults too", self.text)

    def test_a_test_that_never_passes_fails_at_once(self):
        self.project(TWICE, db=database(), tests=once("echo error: wrong; false"))
        self.assertEqual(self.said(codes=(1,)), ["error: wrong"])
        self.assertNotIn("twice", self.text)

    def test_a_start_may_crash_until_its_database_is_back(self):
        crash = "echo 'panic: no database'; kill -ABRT $BASHPID"
        web = once(f"({PING} || {{ {crash}; }}) && exec sleep 999", restart="always",
                   depends_on=after(db="started"))
        for fields, code in (TWICE, 0), ('test: "tests"', 1):
            self.project(fields, db=database(), tests=once(f"sleep 1.5; {PING}"), web=web)
            self.said(KILL + fault("KILL", 200, 3), codes=(code,))
            self.assertIn("no database", self.text)

    def test_a_failure_during_a_fault_names_it(self):
        self.project('test: "tests"', db=database(), tests=once(PINGS))
        self.said(KILL, codes=(1,))
        self.assertRegex(" ".join(self.text.split()),
                         "during a fault: kill db for 1000 ms.*`test_after_healing: true`")
        self.assertNotIn("known:", self.text)
        self.project('test: "tests"', db=database("[ -e /was ] && exec sleep 999; :>/was"),
                     tests=once("sleep 1.5;" + PINGS))
        self.said(KILL, codes=(1,))
        self.assertNotIn("test_after_healing", self.text)

    def test_the_field_needs_a_test_and_servers(self):
        self.project("test_after_heal: true", tests=once(":"))
        self.assertIn("Did you mean 'test_after_healing'?", self.error())
        for fields in "test_after_healing: true", TWICE:
            self.project(fields, tests=once(":"))
            self.assertIn("test_after_healing needs a `test`, and servers", self.error())
