"""What a user would write for the test store: programs.py client|checker|model|director."""

import json
import sys
import threading
from typing import Any

from wire import Json, ask

PRINTING = threading.Lock()
NEWEST_TOKENS: dict[str, int] = {}


def say(message: object) -> None:
    with PRINTING:
        print(json.dumps(message), flush=True)


def watch(node: Json, request: Json) -> Json:
    """Reports events until the node fails to answer. A position is a length of the log."""
    poll = {"f": "watch", "after": request.get("after"), "wait_s": 0}
    while (answer := ask(node["host"], node["port"], poll, 0.8))["type"] == "ok":
        if not poll["wait_s"]:
            say({"id": request["id"], "type": "ok", "position": answer["after"]})
        for position, op in enumerate(answer["value"], answer["after"] + 1):
            if op["key"] == request["key"]:
                say({"id": request["id"], "type": "event", "value": op["value"], "position": position})
        poll.update(after=answer["after"] + len(answer["value"]), wait_s=0.2)
    return answer


def perform(node: Json, request: Json) -> None:
    # A program that compares tokens by itself hides that the store does not.
    if request["f"] == "write" and "keeps-late-writes" in sys.argv:
        token, key = request["value"]["token"], request["key"]
        NEWEST_TOKENS[key] = max(token, NEWEST_TOKENS.get(key, 0))
        if token < NEWEST_TOKENS[key]:
            # Its link is not silent meanwhile.
            ask(node["host"], node["port"], {}, 0.8)
            return say({"id": request["id"], "type": "fail", "error": "the token is old"})
    answer = watch(node, request) if request["f"] == "subscribe" else ask(node["host"], node["port"], request, 0.8)
    say({"id": request["id"], **answer})


def client() -> None:
    nodes = {node["id"]: node for node in json.loads(sys.stdin.readline())["nodes"]}
    for request in map(json.loads, sys.stdin):
        threading.Thread(target=perform, args=(nodes[request["node"]], request), daemon=True).start()


def checker() -> None:
    """A list has all that was put before it was asked for."""
    done = [op for op in map(json.loads, sys.stdin) if op["type"] == "ok"]
    puts, lists = ([op for op in done if op["f"] == f] for f in ("put", "list"))
    owed = [(put, op) for put in puts for op in lists if put["key"] == op["key"] and put["returned_ns"] < op["invoked_ns"]]
    lost = [[put["index"], op["index"]] for put, op in owed if put["input"] not in op["output"]]
    say({"judged": len(owed), "violations": [{"kind": "gone", "ops": ops, "story": "An item is gone."} for ops in lost]})


def model() -> None:
    """A register."""

    def step(state: Any, op: Json) -> list[Any]:
        if op["f"] == "write":
            return [op["input"]]
        return [state] if op["type"] == "info" or op["output"] == state else []

    say({"initial": None, "read_only": ["read"], "overwrites": ["write"]})
    for line in sys.stdin:
        say([step(state, op) for op, states in json.loads(line) for state in states])


def director() -> None:
    """Begins the faults of its argument at their times, and perhaps lets each client do what the load draws."""
    faults, has_operations, is_healed = json.loads(sys.argv[2]), "operations" in sys.argv[3:], False
    for event in map(json.loads, sys.stdin):
        orders: list[Json] = []
        is_healed |= event["type"] == "healed"
        if event["type"] in ("init", "healed") and has_operations:
            orders = [{"client": client} for client in range(5)]
        if event["type"] == "init":
            orders += [{"wait": fault.pop("at"), "name": place} for place, fault in enumerate(faults)]
        elif event["type"] == "timer":
            orders = [faults[event["name"]]]
        elif "client" in event and has_operations and not is_healed:
            orders = [{"client": event["client"]}]
        say(orders)


if __name__ == "__main__":
    {"client": client, "checker": checker, "model": model, "director": director}[sys.argv[1]]()
