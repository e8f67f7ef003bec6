"""The client program of the suite for etcd, over its JSON gateway. Arguments: the workload, and the kind of reads."""

import json
import os
import random
import sys
import time
from base64 import b64decode, b64encode
from contextlib import suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from threading import Event, Thread
from typing import Any

Json = dict[str, Any]

WORKLOAD, READS = sys.argv[1:]
LEASE_SECONDS, LONGEST_HOLD_SECONDS, ATTEMPTS = 2, 2.0, 10

nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
names: dict[str, str] = {}


class Unknown(Exception):
    """A request may have taken effect."""


class Failed(Exception):
    """The operation has certainly not."""


def encoded(text: str) -> str:
    return b64encode(text.encode()).decode()


def call(node: Json, path: str, *, decides: bool = False, within: float = 1.5, **body: Any) -> Any:
    """Only a request that `decides` the operation can leave its outcome unknown."""
    connection = HTTPConnection(node["host"], node["port"], timeout=within)
    is_sent = False
    try:
        connection.connect()
        is_sent = True
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        answer = json.load(connection.getresponse())
        if "error" in answer:
            raise HTTPException(answer["error"])
    except (HTTPException, OSError, ValueError) as error:
        raise (Unknown if decides and is_sent else Failed)(repr(error)) from error
    finally:
        connection.close()
    return answer


def entry(found: Json) -> tuple[Any, Json]:
    """The value in the answer to a range, and its revisions."""
    kv = found.get("kvs", [{}])[0]
    return json.loads(b64decode(kv["value"])) if "value" in kv else None, kv


def get(node: Json, key: str, *, is_local: bool = False) -> tuple[Any, Json]:
    return entry(call(node, "kv/range", key=encoded(key), serializable=is_local))


def put(key: str, value: Any) -> Json:
    return {"request_put": {"key": encoded(key), "value": encoded(json.dumps(value))}}


def read(key: str) -> Json:
    return {"request_range": {"key": encoded(key)}}


def unchanged(key: str, kv: Json) -> Json:
    return {"key": encoded(key), "target": "MOD", "mod_revision": kv.get("mod_revision", 0)}


def commit(node: Json, conditions: list[Json], requests: list[Json]) -> list[Any] | None:
    """The answers to the ranges among the requests, or None if a condition does not hold."""
    done = call(node, "kv/txn", decides=True, compare=conditions, success=requests)
    return [it["response_range"] for it in done.get("responses", []) if "response_range" in it] if done.get("succeeded") else None


def transact(node: Json, steps: list[Any]) -> list[Any]:
    """etcd cannot append or put a key twice. So lists are read first, and a key gets only its last value."""
    before = {key: get(node, key) for key in sorted({key for action, key, _ in steps if action == "append"})}
    written: Json = {}
    done = []
    for action, key, value in steps:
        if action != "r":
            written[key] = value if action == "w" else [*(written.get(key, before[key][0]) or []), value]
        done.append([action, key, written.get(key) if action == "r" else value])
    reads = [step for step in done if step[0] == "r" and step[2] is None]
    requests = [read(key) for _, key, _ in reads] + [put(key, value) for key, value in written.items()]
    found = commit(node, [unchanged(key, kv) for key, (_, kv) in before.items()], requests)
    if found is None:
        raise Failed("a list has changed")
    for step, answer in zip(reads, found, strict=True):
        step[2] = entry(answer)[0]
    return done


def register(node: Json, f: str, key: str, value: Any) -> list[Any]:
    if f == "read":
        value, kv = get(node, key, is_local=READS == "serializable")
    else:
        expected = [{"key": encoded(key), "target": "VALUE", "value": encoded(json.dumps(value[0]))}] if f == "cas" else []
        found = commit(node, expected, [put(key, value[1] if f == "cas" else value), read(key)])
        if found is None:
            raise Failed("it has another value")
        value, kv = entry(found[0])
    return [int(kv.get("version", 0)), value]


def add(node: Json, key: str, element: Any) -> None:
    for attempt in range(ATTEMPTS):
        elements, kv = get(node, key)
        if commit(node, [unchanged(key, kv)], [put(key, [*(elements or []), element])]) is not None:
            return
        time.sleep(random.uniform(0, 0.02 * attempt))
    raise Failed("others were faster")


def elements_of(node: Json, key: str) -> list[Any]:
    if WORKLOAD == "lock-set":
        return list(json.loads(Path(key).read_text())) if Path(key).exists() else []
    return get(node, key, is_local=READS == "serializable")[0] or []


def add_under_lock(node: Json, key: str, element: Any) -> None:
    """Reads the set, takes its time, and writes it back. A lease that cannot be renewed goes unnoticed."""
    lease, is_done = call(node, "lease/grant", TTL=LEASE_SECONDS)["ID"], Event()

    def renew() -> None:
        while not is_done.wait(LEASE_SECONDS / 4):
            with suppress(Failed):
                call(node, "lease/keepalive", within=0.5, ID=lease)

    Thread(target=renew, daemon=True).start()
    try:
        lock = call(node, "lock/lock", within=3.5, name=encoded("lock"), lease=lease)["key"]
        elements = [*(elements_of(node, key) if WORKLOAD == "lock-set" else get(node, key)[0] or []), element]
        time.sleep(random.uniform(0, LONGEST_HOLD_SECONDS))
        if WORKLOAD == "lock-set":
            draft = Path(f"{key}.{os.getpid()}")
            draft.write_text(json.dumps(elements))
            draft.replace(key)
        elif commit(node, [{"key": lock, "target": "VERSION", "result": "GREATER", "version": 0}], [put(key, elements)]) is None:
            raise Failed("the lock is gone")
    finally:
        is_done.set()
        with suppress(Failed):
            call(node, "lease/revoke", within=0.5, ID=lease)


def leader(node: Json) -> str | None:
    known = call(node, "maintenance/status", within=0.5).get("leader")
    if known and not names.get(known):
        names.update({it["ID"]: it.get("name") for it in call(node, "cluster/member/list", within=0.5)["members"]})
    return names.get(known)


def perform(node: Json, f: str, key: str, value: Any) -> Any:
    if f in ("status", "ready"):
        return leader(node)
    if f == "txn":
        return transact(node, value)
    if WORKLOAD == "register":
        return register(node, f, key, value)
    if f == "read":
        return elements_of(node, key)
    (add if WORKLOAD == "set" else add_under_lock)(node, key, value)
    return None


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = {"type": "ok", "value": perform(nodes[request["node"]], request["f"], request.get("key"), request.get("value"))}
    except (Failed, Unknown) as error:
        answer = {"type": "fail" if isinstance(error, Failed) else "info", "error": str(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
