"""Connects to the queue and the database, and repeats what fails."""

import contextlib
import time
from collections.abc import Callable
from typing import Any, TypeVar

import psycopg2
import redis  # type: ignore[import]

Result = TypeVar("Result")

queue = redis.Redis("queue", socket_timeout=2, decode_responses=True)


def sql(statement: str, *values: object) -> list[tuple[Any, ...]]:
    db = psycopg2.connect(host="database", user="postgres", connect_timeout=2)
    with contextlib.closing(db):
        db.autocommit = True
        cursor = db.cursor()
        cursor.execute(statement, values)
        return list(cursor) if cursor.description else []


def retried(work: Callable[..., Result], *arguments: object) -> Result:
    while True:
        try:
            return work(*arguments)
        except (psycopg2.DatabaseError, redis.RedisError) as error:
            print("retrying after", type(error).__name__)
            time.sleep(0.5)
