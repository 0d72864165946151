"""Tests cluster files, the clients and the verdicts, mostly with shell scripts as programs."""

import json
import os

from simulated import LOST_WRITE, ClusterTest, testing

IDLE = 'nodes { count: 1 run: "sleep 1000" }\n'
KV = 'model: "kv"\n'
REDIS = 'nodes { count: 1 run: "redis-server --protected-mode no" }\n'
WAITING = 'clients { count: 1 free: true run: "cat" } model: "none"\n'


def script(text):
    return f'run: "sh /etc/script" files {{ path: "/etc/script" text: {json.dumps(text)} }}'


def fault(kind, more="duration_ms: 500", target="node: 1"):
    return f"fault {{ trigger {{ at_ms: 4000 }} kind: {kind} target {{ {target} }} {more} }}\n"


class ClusterFileTest(ClusterTest):
    def trace(self, cluster, scenario="", code=0, *arguments):
        return self.sim("run", "--cluster", self.write("cluster.txtpb", cluster), "--seed", 1,
                        "--scenario", self.write("plan.txtpb", 'name: "plan"\n' + scenario),
                        "--trace", "text", *arguments, codes=(code,))

    def test_mistakes_are_named_with_their_place(self):
        def node(fields):
            return f"nodes {{ count: 1\n{fields} }}\n{KV}"
        self.write("plain", "")
        for text, error in [
            ("", "needs nodes"),
            (IDLE, "needs a `model`"),
            (IDLE + 'model: "map"', ":2:1: 'map' is no model"),
            (IDLE + 'model: "none" clients { run: "cat" }', "needs clients with `free: true`"),
            (IDLE + KV + "survives: []", ":3:1: the list is empty"),
            (IDLE + KV + "survives: PARTITION", "can happen with 1 node"),
            (IDLE + KV + 'operations: ["put"]', ":3:1: the operations"),
            (IDLE + KV + "survives: [KILL, TRANSFER]", ":3:1: the fault TRANSFER"),
            (IDLE + KV + "recovers_within_ms: -1", ":3:1: recovers_within_ms is -1"),
            (IDLE + KV + "clients { count: 0 }", ":3:11: count is 0"),
            (IDLE + KV + "clients { free: true }", "need a command"),
            (IDLE + KV + 'clients { run: "no-such-client" }', ":3:11: the program"),
            (IDLE * 33 + KV, ":33:9: a cluster has at most 32"),
            ('nodes { run: "true" }', ":1:1: these nodes need a `count`"),
            (node('rum: "true"'), "rum"),
            (node('run: " "'), ":2:1: the command in `run` is empty"),
            (node('run: "no-such-server"'), ":2:1: the program 'no-such-server' was not found"),
            (node('run: "./plain"'), "plain is not executable"),
            (node('run: "sh {here}/gone.sh"'), "gone.sh does not exist"),
            (node('run: "A=1 true"'), "`environment`"),
            (node('run: "echo \'a"'), "is not closed"),
            (node('run: "echo > log"'), "no shell"),
            (node('run: "echo \\0"'), "zero byte"),
            (node('run: "echo {port}"'), "{port} is no placeholder"),
            (node('run: "echo {peers}"'), "needs a field such as peer"),
            (node('environment: "A" run: "true"'), ":2:1: 'A' must have the form"),
            (node('files { path: "../a" } run: "true"'), "plain `path`"),
            (node('files { path: "a" } files { path: "a/b" } run: "true"'), "in the way"),
        ]:
            with self.subTest(text):
                self.assertIn(error, self.trace(text, code=2))
        self.assertIn("no such cluster file", self.sim("run", "--cluster", "gone", codes=(2,)))

    def test_each_kind_of_node_gets_its_words_files_and_environment(self):
        self.write("show.sh", 'printf "<%s>" "$@" "$A"; cat conf; echo; exec sleep 1000')
        text = "\ufeff" + r"""
            nodes { count: 2 run: "sh {here}/show.sh 'a b' \"\" c\\ d {{id}} {peers}"
                    peer: "{id}={name}" first_start: "--new" files { path: "conf" } }
            nodes { count: 1 run: "sh {here}/show.sh {ips}" environment: "A={ip}"
                    files { path: "conf" text: '{"of": "{ip1}"} ${id}' } }
            """.replace("\n", "\r\n")
        trace = self.trace(text + WAITING, fault("KILL"), 0, "--files", "saved")
        self.assertEqual(trace.count("<a b><><c d><{id}><1=n1,2=n2><--new><>"), 2)
        self.assertEqual(trace.count("<1=n1,2=n2><>"), 1)
        self.assertIn("<127.1.0.1,127.1.0.2,127.1.0.3><127.1.0.3>", trace)
        self.assertEqual((self.folder / "saved/n3/data/conf").read_text(),
                         '{"of": "127.1.0.1"} ${id}')

    def test_a_run_depends_on_its_files_but_not_on_their_place(self):
        def digest(folder, more="", **how):
            self.write(f"{folder}/run.sh", f"env; ls -l $1; {more} exec sleep 1000")
            text = 'nodes { count: 1 run: "sh {here}/../run.sh {here}" } survives: KILL '
            return self.digest(self.write(f"{folder}/sim/cluster.txtpb", text + WAITING), 1, **how)
        first = digest("a")
        self.write("another place/sim/found/seed-1.capsule", "")
        self.write("another place/sim/junit.xml", "")
        self.assertEqual(first, digest("another place", env={**os.environ, "TZ": "CET"}))
        self.assertNotEqual(first, digest("a", "echo;"))

    def test_an_exit_needs_a_cause(self):
        def node(text, more=""):
            return f"nodes {{ count: 1 {script(text)} {more} }} {WAITING}"
        self.assertRegex(self.trace(node("echo bad flag; exit 3"), code=1),
                         "n1 exits with the code 3, .* after its start. Its first error: bad flag")
        self.assertIn("without a cause", self.trace(node("sleep 5"), code=1))
        self.trace(node("sleep 5", "may_exit: true"))
        self.assertIn("does not start again",
                      self.trace(node("mkdir lock && sleep 1000"), fault("KILL"), 1))
        self.assertIn("signal 15", self.trace(node("exec sleep 1000"), fault("STOP")))
        writer = node("while printf %9000d 1 >>log && sync log; do sleep 1; done")
        for plan in (fault("SYNC_FAILS", "duration_ms: 2000"),
                     fault("DISK_FULL", "duration_ms: 2000 room_bytes: 0")):
            self.assertIn("as it may", self.trace(writer, plan))

    def test_faults_find_the_leader_and_move_its_wall_clock(self):
        text = script("sleep {id}; [ {id} = 3 ] || echo I lead; sleep 5; date +{name}@%R; sleep 99")
        trace = self.trace(f'nodes {{ count: 3 {text} leads_when: "I lead" }} {WAITING}',
                           fault("CLOCK_JUMP", "by_ms: 600000", "role: LEADER"))
        self.assertRegex(trace, "(?s)n1@00:00.*n2@00:10.*n3@00:00")

    @testing.needs("redis-server")
    def test_the_redis_client_knows_every_model_and_final_reads_see_a_loss(self):
        for model, operation in [("kv", 'request: "append k0 a"'),
                                 ("register", 'request: "write k0 1"'),
                                 ("set", 'request: "add k0 1"'),
                                 ("queue", 'request: "enqueue k0 1"'),
                                 ("mutex", 'request: "acquire k0"'),
                                 ("counter", 'counter: "c0" add: 1')]:
            with self.subTest(model):
                cluster = f'{REDIS} model: "{model}"'
                self.assertNotIn("-> unknown", self.trace(cluster))
                plan = fault("KILL") + f"operation {{ client: 0 at_us: 1000000 {operation} }}"
                self.assertIn(LOST_WRITE, self.trace(cluster, plan, 1))

    def test_broken_clients_are_explained(self):
        for text, error in [
            ("while read r; do echo OK; done", "with 'OK'; expected 'ok'"),
            ("read r; printf 'failed\\nhello\\n'; cat", "prints 'hello', although no request"),
            ("exec sleep 1000", "Its last attempt: .* flush"),
            ("echo no module >&2; exit 4", "ever answered.* code 4. Its last lines: no mod"),
            ("while read r; do echo failed: down; done", "within 6000 ms .* failed: down"),
        ]:
            with self.subTest(text):
                clients = f"clients {{ count: 1 {script(text)} }} recovers_within_ms: 6000"
                self.assertRegex(self.trace(IDLE + KV + clients, code=1), error)
        self.assertIn("nobody listens at the port 6379", self.trace(IDLE + KV, code=1))

    def test_free_clients_are_judged_by_their_exit_and_history(self):
        def history(value):
            events = [("invoke", "write", 1), ("ok", "write", 1),
                      ("invoke", "read", "nil"), ("ok", "read", value)]
            return "cat; " + "".join(
                "echo '{:process {id} :type :%s :f :%s :value %s}';" % one for one in events)
        for model, text, code, words in [
            ("register", history(1), 0, "verdict ok"),
            ("register", history(2), 1, LOST_WRITE),
            ("register", "cat; echo hello", 1, "no valid history"),
            ("none", "echo wrong sum; exit 1", 1, "Its last lines: wrong sum"),
            ("none", "sleep 1000", 1, "still runs"),
            ("none", "true", 4, "ended before the first fault"),
        ]:
            with self.subTest(text):
                cluster = f'model: "{model}" clients {{ count: 2 free: true {script(text)} }}'
                self.assertIn(words, self.trace(IDLE + cluster, fault("KILL"), code))

    def test_a_lacking_call_is_neither_ok_nor_a_violation(self):
        def node(then):
            return f"nodes {{ count: 1 run: \"perl -e 'syscall(999); {then}'\" }} {WAITING}"
        self.trace(node("exit 1"), code=5)
        lack = self.trace(node("sleep 1000"), code=5).split('the simulator lacks "')[1]
        self.trace(node("sleep 1000") + 'harmless_lacks: "%s"' % lack.split('"')[0])
