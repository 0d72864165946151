"""Tests the health checks of compose projects."""

import re

from projects import ProjectTest, after, mount, once, staying
from toys import fault

LOG = {"volumes": [mount("log", "/log")]}
KILL = fault("KILL", 9)


def check(script, **keys):
    return {"healthcheck": {"test": ["CMD", *once(script)["command"]], **keys}}


class HealthTest(ProjectTest):
    def seconds_of_checks(self, script=":", **keys):
        """Returns when the checks of the first 40 s have begun."""
        self.project("starts_within_ms: 40000",
                     a=staying(**check("echo >>/log/f; " + script, **keys), **LOG),
                     b=once(":>>/log/f; while sleep 0.25; do mapfile l </log/f;"
                            "while ((n < ${#l[@]})); do echo $SECONDS; ((++n)); done; done", **LOG))
        return [int(at) for at in self.said() if int(at) < 40]

    def test_the_pause_begins_when_the_last_check_has_ended(self):
        self.assertEqual(self.seconds_of_checks(), [30])
        self.assertEqual(self.seconds_of_checks(interval="12s"), [12, 24, 36])
        self.assertEqual(self.seconds_of_checks("sleep 3", interval="12s"), [12, 27])
        self.assertEqual(self.seconds_of_checks("[ -e /was ] || { :>/was; sleep 99; }",
                                                interval="9s", timeout="2s"), [9, 20, 29, 38])

    def test_a_start_period_has_its_own_interval_and_counts_no_failure(self):
        script = "mapfile l </log/f; ((${#l[@]} > 3))"
        self.assertEqual(self.seconds_of_checks(script, start_period="1m", start_interval="2s",
                                                interval="20s", retries=1), [2, 4, 6, 8, 28])
        self.assertNotIn("unhealthy", self.text)

    def test_retries_decide_when_a_service_is_unhealthy(self):
        for retries, is_told in (2, True), (9, False):
            self.project(a=staying("sleep 4.5; :>/up",
                                   **check("[ -e /up ]", interval="1s", retries=retries)),
                         b=staying(depends_on=after(a="healthy")))
            self.assertEqual("a is unhealthy after 2 failed checks, so compose would not start"
                             in self.error(0), is_told)
            self.assertEqual(len(re.findall("the health check exits", self.text)), 1)

    def test_checks_go_on_during_faults(self):
        self.project(a=staying(), b=staying(**check(
            "getent hosts a || :>/broken; [ ! -e /broken ]", interval="100ms")))
        self.said(fault("KILL", 9, more="duration_ms: 300"), codes=(1,))
        self.assertIn("a healed node does not work again", self.text)

    def test_a_check_that_never_passes_is_no_evidence(self):
        sick = staying(**check("missing", interval="5m"))
        self.project(a=sick, b=staying(depends_on=after(a="started")))
        self.said(KILL, codes=(4,))
        self.assertIn("a never gets healthy, so its health is not checked; the health check",
                      " ".join(self.text.split()))
        self.assertIn("warning: a never gets healthy", self.sweep("1..4", code=4))
        self.project(a=sick, b=staying(depends_on=after(a="healthy")))
        self.assertIn("missing: command not found", self.error())

    def test_a_late_check_takes_no_time_from_a_service_and_gives_none(self):
        for seconds, more, code in [(25, {"interval": "20s"}, 0), (45, {"interval": "1s"}, 1),
                                    (45, {"start_period": "1m30s"}, 0)]:
            self.project(web=staying(f"[ -e /was ] && sleep {seconds}; :>/was; :>/t/up",
                                     tmpfs=["/t"], **check("ls /t/up", **more)))
            self.said(KILL, codes=(code,))

    def test_only_the_start_period_of_a_restarted_service_counts(self):
        self.project(a=staying("[ -e /was ] && sleep 45; :>/was; :>/t/up", tmpfs=["/t"],
                               **check("ls /t/up", interval="1s")),
                     b=staying(**check(":", start_period="1m30s")))
        self.said(KILL, codes=(1,))

    def test_a_late_end_before_the_first_check_is_undecided(self):
        for seconds, interval, code in (9, "30s", 4), (1, "30s", 1), (9, "6s", 1):
            self.project(a=once(f"sleep {seconds}", **check("false", interval=interval)))
            self.said(codes=(code,))

    def test_a_slow_check_gets_advice(self):
        self.project(a=staying(**check("sleep 45")), b=staying(depends_on=after(a="healthy")))
        self.assertIn("`healthcheck.timeout` gives it more time", self.error())
