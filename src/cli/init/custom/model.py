"""The model: what one seat does with one client at a time. harness searches for an order of the operations that fits it."""

import json
import sys
from typing import Any


def step(holder: int | None, op: dict[str, Any]) -> list[int | None]:
    """The states that can follow: none if the output does not fit. An "info" has no output to compare."""
    after, output = holder, holder
    if op["f"] == "reserve" and holder is None:
        after = output = op["input"]
    elif op["f"] == "cancel":
        output = holder is not None and holder == op["input"]
        after = None if output else holder
    return [after] if op["type"] == "info" or op["output"] == output else []


print(json.dumps({"initial": None, "read_only": ["look"]}), flush=True)
for line in sys.stdin:
    print(json.dumps([step(state, op) for op, states in json.loads(line) for state in states]), flush=True)
