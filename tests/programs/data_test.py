"""The data of a run grows, and each replica must serve it."""

import re

from simulated import testing
from toys import ToyTest, fault, operations

REGISTER = 'model: "register" operations: ["read", "write"] '
# A client offers each member to all nodes, and then confirms it. In between, they answer no read.
REPLICA = """
    log = open("log", "a+", buffering=1)
    log.seek(0)
    lines = {tuple(line.split()) for line in log}
    def members(verb, key):
        return {line[2] for line in lines if line[:2] == (verb, key)}
    def answer(verb, key, *member):
        if verb != "read":
            print(verb, key, *member, file=log)
            lines.add((verb, key, *member))
            return "ok"
        kept = members("confirm", key)
        return "failed" if members("offer", key) - kept else " ".join(sorted(kept)[%s:])
    serve(answer)
"""
FIRST_NODE_THAT_ANSWERS = """
    for line in sys.stdin:
        verb, *words = line.split()
        if verb == "read":
            replies = (ask(ip, verb, *words) for ip in IPS[:%d])
            print(next((reply for reply in replies if reply != "unknown"), "unknown"))
            continue
        for step in "offer", "confirm":
            for ip in IPS:
                while ask(ip, step, *words) != "ok":
                    time.sleep(0.02)
        print("ok")
"""
READ_ALL = "--set", "workload.read_replicas=true"


class ReplicasTest(ToyTest):
    def replicas(self, lost="0", readers=3, top="survives: KILL"):
        self.python(REPLICA % lost, f'model: "set" answers_within_ms: 60000 {top}', count=3,
                    client=FIRST_NODE_THAT_ANSWERS % readers)
        cluster = self.folder / "cluster.txtpb"
        cluster.write_text(cluster.read_text().replace(" {node}", ""))

    def test_a_follower_that_loses_data_is_caught_and_its_twin_passes(self):
        self.replicas(lost="ID == 3")
        found = self.results("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..31", "--out",
                             "found", codes=(1,))
        seeds = [one["seed"] for one in found if "every replica" in one.get("strategies", ())]
        self.sim("shrink", f"found/seed-{seeds[0]}.capsule", "--out", "small")
        self.assertIn("so that other nodes must serve", self.sim("explain", "small", codes=(0, 1)))
        self.replicas()
        self.assertNotIn("no final read", self.sweep("1..31"))

    def test_each_kind_of_absence_brings_the_last_node_to_serve(self):
        plan = operations("add k0 1")
        for kind in "KILL", "PARTITION", "PAUSE":
            self.replicas(lost="ID == 3", top=f"survives: {kind}")
            self.assertEqual(self.outcome(plan), "ok")
            self.assertIn("linearizability", self.outcome(plan, *READ_ALL), kind)

    def test_a_cluster_without_fail_over_is_not_accused_and_its_unread_nodes_are_named(self):
        self.replicas(lost="ID == 3", readers=1)
        for command in ("sweep", "--cluster", "cluster.txtpb", "--seeds", "1..5", *READ_ALL,
                        "--out", "all"), ("merge", "all"):
            self.assertIn("no final read is known to come from the data of n2, n3",
                          self.sim(*command))

    def test_the_last_client_finds_the_only_node_that_serves(self):
        self.python('serve(lambda *words: register(*words) if ID == 2 else "failed")',
                    REGISTER + "survives: PAUSE", count=3)
        self.assertIn("from the data of n1, n3 (leads_when may help)",
                      self.sweep("1..3", *READ_ALL))
        self.python('serve(lambda *words: "failed")', REGISTER, count=3)
        self.assertIn("liveness", self.outcome())

    def test_the_run_without_faults_takes_no_node_away(self):
        self.replicas(lost="ID == 3")
        self.assertIn("ok without faults", self.sweep("1..2", *READ_ALL, code=1))

    def test_no_node_is_taken_away_if_the_file_does_not_survive_that(self):
        self.replicas(lost="ID == 3", top="survives: CLOCK_JUMP")
        self.assertEqual(self.outcome(operations("add k0 1"), *READ_ALL), "ok")

    def test_an_absence_counts_as_a_fault_for_admissions(self):
        self.replicas(lost="ID == 3", top='survives: KILL admits_after { rule: "stale read" '
                                          'faults: KILL }')
        self.assertEqual(self.outcome(operations("add k0 1"), *READ_ALL), "ok")


class GrowthTest(ToyTest):
    def trace(self, *more, plan=""):
        return self.sim("run", "--cluster", "cluster.txtpb", "--scenario", self.story(plan),
                        "--trace", "text", *more)

    def first_failure(self, seeds):
        return self.results("sweep", "--cluster", "cluster.txtpb", "--seeds", seeds, "--jobs", 1,
                            "--stop-at-first", "--out", "found", codes=(1,))[0]

    def test_new_keys_come_unless_the_file_has_its_own(self):
        node = """
            def answer(*words):
                if len(values) > 6:
                    sys.exit("error: no further key")
                return register(*words)
            serve(answer)
        """
        self.python(node, REGISTER + "survives: CLOCK_JUMP")
        found = self.first_failure("1..31")
        self.assertIn("new keys", found["strategies"])
        self.sim("shrink", f"found/seed-{found['seed']}.capsule", "--out", "small")
        self.assertLessEqual((self.folder / "small").read_text().count("operation {"), 8)
        requests = 'request { text: "write {key} 1" } request { text: "read {key}" }'
        for own in REGISTER + "keys: 4", 'model: "register" ' + requests:
            self.python(node, own + " survives: CLOCK_JUMP")
            self.sweep("1..47")

    def test_first_inserts_of_a_key_collide(self):
        self.python("serve(lambda *words: time.sleep(0.002) or register(*words))",
                    REGISTER + "survives: CLOCK_JUMP")
        cluster = self.folder / "cluster.txtpb"
        cluster.write_text(cluster.read_text().replace("clients { count: 1", "clients { count: 3"))
        self.trace("--set", "workload.requests_per_key=4", "--set", "workload.names=1", "--set",
                   "workload.get_percent=0", "--set", "duration_ms=2000", "--history", "history")
        events = re.findall(r'"type": ?"(\w+)".*?"key": ?"(\w+)"',
                            (self.folder / "history").read_text())
        firsts = {key: [kind for kind, other in events if other == key][:2] for _, key in events}
        self.assertGreater(list(firsts.values()).count(["invoke", "invoke"]), 5, firsts)

    def test_a_bulk_load_is_shared_and_read_back(self):
        self.python("""
            def answer(*words):
                if len(values) == 1000:
                    values.pop(next(iter(values)))
                return register(*words)
            serve(answer)
        """, REGISTER + "survives: CLOCK_JUMP")
        found = self.first_failure("1..47")
        self.assertIn("bulk load", found["strategies"])
        self.assertIn("k10000", found["violation"]["message"])
        self.sim("shrink", f"found/seed-{found['seed']}.capsule", "--out", "small")
        story = self.sim("explain", "small", codes=(0, 1))
        self.assertIn("the bulk load ends after", story)
        self.assertLess(story.count("\n"), 60, story)
        self.python("serve(register)", REGISTER + "survives: CLOCK_JUMP")
        self.assertNotIn("boots anew", str(self.check_sharing("cluster.txtpb", range(32, 36))))

    def test_the_seeds_of_a_boot_read_every_write_of_its_load(self):
        self.python("""
            def answer(verb, key, *value):
                if len(key) == 6 and not value:
                    print("reads", key)
                return "nil" if key == "k10077" and not value else register(verb, key, *value)
            serve(answer)
        """, REGISTER + "survives: CLOCK_JUMP")
        load = "--set", "workload.bulk_writes=200"
        read = set()
        for seed in range(32, 48, 2):
            keys = re.findall(r"reads (k\d+)", self.sim(
                "run", "--cluster", "cluster.txtpb", "--seed", seed, "--trace", "text", *load,
                "--set", "boot_seed=3", "--set", "faults.first_start=0", codes=(0, 1)))
            self.assertLess(len(set(keys)), 50)
            read.update(keys)
        self.assertEqual(len(read), 200)
        self.assertIn("lost", self.outcome("", *load, "--set", "boot_seed=0"))
        self.assertIn("k10077", self.result["violation"]["message"])

    def test_a_load_that_fails_is_no_violation_and_no_work(self):
        self.python('serve(lambda *words: "failed" if len(words[1]) > 3 and words[2:] '
                    'else register(*words))', REGISTER)
        self.assertEqual(self.outcome(operations("write k0 1"), "--set",
                                      "workload.bulk_writes=100"), "ok")
        self.assertIn("a bulk load ends early, because its writes fail", self.result["remarks"])
        self.assertEqual(self.result["work"]["requests"]["write"]["failed"], 0)

    @testing.needs("redis-server")
    def test_redis_takes_the_load_of_each_model(self):
        for model in "counter", "register", "kv", "set", "queue", "log", "list-append":
            self.write("cluster.txtpb", 'nodes { count: 1 run: "redis-server --protected-mode no" '
                       f'ready_when: "Ready to accept" }} model: "{model}"')
            self.assertIn("the bulk load ends after 300 writes",
                          self.trace("--set", "workload.bulk_writes=300"), model)

    @testing.needs("redis-server")
    def test_a_replica_misses_a_large_load(self):
        redis = 'run: "redis-server --protected-mode no --repl-diskless-sync-delay 0 %s"'
        self.write("cluster.txtpb", f"""
            nodes {{ count: 1 {redis % ""} ready_when: "Ready to accept" }}
            nodes {{ count: 1 {redis % "--replicaof {ip1} 6379"} ready_when: "with success" }}
            model: "set" consistency: "eventual" survives: KILL""")
        self.assertRegex(
            self.trace("--set", "workload.bulk_writes=5100", "--set", "boot_seed=1"),
            r"(?s)kill n2, so that it misses.*ends after 5100 writes.*keys loaded: 510\d")

    def test_a_node_that_the_load_needs_returns(self):
        self.python('serve(lambda *words: register(*words) if ID == 3 else "failed")',
                    REGISTER + "survives: KILL", count=3)
        self.assertRegex(self.trace("--set", "workload.bulk_writes=5001", "--set", "boot_seed=1"),
                         r"(?s)kill n3, so that it misses.*ends after 5001 writes")

    def test_a_sweep_that_ends_during_a_load_is_not_stuck(self):
        self.python("""
            def answer(verb, key, *value):
                sum(range(10**6 if len(key) > 3 else 0))
                return register(verb, key, *value)
            serve(answer)
        """, REGISTER + "survives: CLOCK_JUMP")
        self.assertNotIn("stuck", self.sweep("30..40", "--for", "6s"))

    def test_a_member_is_removed_while_it_joins(self):
        self.shell('echo "@start$2"; sleep 0.1; echo is up; sleep 1000', nodes="""
            probe: "true" join_with: "-join" remove_member: "echo @remove" add_member: "echo @add"
        """, count=3)
        trace = self.trace(plan=fault("NEW_DISK", 50, more="") + fault("NEW_DISK", 150, more=""))
        self.assertEqual(re.findall(r" n1 +\| .*(@\S+)", trace),
                         ["@start"] + 2 * ["@remove", "@add", "@start-join"])
        self.assertIn("a member is removed while it joins", self.summary("1..60")["remarks"])
