"""Tests each gesture of the pages in a real browser, with real events of the mouse and the keys."""

import json
import pathlib
import re
import tempfile
import time

from play_test import ALL_DOWN, Debugger, PageTest
from report_test import RUN, Browser, tallysim
import testing

ENTER, SHIFT, ESCAPE, LEFT, RIGHT, TAB = "\ue007", "\ue008", "\ue00c", "\ue012", "\ue014", "\ue004"
PAUSES = "params { duration_ms: 1000 workload { clients: 1 } }" + "".join(
    f"fault {{ kind: PAUSE target {{ node: 2 }} trigger {{ at_ms: {at} }} duration_ms: 150 }}"
    for at in (200, 500))


@testing.needs("chromedriver")
class Gestures(PageTest):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.folder = pathlib.Path(directory.name)
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)
        frame = cls.browser.call("GET", "/window/rect")["height"] - cls.browser.evaluate(
            "innerHeight")
        cls.browser.call("POST", "/window/rect", {"width": 1280, "height": 800 + frame})
        cls.browser.call("POST", "/goog/cdp/execute", {
            "cmd": "Browser.setDownloadBehavior",
            "params": {"behavior": "allow", "downloadPath": str(cls.folder / "saved")}})

    def report(self, *run):
        page = self.folder / "run.html"
        self.assertEqual(tallysim("report", *run, "--out", page).returncode, 0)
        self.browser.open(page)

    def scenario(self, text):
        (self.folder / "mine.txtpb").write_text(text, encoding="utf-8")
        return self.folder / "mine.txtpb"

    def play(self, *arguments):
        debugger = Debugger(*arguments)
        self.addCleanup(debugger.close)
        self.addCleanup(self.open, "about:blank")
        self.open(debugger.url)
        return debugger

    def press(self, *keys):
        """Holds the keys down together."""
        actions = [*({"type": "keyDown", "value": key} for key in keys),
                   *({"type": "keyUp", "value": key} for key in reversed(keys))]
        self.browser.call("POST", "/actions",
                          {"actions": [{"type": "key", "id": "keys", "actions": actions}]})

    def drag(self, begin, end):
        self.browser.at(*begin, "pointerDown")
        self.browser.at((begin[0] + end[0]) / 2, (begin[1] + end[1]) / 2)
        self.browser.at(*end, "pointerUp")

    def click_button(self, text):
        found = self.browser.call("POST", "/element", {
            "using": "xpath", "value": f"//*[(self::button or self::a) and .='{text}']"})
        self.browser.call("POST", f"/element/{next(iter(found.values()))}/click", {})

    def window(self):
        """Returns the middle and the length of the time in view."""
        return self.browser.evaluate("[(view.from + view.to) / 2, view.to - view.from]")

    def point_of_fault(self, position):
        return self.browser.evaluate(f"""(() => {{
            const x = xOf((faults[{position}].begin + faults[{position}].end) / 2);
            for (let y = 0; y < height; ++y)
                if (thingAt(x, y)?.id === "f{position}") return [x, y + 3];
        }})()""")

    def test_the_page_agrees_with_the_terminal(self):
        for run in (["1"], ["4"], ["7731"], ["figure-8"], RUN, [self.scenario(ALL_DOWN)]):
            result = json.loads(tallysim("run", *run, "--json").stdout.splitlines()[-1])
            told = " ".join(tallysim("run", *run).stdout.split())
            self.report(*run)
            self.assertEqual([self.browser.text("#verdict"), self.browser.text("#digest")],
                             [result["verdict"], result["digest"]], run)
            outage = re.search(r"longest time without service ([\d.,]+ m?s)", told)
            self.assertEqual(self.browser.evaluate("byId('outage')?.textContent ?? null"),
                             outage and outage[1], run)
            is_green = self.browser.evaluate("""(() => {
                const style = getComputedStyle(byId("verdict"));
                const [r, g, b] = style.backgroundColor.match(/\\d+/g);
                return g - r > 30 && g - b > 30;
            })()""")
            self.assertEqual(is_green, result["verdict"] == "ok", run)

    def test_a_wrong_answer_is_marked_and_the_nodes_are_in_sight(self):
        self.report("lease-with-wrong-clocks")
        story = self.browser.text("#story")
        self.assertEqual([story.count("wrong answer"), story.count("contradicted later")], [1, 1])
        self.play("figure-8")
        self.browser.at(500, self.browser.evaluate("endpointRows[1].top") + 5, "pointerDown",
                        "pointerUp")
        self.assertTrue(self.browser.evaluate("""byId("details").querySelector("table")
            .getBoundingClientRect().bottom <= Math.min(innerHeight,
                byId("details").getBoundingClientRect().bottom)"""))

    def test_zoom_and_pan(self):
        self.report("figure-8")
        wheel = self.browser.turn_wheel

        def turn_sideways():
            self.browser.call("POST", "/actions", {"actions": [
                {"type": "wheel", "id": "wheel", "actions": [
                    {"type": "scroll", **self.browser.on_canvas(500, 150), "deltaX": 90,
                     "deltaY": 0}]}]})

        def spread_fingers():
            self.browser.call("POST", "/actions", {"actions": [
                {"type": "pointer", "id": f"finger{end}", "parameters": {"pointerType": "touch"},
                 "actions": [{"type": "pointerMove", **self.browser.on_canvas(begin, 150)},
                             {"type": "pointerDown", "button": 0},
                             {"type": "pointerMove", **self.browser.on_canvas(end, 150)},
                             {"type": "pointerUp", "button": 0}]}
                for begin, end in ((400, 300), (500, 600))]})

        whole = self.window()
        for number, (gesture, part, sign) in enumerate([
                (lambda: self.press("+"), 1, -1), (lambda: self.press("="), 1, -1),
                (lambda: self.browser.click("#in"), 1, -1), (lambda: wheel(500, 150, -99), 1, -1),
                (lambda: self.press("-"), 1, 1), (lambda: wheel(500, 150, 99), 1, 1),
                (lambda: self.press(SHIFT, RIGHT), 0, 1), (lambda: self.press(SHIFT, LEFT), 0, -1),
                (turn_sideways, 0, 1), (lambda: self.drag((400, 150), (500, 150)), 0, -1),
                (spread_fingers, 1, -1), (lambda: self.browser.click("#out"), 1, 1)]):
            before = self.window()[part]
            gesture()
            self.assertGreater(sign * (self.window()[part] - before), 0, f"gesture {number}")
        self.press("0")
        self.assertEqual(self.window(), whole)
        self.browser.click("#outage")
        self.assertTrue(self.browser.evaluate(
            "view.from < outages[0].begin && view.to > outages[0].end"))
        self.assertLess(self.window()[1], whole[1])

    def test_keys_and_buttons_select_and_search(self):
        def selected():
            return self.browser.evaluate("thingOf(view.selected)?.event ?? null")

        self.report("lease-with-wrong-clocks")
        first = selected()
        self.press(LEFT)
        self.assertLess(selected(), first)
        self.press(RIGHT)
        self.assertEqual(selected(), first)
        self.press(ESCAPE)
        self.assertIsNone(selected())
        self.press("0")
        whole = self.window()
        self.press("v")
        self.assertNotEqual(self.window(), whole)
        for key in "/", *"elected", ENTER, ESCAPE:
            self.press(key)
        hit = selected()
        self.press("n")
        self.assertNotEqual(selected(), hit)
        self.press(SHIFT, "N")
        self.assertEqual(selected(), hit)
        self.browser.click("#kinds button")
        self.assertEqual(self.browser.evaluate("view.hidden.size"), 1)
        self.browser.click("#reason button")
        self.assertEqual(self.browser.evaluate("shownTab"), "show-logs")
        for tab in "everything", "outline":
            self.browser.click(f"#{tab}")
            self.assertEqual(self.browser.evaluate("shownTab"), tab)
        self.browser.click("#culprits a")
        self.assertRegex(self.browser.evaluate("view.selected"), r"^[eo]\d+$")

    def test_a_fault_is_dragged_clicked_and_switched_off(self):
        self.play(self.scenario(PAUSES))
        x, y = self.point_of_fault(1)
        self.drag((x, y), (self.browser.evaluate("xOf(775000)"), y))
        self.wait_for("play.run === 1 && earlier !== null")
        self.assertAlmostEqual(self.browser.evaluate("faults[1].begin"), 700000, delta=10000)
        self.browser.at(*self.point_of_fault(0), "pointerDown", "pointerUp")
        self.browser.click("#off")
        self.wait_for("play.run === 2 && earlier !== null")
        self.assertEqual(self.browser.evaluate("faults.map((one) => one.id)"), [2])

        for number in 1, 0:
            self.browser.call("POST", "/back", {})
            self.wait_for(f"play.run === {number} && shownTab")
        self.browser.click("#outline")
        self.browser.click("#story a")
        for number in 1, 2:
            self.browser.call("POST", "/forward", {})
            self.wait_for(f"play.run === {number} && earlier !== null")

        self.click_button("Pause")
        self.browser.click("#all")
        late = self.browser.evaluate("[xOf((faultsEnd + run.end) / 2), endpointRows[0].top + 5]")
        self.browser.at(*late, "pointerDown", "pointerUp")
        self.wait_for("document.querySelector('.news').textContent.includes('fault 3')")
        self.assertEqual(len(self.browser.errors()), 1)
        self.press(ESCAPE)
        self.assertEqual(self.browser.evaluate("tool.name"), "Look")

    def test_each_tool_adds_its_fault_and_the_run_is_saved(self):
        self.play(self.scenario("params { duration_ms: 1000 workload { clients: 1 } }"))
        for number, (tool, words) in enumerate([("Crash", "power"), ("Cut off", "cut n3 off"),
                                                ("Pause", "pause"), ("Hang disk", "disk")]):
            self.click_button(tool)
            at = 100000 + number * 200000
            self.drag(*self.browser.evaluate(
                f"[{at}, {at + 100000}].map((at) => [xOf(at), endpointRows[2].top + 5])"))
            self.wait_for(f"play.run === {number + 1} && earlier !== null")
            self.assertIn(words, self.browser.evaluate("faults.at(-1).text"))
        whole = self.window()
        self.browser.click(".news button")
        self.assertNotEqual(self.window(), whole)
        self.click_button("Undo")
        self.wait_for("play.run === 3 && earlier !== null")
        self.browser.click("#change")
        self.browser.type("#param", "workload.clients")
        self.browser.type("#value", "\ue0032" + ENTER)  # after a backspace
        self.wait_for("play.run === 5 && play.scenario.params.workload.clients == 2")
        self.browser.click("#facts .txtpb")
        end = time.monotonic() + 60
        while not (saved := list(self.folder.glob("saved/*.txtpb"))) and time.monotonic() < end:
            time.sleep(0.05)
        self.assertIn(self.browser.text("#digest"), tallysim("run", saved[0], "--json").stdout)

    def test_an_old_tab_says_that_its_debugger_is_gone(self):
        old = self.play(self.scenario(PAUSES))
        old.close()
        new = Debugger("1", "--port", old.origin.rpartition(":")[2])
        self.addCleanup(new.close)
        self.browser.click("#change")
        self.browser.click(".change input[type=checkbox]")
        self.wait_for("document.querySelector('.news').textContent.includes('another start')")
        self.browser.click(".change .txtpb")
        self.wait_for("!window.canvas && document.body.textContent.includes('another start')")
        self.assertTrue(all("403" in error for error in self.browser.errors()))

    def test_the_key_enter_leads_through_the_tour(self):
        self.play()
        self.wait_for("tourPlace() !== null")
        counts = self.browser.evaluate("STORIES.map((story) => story.steps.length)")
        for story, count in enumerate(counts):
            for step in range(count):
                self.wait_for(f"`${{tourPlace()}}` === '{story},{step}' && "
                              "card.contains(document.activeElement)")
                self.assertNotIn("another course", self.browser.text(".tour"))
                if story == 3:
                    self.assertNotIn("still empty", self.browser.text("#logs"))
                self.press(ENTER)
        self.assertTrue(self.browser.evaluate("card.hidden"))

    def test_the_tour_does_not_tell_what_has_not_happened(self):
        self.play()
        self.wait_for("tourPlace() !== null")
        self.browser.evaluate("void openStory(1)")
        self.wait_for("tourPlace()[0] === 1 && !card.hidden")
        self.click_button("Cut off")
        self.drag(*self.browser.evaluate(
            "[600000, 1300000].map((at) => [xOf(at), endpointRows[1].top + 5])"))
        self.wait_for("card.textContent.includes('another course')")
        self.assertTrue(self.browser.evaluate("byId('tour-next').hidden"))
        self.browser.click("#tour-back")
        self.wait_for("`${tourPlace()}` === '1,0' && faults.length === 0")
        self.click_button("End the tour")
        self.browser.click("#tour")
        self.wait_for("`${tourPlace()}` === '0,0'")

    def test_a_few_runs_make_no_finding(self):
        self.play("lease-with-wrong-clocks")
        for points, words in (("[[0, 10, 3], [5000, 10, 6]]", "No moment stands out"),
                              ("[[0, 99, 3], [5000, 99, 96]]", r"0 to \d+ %.*8\d to 100 %")):
            self.browser.evaluate(
                f"odds = {points}.map(([at, runs, failed]) => ({{ at, runs, failed }})),"
                "tellOdds()")
            self.assertRegex(self.browser.text(".news"), words)
        self.click_button("What happened there?")
        self.assertLess(self.window()[1], 20000)

    def test_the_page_of_a_history_describes_an_operation(self):
        tallysim("run", "figure-8", "--history", self.folder / "history.jsonl")
        tallysim("check", self.folder / "history.jsonl", "--html", self.folder / "history.html")
        self.browser.open(self.folder / "history.html")
        label = "document.activeElement.getAttribute('aria-label')"
        self.browser.click("#op-0")
        for _ in range(2):
            self.assertEqual(self.browser.text(".details"), self.browser.evaluate(label))
            self.press(TAB)
