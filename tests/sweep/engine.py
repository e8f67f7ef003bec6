"""A storage engine for the sweep of `harness crash`: a log of requests, which every third one is folded into a snapshot.

    python3 engine.py CONTRACT FLAW [PORT]

Without a flaw it keeps its contract in both models. A request is acknowledged only once its record is synced, or with the contract
`prefix` once it is written. Records are numbered, and a recovery stops at the first that is damaged. Each start makes what it
has read durable. Any error of the disk ends the process, so it never acts on a file of unknown content.
With a port it is a server, which refuses clients that have seen a longer log than it has.
"""

import json
import os
import signal
import socketserver
import sys
import threading
import zlib
from typing import Any

CONTRACT, FLAW = sys.argv[1:3]
Json = dict[str, Any]


def sync(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def write(path: str, mode: str, records: list[Json], syncs: bool = True) -> None:
    with open(path, mode) as file:
        file.writelines(f"{zlib.crc32(text.encode()):08x}{text}\n" for text in map(json.dumps, records))
    if syncs:
        sync(path)


def read(path: str) -> list[Json]:
    if not os.path.exists(path):
        return []
    records = []
    with open(path, "rb") as file:
        for line in file.read().split(b"\n")[:-1]:
            if line[:8] == b"%08x" % zlib.crc32(line[8:]):
                records.append(json.loads(line[8:]))
            elif FLAW == "refuses-torn":
                sys.exit("error: a record is damaged")
            elif FLAW != "skips-gaps":
                break
    return records


def fold(is_first: bool = False) -> None:
    write("snap/new", "w", [record for record in LOG if not is_first], syncs=FLAW != "unsynced-snapshot")
    try:
        os.rename("snap/new", "snap/all")
    except OSError:
        if FLAW != "ignores-rename":
            raise
    if FLAW != "unsynced-folder":
        sync("snap")
    write("log", "w", [])
    sync(".")


def apply(asked: Json) -> Json:
    f, key, value = asked["f"], asked.get("key", ""), asked.get("value", 0)
    if f == "cas" and DATA.get(key) != value[0]:
        return {"type": "fail"}
    if f in ("write", "delete", "cas"):
        DATA[key] = value[1] if f == "cas" else asked.get("value")
    elif f in ("add", "enqueue"):
        DATA.setdefault(key, []).append(value)
    elif f == "dequeue":
        return {"value": DATA[key].pop(0) if DATA.get(key) else None}
    elif f == "acquire":
        if DATA.get(key):
            return {"type": "fail"}
        DATA[key] = DATA["token"] = DATA.get("token", 0) + 1
        return {"value": DATA[key]}
    elif f == "release":
        if DATA.get(key) != value:
            return {"type": "fail"}
        del DATA[key]
    elif f == "txn":
        done = []
        for step, own, element in value:
            if step == "append":
                DATA.setdefault(own, []).append(element)
            done.append([step, own, element if step == "append" else list(DATA.get(own, []))])
        return {"value": done}
    elif f == "read":
        kind = os.environ["LOAD"]
        return {"value": DATA.get(key) if kind == "register" else (sum if kind == "counter" else list)(DATA.get(key, []))}
    return {}


def perform(asked: Json) -> Json:
    if asked.get("seen", 0) > len(LOG):
        return {"id": asked["id"], "type": "fail", "error": "the client is ahead"}
    if asked["f"] not in ("read", "ready"):
        LOG.append({**asked, "number": len(LOG)})
        try:
            write("log", "a", LOG[-1:], syncs=CONTRACT == "synced" and FLAW != "unsynced-log")
            if (count := len(LOG) - RECOVERED) % 3 == 0:
                fold(is_first=FLAW == "second-load" and RECOVERED > 0 and count == 3)
        except OSError:
            os._exit(1)
    return {"id": asked["id"], "type": "ok", "seen": len(LOG) * (CONTRACT == "synced"), **apply(asked)}


class Lines(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            with TURN:
                answer = perform(json.loads(line))
            self.wfile.write(json.dumps(answer).encode() + b"\n")


os.makedirs("snap", exist_ok=True)
LOG, TURN = read("snap/all"), threading.Lock()
DATA: Json = {}
for later in read("log"):
    if later["number"] == len(LOG) or FLAW == "skips-gaps" and later["number"] > len(LOG):
        LOG.append(later)
for record in LOG:
    apply(record)
RECOVERED = len(LOG)
sync(".")
fold()
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
try:
    if sys.argv[3:]:
        socketserver.ThreadingTCPServer.allow_reuse_address = socketserver.ThreadingTCPServer.daemon_threads = True
        socketserver.ThreadingTCPServer(("0.0.0.0", int(sys.argv[3])), Lines).serve_forever()
    sys.stdin.readline()
    for request in sys.stdin:
        print(json.dumps(perform(json.loads(request))), flush=True)
finally:
    if FLAW == "shutdown":
        write("snap/all", "w", LOG)
