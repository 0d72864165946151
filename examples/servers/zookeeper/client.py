"""A client of ZooKeeper for the model "register". Usage: client.py NUMBER IP,IP,..."""

import sys

from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, KazooException, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError

WAIT_SECONDS = 2

ips = sys.argv[2].split(",")
first = int(sys.argv[1]) % len(ips)
zk = KazooClient(",".join(f"{ip}:2181" for ip in ips[first:] + ips[:first]), timeout=4,
                 randomize_hosts=False)
connected = zk.start_async()


def read(path: str) -> tuple[str, int | None]:
    """Returns the value and its version. After sync(), only a deposed leader has old data."""
    zk.sync_async(path).get(timeout=WAIT_SECONDS)
    try:
        value, stat = zk.get_async(path).get(timeout=WAIT_SECONDS)
    except NoNodeError:
        return "nil", None
    return value.decode(), stat.version


def execute(function: str, key: str, *values: str) -> str:
    path = "/" + key
    if not connected.wait(WAIT_SECONDS):
        return "failed: not connected"
    if function == "write":
        try:
            zk.set_async(path, values[0].encode()).get(timeout=WAIT_SECONDS)
        except NoNodeError:
            zk.create_async(path, values[0].encode()).get(timeout=WAIT_SECONDS)
        return "ok"
    value, version = read(path)
    if function == "read":
        return value
    if value != values[0]:
        return "false"
    try:
        zk.set_async(path, values[1].encode(), version).get(timeout=WAIT_SECONDS)
    except BadVersionError:
        return "failed: changed meanwhile"
    return "true"


for line in sys.stdin:
    try:
        print(execute(*line.split()))
    except (KazooException, KazooTimeoutError) as error:
        print("unknown:", repr(error))
