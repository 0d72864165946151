"""A client of etcd for the model "register". Usage: client.py NUMBER IP,IP,..."""

import base64
import http.client
import json
import sys


def execute(node: http.client.HTTPConnection, function: str, *words: str) -> str:
    key, *values = (base64.b64encode(word.encode()).decode() for word in words)
    if function == "read":
        node.request("POST", "/v3/kv/range", json.dumps({"key": key}))
    elif function == "write":
        node.request("POST", "/v3/kv/put", json.dumps({"key": key, "value": values[0]}))
    else:
        node.request("POST", "/v3/kv/txn", json.dumps({
            "compare": [{"key": key, "target": "VALUE", "value": values[0]}],
            "success": [{"request_put": {"key": key, "value": values[1]}}]}))
    response = node.getresponse()
    if response.status != 200:
        raise http.client.HTTPException(response.read())
    reply = json.load(response)
    if function == "read":
        return base64.b64decode(reply["kvs"][0]["value"]).decode() if "kvs" in reply else "nil"
    return "ok" if function == "write" else json.dumps(reply.get("succeeded", False))


nodes = [http.client.HTTPConnection(ip, 2379, timeout=4.5) for ip in sys.argv[2].split(",")]
turn = int(sys.argv[1])
for line in sys.stdin:
    try:
        print(execute(nodes[turn % len(nodes)], *line.split()))
    except (OSError, http.client.HTTPException) as error:
        print("failed" if isinstance(error, ConnectionRefusedError) else "unknown", repr(error))
        nodes[turn % len(nodes)].close()
        turn += 1
