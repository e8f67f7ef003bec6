"""The director: it reads one event on each line of standard input, and answers each with a list of orders."""

import json
import sys
from typing import Any

Json = dict[str, Any]
writes, deposed = 0, None


def operation(client: int) -> Json:
    """Even clients write and odd ones read. The load draws the `key`, `value` and `node` that an order lacks."""
    return {"client": client, "f": "strong-read" if client % 2 else "write"}


def answer(event: Json) -> list[Json]:
    global writes, deposed
    kind, orders = event["type"], []
    if kind == "init":
        orders = [operation(client) for client in range(event["clients"])]
    elif kind in ("ok", "fail", "info") and event["name"] != "last":
        orders = [operation(event["client"])]
        writes += kind == "ok" and event["f"] == "write"
        if kind == "ok" and event["f"] == "write" and writes == 50:  # a fault is written as in a workload
            orders.append({"partition": {"isolate": "leader"}, "name": "cut"})
    elif kind == "began" and event["name"] == "cut":
        deposed = event["target"]
    elif kind == "leader" and deposed and event["node"] not in (None, *deposed):
        deposed = None  # its successor is killed at once, and half a second later it may return
        orders = [{"kill": event["node"], "for": "1s"}, {"wait": "500ms", "name": "return"}]
    elif kind == "timer":
        orders = [{"end": "cut"}]
    elif kind == "healed":
        orders = [{"client": 0, "f": "strong-read", "node": node, "name": "last"} for node in event["members"]]
    return orders


for line in sys.stdin:
    print(json.dumps(answer(json.loads(line))), flush=True)  # print all else to sys.stderr
