"""Tests the model "watch", and the watches of a log, on a store with one flaw at a time."""

import json

from toys import ToyTest, fault, operations

# Its revisions are 10, 20 and so on. A flaw is an expression that replaces a `reply`.
STORE = """
disk = open("changes", "a+")
disk.seek(0)
changes, cursors, floor = [line.split() for line in disk], {}, [0]

def write(key, value):
    changes.append([str(10 + 10 * len(changes)), key, value])
    print(*changes[-1], file=disk, flush=True)
    return changes[-1][0]

def events(key, start):
    return " ".join(f"{at}={value}" if key else f"{at}:{name}={value}"
                    for at, name, value in changes if int(at) >= start and key in ("", name))

def execute(client, verb, key="", value=""):
    last = {name: word for _, name, word in changes}.get(key, "nil")
    if verb in ("put", "append") or (verb == "delete" and last != "nil"):
        return write(key, value or "nil")
    if verb == "compact":
        floor.append(int(key))
        return "ok" if int(key) > max(floor[:-1]) else "compacted"
    if verb == "watch":
        cursors[client] = (key, int(value)) if value else ("", int(key))
        return "ok"
    if verb != "poll":
        return events(key, 0) if verb == "read" else last
    if client not in cursors:
        return "failed"
    key, start = cursors[client]
    cursors[client] = key, max(start, 10 * len(changes) + 1)
    return "compacted" if start < max(floor) else events(key, start)

def answer(client, verb, *words):
    reply = execute(client, verb, *words)
    return %s

serve(answer)
"""
CLIENT = "for line in sys.stdin: print(ask(NODE, f'{ID}.{os.getpid()}', *line.split()))"
WATCH = 'model: "watch"'
LOG = 'model: "log" operations: ["read", "append", "watch"]'
THREE = "watch 1", "put k0 a", "put k0 b", "get k0", "put k1 c", "poll"
STALE = "a read is stale: stale read"
ALL = "10:k0=a 20:k0=b 30:k1=c"


class WatchTest(ToyTest):
    def store(self, flaw="reply", top=WATCH):
        if isinstance(flaw, dict):
            flaw = f"{flaw}.get(reply, reply)"
        self.python(STORE % flaw, top, client=CLIENT)

    def verdict(self, flaw, requests=THREE, top=WATCH, faults=""):
        self.store(flaw, top)
        return self.outcome(operations(*requests) + faults, duration_ms=300)

    def test_a_watcher_falls_behind_by_a_bulk_load(self):
        load = "--set", "workload.bulk_writes=300"
        for top in WATCH, LOG:
            self.store(top=top)
            self.assertEqual(self.outcome("", *load), "ok")
            self.store("reply.split(' ', 1)[1] if verb == 'poll' and len(reply) > 4000 else reply",
                       top)
            self.assertEqual(self.outcome(operations("poll")), "ok")
            self.assertIn("skips", self.outcome(operations("poll"), *load))

    def test_each_rule(self):
        for rule, flaw in [
                ("the revisions contradict real time",
                 "reply.replace('30', '15') if verb != 'get' else reply"),
                ("two changes have one revision", {"20": "10"}),
                ("a change has two revisions", {"20": "21"}),
                (STALE, {"b": "a"}),
                (STALE, {"b": "nil"}),
                (STALE, {"b": "a", "20": "unknown"}),
                ("a read shows what nobody has written", {"c": "a"}),
                ("events are out of order", {ALL: "10:k0=a 30:k1=c 20:k0=b"}),
                ("an event comes twice", {ALL: ALL + " 30:k1=c"}),
                ("a watch skips an event", {ALL: "10:k0=a 30:k1=c"}),
                # Only a read shows that this write has happened.
                ("a watch skips an event",
                 "'unknown' if reply == '20' else reply.replace('20:k0=b', '')"),
                ("an event shows what nobody has written", {ALL: ALL + " 35:k1=nil"}),
                ("an event shows what nobody has written", {"10": "failed"}),
                ("a watch begins at the wrong revision: it skips its first event",
                 {ALL: "20:k0=b 30:k1=c"}),
                ("a watch does not catch up", {ALL: "10:k0=a"}),
                ("a watch does not catch up", "'failed' if verb == 'poll' else reply"),
                ("a revision is wrongly called compacted", {ALL: "compacted"})]:
            with self.subTest(flaw):
                self.assertEqual(self.verdict(flaw), "watch: " + rule)

    def test_a_late_watch_is_shown_with_the_write_that_it_lacks(self):
        self.verdict("'' if verb == 'poll' else reply")
        self.assertIn('put k0 a → "10"', self.result["violation"]["message"])

    def test_unknown_outcomes_and_broken_watches_are_no_fault(self):
        deletes = *THREE, "delete k0", "get k0", "delete k0", "put k0 d", "delete k0"
        self.assertEqual(self.verdict("reply", deletes, faults=fault("KILL", 230)), "ok")
        self.assertEqual(self.verdict(dict.fromkeys(("20", "40", "60"), "unknown"), deletes), "ok")

    def test_an_unanswered_delete_that_a_read_shows_has_happened_once(self):
        requests = "watch 1", "put k0 a", "delete k0", "get k0", "put k0 b", "get k0", "poll"
        hidden = "reply.replace('20:k0=nil', '')"
        for flaw, wanted in [("reply", "ok"), (hidden, "watch: a watch skips an event"),
                             (f"'nil' if reply == 'b' else {hidden}", "watch: " + STALE)]:
            self.assertEqual(self.verdict(f"'unknown' if reply == '20' else {flaw}", requests),
                             wanted)

    def test_a_later_delete_explains_no_read(self):
        self.assertEqual(self.verdict(
            {"a": "nil", "30": "unknown", "50": "unknown"},
            ("put k0 a", "get k0", "put k0 b", "delete k0", "put k0 c", "delete k0", "watch 1")),
            "watch: " + STALE)

    def test_only_a_node_that_need_not_serve_may_refuse_to_resume(self):
        node = STORE.replace("serve(answer)", """
def forward(client, verb, *words):
    return "failed" if %s else ask(IPS[0], client, verb, *words)
serve(answer if ID == 1 else forward)""")
        plan = operations(*THREE) + operations("watch 1").replace("client: 0", "client: 1")
        for refuses, wanted in [("True", "ok"), ("IS_RESTARTED and verb in ('watch', 'poll')",
                                                 "watch: a watch does not catch up")]:
            self.python(node % ("reply", refuses), WATCH, 2, CLIENT)
            self.assertEqual(self.outcome(plan + fault("KILL", 200, 2), duration_ms=300), wanted)

    def test_compacted_is_true_only_below_the_compaction(self):
        for start, wanted in (19, "ok"), (20, "watch: a revision is wrongly called compacted"):
            self.assertEqual(self.verdict(
                f"'compacted' if (verb, *words) == ('watch', '{start}') else reply",
                (*THREE, "compact 20", "compact 20", f"watch {start}")), wanted)

    def test_revisions_are_chosen_when_the_request_is_sent(self):
        self.store()
        self.outcome(operations("poll", *THREE[1:], "watch next", "compact newest-5",
                                "watch oldest", "watch newest+2"), "--history", "seen.json")
        events = list(map(json.loads, (self.folder / "seen.json").read_text().splitlines()))
        self.assertEqual([one["request"] for one in events[:20:2]],
                         [*THREE, "watch 31", "compact 25", "watch 25", "watch 32"])
        self.assertEqual(events[11]["value"], ALL.split())

    def test_a_watch_that_never_catches_up_can_be_admitted(self):
        self.assertEqual(self.verdict("'' if verb == 'poll' else reply", THREE,
                                      WATCH + ' admits: "a watch does not catch up"',
                                      fault("PAUSE", 200)), "ok")

    def test_a_correct_store_and_log_pass_a_sweep(self):
        for top in WATCH, LOG:
            self.store(top=top + " survives: [KILL, PAUSE, RESET_CLIENTS]")
            summary = self.summary("1..10", "--set", "workload.clients=3")
            self.assertGreater(summary["work"]["requests"]["poll"]["answered"], 20)

    def test_a_sweep_in_which_no_open_watch_streams_is_inconclusive(self):
        # Its watches deliver the history, and break at the first change after they have opened.
        node = STORE.replace("serve(answer)", """
opened = {}
def replay(client, verb, *words):
    if verb == "watch":
        opened[client] = len(changes)
    is_broken = verb == "poll" and opened.get(client) != len(changes)
    return "failed" if is_broken else answer(client, verb, *words)
serve(replay)""") % "reply"
        for top, write, watch in (WATCH, "put", "watch 1"), (LOG, "append", "watch k0 0"):
            plan = operations(f"{write} k0 a", watch, "poll", f"{write} k0 b", "poll")
            scenario = "--scenario", self.story(plan + fault("PAUSE", 200), 300)
            self.python(node, top, client=CLIENT)
            self.assertIn("no new events from open watches", self.sweep("1..1", *scenario, code=4))
            self.store(top=top)
            self.sweep("1..1", *scenario)

    def test_a_sweep_finds_a_lost_delete_and_shrinks_it(self):
        self.store("' '.join(one for one in reply.split() if '=nil' not in one)",
                   WATCH + " survives: [PAUSE]")
        story = self.shrunken_loss("cluster.txtpb", "1m", "a watch skips an event")
        self.assertLessEqual(story.count("operation {"), 3, story)

    def test_the_followers_of_a_log(self):
        requests = "watch k0 0", "append k0 a", "append k1 b", "append k0 c", "append k0 d", "poll"
        for new, wanted in [("30=c", "ok"), ("", "watch: a watch skips an event"),
                            ("31=c", "log: an item has two positions")]:
            self.assertEqual(self.verdict(
                f"reply.replace('30=c', '{new}') if verb == 'poll' else reply", requests, LOG),
                wanted)

    def test_wrong_files_and_answers(self):
        self.assertIn("no answer", self.verdict({ALL: "10 k0 a"}))
        for top, error in [(WATCH + ' operations: ["get", "put"]', "are get, put, watch and"),
                           (WATCH + ' consistency: "eventual"', "eventual consistency is not for"),
                           (WATCH + ' request { text: "watch soon" }', "where AT is a number")]:
            self.store(top=top)
            self.assertIn(error, self.sweep("1..1", code=2))
        self.write("cluster.txtpb", 'nodes { count: 1 run: "sleep 9" } ' + LOG)
        self.assertIn("the built-in client has no watches", self.sweep("1..1", code=2))
