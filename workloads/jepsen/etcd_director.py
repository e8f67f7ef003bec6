"""The director of the suite for etcd: which client does what, who joins and leaves, and what follows the heal."""

import json
import random
import sys
from typing import Any

Json = dict[str, Any]

WORKLOAD = sys.argv[1]
OPERATIONS_PER_KEY = 200
FEWEST_MEMBERS = 3

init = json.loads(input())
drawn = random.Random(init["seed"])
members, sent, is_healed = set(init["members"]), 0, False


def operation(client: int) -> Json:
    global sent
    sent += 1
    # Readers go on while writers wait for a timeout.
    is_reader = client >= (2 if WORKLOAD.startswith("lock") else init["clients"] // 2)
    if WORKLOAD == "register":
        f = "read" if is_reader else drawn.choice(["write", "cas"])
        return {"client": client, "f": f, "key": f"k{1 + sent // OPERATIONS_PER_KEY}"}
    if WORKLOAD.endswith("set"):
        return {"client": client, "f": "read" if is_reader else "add"}
    return {"client": client, "f": "write"} if WORKLOAD == "watch" else {"client": client}


def change() -> list[Json]:
    """The next join or leave. etcd refuses one until all members have been connected for 5 s."""
    outside = sorted(set(init["nodes"]) - members)
    if outside and (is_healed or len(members) <= FEWEST_MEMBERS or drawn.random() < 0.5):
        return [{"join": drawn.choice(outside), "optional": True}]
    return [] if is_healed else [{"leave": drawn.choice(sorted(members)), "optional": True}]


def answer(event: Json) -> list[Json]:
    global members, is_healed
    kind = event["type"]
    if kind in ("ok", "fail", "info"):
        return [operation(event["client"])]
    if kind == "ended" and event["f"] in ("join", "leave"):
        if event["took_effect"]:
            members ^= set(event["target"])
        return [{"wait": "5s"}] if not is_healed or event["took_effect"] and change() else []
    if kind == "timer":
        return change()
    if kind == "healed":
        members, is_healed = set(event["members"]), True
        chores = [{"run": "compact", "optional": True}, {"run": {"name": "defrag", "node": "all"}, "optional": True}]
        return change() + (chores if "run" in init["faults"] else [])
    return []


first = [operation(client) for client in range(init["clients"])]
print(json.dumps(first + ([{"wait": "5s"}] if "leave" in init["faults"] else [])), flush=True)
for line in sys.stdin:
    print(json.dumps(answer(json.loads(line))), flush=True)
