"""Tests the judges of logs and of eventual consistency, and a cluster file's own requests and
rules. Each rule has a small server that must be caught."""

import collections
import json
import pathlib
import re

from simulated import ClusterTest, testing

SMALL = "/usr/bin/python3 -S {here}/small_servers.py"
FAST = "election_timeout_ms: 100 recovers_within_ms: 2000 "
REDIS = 'nodes { count: 1 run: "redis-server --protected-mode no" } ' + FAST
ECHO = """clients { run: "sh -c 'while read -r line; do echo \\"$line\\"; done'" } """
IDLE = 'nodes { count: 1 run: "sleep 1000" } ' + FAST
KILL = """params { duration_ms: 900 }
fault { kind: KILL trigger { at_ms: 700 } duration_ms: 50 target { node: 1 } }"""


class JudgeTest(ClusterTest):
    def setUp(self):
        super().setUp()
        source = pathlib.Path(__file__).with_name("small_servers.py")
        self.write(source.name, source.read_text())

    def outcome(self, cluster, *more, scenario="no-faults", codes=(0, 1)):
        result = self.results("run", "--cluster", self.write("cluster.txtpb", cluster),
                              "--scenario", scenario, *more, codes=codes)[-1]
        self.result = result
        return result["violation"]["fingerprint"] if result["violation"] else result["verdict"]

    def shrunk(self, scenario):
        return self.results("shrink", "--cluster", "cluster.txtpb", "--scenario", scenario,
                            "--seed", 1, "--out", "story.txtpb")[-1]


class Logs(JudgeTest):
    @staticmethod
    def cluster(flaw):
        return (f'nodes {{ count: 1 run: "{SMALL} log {flaw}" }} model: "log" keys: 1 {FAST}'
                f'clients {{ run: "{SMALL} client {{node}}" }}')

    def test_a_log_with_gaps_passes(self):
        cluster = self.write("cluster.txtpb", self.cluster("none") + "survives: [PAUSE, PARTITION]")
        self.sim("sweep", "--cluster", cluster, "--seeds", "1..6")

    def test_each_flaw_breaks_its_own_rule(self):
        for flaw, rule in [("loses", "an item is lost"), ("reuses", "two items have one position"),
                           ("repeats", "an item has two positions"),
                           ("reverses", "the positions contradict real time"),
                           ("stale", "a read is stale"), ("skips", "a read skips an item"),
                           ("unsorted", "a read is out of order"),
                           ("invents", "a read shows what nobody has written")]:
            with self.subTest(flaw):
                self.assertEqual(self.outcome(self.cluster(flaw)), "log: " + rule)

    @testing.needs("redis-server")
    def test_the_operations_of_a_loss_shrink(self):
        self.assertEqual(self.outcome(REDIS + 'model: "log"'), "ok")
        self.assertEqual(self.shrunk(self.write("kill.txtpb", KILL))["after"]["ops"], 1)
        self.assertRegex(self.sim("explain", "story.txtpb", codes=(1,)),
                         r"(?s)append k.*kill.*read k.*FAIL  an item is lost")


class EventualConsistency(JudgeTest):
    @staticmethod
    def cluster(model, flaw):
        return (f'nodes {{ count: 2 run: "{SMALL} {model} {flaw} {{ip}} {{ips}}" }} {FAST}'
                f'clients {{ count: 2 run: "{SMALL} client {{node}}" }}'
                f'model: "{model}" consistency: "eventual" ')

    def test_replicas_pass_that_are_not_linearizable(self):
        for model in "set", "counter", "register", "kv":
            with self.subTest(model):
                cluster = self.write("cluster.txtpb", self.cluster(model, "none"))
                self.sim("sweep", "--cluster", cluster, "--seeds", "1..4")
        strict = self.cluster("set", "none").replace("eventual", "linearizable")
        self.assertIn("linearizability", self.outcome(strict + "keys: 1"))

    def test_each_flaw_breaks_its_own_rule(self):
        for model in "set", "counter", "register", "kv":
            for flaw, rule in [("mute", "the healed nodes do not agree"),
                               ("forgets", "an acknowledged write is lost"),
                               ("invents", "a read shows what nobody has written: "
                                           "value never written")]:
                with self.subTest((model, flaw)):
                    self.assertEqual(self.outcome(self.cluster(model, flaw)),
                                     "eventual consistency: " + rule)

    def test_many_slow_keys_are_no_disagreement(self):
        cluster = self.cluster("set", "slow").replace("ms: 2000", "ms: 400")
        self.assertEqual(self.outcome(cluster + "keys: 12"), "ok")

    def test_a_file_can_admit_a_loss_after_a_fault_and_nothing_else(self):
        admits = 'admits: "an acknowledged write is lost"'
        kill = self.write("kill.txtpb", KILL)
        for model in "set", "counter", "register":
            self.outcome(self.cluster(model, "forgets") + "keys: 1 " + admits, scenario=kill)
            self.assertIn("not for a write that was sent after healing", str(self.result))
        self.assertEqual(self.outcome(self.cluster("set", "skips") + admits, scenario=kill), "ok")
        self.assertIn("the file admits 'an acknowledged write is lost'",
                      self.result["remarks"])
        self.assertIn("is lost", self.outcome(self.cluster("set", "forgets") + admits))
        self.assertIn("do not agree",
                      self.outcome(self.cluster("set", "mute") + admits, scenario=kill))


class OwnRules(JudgeTest):
    def history(self, cluster):
        self.assertEqual(self.outcome(cluster, "--history", "history", "--set",
                                      "workload.think_us_max=3000"), "ok")
        return [json.loads(line) for line in (self.folder / "history").read_text().splitlines()]

    def test_requests_follow_their_templates_and_weights(self):
        events = self.history(IDLE + ECHO + """keys: 3
            request { text: "move {key} {key} {small}" weight: 6 }
            request { text: "tag  {unique} {unique} 100% {{key}}" weight: 2 }
            request { text: "dump {key}" weight: 0 at_end: true }""")
        asked = [event["request"] for event in events if event["type"] == "invoke"]
        counts = collections.Counter(line.split()[0] for line in asked)
        self.assertTrue(2 * counts["tag"] < counts["move"] < 4 * counts["tag"], counts)
        self.assertEqual(asked[-4:-1], ["dump k0", "dump k1", "dump k2"])
        for line in asked[:-4]:
            self.assertRegex(line, r"^(move (k[0-2]) (?!\2)k[0-2] [1-5]|tag  \d+ \d+ 100% {key})$")
        numbers = [word for line in asked if "tag" in line for word in line.split()[1:3]]
        self.assertEqual(len(numbers), len(set(numbers)))

    def test_the_history_has_the_transactions_that_elle_reads(self):
        self.write("check.sh", 'grep -q \':type :ok, :process ., :f :txn, '
                               ':value \\[\\[:append "k0" 1\\] \\[:r "k0" nil\\]\\]\' $1')
        client = ECHO.replace("-r line", "-r function line")
        events = self.history(IDLE + client + """keys: 1 check: "sh {here}/check.sh {history}"
            request { text: "txn [[:append {key} {unique}] [:r {key} nil]]" }""")
        self.assertEqual([event["index"] for event in events], list(range(len(events))))
        self.assertIn([["append", "k0", 1], ["r", "k0", None]], [one["value"] for one in events])

    @testing.needs("redis-server")
    def test_the_history_of_a_model_is_one_that_the_checker_reads(self):
        kill = self.write("kill.txtpb", KILL)
        for scenario, code in ("no-faults", 0), (kill, 1):
            self.outcome(REDIS + 'model: "kv"', "--history", "history", scenario=scenario)
            self.sim("check", "history", "--model", "kv", codes=(code,))

    @testing.needs("redis-server")
    def test_a_check_names_its_rule_and_guides_shrinking(self):
        self.write("check.py", """import json, sys
seen = {}
for event in map(json.loads, sys.stdin):
    if event["type"] == "ok":
        first = seen.setdefault(event["value"], event)
        if first is not event:
            print(json.dumps({"broken": "ids: unique", "details": {"id": event["value"]},
                              "operations": [first["index"], event["index"]]}))
""")
        cluster = REDIS + 'request { text: "incr id" } check: "python3 -S {here}/check.py"'
        self.assertEqual(self.outcome(cluster), "ok")
        kill = self.write("kill.txtpb", KILL)
        self.assertEqual(self.outcome(cluster, scenario=kill), "rule: ids: unique")
        self.assertRegex(self.result["violation"]["message"], r'{"id": 1}: client .*; client ')
        shrunk = self.shrunk(kill)
        self.assertEqual((shrunk["after"]["ops"], shrunk["minimal"]), (1, True))
        self.assertLess(shrunk["runs"], 40)
        self.assertIn("as expected", self.sim("run", "--scenario", "story.txtpb"))

    @testing.needs("redis-server")
    def test_a_check_that_does_not_work_is_no_success(self):
        for script, words in [("echo oops; exit 3", "code 3.*oops"), ("exec sleep 9999", "not end"),
                              ("echo '{\"broken\": \"a\", \"operations\": [9999]}'", "9999"),
                              ("echo \"{'broken': 'a'}\"", "not objects"),
                              ("echo '{\"broken\": true}'", "not objects")]:
            self.write("check.sh", script)
            self.assertEqual(self.outcome(REDIS + 'model: "kv" check: "sh {here}/check.sh"'),
                             "client: the check program fails")
            self.assertRegex(self.result["violation"]["message"], words)

    @testing.needs("redis-server")
    def test_a_check_may_answer_as_jepsen_does_or_over_several_lines(self):
        for output, outcome in [("{:valid? true}", "ok"), ('{\n"broken": "a"\n}', "rule: a"),
                                ('{"valid?" : true}', "ok"), ('{:valid? true :a ":b"}', "ok"),
                                ('{"valid?" : false, "anomaly-types" : ["G0"]}', "rule: G0"),
                                ("{:valid? false, :anomaly-types (:G1c)}", "rule: G1c")]:
            self.write("output", output)
            cluster = REDIS + 'model: "kv" check: "cat {here}/output"'
            self.assertEqual(self.outcome(cluster), outcome)

    @testing.needs("redis-server")
    def test_what_is_not_judged_is_said(self):
        self.outcome(REDIS + 'request { text: "gett {key}" } request { text: "ping" }')
        self.assertIn("no answer is judged", str(self.result["remarks"]))
        self.assertEqual(self.result["work"]["requests"]["gett"]["answered"], 0)
        file = self.write("c.txtpb", REDIS + 'model: "log" admits: "an item is lsot"')
        self.assertIn("no built-in rule", self.sim("run", "--cluster", file, codes=(0, 1)))

    def test_a_free_client_names_its_rule(self):
        self.write("client.sh", "echo '{\"broken\": \"no overdraft\", \"details\": \"-5\"}'; cat")
        cluster = IDLE + 'model: "none" clients { free: true run: "sh {here}/client.sh" }'
        self.assertEqual(self.outcome(cluster), "rule: no overdraft")
        self.assertRegex(self.result["violation"]["message"], "client .: -5")

    def test_an_unreadable_broken_rule_is_no_success(self):
        self.write("client.sh", "echo '{\"broken\": \"a\" \"details\": 1}'; cat")
        cluster = IDLE + 'model: "none" clients { free: true run: "sh {here}/client.sh" }'
        self.assertEqual(self.outcome(cluster, codes=(5,)), "unsupported")

    def test_mistakes_are_named(self):
        for text, words in [
                ('request { text: "get {kye}" }', "{kye} is no placeholder.*{key} {small}"),
                ('request { text: "" }', "one line"), ('request { text: "a\\nb" }', "one line"),
                ('request { text: "a" weight: 0 }', "weight"),
                ('request { text: "a" weight: -1 }', "weight is -1"),
                ('check: "true"', "a `request`"), ('model: "kv" keys: 0', "keys is 0"),
                ('model: "log" request { text: "trim {key}" }', "'read KEY' or 'append KEY WORD'"),
                ('model: "kv" request { text: "trim {key}" }', "trim"),
                ('model: "kv" consistency: "causal"', "'causal' is no consistency"),
                ('model: "queue" consistency: "eventual"', "not for queues"),
                ('model: "kv" consistency: "eventual" operations: ["get", "append"]', "of: put"),
                ('model: "set" consistency: "eventual" clients { run: "cat" }', "{node}"),
                ('model: "log" clients { free: true run: "cat" }', "answer requests"),
                ('model: "kv" check: "no-such-check"', "no-such-check")]:
            with self.subTest(text):
                said = self.sim("run", "--cluster", self.write("c.txtpb", IDLE + text), codes=(2,))
                self.assertRegex(said, r"c\.txtpb:1:\d+: .*" + re.sub("[{}]", r"\\\g<0>", words))
