"""A last-writer-wins store whose members change, with one bug each of joining, leaving and upgrading.

Each node fetches the writes of the other members a few times a second. It speaks the protocol `lab2`.
"""

import argparse
import json
import os
import threading
import time
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlparse

parser = argparse.ArgumentParser()
parser.add_argument("--id")
parser.add_argument("--port", type=int)
parser.add_argument("--peers", help="id=host:port of all other nodes")
parser.add_argument("--format", type=int, default=1, help="of what nodes send each other")
parser.add_argument("--joined", action="store_true")
parser.add_argument("--bug", choices=["none", "no-backfill", "no-handover", "new-format"])
options = parser.parse_args()
peers = dict(peer.split("=") for peer in options.peers.split(","))
lock, store, has_left = threading.RLock(), {}, threading.Event()
started = time.time_ns() // 1000


def keep(key, entry, log):
    with lock:
        held = store.get(key)
        if not held or (entry["ts"], entry["origin"]) > (held["ts"], held["origin"]):
            store[key] = entry
            if log:
                log.write(json.dumps([key, entry]) + "\n")


if os.path.exists("log"):
    with open("log") as old:
        for line in old:
            keep(*json.loads(line), None)
log = open("log", "a", buffering=1)  # noqa: SIM115


def ask(peer, path):
    connection = HTTPConnection(peers[peer], timeout=0.3)
    try:
        connection.request("GET", path)
        return json.loads(connection.getresponse().read())
    except (OSError, HTTPException, ValueError):
        return None
    finally:
        connection.close()


def fetch(peer):
    answer = ask(peer, f"/writes?format={options.format}")
    if answer is None or answer["format"] > options.format:
        return False
    for key, entry in answer["store"].items():
        if not (options.bug == "no-backfill" and options.joined and entry["ts"] < started):
            keep(key, entry, log)
    return True


def follow(peer):
    while not has_left.wait(0.4):
        fetch(peer)


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize, disable_nagle_algorithm = "HTTP/1.1", -1, True

    def log_message(self, *_):
        pass

    def do_GET(self):
        url = urlparse(self.path)
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        status, answer = self.answer(url.path, {name: values[0] for name, values in parse_qs(url.query).items()}, body)
        data = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_POST = do_GET

    def answer(self, path, query, body):
        if path == "/remove":
            # A node takes no more writes before it is asked for its last ones.
            is_closed = ask(query["id"], "/close") is not None
            is_saved = is_closed and (options.bug == "no-handover" or fetch(query["id"]))
            return (200 if is_saved else 503), {}
        with lock:
            if path == "/close":
                has_left.set()
                return 200, {}
            if path == "/writes":
                spoken = options.format if options.bug == "new-format" else min(options.format, int(query["format"]))
                is_gone = has_left.is_set() and options.bug == "no-handover"
                return 200, {"format": spoken, "store": {} if is_gone else dict(store)}
            if path == "/put" and has_left.is_set():
                return 503, {}
            if path == "/put":
                entry = {"value": body["value"], "ts": time.time_ns() // 1000, "origin": options.id}
                keep(body["key"], entry, log)
                return 200, {"ok": True, **entry}
            if path == "/get":
                return (200, {"ok": True, **store[query["key"]]}) if query["key"] in store else (404, {})
            return 200, {"store": dict(store)}


for peer in peers:
    threading.Thread(target=follow, args=(peer,), daemon=True).start()
ThreadingHTTPServer(("0.0.0.0", options.port), Handler).serve_forever()
