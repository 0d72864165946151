"""Cluster files whose programs are a few lines long, for the tests of verdicts."""

import textwrap

from simulated import ClusterTest

FAST = "election_timeout_ms: 100 recovers_within_ms: 1000\n"
# Its client answers every request with "ok", without asking the node.
IDLE = FAST + """nodes { count: 1 run: "sleep 1000" } request { text: "ping" }
clients { count: 1 run: "sh -c 'while read -r line; do echo ok; done'" }
"""

PRELUDE = """
import os, socket, sys, time
ID, IPS, NODE = int(sys.argv[1]), sys.argv[2].split(","), sys.argv[-1]
IS_RESTARTED = os.path.exists("started")
values = {}

def register(verb, key, value=None):
    if value is None:
        return values.get(key, "nil")
    values[key] = value
    return "ok"

def ask(ip, *words):
    try:
        with socket.create_connection((ip, 7000), 0.3) as node:
            node.sendall(" ".join(words).encode() + b"\\n")
            reply = node.makefile().readline()
    except OSError:
        reply = ""
    return reply[:-1] if reply.endswith("\\n") else "unknown"

def serve(answer):
    open("started", "w").close()
    listener = socket.create_server(("0.0.0.0", 7000))
    print("is up")
    while True:
        try:
            with listener.accept()[0] as peer:
                peer.settimeout(0.2)
                if (line := peer.makefile().readline()).endswith("\\n"):
                    peer.sendall(f"{answer(*line.split())}\\n".encode())
        except OSError:
            pass
"""
LOST = "eventual consistency: an acknowledged write is lost"
CLIENT = "for line in sys.stdin: print(ask(NODE, *line.split()))"


def fault(kind, at_ms, node=1, more="duration_ms: 50"):
    return (f"fault {{ kind: {kind} trigger {{ at_ms: {at_ms} }} "
            f"target {{ node: {node} }} {more} }}\n")


def at_step(kind, step, more="duration_ms: 20", trigger=""):
    return (f"fault {{ kind: {kind} trigger {{ when {{ step {{ {step} }} }} {trigger} }} "
            f"target {{ role: SUBJECT }} {more} }}\n")


def operations(*requests):
    """One client asks these, 20 ms apart."""
    return "".join(f'operation {{ client: 0 at_us: {20000 * number} request: "{text}" }}\n'
                   for number, text in enumerate(requests, 1))


class ToyTest(ClusterTest):
    result = None

    def shell(self, script, top="", nodes="", count=1):
        """Nodes that run a script, without clients."""
        self.write("node.sh", script)
        self.write("cluster.txtpb", f'nodes {{ count: {count} run: "sh {{here}}/node.sh {{id}}" '
                                    f'ready_when: "is up" {nodes} }} model: "none" {FAST}{top}')

    def python(self, node, top, count=1, client=CLIENT, nodes='ready_when: "is up"'):
        """Nodes that may call serve(), and a client at each."""
        self.write("node.py", PRELUDE + textwrap.dedent(node))
        self.write("client.py", PRELUDE + textwrap.dedent(client))
        run = "/usr/bin/python3 -S {here}/%s.py {id} {ips}"
        self.write("cluster.txtpb", f'nodes {{ count: {count} run: "{run % "node"}" {nodes} }}\n'
                   f'clients {{ count: {count} run: "{run % "client"} {{node}}" }}\n{FAST}{top}')

    def story(self, plan="", duration_ms=600):
        return self.write("story.txtpb", f"params {{ duration_ms: {duration_ms} }}\n{plan}")

    def outcome(self, plan="", *more, duration_ms=600):
        """Runs a scenario, and returns its fingerprint or verdict."""
        self.result = self.results("run", "--cluster", "cluster.txtpb", "--scenario",
                                   self.story(plan, duration_ms), *more, codes=range(6))[-1]
        violation = self.result["violation"]
        return violation["fingerprint"] if violation else self.result["verdict"]

    def sweep(self, seeds, *more, code=0):
        return self.sim("sweep", "--cluster", "cluster.txtpb", "--seeds", seeds, "--jobs", 1,
                        "--verbose", *more, codes=(code,))

    def summary(self, seeds, *more, code=0):
        return self.results("sweep", "--cluster", "cluster.txtpb", "--seeds", seeds, "--jobs", 1,
                            *more, codes=(code,))[-1]
