"""Tests the set-up, the operator and the damaged disks of cluster files. Each field and fault has a
small server that must pass, and one that must be caught."""

import json
import re

from simulated import ENOUGH_SEEDS, LOST_WRITE, UNTIL_FOUND, ClusterTest

WAITING = 'clients { count: 1 free: true run: "cat" } model: "none" election_timeout_ms: 100\n'
SOON = "recovers_within_ms: 3000\n"
IDLE = "exec sleep 1000"

# Keeps one value in a file. With "sums", it stops if the file is damaged.
STORE = """
import os, socket, sys, zlib
def line(value):
    return b"%s %d" % (value, zlib.crc32(value))
def ask(ip, request):
    with socket.create_connection((ip, 7000)) as peer:
        peer.sendall(request)
        return peer.recv(99)
def save(value):
    with open("value", "wb") as file:
        file.write(line(value))
    os.sync()
if sys.argv[1] == "copy":
    save(b"nil" if os.environ["TALLY_DISK"] == "1" else ask(sys.argv[2], b"read"))
elif sys.argv[1] == "client":
    for request in sys.stdin:
        ips = sys.argv[2].split(",")[:3 if "write" in request else 1]
        print([ask(ip, request.encode()) for ip in ips][0].decode("ascii", "replace"))
else:
    stored = open("value", "rb").read() if os.path.exists("value") else line(b"nil")
    value = stored.split(b" ")[0]
    if sys.argv[1] == "sums" and stored != line(value):
        sys.exit("error: wrong checksum")
    server = socket.create_server(("0.0.0.0", 7000))
    print("listens")
    while True:
        with server.accept()[0] as peer:
            words = peer.recv(99).split()
            if words[0] != b"read":
                save(value := words[2]) if words[1] == b"k0" else None
            peer.sendall(value if words[0] == b"read" else b"ok")
"""


def sh(field, text):
    return f"{field}: {json.dumps(f'sh -c {chr(39)}{text}{chr(39)}')} "


def nodes(count=1, run=IDLE, more="", **commands):
    return (f"nodes {{ count: {count} {sh('run', run)}"
            f"{''.join(sh(*one) for one in commands.items())} {more} }}\n")


def fault(kind, at_ms=100, more="duration_ms: 100", node=1):
    return (f"fault {{ kind: {kind} trigger {{ at_ms: {at_ms} }} target {{ node: {node} }}"
            f" {more} }}\n")


def time_of(text, trace):
    return float(re.search(rf"(?m)^ *([\d.]+) ms .*{re.escape(text)}", trace)[1])


class LifeTest(ClusterTest):
    def trace(self, cluster, scenario="", code=0):
        return self.sim("run", "--cluster", self.write("cluster.txtpb", cluster), "--seed", 1,
                        "--scenario", self.write("plan.txtpb", 'name: "plan"\n' + scenario),
                        "--trace", "text", codes=(code,))

    def sweep(self, cluster, seeds, code, *more):
        return self.sim("sweep", "--cluster", self.write("cluster.txtpb", cluster), "--seeds",
                        seeds, "--out", "found", "--verbose", *more, codes=(code,))

    def test_the_steps_come_in_order_and_the_test_begins_after_them(self):
        trace = self.trace(
            nodes(2, f"sleep {{id}}; echo up; sleep 2; touch /tmp/member; {IDLE}",
                  'ready_when: "up"', prepare="sleep 1", probe="test -e /tmp/member")
            + sh("setup", "hostname") + WAITING, fault("PAUSE"))
        steps = ["n2        prepare succeeds", "n2        | up", "client 1  | setup: client1",
                 "n2        the probe succeeds", "the cluster is ready", "fault 1: pause"]
        times = [time_of(step, trace) for step in steps]
        self.assertEqual(times, sorted(times))
        self.assertAlmostEqual(times[-1], times[-2] + 100, places=2)

    def test_what_prepare_writes_is_durable(self):
        check = f"test -s id || exit 1; {IDLE}"
        crashes = fault("CRASH", 10, "duration_ms: 10 times: 8 every_ms: 20")
        self.trace(nodes(run=check, prepare="echo 1 > id") + WAITING, crashes)
        itself = nodes(run=f"[ $0 != first ] || echo 1 > id; {check}", more='first_start: "first"')
        self.assertIn("does not start again", self.trace(itself + WAITING, crashes, 1))

    def test_no_fault_hits_prepare_and_each_attempt_has_an_empty_disk(self):
        prepare = "test ! -e half || exit 9; touch half; sleep 0.2; echo disk $TALLY_DISK"
        trace = self.trace(nodes(3, prepare=prepare) + "also_survives: WIPE\n" + WAITING,
                           fault("WIPE", 50, "duration_ms: 0") + fault("KILL", 100))
        self.assertIn("prepare: disk 2", trace)
        self.assertIn("kill n1 for 100 ms (had no effect)", trace)
        flaky = "test ! -e half || exit 9; touch half; test $(date +%S) -ge 1"
        trace = self.trace(nodes(prepare=flaky) + WAITING)
        self.assertIn("prepare exits with the code 1", trace)
        self.assertNotIn("code 9", trace)

    def test_a_set_up_that_fails_is_an_error_of_the_file(self):
        for cluster, text in [
            (nodes(prepare="echo no initdb; exit 3"),
             "n1 is not prepared: prepare exits with the code 3. Its output: no initdb"),
            (nodes(more='ready_when: "up"'), "n1 has not printed 'up' (ready_when)"),
            (nodes() + sh("setup", "echo no table >&2; false"), "Its output: no table"),
            (nodes() + sh("setup", IDLE), "setup is killed after 1650 ms"),
            (nodes(2, probe="echo alone; test {id} = 1"), "n2 is no working member"),
        ]:
            with self.subTest(text):
                self.assertIn(text, self.trace(cluster + WAITING + SOON, code=2))
                self.assertIn(text, self.sweep(cluster + WAITING + SOON, "1..3", 2))

    def test_starts_within_ms_gives_time_to_the_set_up_and_not_to_recovery(self):
        cluster = (nodes(3, prepare="sleep 8", probe="true") + sh("setup", "sleep 8")
                   + "also_survives: WIPE\n" + WAITING + SOON)
        self.assertIn("prepare is killed after 1650 ms", self.trace(cluster, code=2))
        cluster += "starts_within_ms: 20000\n"
        self.trace(cluster)
        self.assertIn("prepare is killed after 1500 ms", self.trace(cluster, fault("WIPE"), 1))

    def test_a_healed_node_must_pass_its_probe_again(self):
        for joins, code in ("touch /tmp/member", 0), ("mkdir once && touch /tmp/member", 1):
            cluster = nodes(2, f"{joins}; sync; {IDLE}", probe="test -e /tmp/member")
            trace = self.trace(cluster + WAITING + SOON, fault("CRASH", node=2), code)
        self.assertIn("a healed node does not work again", trace)
        self.assertIn("n2 is no working member", trace)

    def test_some_seeds_have_faults_in_the_first_start(self):
        def cluster(if_half_done):
            run = (f"if [ -e begun -a ! -e done ]; then {if_half_done}; fi; touch begun; sync; "
                   f"[ -e done ] || sleep 0.3; touch done; sync; echo up; {IDLE}")
            return nodes(1, run, 'ready_when: "up"') + WAITING + SOON + "survives: [KILL]"
        self.sweep(cluster("true"), "1..20", 0)
        self.sweep(cluster(IDLE), "1..20", 0, "--set", "faults.first_start=0")
        self.assertIn("faults in its first start stop the cluster",
                      self.sweep(cluster(IDLE), ENOUGH_SEEDS, 1, *UNTIL_FOUND))
        self.sim("shrink", min(self.folder.glob("found/*.capsule")), "--out", "story.txtpb")
        story = (self.folder / "story.txtpb").read_text()
        self.assertEqual((story.count("fault {"), story.count("first_start: true")), (1, 1), story)

    def test_first_start_is_repeated_until_the_node_is_up(self):
        cluster = nodes(1, f"echo as ${{0##*/}}; sleep 0.2; echo up; {IDLE}",
                        'first_start: "founder" ready_when: "up"') + WAITING
        early = fault("KILL").replace("at_ms", "first_start: true at_ms")
        starts = re.findall(r"\| as (\w+)", self.trace(cluster, early + fault("KILL")))
        self.assertEqual(starts, ["founder", "founder", "sh"])

    def test_actions_are_drawn_named_and_shrunk(self):
        def cluster(compact):
            return (nodes(2, f"[ ! -e broken ] || exit 1; {IDLE}") + WAITING + "survives: [KILL]\n"
                    + f'action {{ name: "look" {sh("run", "echo on {name}; exit 4")} }}\n'
                    + f'action {{ name: "compact" {sh("run", compact)} }}\n')
        trace = self.trace(cluster("true"), fault("ACTION", more='action: "look"', node=2))
        self.assertIn("the action look: on n2", trace)
        self.assertIn("needs one of these in `action`: 'compact', 'look'",
                      self.trace(cluster("true"), fault("ACTION", more='action: "lock"'), 2))
        summary = self.sweep(cluster("touch tidy"), "1..20", 4)
        self.assertRegex(summary, r"compact +[1-9]\d* +0 +\d+\n +look +0 +[1-9]")
        self.sweep(cluster("touch broken"), ENOUGH_SEEDS, 1, *UNTIL_FOUND)
        self.sim("shrink", min(self.folder.glob("found/*.capsule")), "--out", "story.txtpb")
        story = (self.folder / "story.txtpb").read_text()
        self.assertEqual(re.findall(r"kind: (\w+)", story), ["ACTION", "KILL"], story)

    def test_an_action_may_end_after_the_faults_and_before_the_probes(self):
        cluster = (nodes(probe="test ! -e away") + WAITING + SOON
                   + f'action {{ name: "a" {sh("run", "touch away; sleep 1; rm away")} }}')
        trace = self.trace(cluster, fault("ACTION", 700, 'action: "a"'))
        self.assertLess(time_of("healing: ", trace), time_of("action a succeeds", trace))
        self.assertNotIn("the probe exits", trace)

    def test_an_upgrade_restarts_one_node_at_a_time(self):
        def cluster(new):
            return nodes(3, f"touch old; echo up; {IDLE}", 'ready_when: "up"',
                         upgrade=f"{new}; sleep 0.3; echo up again; {IDLE}") + WAITING
        plan = "params { duration_ms: 2000 }\n" + fault(
            "UPGRADE", more="target { node: 2 } target { node: 3 } period_ms: 10")
        steps = re.findall(r"(n\d) +(gets SIGTERM|\| up again)", self.trace(cluster("true"), plan))
        self.assertEqual([node for node, _ in steps], ["n1", "n1", "n2", "n2", "n3", "n3"])
        self.assertIn("a node is upgraded", self.sweep(cluster("true"), "1..14", 0))  # in 58 %
        self.assertIn("error: old format",
                      self.sweep(cluster("[ ! -e old ] || { echo error: old format; exit 1; }"),
                                 ENOUGH_SEEDS, 1, *UNTIL_FOUND))

    def store(self, mode, copies=True):
        self.write("store.py", STORE)
        python = "/usr/bin/python3 -S {here}/store.py"
        prepare = f'prepare: "{python} copy {{ip2}}"' if copies else ""
        return (f'nodes {{ count: 3 run: "{python} {mode}" {prepare} ready_when: "listens" }}\n'
                f'clients {{ count: 1 run: "{python} client {{ips}}" }}\n'
                'model: "register" operations: ["read", "write"] election_timeout_ms: 100\n'
                "survives: [BIT_ROT, CUT_FILE, WIPE]\n")

    def damaged(self, cluster, faults, code):
        operations = "".join(f'operation {{ at_us: {at} request: "write k0 77777" }}\n'
                             for at in (0, 50000))
        return self.trace(cluster, operations + faults, code)

    def test_a_server_that_notices_damage_gets_a_new_disk_and_one_that_does_not_is_caught(self):
        for kind, more, text in [("BIT_ROT", "restart: true", "byte 2 of /data/value is flipped"),
                                 ("CUT_FILE", "", "/data/value is cut from")]:
            with self.subTest(kind):
                plan = fault(kind, 300, f"duration_ms: 50 place: 2 {more}")
                trace = self.damaged(self.store("sums"), plan, 0)
                self.assertIn(text, trace)
                self.assertIn("n1        gets a new disk", trace)
                self.assertIn(LOST_WRITE, self.damaged(self.store("trusts"), plan, 1))

    def test_a_damaged_node_that_fails_its_probe_gets_one_new_disk(self):
        def cluster(first_disks):
            return (nodes(3, IDLE, probe="grep -qx good file",
                          prepare=f"[ $TALLY_DISK -gt {first_disks} ] || echo good > file") +
                    WAITING + SOON + "also_survives: [BIT_ROT]\n")
        rot = fault("BIT_ROT", more="restart: true duration_ms: 10")
        self.assertIn("n1        gets a new disk", self.trace(cluster(2), rot))
        trace = self.trace(cluster(1), rot, 1)
        self.assertEqual(trace.count("n1        gets a new disk"), 1)
        self.assertIn("a healed node does not work again", trace)

    def test_a_wiped_node_must_get_its_data_back(self):
        self.damaged(self.store("sums"), fault("WIPE", 300), 0)
        self.assertIn(LOST_WRITE,
                      self.damaged(self.store("sums", copies=False), fault("WIPE", 300), 1))

    def test_damage_hits_only_a_minority(self):
        trace = self.damaged(self.store("sums"), fault("WIPE", 300) + fault("WIPE", 310, node=2), 0)
        self.assertIn("the disk of n2 is spared", trace)

    def test_only_damage_excuses_a_stop(self):
        cluster = nodes(3, f"echo x > file; sync; mkdir once || exit 1; sync; {IDLE}")
        cluster += WAITING + "also_survives: [BIT_ROT]\n"
        rot = fault("BIT_ROT", more="restart: true duration_ms: 10")
        self.trace(cluster, rot)
        self.assertIn("does not start again", self.trace(cluster, rot + fault("KILL", 400), 1))

    def test_a_node_that_has_met_a_disk_error_is_restarted_at_healing(self):
        def cluster(start):
            run = (f"{start}; touch /tmp/member; while seq 2000 >> f && sync f; do sleep 0.05; "
                   f"done; rm /tmp/member; {IDLE}")
            return nodes(1, run, probe="test -e /tmp/member") + WAITING + SOON
        for kind in "SYNC_FAILS", "DISK_FULL":
            with self.subTest(kind):
                self.assertIn("its operator restarts it", self.trace(cluster("true"), fault(kind)))
                self.trace(cluster(f"rm -f /tmp/member; mkdir once || {IDLE}"), fault(kind), 1)
        slow = fault("SLOW_DISK", more="factor: 2")
        self.assertNotIn("restarts it", self.trace(cluster("true"), slow))

    def test_a_disk_error_of_an_action_excuses_no_crash(self):
        cluster = (nodes(1, "mkdir /tmp/once && { sleep 0.4; exit 2; }; " + IDLE) + WAITING +
                   f'action {{ name: "dump" {sh("run", "echo x > file")} }}')
        plan = fault("DISK_FULL", 50, "duration_ms: 200 room_bytes: 0") + \
            fault("ACTION", 100, 'action: "dump"')
        trace = self.trace(cluster, plan, 1)
        self.assertIn("exits with the code 2", trace)
        self.assertIn("the action dump exits with the code 1", trace)

    def test_sigterm_reaches_what_a_server_leaves_behind(self):
        cluster = nodes(1, 'trap "exit 0" TERM; sleep 999 & echo up; wait', 'ready_when: "up"')
        self.assertEqual(self.trace(cluster + WAITING + SOON, fault("STOP")).count("| up"), 2)

    def test_a_node_that_may_exit_must_start_in_the_end(self):
        def cluster(run):
            return nodes(1, run, "may_exit: true") + WAITING + SOON
        self.assertIn("has failed at its last", self.trace(cluster("exit 1"), code=1))
        self.trace(cluster("sleep 0.01"))
        self.trace(cluster("mkdir a || mkdir b || exec sleep 999; exit 1"))

    def test_the_time_to_recover_begins_when_an_upgrade_has_ended_the_old_program(self):
        run = 'trap "" TERM; sleep 2.2; echo up; exec sleep 999'
        cluster = nodes(1, run, 'ready_when: "up"', upgrade=run) + WAITING + SOON
        self.assertIn("is killed by its operator", self.trace(
            cluster, "params { duration_ms: 300 }" + fault("UPGRADE", 200, "period_ms: 10")))

    def test_a_node_that_waits_for_what_the_simulator_lacks_is_no_success(self):
        self.write("waits.py", "import socket, time\nwhile True:\n  try: socket.socket(16, 3, 4)\n"
                               "  except OSError: time.sleep(0.01)\n")
        waits = 'nodes { count: 1 run: "/usr/bin/python3 -S {here}/waits.py" }\n'
        asks = WAITING.replace('"cat"', '''"bash -c ': </dev/tcp/{ip1}/80; cat'"''')
        self.assertIn("n1 keeps asking", self.trace(waits + asks, code=5))
        self.trace(waits + WAITING)
        self.trace(waits + asks + 'harmless_lacks: "netlink beyond routing, such as sock_diag"')

    def test_one_kind_can_be_left_out(self):
        fragile = nodes(run=f"mkdir /tmp/once || exit 1; {IDLE}") + WAITING
        self.sweep(fragile, ENOUGH_SEEDS, 1, *UNTIL_FOUND)
        self.sweep(fragile + "does_not_survive: [KILL, STOP, DISK_FULL, SYNC_FAILS]", "1..20", 0)

    def test_a_parameter_that_would_be_ignored_is_refused(self):
        cluster = self.write("cluster.txtpb", nodes() + WAITING + "survives: [KILL]")

        def run(assignment, code):
            return self.sim("run", "--cluster", cluster, "--seed", 1, "--set", assignment,
                            codes=(code,))
        self.assertIn("does not promise to survive BIT_ROT", run("faults.bit_rot=1000", 2))
        self.assertIn("raft.lease_ms means nothing", run("raft.lease_ms=5", 2))
        self.assertIn("has drawn no fault", run("faults.kill=0", 4))
        stored = self.trace(nodes() + WAITING, "params { raft { lease_ms: 5 } }")
        self.assertIn("warning: the parameter raft.lease_ms", stored)

    def test_mistakes_are_named(self):
        action = 'action { name: "a" run: "true" }\n'
        for text, error in [
            (nodes(2) + "also_survives: [WIPE]", "WIPE hits only a minority"),
            (nodes() + "survives: [KILL, ACTION]", "ACTION needs an `action`"),
            (nodes() + "survives: [KILL] does_not_survive: [KILL]", "KILL is also listed"),
            (nodes() + action * 2, ":3:10: two actions have the name 'a'"),
            (nodes() + 'action { run: "true" }', "needs a `name`"),
            (nodes() + 'action { name: "a" run: "no-such-tool" }', ":2:20: the program"),
            (nodes(more='probe: ""'), "the command in `probe` is empty"),
            (nodes(more='ready_when: ""'), "must be a part of one line"),
            (nodes() + 'setup: "psql < schema.sql"', "no shell"),
        ]:
            with self.subTest(error):
                self.assertIn(error, self.trace(text + "\n" + WAITING, code=2))
        early = fault("KILL").replace("at_ms", "first_start: true at_ms")
        self.assertIn("needs a cluster file with", self.trace(nodes() + WAITING, early, 2))
