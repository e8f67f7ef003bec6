"""A client program for etcd: registers with compare-and-set and watches, and locks with leases."""

import argparse
import json
import queue
import sys
import threading
from typing import Any

import etcd3
import etcd3.watch
import grpc

Json = dict[str, Any]

ERRORS = (etcd3.Etcd3Exception, grpc.RpcError)
LEASE_SECONDS = 2

parser = argparse.ArgumentParser()
parser.add_argument("--reads", choices=["linearizable", "serializable"])
parser.add_argument("--guard", choices=["revision", "none"], help="what a write under a lock compares")
parser.add_argument("--late", type=int, default=0, help="how many revisions too late a watch resumes")
options = parser.parse_args()
nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
members: dict[str, Any] = {}


def member(name: str) -> Any:
    if name not in members:
        channel = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        members[name] = etcd3.client(nodes[name]["host"], nodes[name]["port"], timeout=0.8, grpc_options=channel)
    return members[name]


def only_if(etcd: Any, conditions: list[Any], change: Any) -> Json:
    done, _ = etcd.transaction(conditions, [change], [])
    return {"type": "ok"} if done else {"type": "fail", "error": "the comparison failed"}


def register(etcd: Any, f: str, key: str, value: Any) -> Json:
    txn = etcd.transactions
    if f == "read":
        found, _ = etcd.get(key, serializable=options.reads == "serializable")
        return {"type": "ok", "value": None if found is None else found.decode()}
    if f == "write":
        etcd.put(key, str(value))
        return {"type": "ok"}
    expected, new = value
    is_expected = txn.version(key) == 0 if expected is None else txn.value(key) == str(expected)
    return only_if(etcd, [is_expected], txn.put(key, str(new)))


def lock(etcd: Any, f: str, key: str, value: Any) -> Json:
    """A lock is a key with a lease, and its token is the revision that created the key."""
    txn = etcd.transactions
    if f == "acquire":
        try:
            lease = etcd.lease(LEASE_SECONDS)
        except ERRORS as error:
            return {"type": "fail", "error": f"no lease: {error!r}"}
        done, answers = etcd.transaction([txn.create(key) == 0], [txn.put(key, "", lease=lease), txn.get(key)], [])
        return {"type": "ok", "value": answers[1][0][1].create_revision} if done else {"type": "fail", "error": "held"}
    if f == "release":
        return only_if(etcd, [txn.create(key) == value], txn.delete(key))
    guard = [txn.create(key) == value["token"]] if options.guard == "revision" else []
    return only_if(etcd, guard, txn.put(f"{key}/resource", str(value["value"])))


def say(request: Json, line: Json) -> None:
    print(json.dumps({"id": request["id"], **line}), flush=True)


def watch(etcd: Any, request: Json) -> Json:
    """Reports events until the stream breaks, and returns why it did. Positions are revisions."""
    key, after = request["key"], request.get("after")
    if after is None:
        after = etcd.get_response(key).header.revision
    else:
        after += options.late
    responses: queue.SimpleQueue[Any] = queue.SimpleQueue()
    # With this, a member that has lost its leader ends the stream instead of keeping silent.
    watcher = etcd3.watch.Watcher(etcd3.etcdrpc.WatchStub(etcd.channel), timeout=0.8, metadata=[("hasleader", "true")])
    try:
        watcher.add_callback(key, responses.put, start_revision=after + 1)
        say(request, {"type": "ok", "position": after})
        while not isinstance(response := responses.get(), Exception):
            for event in response.events:
                say(request, {"type": "event", "value": event.value.decode() or None, "position": event.mod_revision})
        raise response
    except etcd3.exceptions.RevisionCompactedError as error:
        # The revision that etcd names is the oldest one that it still has.
        return {"type": "fail", "error": "compacted", "compacted": error.compacted_revision - 1}
    finally:
        # The watcher's thread ends only with its channel, and then with an error that says just that.
        threading.excepthook = lambda _: None
        members.pop(request["node"]).close()


def perform(request: Json) -> Json:
    etcd = member(request["node"])
    if request["f"] == "subscribe":
        return watch(etcd, request)
    if request["f"] in ("status", "ready"):
        leader = etcd.status().leader
        return {"type": "ok", "value": leader.name or None if leader else None}
    return (lock if options.guard else register)(etcd, request["f"], request["key"], request.get("value"))


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request)
    except ERRORS as error:
        # The driver does not tell a refused connection from one that broke after the request was sent.
        answer = {"type": "info", "error": repr(error)}
    if "ConnectionFailedError" in answer.get("error", "") and request["node"] in members:
        # gRPC would take seconds to connect again.
        members.pop(request["node"]).close()
    say(request, answer)
