"""Tests what tallysim tells about real programs: causes, kinds of crashes, and their activity."""

import re
import subprocess

from simulated import BIN, ClusterTest, example, testing
from report_test import Browser

TIMES = "election_timeout_ms: 100 recovers_within_ms: 1000\n"
IDLE_CLIENT = 'clients { count: 1 run: "cat" free: true } model: "none"\n'
# Its tables have durable names, but no durable content.
CARELESS = """if [ -e t1 ]; then
  cat t20 t30
  echo "[ERROR] pid $$: table ./t17 is <b>empty</b>"
  for i in 1 2 3 4 5 6; do echo "[ERROR] step $i of the start has failed"; done
  exit 1
fi
for i in $(seq 40); do : > t$i; done
sync
for i in $(seq 40); do echo data >> t$i; done
exec sleep 1000
"""
# After a restart, n1 has one bug, and n2 and n3 have another. The first error is harmless.
TWO_BUGS = """echo "error: cannot reach a peer"
[ "$2" = new ] && exec sleep 1000
if [ $1 = 1 ]; then echo "panic: no vote"; else echo "panic: entry $$ of /data/n$1 is missing"; fi
exit 2
"""
REDIS = "redis-server --protected-mode no --appendonly yes --appendfsync always"
# n2 is a replica of n1, and n3 has a wrong port.
REPLICAS = f"""nodes {{ count: 1 run: "{REDIS} --repl-diskless-sync-delay 0" }}
nodes {{ count: 1 run: "{REDIS} --port 7000 --replicaof {{ip1}} 6379" }}
nodes {{ count: 1 run: "{REDIS} --port 7000 --replicaof {{ip1}} 6380" }}
model: "kv" {TIMES}"""


def fault(kind, *nodes):
    return "".join(f"fault {{ kind: {kind} trigger {{ at_ms: {400 + 300 * i} }} duration_ms: 50 "
                   f"target {{ node: {node} }} }}\n" for i, node in enumerate(nodes))


class StoriesTest(ClusterTest):
    def script(self, text, count=1):
        self.write("node.sh", text)
        self.write("cluster.txtpb", f'nodes {{ count: {count} run: "sh {{here}}/node.sh {{id}}" '
                                    f'first_start: "new" }}\n{IDLE_CLIENT}{TIMES}')

    def scenario(self, text):
        self.write("s.txtpb", f'cluster: "cluster.txtpb" params {{ duration_ms: 1200 }}\n{text}')
        return "s.txtpb"

    def failure(self, text, *more):
        return self.results("run", "--scenario", self.scenario(text), *more,
                            codes=(1,))[-1]["violation"]

    def told(self, scenario):
        """Returns the lines of a story without their times, and checks its width and its end."""
        text = subprocess.run([BIN / "tallysim", "explain", scenario], cwd=self.folder, text=True,
                              capture_output=True, check=False).stdout
        self.assertRegex(text, r"\nFAILED  seed \d+: .*\n$")
        self.assertLessEqual(max(map(len, text.splitlines())), 100, text)
        lines = re.findall(r"(?m)^ *[\d.]+ ms  (.*(?:\n {25}.*)*)", text)
        return [" ".join(line.split()) for line in lines]

    def test_a_lost_write_takes_few_lines_and_marks_its_answer(self):
        lines = self.told(example("redis/unsynced-restart"))
        self.assertLessEqual(len(lines), 12, lines)
        self.assertRegex("\n".join(lines),
                         r"hidden\)\nclient 1 get k0 -> 'a'\nfault 3: n1 loses power for 100 ms\n"
                         r".*unsynced bytes.*\nn1 restarts \(\d+ log lines hidden\)\n")
        self.assertEqual([line for line in lines if "<-" in line],
                         ["client 3 get k0 -> '' <- wrong answer"])

    def test_a_story_keeps_the_trigger_and_the_name_but_folds_a_crash_dump(self):
        self.script("""[ $2 ] && { echo hello; sleep 0.5; echo 12:00:00 merges 7 files; sleep 99; }
                       echo panic: no index; seq -f 'register %g' 50; exit 2""")
        cluster = (self.folder / "cluster.txtpb").read_text()
        self.write("cluster.txtpb", cluster.replace("nodes {", 'nodes { name: "primary"'))
        lines = self.told(self.scenario(
            'fault { kind: CRASH target { role: SUBJECT } duration_ms: 50 '
            'trigger { after_ms: 9 when { step { name: "print merges files" } } } }'))
        self.assertEqual(lines[:4], [
            "primary | merges 7 files",
            "fault 1: primary loses power for 50 ms, 9 ms after primary's step "
            "'print merges files'",
            "primary restarts (44 log lines hidden)", "primary | panic: no index"])
        self.assertIn("register 50", self.sim("explain", "s.txtpb", "--all", codes=(1,)))

    def test_the_story_leads_with_the_files_that_matter(self):
        self.script(CARELESS)
        self.assertRegex(self.failure(fault("CRASH", 1))["message"],
                         r"Its first error: \[ERROR] pid \d+: table ./t17 is <b>empty</b>$")
        losses = [line for line in self.told("s.txtpb")
                  if "the power loss" in line]
        self.assertEqual(len(losses), 4, losses)
        for line, pattern in zip(losses, ("/t17 .*error names this file", "/t30 .read after",
                                          "/t20 .read after", "37 more changes of 37 files")):
            self.assertRegex(line, pattern)
        everything = self.sim("explain", "s.txtpb", "--all", codes=(1,))
        self.assertEqual(everything.count("the power loss takes 5 unsynced bytes"), 40)

    def changes(self, first_life, error):
        """Returns the story's lines about files and errors, for a server that cannot restart."""
        self.script(f"[ $2 ] || {{ {error}; exit 1; }}\n{first_life}; exec sleep 1000")
        lines = self.told(self.scenario(fault("KILL", 1)))
        return [re.sub(r"^n1 its process | \(a later error names .*", "", line)
                for line in lines if re.search(r"a later error|^n1 \| error", line)]

    def test_the_story_shows_who_removed_the_file_that_an_error_names_and_when(self):
        self.changes("touch base.rdb other; sleep 0.2; rm base.rdb other",
                     "echo 'base.rdb: No such file'")
        story = self.sim("explain", "s.txtpb", codes=(1,))
        self.assertRegex(story, r" 2\d\d\.\d+ ms +n1 +its process rm removes /data/base.rdb "
                                r"\(a later error names base.rdb\)\n.*kill")
        self.assertNotIn("/data/other", story)
        self.assertNotIn("removes", self.sim("run", "--scenario", "s.txtpb", "--trace", "text",
                                             codes=(1,)).partition("FAIL")[0])

    def test_the_story_shows_each_way_in_which_a_file_goes(self):
        for life, name, expected in [
                ("touch a; mv a b", "./a", ["mv renames /data/a to /data/b"]),
                ("touch a b; mv b a", "'a'", ["mv replaces /data/a by renaming /data/b"]),
                ("mkdir db; touch db/a; mv db old", "a", ["mv renames /data/db to /data/old"]),
                ("mkdir db; rmdir db", "/data/db/new", ["rmdir removes /data/db"]),
                ("touch /tmp/a; rm /tmp/a", "/tmp/a", ["rm removes /tmp/a"]),
                ("touch a; unlink a; touch a; rm a; touch a", "a",
                 ["rm removes /data/a", "touch creates /data/a again"])]:
            with self.subTest(life):
                self.assertEqual(self.changes(life, f'echo "error: no {name}"')[:-1], expected)

    def test_the_story_leaves_out_files_that_the_error_does_not_mean(self):
        for life, name in [("mkdir x y; touch x/LOCK; rm x/LOCK", "/data/y/LOCK"),
                           ("touch rdb base; rm rdb base", "base.rdb"),
                           ("touch 2; rm 2", "code 2"),
                           ("mkdir new; touch new/a; mv new db", "/data/db/a")]:
            with self.subTest(life):
                self.assertEqual(self.changes(life, f"echo error: {name}"), [f"n1 | error: {name}"])
        self.assertEqual(self.changes("touch a", "echo error: a is bad; rm a"),
                         ["n1 | error: a is bad"])

    def test_a_node_is_not_blamed_for_the_file_of_another(self):
        self.script("""[ $2 ] || { echo error: no base; exit 1; }
                       [ $1 = 2 ] && touch base && rm base; exec sleep 1000""", count=2)
        self.assertNotIn("removes", " ".join(self.told(self.scenario(fault("KILL", 1)))))
        self.assertIn("removes", " ".join(self.told(self.scenario(fault("KILL", 2)))))

    def output(self, script, faults, *flags):
        """Returns the log lines of a story, each with its time in tenths of a second."""
        self.script(script)
        story = self.sim("explain", self.scenario(faults), *flags, codes=(1,))
        self.assertEqual(times := re.findall(r"(?m)^ *([\d.]+) ms  ", story),
                         sorted(times, key=float))
        return [(int(float(at)) // 100, words)
                for at, words in re.findall(r"(?m)^ *([\d.]+) ms  n1 +\| (.*)", story)]

    def test_each_piece_of_a_line_has_the_time_of_its_write(self):
        for stream in ("", ">&2", ">>server.log"):
            with self.subTest(stream):
                self.assertEqual(self.output(
                    f"""{{ sleep 0.1; printf 'error: '; printf 'loading '; sleep 0.2; printf fails
                           sleep 0.2; echo; }} {stream}; exit 1""", ""),
                    [(1, "error: loading"), (3, "(continued) fails")])

    def test_a_line_without_an_end_comes_before_the_fault_that_cuts_it_short(self):
        for stream in ("", ">>server.log"):
            with self.subTest(stream):
                self.assertEqual(self.output(
                    f"[ $2 ] || exit 1; sleep 0.1; printf merging {stream}; exec sleep 1000",
                    fault("KILL", 1), "--all"), [(1, "merging")])

    def test_a_command_has_pieces_too(self):
        self.write("cluster.txtpb", f"""nodes {{ count: 1 run: "sh -c 'sleep 0.5; exit 1'"
            prepare: "sh -c 'printf begins; sleep 0.02; echo ends'" }} {IDLE_CLIENT}{TIMES}""")
        self.assertRegex(self.sim("explain", self.scenario(""), "--all", codes=(1,)),
                         r" \d\.\d+ ms +n1 +\| prepare: begins\n"
                         r" +2\d\.\d+ ms +n1 +\| \(continued\) ends\n")

    def test_a_short_story_folds_a_progress_bar(self):
        script = "for i in 1 2 3 4 5; do sleep 0.1; printf $i; done; echo ' error'; exit 1"
        first, middle, last = self.output(script, "")
        self.assertEqual((first, last), ((1, "1"), (5, "(continued) 5 error")))
        self.assertRegex(str(middle), r"2, '\(continued\) 234 \(3 pieces, until 4\d\d\.\d+ ms\)")
        self.assertEqual([at for at, _ in self.output(script, "", "--all")], [1, 2, 3, 4, 5])

    @testing.needs("chromedriver")
    def test_the_report_dates_pieces_and_links_to_a_removal(self):
        self.script("""[ $2 ] || { echo error: no base; exit 1; }
                       touch base; sleep 0.1; printf merging; sleep 0.1; rm base; sleep 1000""")
        self.sim("report", self.scenario(fault("KILL", 1)), "--out", "run.html")
        browser = Browser()
        self.addCleanup(browser.close)
        browser.open(self.folder / "run.html")
        self.assertEqual(browser.evaluate("Math.floor(printedBy[0][0].at / 100000)"), 1)
        browser.evaluate("goTo(run.outline.find((row) => textIn(row, 2).includes('removes'))[0])")
        self.assertIn("rm removes /data/base", browser.text("#details"))
        self.assertEqual(browser.errors(), [])

    def test_different_crashes_are_different_failures(self):
        self.script(TWO_BUGS, count=3)
        vote, entry, same = (self.failure(fault("KILL", node), "--seed", node)
                             for node in (1, 2, 3))
        self.assertEqual(entry["fingerprint"],
                         "process: a process crashes: panic entry of is missing: on node.sh")
        self.assertEqual(entry["fingerprint"], same["fingerprint"])
        self.assertNotEqual(entry["fingerprint"], vote["fingerprint"])
        self.assertEqual({vote["id"], entry["id"]}, {"process/a-process-crashes"})

    def test_a_silent_crash_is_not_blamed_on_an_earlier_error(self):
        self.script("echo error: no peer; sleep 0.5; kill -SEGV $$")
        self.assertRegex(self.failure("")["fingerprint"],
                         "^process: a process crashes: .* dies of the signal 11: in [^:]*"
                         ": on node.sh$")

    def test_a_shrunken_scenario_expects_its_own_crash(self):
        self.script(TWO_BUGS, count=2)
        self.sim("shrink", self.scenario(fault("KILL", 2, 1)), "--out", "story.txtpb")
        self.assertRegex(self.sim("run", "--scenario", "story.txtpb"), "as expected.*is missing")
        self.write("node.sh", TWO_BUGS.replace("$1 = 1", "$1 = 2"))
        self.assertIn("no vote", self.sim("run", "--scenario", "story.txtpb", codes=(1,)))

    @testing.needs("redis-server")
    def test_the_run_without_faults_shows_a_node_that_does_not_replicate(self):
        self.write("ask.sh", "python3 -Sc 'import ctypes; ctypes.CDLL(None).socket(5, 2, 0)'\n"
                             'exec "$@"')  # AF_APPLETALK
        self.write("cluster.txtpb", REPLICAS.replace('run: "', 'run: "sh {here}/ask.sh '))
        calm = ("--cluster", "cluster.txtpb", "--scenario", "no-faults")
        activity = self.results("run", *calm)[-1]["activity"]
        primary, replica, stray = activity
        self.assertGreater(primary["answers"], 5)
        self.assertGreater(primary["sent_bytes"]["n2"], 100)
        self.assertGreater(min(replica["syncs"], replica["synced_bytes"]), 0)
        self.assertEqual((primary["sent_bytes"]["n3"], stray["answers"]), (0, 0))
        self.assertLess(stray["synced_bytes"], replica["synced_bytes"])
        self.assertIn("socket (EAFNOSUPPORT)", stray["refused"])
        table = r"(?s)bytes to n3\n +n1 +[1-9].* n3 +0 +0 .*refused to n1, n2, n3: .*socket"
        self.assertRegex(self.sim("run", *calm), table)
        self.assertRegex(self.sim("sweep", *calm, "--seeds", "2..2", "--verbose"), table)
        self.assertEqual(self.results("sweep", *calm, "--seeds", "2..2")[-1]["activity"], activity)

    @testing.needs("chromedriver", "redis-server")
    def test_the_report_shows_lines_traffic_and_unsynced_bytes(self):
        self.write("cluster.txtpb", REPLICAS.replace("always", "no"))
        self.sim("report", self.scenario(""), "--out", "run.html")
        browser = Browser()
        self.addCleanup(browser.close)
        browser.open(self.folder / "run.html")

        def tip(node, strip, at):
            x, y = browser.evaluate(f"[xOf({at}), stripsOf({node}).{strip}.top + 3]")
            painted = browser.evaluate(
                f"pen.getImageData({x} - 4, {y} - 3, 8, stripsOf({node}).{strip}.size - 1).data"
                ".some(Boolean)")
            self.assertTrue(painted, strip)
            return browser.evaluate(f"thingAt({x}, {y}).text")
        self.assertRegex(tip(0, "sends", "sentBy[0].at(-1).at"), r"n1 sends [\d,]+ bytes to n2$")
        self.assertRegex(tip(0, "unsynced", "run.end - 10000"), "n1 has not synced [1-9]")
        self.assertIn("Connection refused",
                      tip(2, "prints", "printedBy[2].findLast((one) => one.isError).at"))
        self.assertEqual(browser.errors(), [])

    @testing.needs("chromedriver", "redis-server")
    def test_the_report_opens_with_the_requests_that_contradict_each_other(self):
        self.write("cluster.txtpb", TIMES + """model: "kv"
            nodes { count: 1 run: "redis-server --protected-mode no" }""")
        story = "".join(f"fault {{ kind: KILL trigger {{ at_ms: {at} }} duration_ms: 20 "
                        "target { node: 1 } }" for at in (*range(50, 500, 50), 800))
        story += 'operation { client: 0 at_us: 700000 request: "put k0 <b>" }'
        self.sim("report", self.scenario(story), "--out", "run.html", codes=(0, 1))
        browser = Browser()
        self.addCleanup(browser.close)
        browser.open(self.folder / "run.html")
        self.assertRegex(browser.evaluate("byId('culprits').innerText"),
                         "(?s)client 0.*put k0 <b> → .ok..*get k0")
        self.assertRegex(browser.evaluate("culpritLabels.map((one) => one.text).join()"),
                         "put k0 <b> → .ok.,get k0")
        self.assertGreater(browser.evaluate("byId('story').scrollTop"), 100)
        self.assertEqual(browser.errors(), [])
