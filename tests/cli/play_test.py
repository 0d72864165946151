"""Tests the debugger `tallysim play`: first its web server, and then its page in a real browser."""

import json
import pathlib
import re
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request

from report_test import TALLYSIM, Browser, tallysim
import testing

# A scenario in which all nodes are down from the start. Nothing is committed, so the run has tested
# nothing, and its verdict is "vacuous". Without the fault, the verdict is "ok".
ALL_DOWN = "params { duration_ms: 1000 workload { clients: 1 } } " \
           "fault { kind: CRASH_ALL trigger { at_ms: 0 } }"


class Debugger:
    def __init__(self, *arguments):
        self.process = subprocess.Popen([TALLYSIM, "play", *arguments], stdout=subprocess.PIPE,
                                        text=True)
        address = (re.search(r"http://127\.0\.0\.1:\d+/\w+", line) for line in self.process.stdout)
        self.url = next(found for found in address if found).group()
        self.origin = self.url.rpartition("/")[0]

    def close(self):
        self.process.terminate()
        self.process.wait()
        self.process.stdout.close()

    def ask(self, path, body=None, **headers):
        """Returns the status code and the text of an answer. A request with a body is a POST
        request, as the page of the debugger sends it, except for the given headers.
        """
        data = None if body is None else json.dumps(body).encode()
        usual = {} if body is None else {"Origin": self.origin, "Content-Type": "application/json"}
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        request = urllib.request.Request(self.url + path, data, usual | named)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()


class DebuggerTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.scenario = pathlib.Path(directory.name) / "all-down.txtpb"
        cls.scenario.write_text(ALL_DOWN, encoding="utf-8")
        cls.debugger = Debugger(cls.scenario)
        cls.addClassCleanup(cls.debugger.close)


class Server(DebuggerTest):
    def test_cross_origin_requests_are_refused(self):
        ask = self.debugger.ask
        self.assertEqual(ask("/run/0")[0], 200)
        self.assertEqual(ask("/run/0", Origin="http://example.com")[0], 403)
        self.assertEqual(ask("/run/0", Host="example.com")[0], 403)
        self.assertEqual(ask("/run", {"seed": 1}, Origin="http://example.com")[0], 403)
        self.assertEqual(ask("/run", {"seed": 1}, Content_Type="text/plain")[0], 403)
        self.assertEqual(ask("/run", {"seed": 1})[0], 200)

    def test_the_port_alone_gives_nothing(self):
        other = Debugger(self.scenario)
        self.addCleanup(other.close)
        for token in "", other.url.removeprefix(other.origin):
            other.url = self.debugger.origin + token
            for path in "/", "/run/0", "/run/0.capsule":
                self.assertEqual(other.ask(path)[0], 403)

    def test_says_what_is_wrong(self):
        code, text = self.debugger.ask("/run", {"params": {"nodes": 12}})
        self.assertEqual(code, 400)
        self.assertIn("nodes is 12", json.loads(text)["error"])
        self.assertEqual(self.debugger.ask("/run", {"no_such_field": 1})[0], 400)
        self.assertEqual(self.debugger.ask("/run/0/odds", {})[0], 400)
        self.assertEqual(self.debugger.ask("/run/999")[0], 404)
        self.assertEqual(self.debugger.ask("/elsewhere")[0], 404)

    def test_a_saved_scenario_or_capsule_reproduces_the_run(self):
        def digest(scenario):
            done = tallysim("run", "--json", "--scenario", scenario)
            return json.loads(done.stdout.splitlines()[-1])["digest"]

        saved = self.scenario.with_name("saved.txtpb")
        saved.write_text(self.debugger.ask("/run/0.txtpb")[1], encoding="utf-8")
        self.assertEqual(digest(saved), digest(self.scenario))
        saved.write_text(self.debugger.ask("/run/0.capsule")[1], encoding="utf-8")
        self.assertIn("reproduced: vacuous; every event matches", tallysim("replay", saved).stdout)

    def test_repeats_a_run_with_other_random_numbers(self):
        code, text = self.debugger.ask("/run/0/odds", {"at_us": 500000, "first": 0})
        self.assertEqual(code, 200)
        odds = json.loads(text)
        self.assertGreater(odds["runs"], 0)
        self.assertEqual(odds["failed"], 0)


class PageTest(unittest.TestCase):
    def tearDown(self):
        self.assertEqual(self.browser.errors(), [])

    def open(self, url):
        self.browser.call("POST", "/url", {"url": url})

    def wait_for(self, script):
        """Waits until the script returns a true value. While the browser opens another page, the
        script can fail, because the new page has no variables yet.
        """
        end = time.monotonic() + 60
        while time.monotonic() < end:
            try:
                if self.browser.evaluate(script):
                    return
            except AssertionError:
                pass
            time.sleep(0.1)
        self.fail(f"never true: {script}")


@testing.needs("chromedriver")
class Page(DebuggerTest, PageTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def test_editing_faults_reruns_and_updates_the_verdict(self):
        self.open(self.debugger.url)
        self.assertEqual(self.browser.text("#verdict"), "vacuous")
        self.browser.evaluate("goTo(run.lines.at(-1)[0])")
        last = self.browser.evaluate("thingOf(view.selected).event")
        self.browser.click("#back")
        self.assertLess(self.browser.evaluate("thingOf(view.selected).event"), last)

        # Switch the fault off.
        self.browser.click("#change")
        self.browser.click(".change input[type=checkbox]")
        self.wait_for("typeof earlier === 'object' && earlier !== null")
        self.assertEqual(self.browser.text("#verdict"), "ok")
        self.assertIn('was "vacuous", and is now "ok"', self.browser.text(".news"))
        self.assertEqual(self.browser.evaluate("faults.length"), 0)

        # Add a crash of n2: choose the crash button, and drag the mouse along n2's timeline from
        # 400 to 600 ms of simulated time.
        self.browser.click("#all")
        self.browser.click("button[title^='The node loses power']")
        y = self.browser.evaluate("endpointRows[1].top") + 5
        self.browser.at(self.browser.evaluate("xOf(400000)"), y, "pointerDown")
        self.browser.at(self.browser.evaluate("xOf(600000)"), y, "pointerUp")
        self.wait_for("faults.length === 1 && earlier !== null")
        self.assertRegex(self.browser.evaluate("faults[0].text"), r"n2 loses power for \d+ ms")
        self.assertAlmostEqual(self.browser.evaluate("faults[0].begin"), 400000, delta=10000)
        first_difference = self.browser.evaluate("earlier.at")
        crash_begin = self.browser.evaluate("faults[0].begin")
        # Adding a crash to a simulation must not change anything that happens before the crash.
        self.assertGreaterEqual(first_difference, crash_begin)

        # The browser's own button undoes the change.
        self.browser.call("POST", "/back", {})
        self.wait_for("faults.length === 0 && plan.length === 1")
        self.browser.call("POST", "/back", {})
        self.wait_for("play.run === 0 && plan[0].isOn && panel.querySelector('input').checked")

    def test_a_refused_change_does_not_block_the_next_one(self):
        self.open(self.debugger.url)
        self.browser.click("#change")
        self.browser.type("#param", "nodes")
        for value, told in [("abc", "nodes must be a whole number"), ("12", "nodes is 12")]:
            self.browser.evaluate(f"byId('value').value = '{value}'")
            self.browser.click(".change form button")
            self.wait_for(f"document.querySelector('.news').textContent.includes('{told}')")
        # Try to add a crash of n2 near the end of the run, where faults are no longer allowed.
        self.browser.click("button[title^='The node loses power']")
        x, y = self.browser.evaluate("[xOf((faultsEnd + run.end) / 2), endpointRows[1].top + 5]")
        self.browser.at(x, y, "pointerDown", "pointerUp")
        self.wait_for("document.querySelector('.news').textContent.includes('duration_ms')")
        self.assertEqual(["400" in error for error in self.browser.errors()], [True, True])

        self.browser.click(".change input[type=checkbox]")
        self.wait_for("run.verdict === 'ok' && earlier !== null")
        self.assertEqual(self.browser.evaluate("[run.nodes, faults.length, shownTab]"),
                         [3, 0, "change"])

    def test_says_when_a_failure_became_inevitable(self):
        # Allow the simulator only 1,000 events, which is too few to finish the run. Exceeding the
        # limit counts as a violation, so this run always fails.
        debugger = Debugger("1", "--set", "event_count_max=1000")
        self.addCleanup(debugger.close)
        self.open(debugger.url)
        self.browser.click("#violation")
        self.browser.click("#odds")
        self.wait_for("odds.some((point) => point.runs)")
        self.assertTrue(self.browser.evaluate("odds.at(-1).at === run.violation.at"))
        self.assertTrue(self.browser.evaluate("view.from <= 0 && view.to >= odds.at(-1).at"))
        self.browser.click("#odds")
        self.wait_for("!isCounting")
        self.assertRegex(self.browser.text(".news"),
                         r"(100 % of the runs fail|^No moment).*runs so far")
        # Leave the page before the test stops the server. Otherwise, the page's next request would
        # fail, and the browser would report an error.
        self.open("about:blank")

    def test_the_tour_shows_an_election_and_finds_its_events(self):
        debugger = Debugger()
        self.addCleanup(debugger.close)
        self.open(debugger.url)
        self.wait_for("typeof tourPlace === 'function' && tourPlace() !== null")
        self.browser.click("#tour-next")
        self.browser.click("#tour-next")
        self.assertIn("elected leader of term 1", self.browser.text("#details"))
        self.assertEqual(self.browser.text("#verdict"), "ok")

        # The page offers guided tours, in which each step explains one event of a run. Check that
        # each step finds its event.
        for story in range(self.browser.evaluate("STORIES.length")):
            scenario = self.browser.evaluate(f"STORIES[{story}].scenario")
            # Some guided tours ask the user to disconnect the leader. This test has no user to do
            # that. So add a network partition to the scenario instead.
            if self.browser.evaluate(f"STORIES[{story}].steps.some((step) => step.task)"):
                scenario["fault"] = [{"kind": "PARTITION", "trigger": {"at_ms": 600},
                                      "duration_ms": 700, "target": [{"node": 1}]}]
            answer = json.loads(debugger.ask("/run", scenario)[1])
            self.open(f"{debugger.url}/run/{answer['run']}")
            missing = self.browser.evaluate(
                f"STORIES[{story}].steps.filter(({{ find }}) => find && !findEvent(find))")
            self.assertEqual(missing, [], f"story {story}")
