"""Tests `tallysim check` with Jepsen's formats, and with files as people save them."""

import gzip
import json
import os
import resource
import subprocess
import tempfile
import unittest

from wrapping import unwrapped
import testing

TALLYSIM = testing.BIN / "tallysim"


def events(*operations):
    """Each operation is (f, the value of its invocation, the value of its completion)."""
    return [{"process": 0, "type": kind, "f": f, "value": value}
            for f, before, after in operations
            for kind, value in (("invoke", before), ("ok", after))]


def edn(value):
    return json.dumps(value).replace("null", "nil")


def as_edn(history):
    return "".join(f"{{:process {edn(e['process'])}, :type :{e['type']}, :f :{e['f']}, "
                   f":value {edn(e['value'])}}}\n" for e in history)


def as_text(history, prefix=""):
    return "".join(f"{prefix}{edn(e['process'])}\t:{e['type']}\t:{e['f']}\t{edn(e['value'])}\n"
                   for e in history)


def as_log(history):
    return ("INFO [12:00:01] jepsen.core - Worker 0 starting\n"
            + as_text(history, "INFO [12:00:02] jepsen worker 0 - jepsen.util ")
            + "{:valid? true, :op {:index 3 :ok :read}}\n" + as_text(history[:1] * 2))


SYNTAXES = (as_edn, lambda history: f"[{as_edn(history)}]", as_log, as_text, json.dumps,
            lambda history: f"starting\n{as_edn(history)}done\n",
            lambda history: json.dumps(history, indent=2),
            lambda history: "".join(json.dumps(event) + "\n" for event in history))


def own_format(last_value):
    common = {"client": 1, "counter": "hits", "status": "ok"}
    return "".join(json.dumps(line) + "\n" for line in (
        {**common, "seq": 1, "op": "add", "delta": 5, "invoke": 1, "return": 2},
        {**common, "seq": 2, "op": "get", "value": last_value, "invoke": 3, "return": 4}))


def limit():
    if not os.environ.get("TALLY_SANITIZE"):
        resource.setrlimit(resource.RLIMIT_AS, (600 << 20, 600 << 20))
    resource.setrlimit(resource.RLIMIT_CPU, (30, 30))


def check_path(path, *flags):
    done = subprocess.run([TALLYSIM, "check", path, "--jobs", "1", *flags], capture_output=True,
                          text=True, check=False, preexec_fn=limit)
    done.stdout = unwrapped(done.stdout)
    return done


def check(content, *flags):
    with tempfile.NamedTemporaryFile() as file:
        file.write(content if isinstance(content, bytes) else content.encode())
        file.flush()
        return check_path(file.name, *flags)


class Files(unittest.TestCase):
    def expect(self, result, code, text=""):
        self.assertEqual(result.returncode, code, result.stdout + result.stderr)
        self.assertIn(text, result.stdout + result.stderr)

    def test_each_model_in_each_syntax(self):
        for change, read, right, wrong in ((("write", 1, 1), "read", 1, None),
                                           (("add", 2, 2), "read", 2, 0),
                                           (("add", "a b", "a b"), "read", ["a b"], ["a,b"]),
                                           (("enqueue", 2, 2), "dequeue", 2, None),
                                           (("enqueue", 2, 2), "drain", [2], []),
                                           (("append", "a", "a"), "get", "a", "")):
            for syntax in SYNTAXES:
                self.expect(check(syntax(events(change, (read, None, right)))), 0, " operations")
                self.expect(check(syntax(events(change, (read, None, wrong)))), 1)

    def test_an_add_without_a_value_counts(self):
        self.expect(check(own_format(5), "--explain"), 0, 'added +5 to "hits", between')
        self.expect(check(own_format(0)), 1, "the value is at least 5")

    def test_the_way_of_saving_changes_nothing(self):
        stale = events(("write", 1, 1), ("read", None, None))
        for text in [own_format(0)] + [syntax(stale) for syntax in SYNTAXES]:
            clean = check(text)
            self.expect(clean, 1)
            windows = text.replace("\n", "\r\n")
            for saved in ("\ufeff" + text, windows, windows.encode("utf-16"), text.rstrip(),
                          text.replace("\n", "\r")):
                self.assertEqual(check(saved).stdout, clean.stdout)

    def test_what_is_no_history_is_refused_at_once(self):
        self.expect(check_path("/dev/zero"), 2, "/dev/zero")
        self.expect(check(gzip.compress(own_format(5).encode())), 2, "compressed")
        long = "x" * 100_000_000
        self.expect(check(long), 2, ":1: the line is longer than 1 MB")
        self.expect(check(own_format(5) + '{"counter":"' + long), 2, ":3: the line is longer")
        self.expect(check('{:process 0, :value "' + long), 2, "longer than 16 MB")
        self.expect(check('[{"process":0,"value":"' + long), 2, "longer than 16 MB")
        self.expect(check("{:value [" + "1 " * 1_000_000), 2, "more than 500,000 values")
        for start in ("", "{:value ", '{"process":0,"value":'):
            self.expect(check(start + "[" * 1_000_000), 2, "nested more than 200 levels")
        self.expect(check('{"client":' + "[" * 400_000 + "]" * 400_000 + "}"), 2, ":1: ")

    def test_flags_that_do_not_fit_the_history_are_refused(self):
        register = as_edn(events(("write", 1, 1)))
        self.expect(check(register, "--model", "counter"), 2, "a counter has add and read")
        self.expect(check(register, "--model", "tree"), 2, "register")
        self.expect(check(register, "--initial", "[3"), 2, "give one value")
        mutex = as_edn(events(("acquire", None, None)))
        self.expect(check(mutex, "--initial", "0"), 2, "a mutex starts free")
        self.expect(check(mutex, "--ignore-nil-reads"), 2, "for registers")
        self.expect(check(register, "--max-clock-error", "3"), 2, ":time")
        self.expect(check(own_format(5), "--model", "kv"), 2, "only counters")
        self.expect(check("[]"), 4, "nothing to judge")

    def test_the_witness_keeps_users_text_as_text(self):
        evil = "<script>alert(1)</script>\x1b[2J\n"
        history = [dict(event, key=evil)
                   for event in events(("put", evil, evil), ("get", None, ""))]
        with tempfile.NamedTemporaryFile("r", encoding="utf-8") as page:
            result = check(json.dumps(history), "--explain", "--html", page.name)
            drawn = page.read()
        self.expect(result, 1, "events 2 to 3")
        self.assertEqual(len(result.stdout.splitlines()), 6)
        self.assertNotIn("\x1b", result.stdout + drawn)
        self.assertNotIn("<script>alert", drawn)
        self.assertEqual(drawn.count('<g class="op add bad"') + drawn.count('"op get bad"'), 2)


class Meanings(unittest.TestCase):
    def expect(self, history, code, text="", *flags):
        for content in [history] if isinstance(history, str) else [s(history) for s in SYNTAXES]:
            result = check(content, *flags)
            self.assertEqual(result.returncode, code, content + result.stdout + result.stderr)
            self.assertIn(text, result.stdout + result.stderr)

    def test_a_bare_failed_cas_says_nothing(self):
        history = events(("write", 1, 1), ("cas", [1, 2], [1, 2]))
        history[-1]["type"] = "fail"
        self.expect(history, 0, "said nothing")
        self.expect(history, 1, "cas 1 2 → false", "--failed-cas", "mismatch")
        stated = as_text(history).rstrip() + "\t:precondition-failed"
        self.expect(stated, 1, "--failed-cas nothing")
        self.expect(stated, 0, "", "--failed-cas", "nothing")

    def test_another_first_value_is_suggested_and_accepted(self):
        for history, value in ((events(("read", None, 0), ("write", 1, 1)), "0"),
                               (events(("cas", [4, 5], [4, 5]), ("read", None, 5)), "4"),
                               (events(("add", 2, 2), ("read", None, 9)), "7"),
                               (events(("append", "b", "b"), ("get", None, "ab")), """'"a"'"""),
                               (own_format(8), "3")):
            self.expect(history, 1, f"explains all answers: --initial {value}")
            value = value.strip("'")
            self.expect(history, 0, f"first value {value}", "--initial", value)
        wrong = events(("read", None, 0), ("write", 1, 1), ("read", None, 0))
        self.assertNotIn("--initial", check(as_edn(wrong)).stdout)

    def test_reads_of_nil_count_unless_they_are_ignored(self):
        history = events(("write", 1, 1), ("read", None, None))
        self.expect(history, 1, "--ignore-nil-reads")
        self.expect(history, 0, "1 read of nil counted as unanswered", "--ignore-nil-reads")

    def test_a_history_without_answers_proves_nothing(self):
        for f in ("write", "add", "put", "acquire", "enqueue"):
            history = events((f, 1, 1), (f, 2, 2))
            history[1]["type"], history[3]["type"] = "fail", "info"
            self.expect(history, 4, "no operation got an answer")
        self.expect(own_format(None).replace('"ok"', '"unknown"'), 4, "no operation got an answer")

    def test_equal_times_keep_the_order_of_a_process_only(self):
        for change, read in ((("write", 1, 1), ("read", None, None)),
                             (("add", 1, 1), ("read", None, 0)),
                             (("add", 1, 1), ("read", None, [])),
                             (("enqueue", 1, 1), ("dequeue", None, None)),
                             (("release", None, None), ("acquire", None, None))):
            history = [dict(event, time=5) for event in events(change, read)]
            self.expect(json.dumps(history), 1)
            history[2]["process"] = history[3]["process"] = 1
            self.expect(json.dumps(history), 0)
        self.expect(own_format(0).replace('"invoke": 3', '"invoke": 2'), 1)
        self.expect(own_format(0), 1, "", "--max-clock-error", "100")

    def test_the_ok_says_what_was_written(self):
        for change, read, seen in (("write", "read", 3), ("put", "get", 3), ("add", "read", 3),
                                   ("add", "read", [3]), ("enqueue", "dequeue", 3)):
            self.expect(events((change, None, 3), (read, None, seen)), 0, "the value of the :ok")
        self.expect(events(("write", 1, 2), ("read", None, 1)), 1)
        self.expect(events(("cas", [None, 1], [None, 2]), ("read", None, 2)), 0)
        self.expect(events(("cas", [None, 1], False)), 2, "is a :fail")
        self.expect(events(("acquire", None, False)), 2, "is a :fail")

    def test_an_ok_may_only_confirm_a_change(self):
        for change, receipt, read, seen in (("write", "OK", "read", 3), ("add", True, "read", [3]),
                                            ("enqueue", "ok", "dequeue", 3)):
            self.expect(events((change, 3, receipt), (read, None, seen)), 0, "only confirms")
            self.expect(events((change, 3, False), (read, None, seen)), 2, "is a :fail")
        for invoked in (None, True, False):
            self.expect(as_edn(events(("write", invoked, False), ("read", None, False))), 0)

    def test_a_set_that_is_written_to_is_no_register(self):
        for f, cell in (("write", "register"), ("append", "kv")):
            history = events((f, "a", "a"), (f, "b", "b"), ("read", None, ["b", "a"]))
            self.expect(history, 2, f"give --model set or --model {cell}")
            self.expect(as_edn(history), 0, "", "--model", "set")
            self.expect(as_edn(history), 1, "", "--model", cell)
            self.expect(as_edn(history + events(("read", None, "b"))), 1)

    def test_no_part_of_a_value_is_dropped_in_silence(self):
        for gap in " ,;":
            history = events(("write", f"a{gap}b", f"a{gap}b"), ("read", None, f"a{gap}c"))
            bare = as_text(history).replace('"', "")
            self.expect(bare, 2, ":1: the value is followed by")
            self.expect(bare.replace("\t", " "), 0, "passed over: text after the value")
        self.expect(as_text(events(("read", None, None))).rstrip() + "\t:not-found", 0, "(line 2)")

    def test_an_answer_for_another_key_is_refused(self):
        self.expect(events(("write", [1, 5], [1, 5]), ("read", [1, None], [2, 5])), 2, "key '2'")
        history = [dict(event, key=i) for i, event in enumerate(events(("put", "a", "a")))]
        self.expect(json.dumps(history), 2, "asked for the key '0'")

    def test_unsafe_guesses_ask_for_the_option(self):
        pairs = events(("write", [1, 5], [1, 5]), ("write", [2, 6], [2, 6]), ("read", None, [1, 5]))
        self.expect(pairs, 2, "--keys")
        self.expect(pairs, 0, "2 keys from [key value]", "--keys", "pairs")
        self.expect(pairs, 1, "1 key", "--keys", "none")
        self.expect(events(("add", 1, 1), ("add", 2, 2)), 2, "--model")
        self.expect(events(("read", None, 3)), 2, "--model")

    def test_transactions_are_left_to_elle(self):
        self.expect(events(("txn", [["r", 1, None]], [["r", 1, 2]])), 2, "Elle")
        self.expect(events(("read", None, [5, 5]), ("transfer", 1, 1)), 2, "Elle")
        self.expect(json.dumps(events(("read", None, {"0": 5, "1": 5}))), 2, "Elle")

    def test_processes_can_have_names(self):
        history = events(("write", 1, 1), ("read", None, 2))
        history[2]["process"] = history[3]["process"] = "last one"
        self.expect(history, 1, 'client "last one": read')

    def test_no_event_is_dropped_in_silence(self):
        history = events(("write", 1, 1))
        self.expect(as_log(history), 0, "Jepsen's analysis (2, the first in line 5)")
        self.expect(as_text(history, "12:00\tinfo\tmain: "), 0, "ok: 1 operation")
        self.expect(as_text(history, "INFO - ") + as_text(history), 2, ":3: this event has no")
        self.expect(as_log(history) * 2, 2, "that of line 5 has none")
        self.expect(as_text(history) + "x:invoke:read", 0, "not laid out as an event (line 3)")
        self.expect(as_text(history).replace("\n", " "), 2, "more than one event")
        self.expect(as_text(history) + ":clock :info :jump 3", 0, "complete no operation (line 3)")

    def test_a_queue_may_be_unordered(self):
        history = events(("enqueue", 1, 1), ("enqueue", 2, 2), ("drain", None, [2, 1]))
        self.expect(history, 1, "--model unordered-queue")
        self.expect(history, 0, "a dequeue may miss elements", "--model", "unordered-queue")
        self.expect(history + events(("dequeue", None, 1)), 1, "", "--model", "unordered-queue")

    def test_a_drain_shows_what_an_unordered_queue_has_lost(self):
        def unanswered(f, process):
            return [{"process": process, "type": kind, "f": f, "value": None}
                    for kind in ("invoke", "info")]
        filled = events(*(("enqueue", n, n) for n in (1, 2, 3)))
        drained = events(("drain", None, [2]))
        late = events(("dequeue", None, 1), ("dequeue", None, 3), ("enqueue", 4, 4))
        for history, code in (
                (filled + events(("dequeue", None, None)), 0), (filled + drained, 1),
                (filled + drained + late, 0), (filled + unanswered("drain", 1) + drained, 0),
                (filled + unanswered("dequeue", 1) + drained, 1),
                (filled + unanswered("dequeue", 1) + unanswered("dequeue", 2) + drained, 0)):
            self.expect(history, code, "", "--model", "unordered-queue")

    def test_edn_values_are_compared_by_value_with_their_tags(self):
        history = as_edn(events(("write", "W", "W"), ("read", None, "R"))) + "#_{:process 1}\n"
        for written, read, code in (
                ("#a.Paid{:id 1}", "#a.Paid{:id 1}", 0), ("#a.Paid{:id 1}", "#a.Sent{:id 1}", 1),
                ("#:a{:id 1}", "{:a/id 1}", 0), ("#:a{:id 1}", "#:b{:id 1}", 1),
                ("0", "-0", 0), ("1.5", "15e-1", 0), ("1", "1.0", 1), ("-1.5", "1.5", 1),
                ('#inst "2020-01-01T01:00:00+01:00"', '#inst "2020-01-01T00:00:00.000Z"', 0),
                ('#inst "2020-01-01T00:00:00Z"', '"2020-01-01T00:00:00Z"', 1)):
            with self.subTest(read):
                self.expect(history.replace('"W"', written).replace('"R"', read), code, "",
                            "--model", "register")

    def test_null_is_an_absent_field(self):
        absent = dict.fromkeys(("delta", "lower", "upper", "value", "reason"))
        lines = [json.dumps(absent | json.loads(line)) for line in own_format(5).splitlines()]
        self.expect("\n".join(lines), 0)
        self.expect(own_format(None), 2, '"value" is missing')

    def test_a_witness_has_its_lines_and_every_bad_key(self):
        for f in ("write", "add"):
            history = [event for key, seen in enumerate((0, 1, 0)) for event in events(
                (f, [key, 1], [key, 1]), ("read", [key, None], [key, seen]))]
            text = "".join(json.dumps(dict(e, time=100 + i)) + "\n" for i, e in enumerate(history))
            with tempfile.NamedTemporaryFile("r", encoding="utf-8") as page:
                said = json.loads(check(text, "--json", "--html", page.name).stdout)
                self.assertIn("<td>lines 3 to 4</td>", page.read())
            self.assertEqual(said["bad_keys"], ["0", "2"])
            self.assertIn('with a violation: "0", "2"', said["reason"])
            self.assertEqual("g-counter" in said["reason"], f == "add")


def append_then_read(seen, *changes):
    """Process 0 appends 7, and then process 1 reads. Each of the four events takes the fields of
    its change, or is left out if that is None."""
    history = events(("txn", [["append", 1, 7]], [["append", 1, 7]]),
                     ("txn", [["r", 1, None]], [["r", 1, seen]]))
    return [event | {"process": i // 2} | change
            for i, (event, change) in enumerate(zip(history, changes)) if change is not None]


def times(*values):
    return [{"time": value} for value in values]


def as_full_edn(history):
    return "".join("{" + " ".join(f":{name} {edn(value)}" for name, value in event.items()) + "}\n"
                   for event in history)


class FormsOfElle(unittest.TestCase):
    def test_each_form(self):
        strict, session = "strict-serializable", "strong-session-snapshot-isolation"
        # The codes are those for a read with the item, and for a read without it.
        for changes, level, codes, text in (
                ([{}, {}, {"value": [["r", 1]]}, {}], strict, (0, 1), ""),
                ([{}, {}, {}, {"value": [["r", 1]]}], strict, (1, 1), "G-single-realtime"),
                ([{"value": None}, {}] * 2, strict, (0, 1), ""),
                ([{"value": None}, {"type": "info"}, {}, {}], strict, (0, 0), ""),
                ([{}, {"type": "info", "value": None}, {}, {}], strict, (0, 0), ""),
                ([{}, {"f": None}] * 2, strict, (0, 1), ""),
                (times(0, 0, 0, 0), strict, (0, 1), "the same in all events"),
                (times(1, 9, None, 9), strict, (0, 1), "place in the file"),
                (times(1, 2, -1, -1), strict, (0, 1), "it is -1"),
                (times(.1, .2, .3, .4), strict, (0, 1), "no integer"),
                (times(9, 8, 1, 2), strict, (0, 1), "goes back"),
                (times(1, 2, 3, 4), strict, (0, 1), "ordered by time\nassumed: isolation"),
                (times(1, 2, 2, 4), strict, (0, 0), "but not by its :time"),
                ([None, {}] * 2, strict, (4, 4), "2 transactions without an :invoke"),
                ([None, {}, {}, {}], strict, (4, 1), ""),
                ([None, {}] * 2, session, (0, 0), ""),
                ([None, {"process": 5}] * 2, session, (0, 1), ""),
                ([None, {"process": 5}] * 2, strict, (4, 1), ""),
                ([None, {"process": None}] * 2, session, (0, 1), "belong to process 0"),
                ([None, {"type": "info", "process": 1}, None, {}], session, (0, 0), ""),
                ([None, {"type": "fail"}, {}, {}], strict, (1, 0), ""),
                ([None, {"type": "info", "value": "up"}, {}, {}], strict, (1, 0), "passed over"),
                ([{}, {"value": None}, {}, {}], strict, (2, 2), "other steps"),
                ([None, {"value": [["append", 1]]}, {}, {}], strict, (2, 2), "is a list of")):
            for syntax in as_full_edn, json.dumps:
                for seen, code in zip(([7], []), codes):
                    content = syntax(append_then_read(seen, *changes))
                    with self.subTest(content=content, level=level):
                        done = check(content, "--model", "list-append", "--isolation", level)
                        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
                        self.assertIn(text, done.stdout + done.stderr)
