"""Tests how `./dev mutants --raft` finds, draws, switches and judges mutants."""

import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tools" / "dev"))
import mutants_draw  # noqa: E402
import mutants_raft  # noqa: E402


def mutants_of(text, deleting=False):
    places = mutants_draw.Source("core/a.cpp", text).mutants()
    return [each for each in places if (each[0].kind == "delete") == deleting]


def conditions_of(body):
    return [each[0].condition for each in mutants_of(f"void function() {{\n{body}\n}}\n")]


class Drawing(unittest.TestCase):
    def test_finds_conditions(self):
        found = conditions_of("""
            if (auto x = f<int>(a, ')'); x > 1) return a == b;  // if (comment) {
            for (int i = 0; i < n; ++i) g(1, h(c) == 0 ? 1 : 2);
            const bool both = d && e;
            while (more("if (text)")) step();""")
        self.assertEqual(found, ["x > 1", "a == b", "i < n", "h(c) == 0", "d && e",
                                 'more("if (text)")'])

    def test_leaves_out_checks_text_and_declarations(self):
        self.assertEqual(conditions_of("""
            CHECK(all_of(v, [](int x) { return x > 1; }));
            if (a) note(b ? kOne : kOther);
            if (c) { node_.note(kOne); } else if (d) { logger_.event("text"); }
            text = e ? "yes" : "no";
            if (auto* found = find()) use(found);
            if constexpr (kFast) run();
            while (true) run();
            if (kept) { note(kOne); } else { run(); }"""), ["kept"])

    def test_finds_statements_but_no_declarations(self):
        found = mutants_of("""struct A { A(const A&) = delete; int x = 0; void f(); };
            void function() {
              for (i = 0; i < n; ++i) sum += i;
              std::vector<int> v = g();
              if (a) b->c(1).d = 2; else ++e;
              switch (k) { case Kind::kOne: run([&] { v.clear(); }); break; }
              note(kOne);
              return h();
            }""", deleting=True)
        self.assertEqual([each[0].condition for each in found], [
            "sum += i", "b->c(1).d = 2", "++e", "run([&] { v.clear(); })", "v.clear()"])

    def test_changes_operands_at_any_depth(self):
        [mutants] = mutants_of("bool function() { return a<b>() || !(c <= d && e); }")
        self.assertEqual([one.change for one in mutants], [
            "negated", "always true", "always false", "without `a<b>()`",
            "without `!(c <= d && e)`", "without `c <= d`", "< in `c <= d`", "without `e`"])

    def test_names_survive_other_edits(self):
        before = mutants_of("void function() { if (a && b) f(); if (a && b) g(); }")
        after = mutants_of("void function() {\n if (c) h();\n if (a &&\n b) f(); if (a && b) g();}")
        self.assertEqual([each[0].name for each in before], [each[0].name for each in after[1:]])
        self.assertNotEqual(before[0][0].name, before[1][0].name)

    def test_draws_from_the_real_sources(self):
        conditions = mutants_draw.all_mutants(TOP)
        names = [one.name for each in conditions for one in each]
        self.assertEqual(len(names), len(set(names)))
        drawn = mutants_draw.draw(conditions, 1, 150)
        self.assertEqual(drawn[:50], mutants_draw.draw(conditions, 1, 50))
        self.assertNotEqual(drawn, mutants_draw.draw(conditions, 2, 150))
        self.assertEqual({one.file.split("/")[0] for one in drawn}, set(mutants_draw.FOLDERS))
        self.assertEqual(len({one.kind for one in drawn}), 6)
        for path in mutants_draw.LEFT_OUT:
            self.assertTrue((TOP / path).exists(), path)


class Switching(unittest.TestCase):
    PROGRAM = """#include <cstdio>
        constexpr bool decide(int a, bool b) { return a < 1 && b; }
        static_assert(decide(0, true));
        int main() {
          for (int a : {0, 1, 2}) for (bool b : {false, true}) std::printf("%d", decide(a, b));
        }"""

    def test_each_switch_changes_and_counts_its_own_decisions(self):
        [mutants] = mutants_of(self.PROGRAM)
        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            subprocess.run(["g++", "-std=c++20", f"-I{TOP}", "-xc++", "-", "-o", folder / "a"],
                           input=mutants_draw.rewrite(self.PROGRAM, mutants), text=True, check=True)

            def run(switched_on, counted):
                (folder / counted).write_bytes(bytes(mutants_raft.COUNTS.size))
                done = subprocess.run([folder / "a"], text=True, capture_output=True, env=dict(
                    os.environ, TALLY_MUTANT=switched_on, TALLY_MUTANT_COUNTS=name))
                return (done.stdout + done.stderr,
                        *mutants_raft.COUNTS.unpack((folder / counted).read_bytes()))

            self.assertEqual({one.change: run(one.name, one.name) for one in mutants}, {
                "negated": ("101111", 6, 6, 6),
                "always true": ("111111", 6, 5, 5),
                "always false": ("000000", 6, 1, 1),
                "without `a < 1`": ("010101", 6, 4, 2),
                "<= in `a < 1`": ("010100", 6, 2, 1),
                "without `b`": ("110000", 2, 1, 1)})
            self.assertEqual(run("", mutants[1].name), ("010000", 6, 5, 0))
            self.assertIn("has no mutant typo", run("typo", "typo")[0])

    def test_a_deleted_statement_keeps_the_else_behind_it(self):
        text = """#include <cstdio>
            int main() {
              int x = 0;
              for (int a : {0, 1}) if (a > 0) x += a < 2 ? 1 : 5; else x += 10;
              std::printf("%d", x);
            }"""
        deletions = [each[0] for each in mutants_of(text, deleting=True)]
        mutants = deletions + [one for each in mutants_of(text) for one in each]
        with tempfile.TemporaryDirectory() as name:
            subprocess.run(["g++", "-std=c++20", f"-I{TOP}", "-xc++", "-", "-o", f"{name}/a"],
                           input=mutants_draw.rewrite(text, mutants), text=True, check=True)
            self.assertEqual([subprocess.check_output(f"{name}/a", text=True, env={
                "TALLY_MUTANT": chosen}) for chosen in ("", *(one.name for one in deletions))],
                ["11", "10", "1", ""])


class Judging(unittest.TestCase):
    def judge(self, seconds):
        """Judges a mutant that differs only in the third block of seeds, and fails there."""
        mutant = mutants_of("bool function() { return a < b; }")[0][0]

        def block(first_seed, differs, failure=None):
            counts = {mutant.name: mutants_raft.Counts(5, differs, 0)}
            return mutants_raft.Block(first_seed, 1.0, "digest", counts, failure)

        failed = block(21, 1, {"oracle": "check", "clause": "", "seed": 23})
        with mock.patch.object(mutants_raft, "sweep_block", return_value=failed) as sweep:
            report = mutants_raft.judge(None, mutant, [block(1, 0), block(11, 0), block(21, 1)],
                                        seconds)
        return report["caught"], report["seeds"], report["cpu_ns"] / 1e9, sweep.call_count

    def test_skipped_seeds_cost_their_time(self):
        self.assertEqual(self.judge(15), (True, 30, 3.0, 1))

    def test_a_late_failure_is_no_catch(self):
        self.assertEqual(self.judge(2.5), (False, 30, 3.0, 1))
