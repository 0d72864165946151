"""Tests the model "list-append" in the simulator, and with `tallysim check`."""

from simulated import testing
from toys import FAST, ToyTest, fault, operations

# It reads from a snapshot, and the first of two writers of a list wins.
SNAPSHOTS = """
commits, snapshots = [], {}

def answer(client, verb, *steps):
    if verb == "begin":
        snapshots[client] = len(commits)
        return "ok"
    words, own, lists, size = iter(steps), [], [], snapshots[client]
    for step, key in zip(words, words):
        if step == "read":
            lists.append([item for name, item in commits[:size] + own if name == key])
        elif key in dict(commits[size:]):
            return "failed"
        else:
            own.append((key, next(words)))
    commits.extend(own)
    return " ".join(map(str, lists))

serve(answer)
"""
CLIENT = """for line in sys.stdin:
    print(ask(NODE, str(ID), *line.split()) if ask(NODE, str(ID), "begin") == "ok" else "failed")"""
LISTS = 'model: "list-append" '


class IsolationTest(ToyTest):
    def database(self, top):
        self.python(SNAPSHOTS, LISTS + top, client=CLIENT)
        file = self.folder / "cluster.txtpb"
        file.write_text(file.read_text().replace("clients { count: 1", "clients { count: 4"))

    def test_snapshots_pass_as_such(self):
        self.database('isolation: "snapshot-isolation" survives: [PAUSE, RESET_CLIENTS]')
        self.assertGreater(self.summary("1..6")["work"]["requests"]["txn"]["answered"], 100)

    def test_a_write_skew_is_found_shrunk_and_drawn(self):
        self.database('isolation: "serializable" survives: [PAUSE]')
        story = self.shrunken_loss("cluster.txtpb", "1m", "isolation: G2-item")
        self.assertIn(story.count("operation {"), (2, 3), story)
        self.assertRegex(self.sim("explain", "story.txtpb", codes=(0, 1)),
                         "T2 is client .*\n +T1 comes before T2, because")
        self.sim("report", "story.txtpb", "--out", "report.html", codes=(0, 1))
        self.sim("run", "--scenario", "story.txtpb", "--history", "seen.json")
        check = "check", "seen.json", "--model", "list-append", "--isolation"
        self.sim(*check, "snapshot-isolation")
        self.assertIn("G2-item", self.sim(*check, "serializable", "--html", "check.html",
                                          codes=(1,)))
        for page in "report.html", "check.html":
            self.assertIn('<figure class="cycle"><svg', (self.folder / page).read_text())

    def test_a_lost_list_is_a_lost_write_at_any_level(self):
        plan = operations("txn append gone 1") + fault("KILL", 100)
        for level in "strong-session-serializable", "read-committed", "strict-serializable":
            self.database(f'isolation: "{level}"')
            self.assertEqual(self.outcome(plan), "isolation: lost write")
        self.assertEqual(self.result["violation"]["id"], "isolation/lost-write")
        self.database('known: "isolation: G-single"')
        self.sweep("1..1", "--scenario", self.story(plan), code=1)
        self.database('admits: "lost write" isolation: "serializable"')
        self.assertEqual(self.outcome(plan), "ok")
        self.assertEqual(self.outcome(operations("txn append a 1", "txn append a 1")),
                         "unsupported")

    def test_a_weak_level_gives_the_last_reads_time_to_catch_up(self):
        for lag, wanted in (0.8, "ok"), (99, "isolation: lost write"):
            self.python(f"""
                def answer(_, verb, key, item=None):
                    if item:
                        values[int(item)] = time.time() + {lag}
                    return "ok" if item else [one for one in values if values[one] < time.time()]
                serve(answer)
            """, LISTS + 'isolation: "serializable" request { text: "txn append a {unique}" }')
            self.assertEqual(self.outcome(), wanted)

    def test_a_sweep_fails_even_if_only_its_run_without_faults_does(self):
        self.python("""
            def answer(_, verb, key):
                values[key] = True
                return "[]" if "a" in values else "[7]"
            serve(answer)""", LISTS + 'request { text: "txn read b" }')
        story = self.story(operations("txn read a"))
        self.assertIn("only the run without faults",
                      self.sweep("1..1", "--scenario", story, code=1))

    def test_free_clients_print_their_history(self):
        self.write("history.edn", "".join(f"{{:type :{kind} :value [[:r 1 []] [:append 1 {i}]]}}\n"
                                          for i in (1, 2) for kind in ("invoke", "ok")))
        self.write("cluster.txtpb", 'nodes { count: 1 run: "sleep 99" } clients { count: 1 '
                   f'free: true run: "cat {{here}}/history.edn" }} {FAST}{LISTS}')
        self.assertEqual(self.outcome(), "isolation: lost update")

    @testing.needs("redis-server")
    def test_the_built_in_client(self):
        plan = operations("txn read a append a 1 read a append b 2") + fault("KILL", 100)
        for setting, wanted in ("yes", "ok"), ("no", "isolation: lost write"):
            self.write("cluster.txtpb", 'nodes { count: 1 ready_when: "Ready to accept" run: '
                       f'"redis-server --protected-mode no --appendonly {setting}" }}{FAST}{LISTS}')
            self.assertEqual(self.outcome(plan), wanted)
        self.assertIn('txn read a append a 1 read a append b 2 → "[] [1]"',
                      self.result["violation"]["message"])

    def test_wrong_files_and_answers(self):
        self.python("serve(lambda *words: '[None]')", LISTS)
        self.assertIn("no answer", self.outcome(operations("txn read a")))
        for top, error in [(LISTS + 'isolation: "repeatable-read"', "choose among read-committed"),
                           ('model: "kv" isolation: "serializable"', "is for the model list-"),
                           (LISTS + 'request { text: "txn append a {small}" }', "{unique}"),
                           (LISTS + 'request { text: "txn append a" }', "'append KEY NUMBER'")]:
            self.python("", top)
            self.assertIn(error, self.sweep("1..1", code=2))
        self.assertIn("needs --model", self.sim("check", "cluster.txtpb", "--isolation",
                                                "serializable", codes=(2,)))
