"""The checker: reads one operation on each line of standard input, and prints what it has found as one object."""

import json
import math
import sys
from typing import Any

ops = [json.loads(line) for line in sys.stdin]

# A ticket is certainly held until its first cancellation begins. One of unknown outcome ("info") may have worked.
held_until: dict[int, float] = {}
for op in ops:
    if op["f"] == "cancel" and (op["type"] == "info" or op["output"] is True):
        held_until[op["input"]] = min(op["invoked_ns"], held_until.get(op["input"], math.inf))


def end(sale: dict[str, Any]) -> float:
    return held_until.get(sale["input"], math.inf)


sales = [op for op in ops if op["f"] == "reserve" and op["type"] == "ok" and op["output"] == op["input"]]
longest: dict[str, dict[str, Any]] = {}  # for each seat, the sale so far that is held longest
violations = []
for sale in sorted(sales, key=lambda sale: sale["returned_ns"]):
    other = longest.setdefault(sale["key"], sale)
    if other is not sale and sale["returned_ns"] < min(end(other), end(sale)):
        story = f"Seat {sale['key']} was sold twice: tickets {other['input']} and {sale['input']} were held at once."
        violations.append({"kind": "double-booked", "ops": [other["index"], sale["index"]], "story": story})
    longest[sale["key"]] = max(other, sale, key=end)

# With nothing judged the verdict is unknown: a box office that sells nothing must not pass.
print(json.dumps({"judged": len(sales), "violations": violations}))
