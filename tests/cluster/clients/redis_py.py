#!/usr/bin/env python3
"""Increments a counter through the library redis-py, for redis_clients_test.py.

Usage: redis_py.py COUNTER FILE PORT...

The program counts as long as FILE exists.
"""

import json
import os
import sys
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

counter, file, ports = sys.argv[1], sys.argv[2], [int(port) for port in sys.argv[3:]]
said = {"ok": 0, "unknown": 0, "failed": 0, "reconnects": 0}
turn = 0


def connect():
    global turn
    while True:
        client = redis.Redis(port=ports[turn % len(ports)], socket_timeout=20,
                             retry=Retry(NoBackoff(), 0))
        turn += 1
        try:
            client.ping()
            return client
        except redis.RedisError:
            time.sleep(0.05)


def note(answer, count=1):
    if not isinstance(answer, Exception):
        said["ok"] += count
    elif str(answer).startswith("UNKNOWN"):
        said["unknown"] += count
    elif "NOT_APPLIED" in str(answer):
        said["failed"] += count
    else:
        raise answer


client = connect()
batch, turns = 1, 0
while os.path.exists(file):
    batch = 9 - batch
    try:
        if batch == 1:
            try:
                note(client.incr(counter))
            except redis.ResponseError as error:
                note(error)
        else:
            turns += 1
            pipeline = client.pipeline(transaction=turns % 2 == 0)
            for _ in range(batch):
                pipeline.incrby(counter, 1)
            try:
                for answer in pipeline.execute(raise_on_error=False):
                    note(answer)
            except redis.ResponseError as error:  # the transaction was refused or interrupted
                note(error, batch)
    except (redis.ConnectionError, redis.TimeoutError):
        said["unknown"] += batch
        said["reconnects"] += 1
        client = connect()
print(json.dumps(said))
