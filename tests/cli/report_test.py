"""Tests `tallysim report`: first the command and the formats for other programs, and then the page
about a run, in a real browser.

The browser is Debian's Chromium without a window, controlled through ChromeDriver. Without these
programs, the tests that need it are skipped.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.parse
import urllib.request

import testing

TALLYSIM = testing.BIN / "tallysim"
# A run with an election, a partition and a second leader. It fails on purpose: it needs more than
# the 4000 events that are allowed here, so the simulator reports the violation `hang`.
RUN = ["--scenario", "leader-isolated-with-uncommitted-tail", "--set", "event_count_max=4000"]


def tallysim(*arguments):
    return subprocess.run([TALLYSIM, *arguments], capture_output=True, text=True, check=False)


class Browser:
    """Controls a browser with the WebDriver protocol (https://www.w3.org/TR/webdriver2/)."""

    def __init__(self):
        self.profile = tempfile.mkdtemp()
        self.driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE,
                                       text=True)
        for line in self.driver.stdout:
            started = re.search(r"started successfully on port (\d+)", line)
            if started:
                self.url = f"http://127.0.0.1:{started.group(1)}/session"
                break
        flags = ["--headless", "--disable-gpu", "--disable-dev-shm-usage", "--disable-quic",
                 "--no-first-run", "--disable-background-networking",
                 "--disable-component-update", "--disable-sync", "--window-size=1400,900",
                 "--force-prefers-reduced-motion",
                 f"--user-data-dir={self.profile}"]
        if os.geteuid() == 0:
            flags.append("--no-sandbox")  # Chromium does not start as root with its sandbox.
        options = {"browserName": "chrome", "goog:chromeOptions": {"args": flags},
                   "goog:loggingPrefs": {"browser": "ALL"}}
        session = self.call("POST", "", {"capabilities": {"alwaysMatch": options}})
        self.url += "/" + session["sessionId"]

    def call(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return json.load(answer)["value"]
        except urllib.error.HTTPError as error:
            message = json.load(error)["value"]["message"]
            raise AssertionError(f"{path}: {message}") from None

    def close(self):
        try:
            self.call("DELETE", "")
        finally:
            self.driver.terminate()
            self.driver.wait()
            self.driver.stdout.close()
            shutil.rmtree(self.profile, ignore_errors=True)

    def open(self, path, view=""):
        # If only the part of the URL after # changes, the browser does not load the page again. So
        # open an empty page first.
        self.call("POST", "/url", {"url": "about:blank"})
        self.call("POST", "/url", {"url": path.resolve().as_uri() + view})

    def evaluate(self, script):
        return self.call("POST", "/execute/sync", {"script": f"return {script}", "args": []})

    def errors(self):
        log = self.call("POST", "/se/log", {"type": "browser"})
        return [entry["message"] for entry in log if entry["level"] == "SEVERE"]

    def act(self, method, selector, action, body=None):
        """Finds an element, and acts on it. If the page has replaced the element in between, tries
        again.
        """
        while True:
            found = self.call("POST", "/element", {"using": "css selector", "value": selector})
            element = next(iter(found.values()))
            try:
                return self.call(method, f"/element/{element}/{action}", body)
            except AssertionError as error:
                if "stale element reference" not in str(error):
                    raise

    def text(self, selector):
        return self.act("GET", selector, "text")

    def click(self, selector):
        self.act("POST", selector, "click", {})

    def type(self, selector, text):
        self.act("POST", selector, "value", {"text": text})

    def on_canvas(self, x, y):
        """Returns where a point of the canvas is in the window."""
        box = self.evaluate("(({x, y}) => [x, y])(canvas.getBoundingClientRect())")
        return {"x": round(box[0] + x), "y": round(box[1] + y)}

    def at(self, x, y, *actions):
        """Moves the mouse to a point of the canvas, and presses or releases its button."""
        move = {"type": "pointerMove", **self.on_canvas(x, y)}
        self.call("POST", "/actions", {"actions": [
            {"type": "pointer", "id": "mouse",
             "actions": [move] + [{"type": action, "button": 0} for action in actions]}]})

    def turn_wheel(self, x, y, pixels):
        self.call("POST", "/actions", {"actions": [
            {"type": "wheel", "id": "wheel", "actions": [
                {"type": "scroll", **self.on_canvas(x, y), "deltaX": 0, "deltaY": pixels}]}]})


class Command(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.out = pathlib.Path(directory.name) / "run.html"

    def test_writes_a_page_even_about_a_violation(self):
        done = tallysim("report", *RUN, "--out", self.out)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertIn("4000 events, verdict violation", done.stdout)
        page = self.out.read_text(encoding="utf-8")
        self.assertTrue(page.startswith("<!doctype html>"))
        self.assertNotRegex(page, r'(src|href)="', "the page loads nothing")

    def test_a_line_stands_for_its_repeats(self):
        told = tallysim("explain", *RUN[1:]).stdout
        self.assertRegex(" ".join(told.split()), r"\(\+\d+ like it until \d+ ms\)")

    def test_explain_traces_a_stale_read_to_its_causes(self):
        told = tallysim("explain", "scenarios/lease-with-wrong-clocks.txtpb").stdout
        self.assertIn("elected leader of term 2", " ".join(told.split()))
        self.assertRegex(told, "fault 2: .*clock")
        self.assertEqual(" ".join(told.split()).count("<- wrong answer"), 1)

    def test_missing_arguments_and_bad_paths_are_errors(self):
        for arguments, told in [(["--out", self.out], "--seed N"), (["--seed", "1"], "--out"),
                                (["no-such-run", "--out", self.out], "no-such-run")]:
            done = tallysim("report", *arguments)
            self.assertEqual(done.returncode, 2)
            self.assertIn(told, done.stderr)
        done = tallysim("report", "--seed", "1", "--out", "/proc/none/run.html")
        self.assertEqual(done.returncode, 3)

    def test_missing_folders_are_created(self):
        out = self.out.parent / "a" / "b" / "run.html"
        self.assertEqual(tallysim("report", "--seed", "1", "--out", out).returncode, 0)
        self.assertTrue(out.is_file())


class Formats(unittest.TestCase):
    """Checks that a run has the form that the documentation of each format demands."""

    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)

    def written(self, kind, run=RUN):
        out = self.directory / "run"
        done = tallysim("report", *run, "--format", kind, "--out", out)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return out.read_text(encoding="utf-8")

    def test_json_lines(self):
        run, *lines = [json.loads(line) for line in self.written("jsonl").splitlines()]
        self.assertEqual((run["type"], run["verdict"], run["events"]), ("run", "violation", 4000))
        self.assertEqual(run["violation"]["at_ns"], run["sim_ns"])
        self.assertEqual([line["at_ns"] for line in lines], sorted(line["at_ns"] for line in lines))
        self.assertEqual({line["type"] for line in lines},
                         {"trace", "message", "state", "fault", "operation"})
        traced = tallysim("run", *RUN, "--trace", "text").stdout
        told = [line["text"] for line in lines if line["type"] == "trace"]
        self.assertEqual(len(told), len(re.findall(r"^ *\d+\.\d{3} ms  ", traced, re.M)))
        self.assertTrue(all(text in traced for text in told))
        # The operations must form a valid history, so `tallysim check` must accept them.
        history = self.directory / "history.jsonl"
        history.write_text("".join(json.dumps(line["operation"]) + "\n" for line in lines
                                   if line["type"] == "operation"))
        self.assertEqual(tallysim("check", history).returncode, 0)

    def test_an_ignored_message_has_its_own_event(self):
        written = self.written("jsonl", ["new-disk-meets-a-stranger"])
        lines = [json.loads(line) for line in written.splitlines()]
        ignored = {(one["event"], one["end_ns"]) for one in lines if one.get("fate") == "ignored"}
        self.assertTrue(ignored)
        self.assertEqual(ignored, {(one["event"], one["at_ns"]) for one in lines
                                   if one.get("text", "").startswith("ignores ")})

    def test_chrome_trace_output_is_well_formed(self):
        """See https://docs.google.com/document/d/1CvAClvFfyA5R-PhYUmn5OOQtYMH4h6I0nSsKchNAySU"""
        trace = json.loads(self.written("chrome"))
        self.assertEqual(trace["displayTimeUnit"], "ms")
        process_of, spans, begun, processes = {}, {}, {}, set()
        for event in trace["traceEvents"]:
            self.assertIsInstance(event["name"], str)
            at_ns = round(event["ts"] * 1000)
            self.assertEqual(process_of.setdefault(event["tid"], event["pid"]), event["pid"])
            identity = (event.get("cat"), event.get("id"), event["name"])
            if event["ph"] == "M":
                self.assertIn(event["name"], ("process_name", "thread_name"))
                if event["name"] == "process_name":
                    processes.add(event["args"]["name"])
            elif event["ph"] == "X":
                spans.setdefault(event["tid"], []).append((at_ns, round(event["dur"] * 1000)))
            elif event["ph"] == "b":
                self.assertNotIn(identity, begun)
                begun[identity] = at_ns
            elif event["ph"] == "e":
                self.assertLessEqual(begun.pop(identity), at_ns)
            elif event["ph"] == "C":
                self.assertIsInstance(event["args"]["entries"], int)
            else:
                self.assertEqual(event["ph"], "i")
                self.assertIn(event["s"], ("t", "g"))
        self.assertEqual(begun, {})
        self.assertLessEqual({"n1", "n2", "n3", "client 0"}, processes)
        # The trace format requires that events with a duration (type "X") do not overlap within one
        # thread.
        for all_spans in spans.values():
            all_spans.sort()
            for (begin, length), (following, _) in zip(all_spans, all_spans[1:]):
                self.assertLessEqual(begin + length, following)

    def test_shiviz_output_has_valid_vector_clocks(self):
        """See "What is the input log format to the tool?" in index.html of ShiViz."""
        form, delimiter, log = self.written("shiviz").split("\n", 2)
        self.assertEqual(delimiter, "")
        events = list(re.finditer(f"^{form.replace('(?<', '(?P<')}$", log, re.M))
        self.assertEqual(2 * len(events), len(log.splitlines()))
        counts, learned = {}, False
        for event in events:
            host, clock = event["host"], json.loads(event["clock"])
            counts[host] = counts.get(host, 0) + 1
            self.assertEqual(clock[host], counts[host], "the clock of a process counts its events")
            for other, count in clock.items():
                self.assertLessEqual(count, counts[other], "nobody knows the future")
            voter = re.match(r"from (n\d): vote granted: term \d+ -> elected leader",
                             event["event"])
            if voter:
                learned = True
                self.assertGreater(clock[voter[1]], 1, "a leader knows who has voted for it")
        self.assertTrue(learned)

    def test_mermaid_output_is_a_valid_sequence_diagram(self):
        """See https://mermaid.js.org/syntax/sequenceDiagram.html"""
        short = self.written("mermaid", RUN[:2])
        self.assertIn("isolate the leader", short)
        self.assertNotIn("too long for a diagram", short)
        long = self.written("mermaid")
        self.assertIn("violation: the run has not ended after 4000 events", long)
        self.assertIn("too long for a diagram", long)
        self.assertLess(len(long), 20_000)
        for diagram in (short, long):
            first, *lines = diagram.splitlines()
            self.assertEqual(first, "sequenceDiagram")
            known = set()
            for line in lines:
                declared = re.fullmatch(r"    (participant (n\d)|actor (client\d+) as client \d+)",
                                        line)
                if declared:
                    known.add(declared[2] or declared[3])
                    continue
                step = re.fullmatch(r"    (?:Note over (\w+)(?:,(\w+))?|(\w+)-(?:>>|x)(\w+)): (.+)",
                                    line)
                self.assertIsNotNone(step, line)
                self.assertLessEqual({name for name in step.groups()[:4] if name}, known)
                # The characters in "#;<>" have a special meaning in Mermaid. So a text may contain
                # them only in escape codes such as "#59;" and in line breaks ("<br/>").
                text = re.sub(r"#\d+;|<br/>", "", step[5])
                self.assertNotRegex(text, "[#;<>]")


@testing.needs("chromedriver")
class Page(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(cls.directory.cleanup)
        cls.page = pathlib.Path(cls.directory.name) / "run.html"
        tallysim("report", *RUN, "--out", cls.page)
        cls.trace = tallysim("run", *RUN, "--trace", "text").stdout
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def tearDown(self):
        self.assertEqual(self.browser.errors(), [])

    def view(self):
        """Returns the fields of the URL, as soon as the page has updated them."""
        url = self.browser.call("POST", "/execute/async", {"args": [], "script": """
            const wait = () => (urlTimer ? setTimeout(wait, 50) : arguments[0](location.hash));
            setTimeout(wait, 100);"""})
        return dict(urllib.parse.parse_qsl(url[1:]))

    def width(self):
        begin, end = self.view()["t"].split("..")
        return int(end) - int(begin)

    def test_shows_the_trace(self):
        self.browser.open(self.page)
        lines = self.browser.evaluate(
            "run.lines.map(lineOf).map((one) => [one.at, one.who, one.text])")
        told = [(f"{at // 1000:>6}.{at % 1000:03} ms  {who:<9} {text}") for at, who, text in lines]
        traced = [line for line in self.trace.split("\n") if re.match(r" *\d+\.\d{3} ms  ", line)]
        self.assertGreater(len(traced), 500)
        self.assertEqual(told, traced)
        self.assertEqual(self.browser.text("#verdict"), "violation")

    def test_states_agree_with_the_trace(self):
        self.browser.open(self.page)
        elected = re.search(r"([\d.]+) ms  n(\d).*elected leader of term 1, log ends at 0",
                            self.trace)
        moment = int(elected.group(1).replace(".", ""))
        self.browser.open(self.page, f"#s=n{elected.group(2)}@{moment}")
        state = self.browser.text("#details table")
        node = f"n{elected.group(2)}"
        self.assertIn(f"{node} leader 1 {node} {node}", state)
        self.assertIn("Members according to n1, n2, n3: n1, n2, n3", self.browser.text("#details"))
        self.assertRegex(self.browser.text("#details"),
                         rf"Followers of {node}: n\d matches up to 0 \(probe\)")

    def open_run(self, *arguments):
        page = self.page.with_name("other.html")
        self.assertEqual(tallysim("report", *arguments, "--out", page).returncode, 0)
        self.browser.open(page)

    def test_a_short_failing_run_opens_with_fault_and_end_in_view(self):
        scenario = self.page.with_name("small.txtpb")
        scenario.write_text("params { event_count_max: 1000 workload { clients: 1 } } "
                            "fault { kind: PAUSE target { node: 1 } trigger { at_ms: 100 } "
                            "duration_ms: 10 }", encoding="utf-8")
        self.open_run(scenario)
        self.assertTrue(self.browser.evaluate(
            "view.from < faults[0].begin && view.to > run.violation.at"))
        self.assertGreater(self.browser.evaluate("""(() => {
            let pixels = 0;
            forVisibleStates([{ at: run.end }], (state, x, end) => (pixels = end - x));
            return pixels;
        })()"""), 30)

    def test_a_failure_opens_at_its_decisive_step_with_labelled_arrows(self):
        self.open_run("--scenario", "lease-with-wrong-clocks")
        self.assertRegex(self.view()["s"], r"^e\d+$")
        self.browser.open(self.page)
        self.browser.evaluate("show(messages[0].sent - usualTime, messages[0].at + 8 * usualTime)")
        self.view()
        self.assertIn("open a session", self.browser.evaluate("messageLabels[0].text"))

    def test_five_nodes_and_their_clients_fit_on_a_small_screen(self):
        size = self.browser.call("GET", "/window/rect")
        self.addCleanup(self.browser.call, "POST", "/window/rect", size)
        frame = size["height"] - self.browser.evaluate("innerHeight")
        self.browser.call("POST", "/window/rect", {"width": 1366, "height": 680 + frame})
        self.open_run("--scenario", "ring-of-five")
        self.view()
        self.assertEqual(self.browser.evaluate(
            "[run.nodes, innerHeight, contentHeight <= height, document.body.scrollHeight]"),
            [5, 680, True, 680])

    def open_busy_clients(self):
        """Opens a run of five nodes, whose clients send many requests at once."""
        self.open_run("--scenario", "ring-of-five", "--set", "workload.clients=9",
                      "--set", "workload.pipeline=8")
        self.view()

    def test_each_client_has_one_row(self):
        self.open_busy_clients()
        self.assertEqual(self.browser.evaluate(
            "endpointRows.slice(5, 14).map((row) => row.bottom - row.top)"), [18] * 9)
        self.assertTrue(self.browser.evaluate("contentHeight <= height && chart > 20"))

    def test_clicks_reach_all_requests_that_overlap(self):
        self.open_busy_clients()
        x, y, stack = self.browser.evaluate("""(() => {
            const covering = (at) => operations.filter(
                (one) => one.endpoint === 5 && one.begin <= at && at <= one.end);
            const { begin, end } = operationsOf[5].find((one) => covering(one.begin).length > 2);
            show(begin - (end - begin), end);
            const x = Math.ceil(xOf(begin));
            return [x, endpointRows[5].top + 9,
                covering(begin).map((one) => `o${operations.indexOf(one)}`)];
        })()""")
        self.browser.at(x, y)
        self.assertRegex(self.browser.text("#tip"), r"\d+ more here:\n.*\n")
        self.browser.at(x, y, "pointerDown", "pointerUp")
        links = self.browser.evaluate(
            "[...document.querySelectorAll('#details a')].map((link) => link.hash.slice(3))")
        self.assertLessEqual(set(stack), {self.view()["s"], *links})
        self.browser.evaluate("document.querySelector('#details details').open = true")
        self.browser.click("#details a")
        self.assertEqual(self.view()["s"], links[0])

    def colours(self, x, y, count):
        """Returns the colours of `count` pixels from a point to the right, such as #d32f3f."""
        data = self.browser.evaluate(f"(draw(), [...pen.getImageData({x}, {y}, {count}, 1).data])")
        return {"#" + bytes(data[at:at + 3]).hex() for at in range(0, len(data), 4)}

    def test_no_request_covers_one_of_a_violation(self):
        self.open_busy_clients()
        # The first request becomes part of a violation, and a later one lasts longer.
        page = self.page.with_name("other.html")
        text, count = re.subn(r'"operations": ?\[\[(?:-?\d+, ?){4}(.*?)\], ?\[(?:-?\d+, ?){3}',
                              r'"operations":[[1,1000,90000,1,\1],[2,2000,99000,',
                              page.read_text(encoding="utf-8"))
        self.assertEqual(count, 1)
        page.write_text(text, encoding="utf-8")
        self.browser.open(page, "#t=0..100000")
        self.assertEqual(self.colours("xOf(50000)", "endpointRows[5].top + 3", 1),
                         {self.browser.evaluate("colour('bad')")})

    def test_a_frozen_node_looks_frozen(self):
        scenario = self.page.with_name("frozen.txtpb")
        scenario.write_text("params { nodes: 3 duration_ms: 500 } healed: [1, 2]", encoding="utf-8")
        self.open_run(scenario)
        self.view()
        ice = self.browser.evaluate("colour('frozen')")
        late = "xOf(run.end) - 30"
        hatching = self.colours(late, "endpointRows[2].top + 3", 20)
        self.assertIn(ice, hatching)
        self.assertGreater(len(hatching), 1)
        self.assertNotIn(ice, self.colours(late, "endpointRows[1].top + 3", 20))
        self.assertEqual(self.browser.evaluate(f"thingAt({late}, endpointRows[2].top + 3).text"),
                         "n3 is frozen")

    def test_story_messages_are_clickable_when_zoomed_out(self):
        self.open_run("--scenario", "lease-with-wrong-clocks")
        self.browser.click("#all")
        self.view()
        self.assertTrue(self.browser.evaluate("""isSteep() && messages.some((one) => {
            const { x, y, endX, endY } = arrowOf(one);
            return isFound(one) && thingAt((x + endX) / 2, (y + endY) / 2)?.id === `e${one.event}`;
        })"""))

    def test_many_faults_leave_room_for_the_nodes(self):
        scenario = self.page.with_name("many.txtpb")
        scenario.write_text("".join(f"fault {{ kind: SLOW_DISK target {{ node: 1 }} factor: 2 "
                                    f"trigger {{ at_ms: {at} }} duration_ms: 500 }}\n"
                                    for at in range(100, 120)), encoding="utf-8")
        self.open_run(scenario)
        self.assertEqual(self.browser.evaluate("faults.length"), 20)
        self.assertLess(self.browser.evaluate("endpointRows[0].top"), 150)

    def test_shows_sessions_and_what_is_not_synced(self):
        self.browser.open(self.page)
        at, node, last = self.browser.evaluate("""(() => {
            const state = statesOf[0].findLast((one) => one.last > one.durable && one.sessions);
            return [state.at, 1, state.last];
        })()""")
        self.browser.open(self.page, f"#s=n1@{at}")
        details = self.browser.evaluate("byId('details').innerText")
        self.assertRegex(details, rf"Open sessions on n{node}[n\d, ]*: \d")
        self.assertRegex(details, rf"Not synced on n{node}[n\d, ]*: entr.*{last}; writes to .*wal-")

    def test_membership_change_steps_have_distinct_labels(self):
        self.open_run("removed-leader-hands-over")
        entries = "\n".join(self.browser.evaluate("run.log.map((row) => textIn(row, 5))"))
        self.assertRegex(entries, r"(?s)joint consensus; still voting: n\d.*new members: ")
        self.assertIn("not a member",
                      self.browser.evaluate("statesOf.flat().map((state) => ROLES[state.role])"))

    def test_search_finds_corrupted_messages_and_combines_terms(self):
        def found(query):
            return set(self.browser.evaluate(f"searchFor('{query}'), found.map((row) => row[0])"))

        self.open_run(*RUN, "--set", "network.corrupt_ppm=20000")
        corrupted = self.browser.evaluate(
            "messages.filter((one) => one.fate === FATE_CORRUPTED).map((one) => one.event)")
        self.assertTrue(corrupted)
        self.assertEqual(found("corrupted"), set(corrupted))
        both = found("n2, term 1")
        self.assertTrue(both)
        self.assertLessEqual(both, found("n2") & found("term 1"))

    def test_zooms_searches_and_follows_links(self):
        self.browser.open(self.page)
        self.browser.click("#all")
        whole = self.width()
        self.browser.turn_wheel(600, 200, -300)
        self.assertLess(self.width(), whole * 0.9)

        self.browser.type("#search", "elected leader\ue007")  # the last character is Enter
        self.assertEqual(self.view()["q"], "elected leader")
        self.assertIn("elected leader of term", self.browser.text("#details"))
        self.assertRegex(self.browser.text("#found"), r"^\d+ of \d+$")

        link = self.browser.text("#story a")
        self.browser.click("#story a")
        selected = self.view()
        self.assertRegex(selected["s"], r"^e\d+$")
        self.assertIn(link.split(" ms")[0], self.browser.text("#details"))
        # The URL records the selected moment of the run, so that users can share it as a link. Open
        # the current URL again, and check that the page still shows this moment.
        self.browser.open(self.page, "#" + urllib.parse.urlencode(selected))
        self.assertEqual(self.view(), selected)
        self.assertIn(link.split(" ms")[0], self.browser.text("#details"))

    def test_shows_the_logs(self):
        # Find the first log entry in the trace that contains a single increment and nothing else.
        command, index = re.search(
            r"n\d +from [\w ]+: (increment c\d by \d+) \([^+\n]*-> proposes entry (\d+)$",
            self.trace, re.M).groups()
        self.browser.open(self.page)
        self.browser.click("#show-logs")
        proposed = f"textIn(row, 2).endsWith('proposes entry {index}')"
        self.browser.evaluate(f"goTo(run.lines.find((row) => {proposed})[0])")
        self.assertTrue(self.browser.text("#logs tr:last-child").endswith(f"{index} 1 {command}"))
        # The newest log entry has just been proposed. So the table must show it on a single node,
        # the leader, as written but not yet synced.
        marks = "[...document.querySelectorAll('#logs tr:last-child i')].map((mark) => mark.title)"
        self.assertRegex(" ".join(self.browser.evaluate(marks)), r"^n\d: written$")

        # Jump to the end of the run, when the entry should have been applied everywhere.
        self.browser.evaluate("goTo(run.lines.at(-1)[0])")
        # At first, the log table shows only its header and the 20 newest entries.
        self.assertEqual(self.browser.evaluate("document.querySelectorAll('#logs tr').length"), 21)
        # Click "Show earlier entries" until the table shows the whole log.
        while self.browser.evaluate("!byId('earlier').hidden"):
            self.browser.click("#earlier")
        marks = self.browser.evaluate(
            "[...document.querySelectorAll('#logs tr')].map((row) => "
            "[row.innerText.split('\\t')[0], row.querySelectorAll('.applied').length])")
        self.assertIn([index, 3], marks)

    def test_steps_to_the_next_election(self):
        self.browser.open(self.page, "#s=n1@0")
        self.browser.evaluate("byId('unit').value = 'election'")
        for told in ("campaigns in term 1", "elected leader of term 1"):
            self.browser.click("#next")
            self.assertIn(told, self.browser.text("#details"))
        self.browser.click("#back")
        self.assertIn("campaigns in term 1", self.browser.text("#details"))

    def test_clicking_a_node_or_message_shows_its_details(self):
        self.browser.open(self.page)
        row = self.browser.evaluate("endpointRows[1].top") + 5
        self.browser.at(500, row, "pointerDown", "pointerUp")
        self.assertRegex(self.view()["s"], r"^n2@\d+$")
        self.assertIn("committed", self.browser.text("#details"))
        # The page draws each message as an arrow. A click on the middle of the arrow selects the
        # event in which the message was handled.
        event, names, x, y = self.browser.evaluate("""(() => {
            const middleOf = (message) => {
                const arrow = arrowOf(message);
                return [Math.round((arrow.x + arrow.endX) / 2),
                    Math.round((arrow.y + arrow.endY) / 2)];
            };
            const one = messages.find((one) => one.sent > view.from && one.at < view.to &&
                one.from < run.nodes && one.to < run.nodes && one.fate === 0 &&
                thingAt(...middleOf(one))?.id === `e${one.event}`);
            return [one.event, `${nameOf(one.from)} → ${nameOf(one.to)}`, ...middleOf(one)];
        })()""")
        self.browser.at(x, y, "pointerDown", "pointerUp")
        self.assertEqual(self.view()["s"], f"e{event}")
        self.assertIn(names, self.browser.text("#details"))

    def test_names_cannot_inject_scripts(self):
        attack = "</script><img src=x onerror=alert(1)><script>alert(2)</script>"
        scenario = self.page.with_name("attack.txtpb")
        scenario.write_text(f"story: '{attack}' params {{ duration_ms: 500 }}", encoding="utf-8")
        page = self.page.with_name("attack.html")
        self.assertEqual(tallysim("report", scenario, "--out", page).returncode, 0)
        self.browser.open(page)
        self.assertEqual(self.browser.text("#title"), attack)
        self.assertEqual(self.browser.evaluate("document.querySelectorAll('img').length"), 0)
