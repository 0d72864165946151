"""Each strategy finds a small bug that needs it, and leaves the correct twin alone."""

import re

from simulated import testing
from toys import ToyTest, at_step, fault, operations

REGISTER = 'model: "register" operations: ["read", "write"] '
# The words in capitals are replaced with statements.
STORE = """
    log = os.open("log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
    RECOVER
    values.update(line.split()[:2] for line in open("log") if line.endswith(" .\\n"))
    def answer(verb, key, value=None):
        if value:
            os.write(log, f"\\n{key} {value} .\\n".encode())
            SAVE
        return register(verb, key, value)
    serve(answer)
"""
SYNC = "os.fsync(log)"
HANDSHAKE = """
    if ID == 1:
        serve(lambda *words: "ok")
    print("is up")
    while not time.sleep(0.05):
        try:
            idle, link = (socket.create_connection((IPS[0], 7000)) for _ in "ab")
            link.send(b"hello ")
        except OSError:
            continue
        try:
            link.send(b"again\\n")
        except OSError:
            idle.send(b"works\\n")
            sys.exit("error: half a greeting")
        idle.close()
"""


class StrategiesTest(ToyTest):
    def store(self, recover="os.sync()", save=SYNC, top=""):
        self.python(STORE.replace("RECOVER", recover).replace("SAVE", save), REGISTER + top)

    def without_clients(self, text, top="", count=1):
        self.python(text, "")
        self.shell("exec /usr/bin/python3 -S /cluster/node.py $1 127.1.0.1", top, count=count)

    def find(self, *strategies, shrinks=True, more=()):
        """Returns the shrunk scenario of the first failure of a default sweep."""
        found = self.results("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..400", "--jobs",
                             1, "--stop-at-first", "--out", "found", *more, codes=(1,))[0]
        self.assertTrue(set(strategies) & set(found["strategies"]), found)
        capsule = f"found/seed-{found['seed']}.capsule"
        self.assertNotIn("has changed", self.sim("replay", capsule, codes=(1,)))
        if not shrinks:
            return None
        self.sim("shrink", capsule, "--out", "small")
        return " ".join((self.folder / "small").read_text().split())

    def risks(self, plan, *more):
        self.outcome(plan, *more)
        return {name.removeprefix("risk "): row["taken"]
                for name, row in self.result["work"]["steps"].items() if name.startswith("risk")}

    def test_an_answer_is_early_until_its_data_and_its_name_are_synced(self):
        plan = operations("write k0 1", "read k0", "write k0 2", "write k0 3")
        self.store()
        self.assertEqual(self.risks(plan, "--set", "disk.harsh=true"), {})
        self.store(save=f'value == "3" or {SYNC}')
        self.assertEqual(self.risks(plan),
                         {"early answer": 1, "rare early answer": 1, "thin early answer": 1})
        self.store(recover="")
        self.assertEqual(self.risks(plan), {})
        self.assertEqual(self.risks(plan, "--set", "disk.harsh=true"),
                         {"early answer": 3, "thin early answer": 3})

    def test_the_power_fails_at_a_rare_early_answer(self):
        self.store(save=f'value.endswith("7") or {SYNC}', top="survives: CRASH_ALL")
        small = self.find("early answer")
        self.assertLessEqual(small.count("kind:"), 1)
        self.assertNotIn('"risk ', small)
        self.store(top="survives: [CRASH_ALL, KILL]")
        self.sweep("1..10")

    def test_the_node_that_has_synced_is_the_noted_peer(self):
        self.python(STORE.replace("RECOVER", "os.sync()").replace("SAVE", SYNC), REGISTER, count=3)
        plan = at_step("KILL", 'name: "risk early answer"').replace("SUBJECT", "NOTED_PEER")
        self.assertRegex(
            self.sim("run", "--cluster", "cluster.txtpb", "--trace", "text", "--scenario",
                     self.story(operations("write k0 1") + plan), codes=(0, 1)),
            r"kill .* \(n1\), right after an answer before a majority has synced on n2")

    def test_the_power_fails_after_clients_have_read_inherited_data(self):
        plan = operations("write k0 1") + at_step("KILL", 'name: "sync log"')
        self.store()
        self.assertEqual(self.risks(plan), {})
        self.store(recover='os.fsync(os.open(".", 0))', top="survives: [KILL, CRASH]")
        self.assertEqual(self.risks(plan), {"unsynced restart": 1})
        self.assertIn("kind: KILL", self.find("unsynced restart"))

    def test_a_failed_sync_is_a_risk_and_a_risk_that_is_not_taken_gets_a_remark(self):
        self.store(save=f"import contextlib\n            with contextlib.suppress(OSError): {SYNC}")
        plan = operations("write k0 1") + at_step("CRASH", 'name: "risk failed sync"')
        self.assertEqual(self.risks(plan), {})
        self.assertIn("did not begin", str(self.result["remarks"]))
        plan += at_step("SYNC_FAILS", 'name: "sync log"')
        self.assertEqual(self.risks(plan)["failed sync"], 1)
        self.assertIn("linearizability", self.result["violation"]["fingerprint"])

    def test_steps_that_cannot_come_are_refused(self):
        self.without_clients("", count=2)
        for plan, error in [
                (at_step("CRASH", 'name: "risk early"'), "a risk that does not exist"),
                (at_step("RESET_LINKS", 'name: "sync log"', "one_connection: true"), "on a socket"),
                ("fault { kind: IDLE trigger { at_ms: 1 } }", "needs clients")]:
            self.assertIn(error, self.sim("run", "--cluster", "cluster.txtpb", "--scenario",
                                          self.story(plan), codes=(2,)))

    def test_a_name_survives_without_its_contents(self):
        script = ("[ -e state ] && [ ! -s state ] && echo error: empty && exit 1\n"
                  "echo is up; sleep 0.1; echo x > new; %s mv new state; sync; sleep 100")
        self.shell(script % "sync new;")
        self.assertEqual(self.risks(""), {})
        self.shell(script % "", "survives: CRASH")
        for seed in range(1, 5):
            for loss, end in ("EVERYTHING", "ok"), ("CONTENTS", "error empty"):
                plan = at_step("CRASH", 'name: "risk unsynced rename"', f"loses: {loss}")
                self.assertIn(end, self.outcome(plan, "--seed", seed))
        # A first start with faults finds it too.
        small = self.find("unsynced rename", more=("--set", "faults.first_start=0"))
        self.assertIn("loses: CONTENTS", small)

    def test_one_connection_is_reset_between_two_sends(self):
        self.without_clients(HANDSHAKE, "survives: RESET_LINKS", count=2)
        step = 'name: "send 2 as client of port 7000"'
        self.assertIn("half a greeting",
                      self.outcome(at_step("RESET_LINKS", step, "one_connection: true")))
        self.assertIn("ConnectionResetError", self.outcome(at_step("RESET_LINKS", step, "")))
        self.assertIn(step, self.find("socket resets"))

    def test_a_storm_repeats_an_action(self):
        self.shell("echo is up; while sleep 0.1; do [ $(cat n | wc -l) -lt 25 ] || exit 1; done",
                   'survives: PAUSE action { name: "count" run: "sh -c \'echo >> n\'" }')
        self.find("storm", shrinks=False)

    def test_a_storm_waits_for_its_last_action(self):
        self.shell("echo is up; sleep 1000", 'survives: PAUSE action { name: "slow" run: '
                   '"sleep 0.05" }', count=2)
        for more, count in ("", 3), ("alone: true", 2):
            self.outcome("".join(fault("ACTION", at_ms, node, f'action: "slow" {more}')
                                 for at_ms, node in ((10, 1), (30, 2), (100, 2))))
            self.assertEqual(self.result["work"]["actions"]["slow"]["succeeded"], count)
        self.shell("echo is up; sleep 1000", 'survives: PAUSE action { name: "locks" run: '
                   '"sh -c \'mkdir lock && sleep 0.04 && rmdir lock\'" }')
        counts = self.summary("1..40")["work"]["actions"]["locks"]
        self.assertGreater(counts["succeeded"], counts["failed"])

    def test_a_pause_outlasts_a_lease_unless_faults_are_limited(self):
        self.without_clients("""
            print("is up")
            while began := time.monotonic():
                time.sleep(1)
                if time.monotonic() > began + 30:
                    sys.exit("error: no lease")
        """, "survives: PAUSE")
        cluster = self.folder / "cluster.txtpb"
        cluster.write_text(cluster.read_text().replace("election_timeout_ms: 100", ""))
        self.assertIn("kind: PAUSE", self.find("long absence"))
        self.sweep("1..30", "--set", "faults.length_ms_max=2000")

    def test_clients_rest_or_only_read(self):
        self.python("serve(register)", REGISTER)
        for more, expected in ("", set()), ("reads: true", {"read"}):
            self.outcome(f"fault {{ kind: IDLE trigger {{ at_ms: 0 }} {more} }}")
            self.assertEqual(set(self.result["work"]["requests"]), expected)

    def test_clients_are_silent_during_a_fail_over(self):
        self.python('serve(lambda *words: "ok")', 'request { text: "ping" } survives: KILL',
                    count=3)
        traces = (self.sim("run", "--cluster", "cluster.txtpb", "--seed", seed, "--trace", "text",
                           codes=(0, 4)) for seed in range(1, 400))
        before, silence, after = re.split(
            "let the clients rest", next(one for one in traces if "the clients rest" in one))
        self.assertRegex(before, r"kill n2, n3 ")
        self.assertNotIn("asks: ping", silence)
        self.assertIn("asks: ping", after)

    def test_large_values_need_the_field_and_stay_within_it(self):
        cutting = "serve(lambda *words: register(*words)[:3000])"
        for top in "", "value_bytes_max: 3000":
            self.python(cutting, REGISTER + "survives: CLOCK_JUMP " + top)
            self.sweep("1..20", "--set", "workload.think_us_max=20000")
        self.python(cutting, REGISTER + "survives: CLOCK_JUMP value_bytes_max: 5000")
        self.assertIn("value_bytes_max: 5000", self.find("large values", "heavy load"))
        self.assertIn("<damaged-after-3000-bytes>", self.sim("explain", "small", codes=(0, 1)))

    @testing.needs("redis-server")
    def test_redis_returns_the_large_values_of_each_model(self):
        for model in "kv", "register", "set", "queue":
            self.write("cluster.txtpb", 'nodes { count: 1 run: "redis-server --protected-mode no" }'
                       f' model: "{model}"')
            self.assertEqual(self.outcome("", "--set", "workload.value_bytes_max=50000",
                                          duration_ms=5000), "ok")
            self.assertGreater(self.result["activity"][0]["answer_bytes"], 25_000, model)

    def test_a_long_transaction_spans_many_others(self):
        self.python("""
            count = 0
            def answer(verb, *words):
                global count
                if verb == "begin":
                    return count
                if verb == "step":
                    return "ok"
                count += 1
                if count > int(words[0]) + 20:
                    sys.exit("error: snapshot too old")
                words, lists = iter(words[2:]), []
                for step in words:
                    items = values.setdefault(next(words), [])
                    items.append(int(next(words))) if step == "append" else lists.append(str(items))
                return " ".join(lists) or "ok"
            serve(answer)
        """, 'model: "list-append" survives: CLOCK_JUMP', client="""
            for line in sys.stdin:
                began = ask(NODE, "begin")
                for _ in range(line.count("k")):
                    ask(NODE, "step")
                print(ask(NODE, "commit", began, *line.split()))
        """)
        cluster = self.folder / "cluster.txtpb"
        cluster.write_text(cluster.read_text().replace("clients { count: 1", "clients { count: 3"))
        self.find("long transactions", shrinks=False)

    def test_a_kind_that_is_switched_off_comes_from_no_strategy(self):
        self.store(save="", top='survives: [PAUSE, KILL, CRASH, CRASH_ALL]')
        faults = self.summary("1..20", "--set", "faults.crash=0", "--set", "faults.crash_all=0",
                              "--set", "faults.kill=0")["work"]["faults"]
        self.assertEqual(set(faults), {"pause"})

    def test_bad_fields_are_refused(self):
        for top, plan, error in (
                (REGISTER + "value_bytes_max: -1", "", "value_bytes_max"),
                ('model: "counter" value_bytes_max: 100', "", "is for the models"),
                (REGISTER, fault("KILL", 1, more="loses: CONTENTS"), "kill does not take"),
                (REGISTER, fault("RESET_LINKS", 1, more="one_connection: true"), "on a socket")):
            self.python("", top, count=2)
            self.assertIn(error, self.sim("run", "--cluster", "cluster.txtpb", "--scenario",
                                          self.story(plan), codes=(2,)))
