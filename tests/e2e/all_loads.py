"""A client program that holds the state of the load named by its argument, instead of asking the nodes."""

import itertools
import json
import sys

kind = sys.argv[1]
state, fences, committed, numbers = {}, {}, {}, itertools.count(1)


class RefusedError(Exception):
    pass


def need(condition):
    if not condition:
        raise RefusedError


def step(action, key, value):
    if action == "r":
        return [action, key, state.get(key)]
    state[key] = [*state.get(key, []), value] if action == "append" else value
    return [action, key, value]


def of_logs(f, key, value):
    if f == "send":
        state.setdefault(key, []).append(value)
        return len(state[key]) - 1
    if f == "poll":
        return {log: list(enumerate(state.get(log, [])))[first:] for log, first in value.items()}
    if f == "commit":
        return committed.update(value)
    return {log: committed.get(log) for log in value}


def perform(f, key, value):
    held = state.get(key)
    match kind, f:
        case "set", "read":
            return held or []
        case _, "read":
            return held
        case ("register", "write") | ("bank", "open"):
            state[key] = value
        case "register", "cas":
            need(held == value[0])
            state[key] = value[1]
        case ("set", "add") | ("queue", "enqueue"):
            state.setdefault(key, []).append(value)
        case "counter", "add":
            state[key] = (held or 0) + value
        case "queue", "dequeue":
            return held.pop(0) if held else None
        case "lock", "acquire":
            need(held is None)
            state[key] = next(numbers)
            return state[key]
        case "lock", "write":
            need(value["token"] >= fences.get(key, 0))
            fences[key] = value["token"]
        case "lock", "release":
            need(held == value)
            del state[key]
        case "bank", "transfer":
            need(held[str(value["from"])] >= value["amount"])
            held[str(value["from"])] -= value["amount"]
            held[str(value["to"])] += value["amount"]
        case "unique-ids", "generate":
            return f"id-{next(numbers)}"
        case "txn", "txn":
            return [step(*each) for each in value]
        case "echo", "echo":
            return value
        case "kafka", _:
            return of_logs(f, key, value)
        case _:
            sys.exit(f"no operation {f}")
    return None


input()
for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = {"type": "ok", "value": perform(request["f"], request.get("key"), request.get("value"))}
    except RefusedError:
        answer = {"type": "fail", "error": "stale-token" if request["f"] == "write" else "refused"}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
