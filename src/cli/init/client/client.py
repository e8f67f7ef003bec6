"""A client program for harness: one request on each line of standard input, one answer on standard output."""

import json
import sys
from http.client import HTTPConnection
from typing import Any


def perform(node: dict[str, Any], request: dict[str, Any]) -> dict[str, Any]:
    """Put your driver here, with its retries off. This one asks the bundled store. Time out before `client.timeout` does."""
    http = HTTPConnection(node["host"], node["port"], timeout=1)
    if request["f"] == "write":
        http.request("POST", "/put", json.dumps({"key": request["key"], "value": request["value"]}))
        return {"type": "ok" if http.getresponse().status == 200 else "info"}
    if request["f"] == "read":
        http.request("GET", f"/get?key={request['key']}")
        response = http.getresponse()
        return {"type": "ok", "value": None if response.status == 404 else json.load(response)["value"]}
    return {"type": "fail", "error": f"no operation {request['f']}"}


nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(nodes[request["node"]], request)
    except ConnectionRefusedError as error:  # "fail": it certainly did not happen
        answer = {"type": "fail", "error": str(error)}
    except Exception as error:  # noqa: BLE001 - "info": it may have happened
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)  # print all else to sys.stderr
