"""A client program for pysyncobj_node.py. It posts each request to its node, whose answer already has the right form."""

import json
import sys
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any

Json = dict[str, Any]

# Longer than the node waits for PySyncObj, and shorter than `client.timeout`.
TIMEOUT_SECONDS = 9

addresses = {node["id"]: (node["host"], node["port"]) for node in json.loads(input())["nodes"]}


def perform(request: Json) -> Json:
    host, port = addresses[request["node"]]
    with closing(HTTPConnection(host, port, timeout=TIMEOUT_SECONDS)) as connection:
        connection.request("POST", "/", json.dumps(request).encode())
        answer: Json = json.load(connection.getresponse())
        return answer


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request)
    except (OSError, HTTPException, json.JSONDecodeError) as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
