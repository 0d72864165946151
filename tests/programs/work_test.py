"""A sweep is green only if it did the work that its cluster file asks for."""

import re

from simulated import ENOUGH_SEEDS
from toys import FAST, IDLE, ToyTest, fault, operations

BANK = """request { text: "transfer {key} {key} {small}" } request { text: "balances" }
check: "true" survives: [PAUSE, KILL]"""
REGISTER = 'model: "register" operations: ["read", "write"] '


class Requests(ToyTest):
    def test_a_kind_of_request_must_work(self):
        self.python('serve(lambda verb, *rest: "ok")', BANK)
        counts = self.summary("1..3")["work"]["requests"]
        self.assertEqual(set(counts), {"transfer", "balances"})
        self.assertGreater(counts["transfer"]["answered"], 5)
        self.python('serve(lambda verb, *rest: "failed" if verb == "transfer" else "ok")', BANK)
        text = self.sweep("1..3", "--junit", "junit.xml", code=4)
        for output in text, (self.folder / "junit.xml").read_text():
            self.assertRegex(output, r"transfer +0 +[1-9]\d+ +\d+\n")
            self.assertRegex(output, "vacuous: less than 5 % of the requests .*transfer")

    def test_those_of_free_clients_count_too(self):
        self.python("serve(register)", 'check: "true" survives: [PAUSE]', client="""
            for _ in range(20):
                time.sleep(0.05)
                print('{:process 0 :type :invoke :f :pay} \\n{:process 0 :type :fail :f :pay}')
        """)
        file = self.folder / "cluster.txtpb"
        file.write_text(file.read_text().replace("clients {", "clients { free: true"))
        self.assertEqual(self.summary("1..2", code=4)["work"]["requests"],
                         {"pay": {"answered": 0, "failed": 40, "unknown": 0}})

    def test_each_kind_must_work_again(self):
        for refuses, wanted in [
                ("False", "ok"),
                ("IS_RESTARTED", "liveness: a kind of request does not work again: transfer"),
                # This has nothing to do with the fault.
                ("'used' in values or values.update(used=1)", "ok")]:
            with self.subTest(refuses):
                self.python(f"""serve(lambda verb, *rest:
                                     "failed" if verb == "transfer" and ({refuses}) else "ok")""",
                            BANK.replace('"balances"', '"balances" weight: 2'))
                self.assertEqual(self.outcome(fault("KILL", 700), duration_ms=900), wanted)

    def test_a_kind_may_need_another_request_before_it(self):
        self.python("""
            def answer(verb, *rest):
                values[verb] = values.get(verb, 0) + 1
                is_early = verb == "transfer" and IS_RESTARTED and values.get("balances", 0) < 6
                return "failed" if is_early else "ok"
            serve(answer)""", BANK.replace('"balances"', '"balances" weight: 9'))
        self.assertEqual(self.outcome(operations("transfer a b 1") + fault("KILL", 100)), "ok")

    def test_a_failure_while_warming_up_exempts_nothing(self):
        for part, count, wanted in [("verb == 'transfer'", 1, "does not work again: transfer"),
                                    ("ID == 2", 2, "does not serve again")]:
            with self.subTest(part):
                self.python(f"""
                    def answer(verb, *rest):
                        if {part} and (IS_RESTARTED or not values):
                            values["is warm"] = True
                            return "unknown"
                        return "ok"
                    serve(answer)
                """, BANK.replace('"balances"', '"balances" weight: 2'), count=count)
                self.assertIn(wanted, self.outcome(fault("KILL", 700, node=count), duration_ms=900))

    def test_what_need_not_work_again_is_counted(self):
        self.python('serve(lambda *words: "ok")', BANK + ' action { name: "a" run: "true" }',
                    count=2)
        self.assertEqual(self.outcome(fault("ACTION", 300, more='action: "a"')), "ok")
        self.assertIn("n2 is not asked again after healing", str(self.result["remarks"]))
        self.python('serve(lambda verb, *rest: "failed" if rest == ("0",) else "ok")',
                    'request { text: "ping" } request { text: "pay 1" weight: 0 } check: "true"')
        self.assertEqual(self.outcome(operations("pay 1", "pay 0") + fault("KILL", 300)), "ok")
        self.assertIn("'pay' is not asked again after healing", str(self.result["remarks"]))

    def test_each_node_must_serve_again(self):
        for is_stuck, wanted in [(False, "ok"),
                                 (True, "liveness: a healed node does not serve again")]:
            with self.subTest(is_stuck):
                self.python(f"""
                    def forward(*words):
                        return "failed" if IS_RESTARTED and {is_stuck} else ask(IPS[0], *words)
                    serve(register if ID == 1 else forward)
                """, REGISTER, count=2)
                self.assertEqual(self.outcome(fault("KILL", 300, node=2)), wanted)

    def test_a_probe_does_not_replace_the_duty_to_serve(self):
        self.python('serve(lambda *words: "unknown" if IS_RESTARTED else "ok")', BANK, count=3,
                    nodes='ready_when: "is up" probe: "true"')
        self.assertEqual(self.outcome(fault("KILL", 300, node=2)),
                         "liveness: a healed node does not serve again")

    def test_faults_wait_for_free_clients_or_the_sweep_is_vacuous(self):
        for first, code, words in [("", 1, "a client fails: it has restarted"),
                                   ("time.sleep(0.9)", 1, "a client fails: it has restarted"),
                                   ("sys.stdin.read()", 0, "no client reaches a node before"),
                                   ("while not select.select([0], [], [], 999)[0]: pass", 4,
                                    "while faults act, it has no messages from clients")]:
            with self.subTest(first):
                self.python("serve(lambda *words: os.getpid())", 'model: "none" survives: [KILL]',
                            client=f"""
                    import select
                    {first}
                    seen = {{time.sleep(0.05) or ask(NODE, "pid") for _ in range(8)}}
                    sys.stdin.read()
                    sys.exit("it has restarted" if len(seen - {{"unknown"}}) > 1 else 0)""")
                file = self.folder / "cluster.txtpb"
                file.write_text(file.read_text().replace("clients {", "clients { free: true"))
                seeds = (ENOUGH_SEEDS, "--stop-at-first") if code == 1 else ("1..6",)
                self.assertIn(words, self.sweep(*seeds, "--set", "boot_seed=1", "--set",
                                                "duration_ms=500", code=code))
                if code == 1:
                    self.check_sharing("cluster.txtpb", range(1, 5))

    def test_work_before_the_first_fault_is_not_enough(self):
        self.python("""
            def answer(_, *words):
                return "failed" if IS_RESTARTED and len(words) > 3 else transact(*words)
            def transact(verb, key, *rest):
                with open(key, "a+") as file:
                    print(*rest[:verb == "append"], file=file, end=" ")
                    file.seek(0)
                    return "ok" if verb == "append" else f"[{file.read()}]" + " []" * len(rest[:1])
            serve(answer)""", 'model: "list-append" survives: [KILL] '
                    'request { text: "txn append a {unique}" } '
                    'request { text: "txn read b read c" }')
        self.assertIn("reading transactions on several keys\n", self.sweep(
            "1..4", "--set", "workload.think_us_max=9000", "--set", "faults.rare_paths=0",
            "--set", "faults.first_start=0", code=4))

    def test_what_the_model_never_gets_makes_merged_shards_vacuous(self):
        self.python("serve(register)", 'model: "register" request { text: "read {key}" }')
        for shard in "1/2", "2/2":
            self.sweep("1..4", "--shard", shard, "--out", "shards")
        self.assertIn("give no acknowledged writes", self.sim("merge", "shards", codes=(4,)))

    def test_the_last_client_reaches_each_node_whatever_ports_it_uses(self):
        for start in ("", "link.bind(('', 5000))", "door = socket.create_server(('', 0))",
                      "door = socket.create_server(('', 5000))"):
            with self.subTest(start):
                self.python("""
                    link = socket.socket(type=socket.SOCK_DGRAM)
                    link.bind(("", 7000))
                    print("is up")
                    while True:
                        link.sendto(b"ok", link.recvfrom(99)[1])
                """, BANK, count=3, client=f"""
                    link = socket.socket(type=socket.SOCK_DGRAM)
                    {start}
                    for line in sys.stdin:
                        link.sendto(b"x", (NODE, 7000))
                        print(link.recv(99).decode())
                """)
                self.assertEqual(self.outcome(fault("PAUSE", 300)), "ok")
                self.assertNotIn("started again", str(self.result["remarks"]))

    def test_where_only_a_leader_serves_a_former_one_must_only_reply(self):
        for rest, wanted in ("0", "ok"), ("999", "liveness: a healed node does not serve again"):
            with self.subTest(rest):
                self.python(f"""
                    begin = time.monotonic()
                    def answer(*words):
                        time.sleep({rest} * IS_RESTARTED)
                        age = time.monotonic() - begin
                        leads = age > 0.6 if ID == 1 else 0.2 < age < 0.6 and not IS_RESTARTED
                        return "ok" if leads else "failed not the leader"
                    serve(answer)
                """, BANK, count=2)
                plan = fault("PAUSE", 1) + fault("KILL", 500, node=2)
                self.assertEqual(self.outcome(plan, duration_ms=900), wanted)

    def test_a_silent_node_gets_a_remark_if_clients_choose_their_nodes(self):
        self.python("""
            if IS_RESTARTED and ID == 2:
                print("is up")
                time.sleep(999)
            serve(lambda *words: "ok")
        """, BANK, count=2, client="""
            for line in sys.stdin:
                print(min(ask(ip, line.strip()) for ip in IPS))
        """)
        file = self.folder / "cluster.txtpb"
        file.write_text(file.read_text().replace(" {node}", ""))
        self.assertEqual(self.outcome(fault("KILL", 200, node=2), duration_ms=900), "ok")
        self.assertIn("n2 has served, but not since", str(self.result["remarks"]))

    def test_placeholders_in_capitals_are_filled_in(self):
        self.python("serve(register)", 'model: "register" request { text: "write {Key} {UNIQUE}" }')
        self.assertRegex(self.sim("run", "--cluster", "cluster.txtpb", "--scenario", "no-faults",
                                  "--trace", "text"), r"asks: write k\d \d+\n")


class Faults(ToyTest):
    def test_an_action_must_succeed(self):
        for command, column, code in ("true", "succeeded", 0), ("false", "failed", 4):
            self.write("cluster.txtpb", IDLE + 'check: "true" survives: [ACTION] '
                                               f'action {{ name: "compact" run: "{command}" }}')
            counts = self.summary("1..4", code=code)["work"]["actions"]["compact"]
            self.assertEqual({name for name, count in counts.items() if count}, {column})

    def test_a_fault_that_no_program_notices_tests_nothing(self):
        for kind in "DISK_FULL", "SLOW_DISK", "DISK_STALL", "PARTITION", "SLOW_LINK":
            with self.subTest(kind):
                self.shell("echo is up; sleep 99", f"survives: [{kind}]", count=2)
                text = self.sweep("1..3", code=4)
                self.assertIn("no fault has had an effect", text)
                self.assertRegex(text, f"not tested.*fault_{kind.lower()}")
                self.assertIn("may not form a cluster: n1, n2", text)

    def test_a_fault_counts_once_it_is_noticed(self):
        for kind in "SLOW_DISK", "DISK_STALL", "PARTITION", "SLOW_LINK":
            with self.subTest(kind):
                self.python("""
                    print("is up")
                    link, file = socket.socket(type=socket.SOCK_DGRAM), os.open("f", os.O_CREAT | 1)
                    while not time.sleep(0.02):
                        link.sendto(b"x", (IPS[ID % 2], 7000))
                        os.write(file, b"x")
                        os.fsync(file)
                """, f'request {{ text: "ping" }} check: "true" survives: [{kind}]', count=2,
                            client='for line in sys.stdin: print("ok")')
                text = self.sweep("1..2")
                self.assertNotIn("fault_" + kind.lower(), text)
                self.assertNotIn("may not form a cluster", text)

    def test_a_full_disk_bites_a_server_that_only_appends(self):
        self.shell("echo is up; while sleep 0.02; do echo >> log || exit 1; done",
                   "survives: [DISK_FULL]")
        counts = self.summary("1..24")["work"]["faults"]["disk_full"]
        self.assertGreater(counts["fired"], (counts["fired"] + counts["idle"]) / 3)


class Boots(ToyTest):
    def test_seeds_of_one_boot_draw_their_own_network_and_disks(self):
        self.shell("echo is up; sleep 99")
        drawn = [self.results("run", "--cluster", "cluster.txtpb", "--seed", seed,
                              codes=(0, 4))[0]["parameters"] for seed in range(1, 16)]
        shared = [text for text in drawn if "boot_seed: 1 " in text + " "]
        for name in "duplicate_ppm", "latency_us_max", "split_percent", "sync_us_max":
            self.assertGreater(len({re.search(name + r": \d+|$", text)[0] for text in shared}), 1)
        self.check_sharing("cluster.txtpb", range(1, 16))

    def test_some_seeds_ask_a_server_in_its_first_start(self):
        self.python("""
            begin = time.monotonic()
            def answer(*words):
                global begin
                if time.monotonic() > begin + 0.2:
                    begin = float("inf")
                    values.clear()
                return register(*words)
            serve(answer)
        """, REGISTER + "survives: [PAUSE] keys: 1", nodes="")
        self.assertIn("no order explains", self.sweep(ENOUGH_SEEDS, "--stop-at-first", code=1))

    def test_most_boots_end_with_their_files_written_back(self):
        self.write("cluster.txtpb", FAST + """model: "none" survives: [CRASH] nodes { count: 1
            run: "sh -c '[ -e id -a ! -s id ] && exit 1; [ -e id ] || echo 7 > id;"
                 " sync .; sleep 99'" }""")
        crash = fault("CRASH", 100)
        # In 15 % of the seeds, the unsynced file survives anyway.
        for value, count, wanted in ("true", 12, {"ok"}), ("false", 64, {"ok", "process"}):
            self.assertEqual({self.outcome(crash, "--seed", seed, "--set", "boot_seed=1", "--set",
                                           f"disk.written_back={value}").split(":")[0]
                              for seed in range(1, count + 1)}, wanted)
        failed = self.summary("1..64", code=1)["violations"]
        self.assertLess(failed, 16)
