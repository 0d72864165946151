"""Tests the page of a sweep of real programs."""

from simulated import ClusterTest, testing
from report_test import Browser
from sweep_page_test import states

REDIS = """nodes { count: 1 run: "redis-server --protected-mode no" }
model: "kv" election_timeout_ms: 100 recovers_within_ms: 1000
"""
KILL = """params { duration_ms: 900 }
fault { kind: KILL trigger { at_ms: 800 } duration_ms: 20 target { node: 1 } }
"""


class PageTest(ClusterTest):
    def page(self, cluster, code):
        self.write("cluster.txtpb", cluster)
        self.write("kill.txtpb", KILL)
        self.sim("sweep", "--cluster", "cluster.txtpb", "--scenario", "kill", "--seeds", "1..1",
                 "--out", "found", codes=(code,))
        return (self.folder / "found/index.html").read_text("utf-8")

    @testing.needs("chromedriver", "redis-server")
    def test_the_timeline_opens_on_the_failure(self):
        self.page(REDIS, 1)
        browser = Browser()
        self.addCleanup(browser.close)
        browser.open(self.folder / "found/index.html")
        browser.click(".timeline")
        times = browser.evaluate("[culprits[0].begin / 2, view.from, culprits[0].begin, "
                                 "faults[0].begin, run.violation.at, view.to]")
        self.assertEqual(times, sorted(times))
        self.assertEqual(browser.errors(), [])

    @testing.needs("redis-server")
    def test_lists_only_the_checkers_of_the_cluster_file(self):
        self.assertEqual(states(self.page(REDIS + 'known: "no order"', 4)), {
            "linearizability": "known", "liveness": "inconclusive", "process": "inconclusive"})

    def test_a_failed_start_leaves_a_page_that_programs_do_not_see(self):
        self.write("site/index.html", "<!doctype html>\n")
        self.write("list.sh", "echo sees /cluster/*/ only; exit 1\n")
        for _ in range(2):
            page = self.page('nodes { count: 1 run: "sh {here}/list.sh" } model: "kv"', 1)
            self.assertRegex(page, "(?s)>FAILED<.*sees /cluster/site/ only")
