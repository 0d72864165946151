"""The probe and the actions. Usage: admin.py IP probe|snapshot|transfer_leader"""

import json
import sys

from rpc import post


def status(ip: str) -> dict[str, str]:
    pairs = (line.partition(": ") for line in post(ip, "raft_stat").splitlines())
    return {name: value for name, _, value in reversed(list(pairs))}


def cli(ip: str, method: str, **fields: str) -> str:
    return post(ip, f"CliService/{method}", group_id="Counter", **fields)


def main(ip: str, method: str) -> None:
    if method == "snapshot":
        cli(ip, method)
        return
    if method == "probe" and (state := status(ip)["state"]) not in ("LEADER", "FOLLOWER"):
        sys.exit(f"the state is {state}")
    leader = json.loads(cli(ip, "get_leader"))["leader_id"]
    if method != "probe":
        cli(leader.split(":")[0], method, leader_id=leader, peer_id=f"{ip}:8100:0")
        return
    goal = int(status(leader.split(":")[0])["last_committed_index"])
    if not 0 < goal <= (applied := int(status(ip)["known_applied_index"])):
        sys.exit(f"has applied {applied} of {goal}")


try:
    main(sys.argv[1], sys.argv[2])
except (OSError, ValueError) as error:
    sys.exit(repr(error))
