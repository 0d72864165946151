#!/usr/bin/env python3
"""Tests `tallysim check` with Jepsen's formats, and with files as people save them."""

import gzip
import json
import os
import pathlib
import resource
import subprocess
import tempfile
import unittest

TALLYSIM = pathlib.Path(os.environ["TALLY_BIN_DIR"]) / "tallysim"


def events(*operations):
    """Each operation is (f, the value of its invocation, the value of its completion)."""
    return [{"process": 0, "type": kind, "f": f, "value": value}
            for f, before, after in operations
            for kind, value in (("invoke", before), ("ok", after))]


def edn(value):
    return "nil" if value is None else json.dumps(value)


def as_edn(history):
    return "".join(f"{{:process 0, :type :{e['type']}, :f :{e['f']}, :value {edn(e['value'])}}}\n"
                   for e in history)


def as_log(history):
    return "INFO [12:00:01] jepsen.core - Worker 0 starting\n" + "".join(
        f"INFO [12:00:02] jepsen worker 0 - jepsen.util 0\t:{e['type']}\t:{e['f']}\t"
        f"{edn(e['value'])}\n" for e in history) + "{:valid? true, :op {:index 3 :ok :read}}\n"


SYNTAXES = (as_edn, lambda history: f"[{as_edn(history)}]", as_log, json.dumps,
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
    return subprocess.run([TALLYSIM, "check", path, "--jobs", "1", *flags], capture_output=True,
                          text=True, check=False, preexec_fn=limit)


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
                                           (("append", "a", "a"), "get", "a", "")):
            for syntax in SYNTAXES:
                self.expect(check(syntax(events(change, (read, None, right)))), 0, "2 operations")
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
            for saved in ("\ufeff" + text, windows, windows.encode("utf-16"), text.rstrip()):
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
        self.expect(check(register, "--model", "set"), 2, "register")
        self.expect(check(register, "--initial", "3"), 2, "--initial is for counters")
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
        self.assertEqual(len(result.stdout.splitlines()), 4)
        self.assertNotIn("\x1b", result.stdout + drawn)
        self.assertNotIn("<script>alert", drawn)
        self.assertEqual(drawn.count('<g class="op add bad"') + drawn.count('"op get bad"'), 2)


if __name__ == "__main__":
    unittest.main()
