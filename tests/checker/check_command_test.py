"""Tests the command `tallysim check` as a user would run it: its verdicts and exit codes, its
output, the inputs that it refuses, and its speed.

The histories here are so small that a person can see the correct verdict. The other tests in
this folder test the checker itself.
"""

import html.parser
import json
import os
import pathlib
import pty
import re
import resource
import subprocess
import tempfile
import time
import unittest

from wrapping import unwrapped
import testing

TALLYSIM = testing.BIN / "tallysim"


def operation(client, seq, begin, end, counter="hits", **fields):
    return {"client": client, "seq": seq, "op": "add" if "delta" in fields else "get",
            "counter": counter, "invoke": begin, "return": end, **fields}


def add(client, seq, begin, end, delta, value, **fields):
    return operation(client, seq, begin, end, delta=delta, status="ok", value=value, **fields)


def get(client, seq, begin, end, value, **fields):
    return operation(client, seq, begin, end, status="ok", value=value, **fields)


def unknown(client, seq, begin, delta, **fields):
    return operation(client, seq, begin, None, delta=delta, status="unknown", **fields)


def lines_of(operations):
    return "".join(json.dumps(fields) + "\n" for fields in operations)


FINE = [add(1, 1, 0, 10, 1, 1), get(2, 1, 20, 30, 1)]
STALE = [add(1, 1, 0, 10, 1, 1), get(2, 1, 20, 30, 0)]
# A correct history with one answered increment (+1) and two unanswered ones (+1 and +7). The get
# returns 2. So both increments of +1 were applied before the get, and the +7 was not.
UNANSWERED = [add(1, 1, 0, 10, 1, 1), unknown(2, 1, 5, 1), unknown(3, 1, 5, 7),
             get(4, 1, 20, 30, 2)]


def hard_history():
    """Returns a history that the checker can decide only with a long search. All operations
    overlap in time, many increments have no answer, and there are positive and negative deltas.
    """
    deltas = [3, -5, 7, -11, 13, -17, 19, -23, 29, -31]
    operations = [unknown(100 + i, 1, 0, deltas[i % 10] * (i + 2)) for i in range(40)]
    value = 0
    for i in range(20):
        value += 100 + 7 * i
        operations.append(add(1 + i, 1, 0, 1000, (-1) ** i * (7 + i), value))
    return operations


def far_sums(count):
    """Returns unanswered increments and one get with a small value. No two subsets of the
    increments have the same sum, so the search has to remember a huge number of different
    values.
    """
    operations = [unknown(i, 1, 0, (-1) ** i * 1000003 * (i + 1)) for i in range(count)]
    operations[0]["delta"] += 1  # a common divisor would refute the read without a search
    return operations + [get(count, 1, 1, 2, 500)]


def many_sizes(counter="hits", first_client=0):
    """Returns unanswered increments with many different positive deltas, followed by one get."""
    sizes = [7, 11, 13, 17, 19, 23, 29, 31, 37, 41, 43]
    operations = [unknown(first_client + i, 1, 0, size, counter=counter)
                  for i, size in enumerate(sizes)]
    return operations + [get(first_client + 99, 1, 1, 2, 100, counter=counter)]


def run(operations, *flags, text=None):
    text = lines_of(operations) if text is None else text
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory) / "history.jsonl"
        file.write_text(text, encoding="utf-8")
        done = subprocess.run([TALLYSIM, "check", file, *flags], capture_output=True, text=True,
                              timeout=120, check=False)
    done.stdout = unwrapped(done.stdout)
    return done


class PageReader(html.parser.HTMLParser):
    """Collects the addresses that an HTML page refers to, and the elements that are not closed."""

    VOID = {"meta", "link", "br", "hr", "img", "input", "line", "path", "rect", "circle", "use"}

    def __init__(self):
        super().__init__()
        self.references, self.open, self.text = [], [], []

    def handle_starttag(self, tag, attributes):
        self.references += [value for name, value in attributes
                            if name in ("src", "href", "action", "data") and value]
        if tag not in self.VOID:
            self.open.append(tag)

    def handle_startendtag(self, tag, attributes):
        self.references += [value for name, value in attributes if name in ("src", "href")]

    def handle_endtag(self, tag):
        if tag in self.VOID:
            return
        assert self.open and self.open[-1] == tag, f"</{tag}> closes {self.open[-3:]}"
        self.open.pop()

    def handle_data(self, data):
        self.text.append(data)


class Verdicts(unittest.TestCase):
    def test_a_correct_history_exits_with_0(self):
        result = run(FINE)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertTrue(result.stdout.startswith("ok: 2 operations"), result.stdout)
        self.assertEqual(result.stderr, "")

    def test_an_empty_history_is_not_ok(self):
        result = run([])
        self.assertEqual(result.returncode, 4)
        self.assertIn("nothing to judge", result.stdout)
        self.assertEqual(json.loads(run([], "--json").stdout)["verdict"], "unknown")

    def test_a_violation_exits_with_1(self):
        result = run(STALE)
        self.assertEqual(result.returncode, 1)
        self.assertTrue(result.stdout.startswith("violation: 2 operations"), result.stdout)

    def test_an_exhausted_budget_gives_unknown_and_exits_with_4(self):
        result = run(hard_history(), "--budget", "10", "--json")
        self.assertEqual(result.returncode, 4, result.stdout + result.stderr)
        said = json.loads(result.stdout)
        self.assertEqual(said["verdict"], "unknown")
        self.assertTrue(said["reason"])
        explained = run(hard_history(), "--budget", "10", "--explain").stdout
        self.assertIn("--budget 10", explained)

    def test_the_output_does_not_depend_on_the_number_of_jobs(self):
        def of(counter, operations):  # each counter gets its own clients
            return [dict(fields, counter=counter, client=1000 * counter_number + fields["client"])
                    for fields in operations]
        both_signs = [add(1, 1, 0, 10, 3, 3), add(2, 1, 0, 10, -2, 1), unknown(3, 1, 0, 5),
                      get(4, 1, 20, 30, 6)]
        histories = {0: [], 1: [], 4: []}
        for counter_number in range(20 if os.environ.get("TALLY_SANITIZE") else 60):
            for exit_code, history in histories.items():
                operations = both_signs if counter_number % 2 else UNANSWERED
                # The history for exit code 1 must contain an error. Put errors into many counters,
                # to test that the report does not depend on which thread finds one first.
                if exit_code == 1 and counter_number >= 17:
                    operations = STALE if counter_number % 3 else both_signs[:3]
                if exit_code == 4 and counter_number % 5 == 3:
                    operations = hard_history()
                history += of(f"counter {counter_number}", operations)
        for exit_code, history in histories.items():
            said = []
            for jobs in ("1", "2", "8"):
                flags = ("--jobs", jobs, "--budget", "2000", "--explain")
                with tempfile.TemporaryDirectory() as directory:
                    page = pathlib.Path(directory) / "verdict.html"
                    text = run(history, *flags, "--html", page)
                    json_text = run(history, *flags, "--json")
                    drawn = page.read_text(encoding="utf-8").split("</title>")[1].split("</h1>")[1]
                self.assertEqual(text.returncode, exit_code, text.stdout + text.stderr)
                said.append((text.stdout, json_text.stdout, json_text.stderr, drawn))
            self.assertEqual(said[0], said[1])
            self.assertEqual(said[0], said[2])

    def run_within_150_mb(self, operations, *flags):
        def limit():
            resource.setrlimit(resource.RLIMIT_AS, (150 << 20, 150 << 20))
        with tempfile.NamedTemporaryFile("w", suffix=".jsonl") as file:
            file.write(lines_of(operations))
            file.flush()
            return subprocess.run([TALLYSIM, "check", file.name, *flags], capture_output=True,
                                  text=True, check=False, preexec_fn=limit)

    @unittest.skipIf(os.environ.get("TALLY_SANITIZE"), "a sanitizer needs its own address space")
    def test_the_search_gives_up_at_the_memory_limit(self):
        # A full check of these histories would need over a gigabyte. With --memory 32, the checker
        # must give up at 32 MB.
        for operations in (far_sums(30), far_sums(1000)):
            result = self.run_within_150_mb(operations, "--memory", "32")
            self.assertEqual(result.returncode, 4, result.stdout + result.stderr)
            self.assertIn("the search reached its memory limit (32 MB)", result.stdout)

    @unittest.skipIf(os.environ.get("TALLY_SANITIZE"), "a sanitizer needs its own address space")
    def test_running_out_of_memory_gives_an_error_not_a_crash(self):
        for jobs in ("1", "2"):
            result = self.run_within_150_mb(far_sums(1000), "--jobs", jobs)
            self.assertEqual(result.returncode, 3, result.stdout + result.stderr)
            self.assertEqual(result.stdout, "")
            self.assertRegex(result.stderr, "^tallysim: out of memory; .*\n$")

    def test_an_unknown_verdict_gives_its_reason(self):
        # Build a history that is hard enough to make the checker run out of its search budget.
        chain = [unknown(10 * i + k, 1, 0, 2 ** k, upper=10**9) for i in range(9) for k in range(9)]
        # Make the history harder: add 30 rejected increments, which are expensive to verify.
        for j in range(30):
            chain += [operation(1000 + j, 1, 5, 10 + 2 * j, delta=10**9 - 400 - 37 * j, upper=10**9,
                                status="rejected", reason="bounds"),
                      unknown(2000 + j, 1, 11 + 2 * j, 64, upper=10**9)]
        for operations in (chain, many_sizes(), hard_history()):
            said = json.loads(run(operations, "--budget", "5", "--json").stdout)
            self.assertEqual(said["verdict"], "unknown")
            self.assertIn("used up its budget of 5 states", said["reason"])
            self.assertRegex(said["reason"], r"client \d+ seq|operations in progress")

    def test_the_initial_flag_sets_the_starting_value(self):
        history = [get(1, 1, 0, 1, 41)]
        self.assertEqual(run(history).returncode, 1)
        self.assertEqual(run(history, "--initial", "41").returncode, 0)

    def test_a_gap_from_int64_min_to_max_does_not_overflow(self):
        history = [unknown(1, 1, 0, 2), unknown(2, 1, 0, 3), get(3, 1, 1, 2, 2**63 - 1)]
        result = run(history, "--initial", str(-2**63))
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        self.assertIn("18446744073709551615", result.stdout)

    def test_clock_error_widens_intervals(self):
        # STALE is a history with a stale read: an increment returns at time 10, and a get at time
        # 20 does not see it. With a clock error of 4, the increment returned by time 14 and the get
        # began at 16 or later. They cannot have overlapped, so the check must fail.
        self.assertEqual(run(STALE, "--max-clock-error", "4").returncode, 1)
        # The increment returned at time 10, and the get began at time 20. If clocks can be off by
        # 5, both may have happened at time 15, so the get may miss the increment.
        self.assertEqual(run(STALE, "--max-clock-error", "5").returncode, 0)

    def test_a_history_can_be_read_from_standard_input(self):
        result = subprocess.run([TALLYSIM, "check", "-"], input=lines_of(STALE), text=True,
                                capture_output=True, check=False)
        self.assertEqual(result.returncode, 1, result.stderr)


class Output(unittest.TestCase):
    def test_json_output_has_the_expected_fields(self):
        result = run(UNANSWERED, "--json")
        self.assertEqual(result.stdout, '{"verdict":"ok","ops":4,"unknown_used":1,'
                                        '"unknown_unspent":1,"reason":null,"bad_keys":[],'
                                        '"assumed":{"format":"Tally","model":"counter","keys":1,'
                                        '"initial":"0","meanings":[],"passed_over":[]}}\n')
        said = json.loads(run(STALE, "--json").stdout)
        self.assertEqual(list(said),
                         ["verdict", "ops", "unknown_used", "unknown_unspent", "reason",
                          "bad_keys", "assumed"])
        self.assertEqual(said["verdict"], "violation")
        self.assertIn("client 2 seq 1", said["reason"])

    def test_explain_names_the_operations_of_a_violation(self):
        said = run(FINE + [get(7, 3, 20, 30, 0)], "--explain").stdout
        self.assertIn('  client 1 seq 1 added +1 to "hits" and got 1, between 0 and 10 ns\n', said)
        self.assertIn('  client 7 seq 3 read 0 from "hits", between 20 and 30 ns\n', said)
        self.assertNotIn("  client 2 seq 1", said)

    def test_explain_shows_an_order_and_counts_unused_increments(self):
        said = run(UNANSWERED, "--explain").stdout.splitlines()
        order = [line for line in said if line.startswith("  client")]
        self.assertEqual([line.split()[1] for line in order], ["1", "2", "4"])
        self.assertIn("never learned the outcome, from 5 ns on", order[1])
        self.assertTrue(said[-2].startswith("1 operation"), said)
        self.assertIn("none can hide an error", run(FINE, "--explain").stdout)

    def test_explanations_word_bounds_and_counts_correctly(self):
        bounded = [add(1, 1, 0, 10, 1, 1, upper=5), add(1, 2, 20, 30, 1, 2, lower=-3, upper=5)]
        said = run(bounded + UNANSWERED[1:2], "--explain").stdout
        self.assertIn('added +1 to "hits" within [-inf, 5] and got 1', said)
        self.assertIn('added +1 to "hits" within [-3, 5] and got 2', said)
        self.assertIn("Such an operation can hide an error", said)
        said = run(hard_history(), "--budget", "0").stdout
        self.assertRegex(said, r"with \d+ operations? in progress and 1 possible state\.")

    def test_explanations_say_why_unanswered_adds_do_not_suffice(self):
        bounded = [unknown(1, 1, 0, 5, upper=8), unknown(2, 1, 0, 5, upper=8),
                   get(3, 1, 10, 11, 10)]
        said = run(bounded).stdout
        self.assertIn("their bounds do not allow a value beyond 8:\n    client 1 seq 1", said)
        self.assertNotIn("no unanswered increment was sent", said)
        # Three increments (+2, +3, +3) got no answer, so each may or may not have taken effect. Two
        # gets then return 5 and 10. This is impossible, because all three increments together add
        # up to only 8.
        both = [unknown(1, 1, 0, 2), unknown(2, 1, 0, 3), unknown(3, 1, 0, 3), get(4, 1, 1, 2, 5),
                get(5, 1, 3, 4, 10)]
        said = run(both).stdout
        self.assertIn("cannot fill both this gap and the gap before it, going back to the value 0.",
                      said)

    def test_explain_goes_to_stderr_when_json_is_requested(self):
        result = run(STALE, "--explain", "--json")
        json.loads(result.stdout)
        self.assertIn("client 2 seq 1 read 0", result.stderr)


class Refusals(unittest.TestCase):
    def refused(self, text, *parts):
        result = run([], text=text)
        self.assertEqual(result.returncode, 2, result.stdout)
        self.assertEqual(result.stdout, "")
        for part in parts:
            self.assertIn(part, result.stderr)

    def test_invalid_lines_are_refused_with_line_and_reason(self):
        good = lines_of(FINE)
        self.refused(good + '{"client":1,"se', "history.jsonl:3: ", 'found `{"client":1,"se`',
                     "expected one operation")
        self.refused(good + "\n" + lines_of([add(3, 1, 9, 8, 1, 2)]), "history.jsonl:4: ", "before")
        self.refused(good + lines_of([add(1, 1, 50, 60, 1, 2)]), "history.jsonl:3: ", "twice",
                     "line 1")
        self.refused(good + lines_of([add(1, 2, 5, 60, 1, 2)]), "history.jsonl:3: ", "at once")
        self.refused(good.replace('"delta": 1', '"delta": 9223372036854775808'), ":1: ",
                     "`9223372036854775808`", "64 bits")
        self.refused(good.replace('"ok"', '"fine"'), ":1: ", '`"fine"`',
                     "must be one of: ok, unknown, rejected, failed")

    def test_control_characters_are_reported_readably(self):
        good = lines_of(FINE)
        self.refused(good + "\0" + good, ":3: byte 1 of the line is a NUL byte")
        bad_name = good.replace('"value"', '"x\\u001b[31m": 1, "value"')
        self.refused(bad_name, ":1: unknown field `x?[31m`")

    def test_the_earliest_invalid_line_is_reported(self):
        # Each of the three clients makes one mistake. Clients 9 and 1 use a sequence number twice,
        # and client 8 runs two operations at once.
        lines = [add(9, 1, 0, 1, 1, 1), add(9, 1, 2, 3, 1, 2), add(8, 1, 0, 9, 1, 3),
                 add(8, 2, 5, 9, 1, 4), add(1, 1, 0, 1, 1, 5), add(1, 1, 2, 3, 1, 6)]
        # The input has several invalid lines. The error must name the earliest one (line 2), even
        # though the checker finds another one first.
        self.refused(lines_of(lines) + "oops\n", "history.jsonl:2: client 9", "twice")
        self.refused(lines_of(lines[2:]), "history.jsonl:2: client 8", "at once")
        self.refused("oops\n" + lines_of(lines), "history.jsonl:1: found")
        long = [add(1, 1, 0, 100, 1, 1), add(1, 2, 50, 60, 1, 2), add(1, 3, 10, 20, 1, 3)]
        self.refused(lines_of(long), "history.jsonl:2: ", "at once", "line 1")

    def test_errors_in_a_large_file_have_the_right_line_number(self):
        # The checker parses a large file in blocks. An error message must contain the line number
        # in the whole file, not in the block.
        many = [get(1, i, 10 * i, 10 * i + 5, 0) for i in range(1, 100_001)]
        text = lines_of(many)
        self.assertGreater(len(text), 9_000_000)
        self.refused(text + "oops\n" + text, "history.jsonl:100001: found `oops`, ")
        self.refused(text + lines_of([many[6]]), "history.jsonl:100001: ", "twice", "line 7")

    def test_an_unreadable_path_is_refused(self):
        for path in ("no/such/history.jsonl", "tests"):
            result = subprocess.run([TALLYSIM, "check", path], capture_output=True, text=True,
                                    check=False)
            self.assertEqual(result.returncode, 2)
            self.assertIn(f"{path}: cannot be read", result.stderr)

    def test_invalid_flags_are_refused(self):
        for flags in (["--max-clock-error", "-1"], ["--budget", "x"], ["--budget", "-1"],
                      ["--jobs", "0"], ["--what"], ["--initial", str(2**63)],
                      ["--initial", str(-2**63 - 1)], ["--initial", "010"], ["--initial", "0x10"],
                      ["--budget", str(2**64)], ["--memory", "0"], ["--memory", "x"]):
            result = run(FINE, *flags)
            self.assertEqual(result.returncode, 2, flags)
            self.assertEqual(result.stdout, "", flags)
        for flags in (["--initial", str(-2**63)], ["--budget", str(2**64 - 1)], ["--memory", "1"]):
            self.assertIn(run(FINE, *flags).returncode, (0, 1), flags)


class LongInput(unittest.TestCase):
    COUNT = 200_000

    @classmethod
    def setUpClass(cls):
        cls.directory = tempfile.TemporaryDirectory()
        cls.file = pathlib.Path(cls.directory.name) / "long.jsonl"
        line = ('{{"client":{},"seq":{},"op":"add","counter":"hits","delta":1,"invoke":{},'
                '"return":{},"status":"ok","value":{}}}\n')
        cls.file.write_text("".join(line.format(i % 50, i, 100 * i, 100 * i + 150, i + 1)
                                    for i in range(cls.COUNT)))

    @classmethod
    def tearDownClass(cls):
        cls.directory.cleanup()

    def test_is_parsed_and_judged_quickly(self):
        # The command needs about 0.15 s. The test allows it far more time, because the computer may
        # be busy and sanitizers are slow.
        before = os.times()
        result = subprocess.run([TALLYSIM, "check", self.file], capture_output=True, text=True,
                                check=False)
        after = os.times()
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertTrue(result.stdout.startswith(f"ok: {self.COUNT:,} operations"))
        self.assertEqual(result.stderr, "", "progress must not go into a pipe")
        limit = 100 if os.environ.get("TALLY_SANITIZE") else 10
        self.assertLess(after.children_user - before.children_user, limit)

    def test_shows_progress_on_a_terminal(self):
        terminal, far_end = pty.openpty()
        process = subprocess.Popen([TALLYSIM, "check", "-"], stdin=subprocess.PIPE, stderr=far_end,
                                   stdout=subprocess.PIPE)
        os.close(far_end)
        text = self.file.read_bytes()
        process.stdin.write(text[:len(text) // 2])
        process.stdin.flush()
        time.sleep(0.7)
        process.stdin.write(text[len(text) // 2:])
        process.stdin.close()
        said = b""
        while True:
            try:
                got = os.read(terminal, 65536)
            except OSError:  # the program has closed the terminal
                break
            if not got:
                break
            said += got
        os.close(terminal)
        self.assertTrue(process.stdout.read().startswith(b"ok: "))
        process.stdout.close()
        self.assertEqual(process.wait(), 0)
        self.assertRegex(said.decode(), r"reading: [\d,]+ lines, [\d,]+ per second")
        self.assertIn(f"judging {self.COUNT:,} operations", said.decode())
        self.assertTrue(said.endswith(b"\r\x1b[K"), "the line must be wiped")


class Terminal(unittest.TestCase):
    def test_shows_progress_during_a_long_search(self):
        easy = [add(1000 + i, 1, 2000 + 10 * i, 2005 + 10 * i, 1, i + 1, counter="easy")
                for i in range(100)]
        terminal, far_end = pty.openpty()
        with tempfile.NamedTemporaryFile("w", suffix=".jsonl") as file:
            file.write(lines_of(easy + hard_history()))
            file.flush()
            process = subprocess.Popen([TALLYSIM, "check", file.name, "--budget", "300000000"],
                                       stderr=far_end, stdout=subprocess.DEVNULL)
            os.close(far_end)
            said, wanted = "", r"judging: 1\d\d of 160 operations, \d+ per second, " \
                               r"[\d,]+ states, [\d,]+ per second\r"
            while not re.search(wanted, said):
                said += os.read(terminal, 65536).decode()
            process.terminate()
            process.wait()
        os.close(terminal)


class Picture(unittest.TestCase):
    def picture(self, operations, *flags):
        with tempfile.TemporaryDirectory() as directory:
            page = pathlib.Path(directory) / "verdict.html"
            result = run(operations, "--html", page, *flags)
            self.assertIn(result.returncode, (0, 1, 4), result.stderr)
            text = page.read_text(encoding="utf-8")
        reader = PageReader()
        reader.feed(text)
        reader.close()
        self.assertEqual(reader.open, [], "elements that are never closed")
        for reference in reader.references:
            self.assertTrue(reference.startswith("#"), f"not self-contained: {reference}")
        self.assertNotIn("://", text)
        self.assertNotIn("@import", text)
        self.assertNotIn("url(", text)
        return text

    def test_shows_the_offending_operations(self):
        text = self.picture(FINE + [get(7, 3, 20, 30, 0)])
        self.assertEqual(text.count('<g class="op get bad"'), 1)
        self.assertEqual(text.count('<g class="op add bad"'), 1)
        self.assertIn("client 7 seq 3 (get -&gt; 0, [20, 30])", text)
        self.assertIn('class="reason"', text)

    def test_draws_the_linearization_of_a_correct_history(self):
        text = self.picture(UNANSWERED)
        self.assertIn('class="path"', text)
        self.assertIn("step 3 of the order, after which the value is 2", text)
        self.assertNotIn(' bad"', text)

    def test_undecided_and_empty_histories_get_a_valid_page(self):
        self.assertIn('class="unknown"', self.picture(hard_history(), "--budget", "10"))
        self.assertIn("nothing to draw", self.picture([]))

    def test_draws_the_counter_that_the_verdict_is_about(self):
        innocent = [add(1, 1, 0, 1, 1, 1, counter="innocent")]
        text = self.picture(innocent + many_sizes("guilty", 100), "--budget", "5")
        self.assertIn("Counter &quot;guilty&quot;", text)
        self.assertIn("client 199 seq 1 ", text)
        self.assertIn("used up its budget of 5 states", text)

    def test_a_long_name_is_cut_between_characters(self):
        history = [get(1, 1, 0, 1, 7, counter="x" + "é" * 70)]
        self.assertIn("x" + "é" * 31 + "...", self.picture(history))
        result = run(history, "--json")
        self.assertIn("x" + "é" * 31 + "...", json.loads(result.stdout)["reason"])

    def test_a_long_history_shows_an_excerpt_and_says_so(self):
        many = [add(1, i, 10 * i, 10 * i + 5, 1, i) for i in range(1, 5001)]
        many[4000]["value"] = 17
        text = self.picture(many)
        self.assertLess(len(text), 200_000)
        self.assertIn("of its 5,000 operations", text)
        self.assertIn("client 1 seq 4001 ", text)
        many[4000]["value"] = 4001
        self.assertIn("300 of its 5,000 operations: the first to take effect", self.picture(many))

    def test_html_in_counter_names_is_escaped(self):
        text = self.picture([get(1, 1, 0, 1, 7, counter="<script>alert(1)</script>")])
        self.assertNotIn("<script>alert", text)

    def test_an_unwritable_html_path_exits_with_3(self):
        result = run(FINE, "--html", "no/such/page.html")
        self.assertEqual(result.returncode, 3)
        self.assertIn("--html no/such/page.html: cannot be written", result.stderr)
