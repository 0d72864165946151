"""A client of PostgreSQL for the model "list-append". Usage: list_client.py IP LEVEL"""

import sys
from collections.abc import Iterator
from typing import Any

import psycopg2


def execute(cursor: Any, words: Iterator[str]) -> str:
    cursor.execute("begin isolation level " + sys.argv[2])
    lists = []
    for verb in words:
        if verb == "append":
            cursor.execute("insert into lists values (%s, %s) on conflict (key) do update set "
                           "items = lists.items || excluded.items",
                           (next(words), [int(next(words))]))
        else:
            cursor.execute("select unnest(items) from lists where key = %s", (next(words),))
            lists.append(str([item for item, in cursor]))
    cursor.execute("commit")
    return " ".join(lists) or "ok"


connection = None
for line in sys.stdin:
    try:
        if connection is None:
            connection = psycopg2.connect(host=sys.argv[1], user="postgres", connect_timeout=2)
            connection.autocommit = True
        try:
            print(execute(connection.cursor(), iter(line.split()[1:])))
        except psycopg2.extensions.TransactionRollbackError as error:
            connection.cursor().execute("rollback")
            print("failed:", repr(error))
    except psycopg2.Error as error:
        print("failed:" if connection is None else "unknown:", repr(error))
        connection = None
