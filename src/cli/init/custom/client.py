"""The client program: one request on each line of standard input, one answer on standard output."""

import json
import sys
from http.client import HTTPConnection
from typing import Any


def perform(node: dict[str, Any], request: dict[str, Any]) -> Any:
    """Put your driver here, with its retries off. What this returns is the operation's output, and may be any JSON."""
    http = HTTPConnection(node["host"], node["port"], timeout=1)
    http.request("POST", f"/{request['f']}", json.dumps({"seat": request["key"], "ticket": request.get("value")}))
    return json.load(http.getresponse())


nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = {"type": "ok", "value": perform(nodes[request["node"]], request)}
    except ConnectionRefusedError as error:  # "fail": it certainly did not happen
        answer = {"type": "fail", "error": str(error)}
    except Exception as error:  # noqa: BLE001 - "info": it may have happened
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)  # print all else to sys.stderr
