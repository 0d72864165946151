"""A client of JetStream for the model "register". Usage: client.py NUMBER IP,IP,...

The last message of a subject is the value of a key.
"""

import base64
import json
import sys

from jetstream import Connection, Refused

NO_MESSAGE = 10037


def execute(link: Connection, function: str, key: str, *values: str) -> str:
    if function == "write":
        link.publish("s." + key, values[0])
        return "ok"
    reply = link.request("$JS.API.STREAM.MSG.GET.S", json.dumps({"last_by_subj": "s." + key}))
    if "error" in reply and reply["error"].get("err_code") != NO_MESSAGE:
        raise Refused(reply["error"])
    sequence, value = 0, "nil"
    if "message" in reply:
        sequence = reply["message"]["seq"]
        value = base64.b64decode(reply["message"]["data"]).decode()
    swaps = function == "cas" and value == values[0]
    # JetStream does not promise fresh reads. A conditional write proves that this one was.
    link.publish("s." + key, values[1] if swaps else value,
                 f"Nats-Expected-Last-Subject-Sequence: {sequence}")
    return value if function == "read" else "true" if swaps else "false"


ips = sys.argv[2].split(",")
turn = int(sys.argv[1])
connection = None
for line in sys.stdin:
    try:
        connection = connection or Connection(ips[turn % len(ips)])
        print(execute(connection, *line.split()))
    except (OSError, ValueError, Refused) as error:
        is_certain = connection is None or isinstance(error, Refused)
        print("failed:" if is_certain else "unknown:", repr(error))
        connection, turn = None, turn + 1
