"""A node of a replicated key-value store in which the last writer wins.

    python3 node.py --id A --port 8000 --peers http://127.0.0.1:8001,http://127.0.0.1:8002

It answers clients, but never talks to its peers. The steps that are left to you are marked TODO.
`harness run lab2` tests it.
"""

from __future__ import annotations

import argparse
import json
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlparse


class Store:
    """The values of this node. Each has a version: a Lamport timestamp `ts`, and the node `origin` that gave it."""

    def __init__(self, name: str, peers: list[str]) -> None:
        self.name = name
        self.peers = peers
        self.clock = 0
        self.entries: dict[str, dict[str, Any]] = {}
        self.lock = threading.Lock()  # each request has its own thread
        # TODO 4: a node that was killed starts empty. Get the entries of the peers, and advance the clock past them.

    def put(self, key: str, value: Any) -> dict[str, Any]:
        """Stores a client's write, and returns its entry."""
        with self.lock:
            self.clock += 1
            entry = {"value": value, "ts": self.clock, "origin": self.name}
            self.entries[key] = entry
        # TODO 1: send the write to each peer, in the background: post(peer + "/replicate", {"key": key, "entry": entry}).
        # TODO 3: a peer may be down or cut off for a long time. Keep trying until it has the write.
        return entry

    def receive(self, key: str, entry: dict[str, Any]) -> None:
        """Handles a write that a peer has sent."""
        # TODO 2: set the clock to max(clock, entry["ts"]) + 1. Keep the entry with the greater (ts, origin).


def post(url: str, body: Any) -> Any:
    """Sends JSON to a peer and returns its answer. Raises OSError if the peer cannot be reached in time."""
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=2) as answer:
        return json.load(answer)


class Handler(BaseHTTPRequestHandler):
    store: Store

    def do_GET(self) -> None:
        url = urlparse(self.path)
        with self.store.lock:
            entries = dict(self.store.entries)
        key = parse_qs(url.query).get("key", [""])[0]
        if url.path == "/status":
            self.answer(200, {"store": entries})
        elif url.path == "/get" and key in entries:
            self.answer(200, {"ok": True, **entries[key]})
        else:
            self.answer(404, {"ok": False, "error": "not found"})

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/put":
            self.answer(200, {"ok": True, **self.store.put(body["key"], body["value"])})
        elif self.path == "/replicate":
            self.store.receive(body["key"], body["entry"])
            self.answer(200, {"ok": True})
        else:
            self.answer(404, {"ok": False, "error": "not found"})

    def answer(self, status: int, body: Any) -> None:
        data = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, format: str, *args: Any) -> None:
        """Leaves requests out of the log, so that what you print is easy to find."""


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--id", required=True)
    parser.add_argument("--port", type=int, required=True)
    parser.add_argument("--peers", default="")
    args = parser.parse_args()
    Handler.store = Store(args.id, [peer for peer in args.peers.split(",") if peer])
    ThreadingHTTPServer.request_queue_size = 128  # with the default of 5, bursts of requests would wait for a second
    ThreadingHTTPServer(("127.0.0.1", args.port), Handler).serve_forever()


if __name__ == "__main__":
    main()
