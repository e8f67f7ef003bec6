"""The model of a key of etcd. A state, and each output, is [version, value]: the version counts the changes."""

import json
import sys
from typing import Any


def step(state: list[Any], op: dict[str, Any]) -> list[Any]:
    version, value = state
    if op["f"] == "write":
        state = [version + 1, op["input"]]
    elif op["f"] == "cas" and value == op["input"][0]:
        state = [version + 1, op["input"][1]]
    elif op["f"] == "cas":
        return []
    return [state] if op["type"] == "info" or op["output"] == state else []


print(json.dumps({"initial": [0, None], "read_only": ["read"]}), flush=True)
for line in sys.stdin:
    print(json.dumps([step(state, op) for op, states in json.loads(line) for state in states]), flush=True)
