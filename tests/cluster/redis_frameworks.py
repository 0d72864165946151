"""Tests the Redis port with django-redis, Rails' cache, HAProxy and go-redis. `./dev check --full`
installs them, and runs this script.
"""

import json
import os
import re
import subprocess
import tempfile

from cluster import SMALL_FILES, Cluster, expect, expect_within, free_ports, wait_for
from expiry_test import wait_for_lifetimes
from redis_clients_test import BIN, HERE, RedisCluster, run
from redis_failover_test import counting, ports_from
from bench_systems import fetch
import testing


@testing.needs("python:django_redis")
def test_django_redis_raises_an_error_instead_of_losing_increments():
    with RedisCluster() as cluster:
        port = str(cluster.redis_ports[wait_for_lifetimes(cluster)])
        said = run("/usr/bin/python3", "-B", HERE / "clients/django_cache.py", port)
        expect(said.split() == ["400", "0"], f"errors and value: {said}")


@testing.needs("ruby:redis", "ruby:active_support")
def test_rails_deletes_by_pattern_and_what_it_hides_is_counted():
    with RedisCluster() as cluster:
        port = str(cluster.redis_ports[wait_for_lifetimes(cluster)])
        said = run("ruby", HERE / "clients/rails_cache.rb", port)
        expect(json.loads(said) == [2000, 1, None], said)
        expect(cluster.metric('tally_redis_refused_total{reason="name"') == 1, "the long name")


@testing.needs("/usr/sbin/haproxy")
def test_haproxy_leads_past_a_node_that_is_cut_off_or_dead():
    with Cluster(BIN, flags=SMALL_FILES, redis=True, proxied=True) as cluster:
        cluster.wait_leader()
        ports = {6380: free_ports(1)[0]}
        for node in cluster.ids:
            ports |= {6380 + node: cluster.redis_ports[node],
                      9100 + node: cluster.metrics_ports[node]}
        recipe = (HERE.parents[1] / "examples/redis/haproxy.cfg").read_text()
        config = cluster.home / "haproxy.cfg"
        config.write_text(re.sub(r"\b\d{4}\b", lambda port: str(ports[int(port[0])]), recipe))

        def used_node():
            used = [node for node, port in cluster.metrics_ports.items()
                    if "\ntally_redis_connections 0" not in fetch(port, "/metrics")]
            return len(used) == 1 and used[0]

        proxy = subprocess.Popen(["/usr/sbin/haproxy", "-q", "-n", "100", "-f", config])
        try:
            with counting(cluster, [ports[6380]], ["ioredis-direct"]) as wait_for_progress:
                node = wait_for(used_node, "one connection")
                for other in set(cluster.ids) - {node}:
                    cluster.cut(node, other)
                print(f"after the cut: {wait_for_progress():.2f} s")
                cluster.heal()
                cluster.make_leader(node)
                cluster.kill(wait_for(used_node, "one connection"))
                seconds = wait_for_progress()
                print(f"after the kill: {seconds:.2f} s")
                expect_within(2, seconds, "the pause after the kill")
        finally:
            proxy.kill()
            proxy.wait()


@testing.needs("go", "/usr/share/gocode/src/gopkg.in/redis.v5")
def test_go_redis_follows_the_master_and_counts_once():
    with (tempfile.TemporaryDirectory() as folder,
          Cluster(BIN, flags=SMALL_FILES, redis=True) as cluster):
        program = f"{folder}/failover"
        subprocess.run(["go", "build", "-o", program, HERE / "clients/failover.go"], check=True,
                       env=dict(os.environ, GO111MODULE="off", GOPATH="/usr/share/gocode"))
        for library, end in (("stopped", cluster.stop), ("killed", cluster.kill)):
            leader = cluster.wait_leader()
            with counting(cluster, ports_from(cluster, leader), [library], [program],
                          plain=library == "stopped") as wait_for_progress:
                end(leader)
                wait_for_progress()
            cluster.start(leader)
