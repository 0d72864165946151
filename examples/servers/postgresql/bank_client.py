"""A bank on PostgreSQL. Usage: bank_client.py IP BEGIN, where BEGIN starts a transfer."""

import sys
from typing import Any

import psycopg2


def execute(cursor: Any, function: str, *words: str) -> str:
    if function == "balances":
        cursor.execute("select balance from accounts order by name")
        return " ".join(str(balance) for balance, in cursor)
    source, target, amount = words
    cursor.execute(sys.argv[2])
    # In the order of the names, so that two transfers never wait for each other.
    for name, change in sorted([(source, -int(amount)), (target, int(amount))]):
        cursor.execute("update accounts set balance = balance + %s where name = %s", (change, name))
    cursor.execute("commit")
    return "ok"


connection = None
for line in sys.stdin:
    try:
        if connection is None:
            connection = psycopg2.connect(host=sys.argv[1], user="postgres", connect_timeout=2)
            connection.autocommit = True
        print(execute(connection.cursor(), *line.split()))
    except psycopg2.Error as error:
        print("failed:" if connection is None else "unknown:", repr(error))
        connection = None
