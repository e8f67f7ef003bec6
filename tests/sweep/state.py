"""What the operations of each load do to a single copy of the data."""

from collections import Counter
from typing import Any

from wire import Json


def reads_only(op: Json) -> bool:
    return op["f"] in ("read", "list") or (op["f"] == "txn" and all(step[0] == "r" for step in op["value"]))


def keys(op: Json) -> set[str]:
    """The keys that an operation changes, or those that it reads if it changes none."""
    if op["f"] == "txn":
        return {key for f, key, _ in op["value"] if f != "r" or reads_only(op)}
    return {op.get("key", "")}


def apply(kind: str, state: Json, op: Json) -> Json:
    """Values are replaced and never changed in place, so that an answer stays as it was given."""
    key, value = op.get("key", ""), op.get("value", 0)
    output: Any = None
    match op["f"]:
        case "read" if f"ts of {key}" in state:
            return {"type": "ok", "value": state[key], "ts": state[f"ts of {key}"]}
        case "write" if "ts" in op:
            if op["ts"] > state.get(f"ts of {key}", 0):
                state.update({key: value, f"ts of {key}": op["ts"]})
            return {"type": "ok", "ts": op["ts"]}
        case "read" | "list":
            empty: Json = {"register": None, "counter": 0, "bank": {}}
            output = state.get(key, empty.get(kind, []))
        case "write" if kind == "lock":
            if value["token"] < state.get(f"fence of {key}", 0):
                return {"type": "fail", "error": "the token is old"}
            state[f"fence of {key}"] = value["token"]
        case "write" | "open":
            state[key] = value
        case "add" if kind == "counter":
            state[key] = state.get(key, 0) + value
        case "add" | "put" | "enqueue":
            state[key] = [*state.get(key, []), value]
        case "dequeue":
            output, *state[key] = state.get(key) or [None]
        # Each client gets the lock at once, as if the lease of its holder had run out.
        case "generate" | "acquire":
            output = state[key] = state.get(key, 0) + 1
        case "transfer":
            accounts = dict(state.get(key, {}))
            if accounts.get(str(value["from"]), -1) < value["amount"]:
                return {"type": "fail", "error": "too little money"}
            accounts[str(value["from"])] -= value["amount"]
            accounts[str(value["to"])] += value["amount"]
            state[key] = accounts
        case "txn":
            output = []
            for f, key, element in value:
                if f == "append":
                    state[key] = [*state.get(key, []), element]
                output.append([f, key, state.get(key, []) if f == "r" else element])
    return {"type": "ok", "value": output}


def replay(kind: str, log: list[Json]) -> Json:
    state: Json = {}
    for op in log:
        apply(kind, state, op)
    return state


def missing(kind: str, forgotten: list[Json], later: list[Json]) -> int:
    """How many forgotten changes a client can still miss after the later ones."""
    match kind:
        case "register":
            return len({op["key"] for op in forgotten} - {op["key"] for op in later})
        case "queue":
            return sum(map(len, replay(kind, forgotten).values()))
        case "unique-ids":
            return min(len(forgotten), len(later))
        case "lock":
            before, after = (Counter(op["key"] for op in ops if op["f"] == "acquire") for ops in (forgotten, later))
            return (before & after).total()
    return len(forgotten)
