#!/bin/sh
# Writes through the node at the address $1. Being "connected" does not mean that it catches up.
ovsdb-client --timeout=3 --no-leader-only transact "tcp:$1:6641" '["kv",
  {"op": "delete", "table": "kv", "where": [["k", "==", "mark"]]},
  {"op": "insert", "table": "kv", "row": {"k": "mark"}}]' | grep -v error | grep -q uuid
