"""A client of PostgreSQL for the model "register". Usage: client.py IP"""

import sys
from typing import Any

import psycopg2


def execute(cursor: Any, function: str, key: str, *values: str) -> str:
    if function == "read":
        cursor.execute("select v from kv where k = %s", (key,))
        row = cursor.fetchone()
        return row[0] if row else "nil"
    if function == "write":
        cursor.execute("insert into kv values (%s, %s)"
                       " on conflict (k) do update set v = excluded.v", (key, values[0]))
        return "ok"
    cursor.execute("update kv set v = %s where k = %s and v = %s", (values[1], key, values[0]))
    return "true" if cursor.rowcount else "false"


connection = None
for line in sys.stdin:
    outcome = "failed"
    try:
        if connection is None:
            connection = psycopg2.connect(host=sys.argv[1], user="postgres", connect_timeout=2)
            connection.autocommit = True
        outcome = "unknown"
        print(execute(connection.cursor(), *line.split()))
    except psycopg2.Error as error:
        connection = None
        print(f"{outcome}: {error!r}")
