"""A client program for etcd's lock service, over its JSON gateway. Its argument says what a write under the lock compares."""

import json
import sys
from base64 import b64encode
from http.client import HTTPConnection, HTTPException
from typing import Any

Json = dict[str, Any]

LEASE_SECONDS = 2

is_fenced = sys.argv[1] == "revision"
nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
# For each lock, the key that stood for it in etcd when this client last acquired it.
keys: dict[str, str] = {}


class Refused(Exception):
    """etcd answered with an error."""


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def call(node: Json, path: str, **body: Any) -> Any:
    connection = HTTPConnection(node["host"], node["port"], timeout=8)
    connection.request("POST", f"/v3/{path}", json.dumps(body))
    response = connection.getresponse()
    if response.status != 200:
        raise Refused(response.read().decode())
    return json.load(response)


def perform(node: Json, f: str, name: str, value: Any) -> Json:
    if f == "acquire":
        lease = call(node, "lease/grant", TTL=LEASE_SECONDS)["ID"]
        key = call(node, "lock/lock", name=encoded(name), lease=lease)["key"]
        call(node, "lease/keepalive", ID=lease)  # the wait for the lock has used up a part of the lease
        found = call(node, "kv/range", key=key).get("kvs")
        if not found:
            return {"type": "fail", "error": "the lease is over"}
        keys[name] = key
        return {"type": "ok", "value": int(found[0]["create_revision"])}
    # The load also asks for writes after a release. Without a guard they would be this client's mistake, and none of etcd's.
    if name not in keys:
        return {"type": "info", "error": "not sent, as the lock was released"}
    if f == "release":
        call(node, "lock/unlock", key=keys[name] if is_fenced else keys.pop(name))
        return {"type": "ok"}
    guard = [{"key": keys[name], "target": "CREATE", "create_revision": value["token"]}] if is_fenced else []
    put = {"request_put": {"key": encoded(f"resource-{name}"), "value": encoded(str(value["value"]))}}
    done = call(node, "kv/txn", compare=guard, success=[put]).get("succeeded")
    return {"type": "ok"} if done else {"type": "fail", "error": "the lock is gone"}


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(nodes[request["node"]], request["f"], request["key"], request.get("value"))
    except (Refused, HTTPException, OSError) as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
