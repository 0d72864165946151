"""Does with redis-py what failover.js does."""

import itertools
import json
import os
import sys
import threading
import time

import redis


class LockedSentinel(redis.Sentinel):
    """Threads that reorder the list of Sentinels at the same time can lose an entry."""
    lock = threading.Lock()

    def discover_master(self, service_name):
        with self.lock:
            return super().discover_master(service_name)


given = json.loads(sys.argv[1])
options = {"password": given.get("password")}
if "ca" in given:
    options.update(ssl=True, ssl_ca_certs=given["ca"])
nodes = [("127.0.0.1", port) for port in given["ports"]]
sentinel = LockedSentinel if given.get("locked") else redis.Sentinel
client = sentinel(nodes, sentinel_kwargs=options, **options).master_for("tally")
stopping = threading.Event()


def increment(key):
    while True:
        try:
            if given.get("plain"):
                return client.incr(given["library"])
            return client.execute_command("TALLY.INCRBY", given["library"], 1, "ONCE", key)
        except redis.RedisError:
            time.sleep(0.02)


def count(caller):
    for number in itertools.count():
        os.write(1, b"%d\n" % increment(f"{caller}-{number}"))
        if stopping.wait(0.002):
            return


for each in range(4):
    threading.Thread(target=count, args=(each,)).start()
sys.stdin.read()
stopping.set()
