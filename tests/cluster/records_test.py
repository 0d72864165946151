"""Tests labelled records with real nodes: over HTTP, and with tallyctl."""

import json
import pathlib
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request

from cluster import Cluster, expect, free_ports
import testing

TOP = pathlib.Path(__file__).resolve().parents[2]
BIN = testing.BIN
FLAGS = ("--election-timeout-ms", "300", "--heartbeat-ms", "50", "--groups", "metadata=records")


class Records(Cluster):
    """A cluster whose nodes serve records over HTTP."""

    def __init__(self, **options):
        super().__init__(BIN, flags=FLAGS, **options)
        self.security = None  # the certificates of the HTTP client, or None
        taken = {*self.ports.values(), *self.metrics_ports.values()}
        free = [port for port in free_ports(20) if port not in taken]
        self.http_ports = dict(zip(self.ids, free))

    def command(self, node, *more):
        return super().command(node, "--http-listen", f"127.0.0.1:{self.http_ports[node]}", *more)

    def ask(self, node, method, path, body=None, **parameters):
        """Sends a request, and returns the status and the JSON object in the answer."""
        scheme = "https" if self.security else "http"
        url = f"{scheme}://127.0.0.1:{self.http_ports[node]}/v1/tables/{path}"
        if parameters:
            url += "?" + urllib.parse.urlencode(parameters)
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, method=method, data=data)
        try:
            with urllib.request.urlopen(request, timeout=10, context=self.security) as answer:
                return answer.status, json.load(answer)
        except urllib.error.HTTPError as error:
            return error.code, json.load(error)

    def wait_until_ready(self):
        """Waits until every node answers. Until then, nodes may know no leader."""
        until = time.monotonic() + 30
        for node in self.ids:
            while True:
                try:
                    if self.ask(node, "GET", "hosts/records")[0] == 200:
                        break
                except OSError:
                    pass
                expect(time.monotonic() < until, f"node {node} does not answer")
                time.sleep(0.05)


def ids(answer):
    return [record["id"] for record in answer[1]["records"]]


def test_records_over_http():
    with Records() as cluster:
        cluster.wait_until_ready()
        for number, labels in enumerate(({"env": "prod", "cpu": "8"}, {"env": "qa"}, {}), 1):
            status, answer = cluster.ask(number, "PUT", f"hosts/records/h{number}",
                                         {"labels": labels})
            expect((status, answer["count"], answer["version"]) == (201, 1, number), answer)
            # Every node shows the new record at once.
            for node in cluster.ids:
                status, found = cluster.ask(node, "GET", f"hosts/records/h{number}")
                expect(status == 200 and found["index"] >= answer["index"], found)
                expect(found["records"] == [{"id": f"h{number}", "labels": labels,
                                             "version": number}], found)
        answer = cluster.ask(2, "GET", "hosts/records", selector="env in (prod, qa), cpu>4")
        expect(ids(answer) == ["h1"], answer)
        first = cluster.ask(2, "GET", "hosts/records", limit=2)
        expect(ids(first) == ["h1", "h2"] and first[1]["next"] == "h2", first)
        second = cluster.ask(3, "GET", "hosts/records", next="h2", version=first[1]["version"])
        expect(ids(second) == ["h3"] and "next" not in second[1], second)

        status, answer = cluster.ask(1, "PATCH", "hosts/records/h1",
                                     {"labels": {"env": None, "disk": "ssd"}})
        expect(status == 200, answer)
        answer = cluster.ask(1, "GET", "hosts/records/h1")
        expect(answer[1]["records"][0]["labels"] == {"cpu": "8", "disk": "ssd"}, answer)
        status, answer = cluster.ask(3, "GET", "hosts/records", next="h2", version=3)
        expect(status == 409 and "changed" in answer["error"], answer)
        status, answer = cluster.ask(2, "PUT", "hosts/records/h1", {"labels": {}}, version=1)
        expect(status == 409 and "version 4" in answer["error"], answer)
        status, answer = cluster.ask(2, "DELETE", "hosts/records", selector="!env")
        expect(status == 200 and answer["count"] == 2, answer)
        expect(ids(cluster.ask(3, "GET", "hosts/records")) == ["h2"], "two records were deleted")

        for code, request in (
                (400, ("GET", "hosts/records", None, {"selector": "env in prod"})),
                (400, ("GET", "hosts/records", None, {"selector": "env} limit 1"})),
                (400, ("GET", "hosts/records", None, {"size": "1"})),
                (400, ("DELETE", "hosts/records", None, {})),
                (400, ("PUT", "hosts/records/h2%20x=y", {"labels": {}}, {})),
                (400, ("PUT", "hosts/records/h2", {"labels": {"env": "a b"}}, {})),
                (400, ("PUT", "hosts/records/h2", {"labels": {"env": 1}}, {})),
                (400, ("PUT", "hosts/records/h2", {"label": {}}, {})),
                (404, ("GET", "hosts/records/h9", None, {})),
                (404, ("GET", "hosts", None, {})),
                (405, ("POST", "hosts/records", {}, {}))):
            method, path, body, parameters = request
            status, answer = cluster.ask(1, method, path, body, **parameters)
            expect(status == code and answer["error"], f"{request}: {status} {answer}")


def test_only_a_star_changes_all_records():
    with Records(nodes=1) as cluster:
        cluster.wait_until_ready()
        flags = ("--group", "metadata")
        for name in ("a", "b"):
            cluster.ctl(*flags, "put", "hosts", name, "env=qa")
        for blank in ("", " "):
            for method, body in (("DELETE", None), ("PATCH", {"labels": {"env": None}})):
                status, answer = cluster.ask(1, method, "hosts/records", body, selector=blank)
                expect(status == 400 and "*" in answer["error"], answer)
            said = cluster.ctl(*flags, "execute", f"delete hosts {{{blank}}}", code=None)
            expect(said.returncode != 0 and "selector *" in said.stderr, said)
        expect(ids(cluster.ask(1, "GET", "hosts/records", selector="env=qa")) == ["a", "b"], "lost")
        expect(ids(cluster.ask(1, "GET", "hosts/records", selector="")) == ["a", "b"], "a read")
        cluster.ctl(*flags, "execute", "merge hosts {*} env=prod")
        expect(ids(cluster.ask(1, "GET", "hosts/records", selector="env=prod")) == ["a", "b"], "*")
        expect(cluster.ask(1, "DELETE", "hosts/records", selector="*")[1]["count"] == 2, "all")


def test_a_read_without_a_majority_fails_at_once():
    with Records() as cluster:
        cluster.wait_until_ready()
        expect(cluster.ask(1, "PUT", "hosts/records/h1", {"labels": {}})[0] == 201, "no answer")
        cluster.kill(2)
        cluster.kill(3)
        until = time.monotonic() + 20
        while cluster.ask(1, "GET", "hosts/records/h1")[0] != 503:
            expect(time.monotonic() < until, "a single node still answers reads")
        begun = time.monotonic()
        status, answer = cluster.ask(1, "GET", "hosts/records/h1")
        expect(status == 503 and "up to date" in answer["error"], answer)
        expect(time.monotonic() - begun < 1, "the node did not refuse the read at once")


def test_certificates_set_the_permissions_of_http_clients():
    with tempfile.TemporaryDirectory() as home:
        subprocess.run([sys.executable, "-B", TOP / "tools/dev/certs.py", home,
                        "--clients", "writer=count,reader=read"],
                       check=True, stdout=subprocess.DEVNULL)
        security = {}
        for name in ("writer", "reader"):
            directory = pathlib.Path(home) / name
            security[name] = ssl.create_default_context(cafile=directory / "ca.crt")
            security[name].load_cert_chain(directory / "tls.crt", directory / "tls.key")
        with Records(nodes=1, tls=pathlib.Path(home)) as cluster:
            cluster.security = security["writer"]
            cluster.wait_until_ready()
            status, answer = cluster.ask(1, "PUT", "hosts/records/h1", {"labels": {}})
            expect(status == 201, answer)
            cluster.security = security["reader"]
            answer = cluster.ask(1, "GET", "hosts/records")
            expect(ids(answer) == ["h1"], answer)
            status, answer = cluster.ask(1, "DELETE", "hosts/records/h1")
            expect(status == 403 and "permission 'count'" in answer["error"], answer)
            cluster.security = None
            status, answer = None, None
            try:
                urllib.request.urlopen(f"http://127.0.0.1:{cluster.http_ports[1]}/", timeout=10)
            except urllib.error.HTTPError as error:
                status, answer = error.code, error.read().decode()
            expect(status == 400 and "needs TLS" in answer, f"without TLS: {status} {answer}")


def test_tallyctl_puts_merges_selects_and_deletes_records():
    with Records() as cluster:
        cluster.wait_until_ready()
        flags = ("--group", "metadata")
        cluster.ctl(*flags, "put", "hosts", "web-1", "env=prod", "cpu=8")
        cluster.ctl(*flags, "put", "hosts", "web-2", "env=qa")
        cluster.ctl(*flags, "merge", "hosts", "web-2", "cpu=4", "env-")
        answer = cluster.ctl(*flags, "select", "hosts", "cpu in (4, 8)")
        expect(answer.stdout == "web-1@1 cpu=8 env=prod\nweb-2@3 cpu=4\n", answer)
        cluster.ctl(*flags, "delete", "hosts", "web-1")
        answer = json.loads(cluster.ctl(*flags, "--json", "select", "hosts").stdout)
        expect([record["id"] for record in answer["records"]] == ["web-2"], answer)
