import json
import sys

seen = {}
for event in map(json.loads, sys.stdin):
    if event["type"] == "ok" and event["f"] == "incr":
        first = seen.setdefault(event["value"], event)
        if first is not event:
            print(json.dumps({"broken": "ids are unique", "details": event["value"],
                              "operations": [first["index"], event["index"]]}))
