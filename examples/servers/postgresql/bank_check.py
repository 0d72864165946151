"""Reads the history of the bank, and checks that its total is always 400."""

import json
import sys

for event in map(json.loads, sys.stdin):
    if event["f"] == "balances" and event["type"] == "ok" and sum(event["value"]) != 400:
        print(json.dumps({"broken": "the total stays the same", "operations": [event["index"]],
                          "details": f"it is {sum(event['value'])}, and not 400"}))
