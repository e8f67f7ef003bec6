"""A node of a key-value store with a leader and quorums.

    NODE_ID=n1 PORT=8000 PEERS=http://127.0.0.1:8001,http://127.0.0.1:8002 WRITE_QUORUM=2 READ_QUORUM=2 python3 node.py

It answers clients, but n1 always leads and no node talks to its peers. The steps that are left to you are marked TODO.
The rules are in docs/guides/quorum-lab.md, and `harness run quorum/lab` tests them.
"""

from __future__ import annotations

import json
import os
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, unquote, urlparse


class Node:
    def __init__(self) -> None:
        self.name = os.environ["NODE_ID"]
        self.peers = [peer for peer in os.environ.get("PEERS", "").split(",") if peer]
        self.write_quorum = int(os.environ.get("WRITE_QUORUM", "2"))
        self.read_quorum = int(os.environ.get("READ_QUORUM", "2"))
        # TODO 3 (rules 1 and 9): elect a leader for each term, and a new one when its heartbeats stop.
        # Its versions must be above those of all earlier leaders.
        self.term = 1
        self.leader = "n1"
        self.version = 0
        self.entries: dict[str, dict[str, Any]] = {}  # a deleted key keeps its entry, with the value None
        self.lock = threading.Lock()  # each request has its own thread
        # TODO 4 (rule 8): a killed node starts empty, and one that was cut off has missed writes. Let it catch up.

    def role(self) -> str:
        return "leader" if self.leader == self.name else "follower"

    def write(self, key: str, value: Any) -> tuple[int, dict[str, Any]]:
        """Handles a write, or a delete if `value` is None. Returns the status and the body of the answer."""
        with self.lock:
            if self.role() != "leader":
                return 503, {"success": False, "error": "not the leader", "leaderId": self.leader}
            self.version += 1
            entry = {"value": value, "version": self.version}
            self.entries[key] = entry
        # TODO 1 (rules 2 to 4, and 7): send the entry to all peers at once with post(), and succeed as soon as
        # `write_quorum` nodes hold it, this one included. Otherwise answer 503 with "achievedQuorum": False.
        return 200, {"success": True, "achievedQuorum": True, "leaderId": self.leader, "version": entry["version"]}

    def read(self, key: str, consistency: str) -> tuple[int, dict[str, Any]]:
        """Handles a read; `consistency` is strong, read_your_writes or eventual."""
        # TODO 2 (rules 5 and 6): only an eventual read may use this node's copy alone.
        # The others take the newest of `read_quorum` copies.
        with self.lock:
            entry = self.entries.get(key)
        if entry is None or entry["value"] is None:
            return 404, {"error": "not found"}
        return 200, {"key": key, "nodeRole": self.role(), **entry}

    def status(self) -> dict[str, Any]:
        with self.lock:
            store = {key: entry for key, entry in self.entries.items() if entry["value"] is not None}
            return {"nodeId": self.name, "role": self.role(), "term": self.term, "leaderId": self.leader, "store": store}


def post(url: str, body: Any) -> Any:
    """Sends JSON to a peer and returns its answer. Raises OSError if the peer cannot be reached in time."""
    request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=1) as answer:
        return json.load(answer)


class Handler(BaseHTTPRequestHandler):
    node: Node

    def do_GET(self) -> None:
        url = urlparse(self.path)
        if url.path == "/status":
            self.answer(200, self.node.status())
        else:
            self.answer(*self.node.read(self.key(), parse_qs(url.query).get("consistency", ["strong"])[0]))

    def do_PUT(self) -> None:
        self.answer(*self.node.write(self.key(), self.body()))

    def do_DELETE(self) -> None:
        self.answer(*self.node.write(self.key(), None))

    def do_POST(self) -> None:
        """Handles messages from peers. Their paths and contents are yours to choose."""
        self.body()
        self.answer(404, {"error": "not found"})

    def key(self) -> str:
        return unquote(urlparse(self.path).path.removeprefix("/key/"))

    def body(self) -> Any:
        return json.loads(self.rfile.read(int(self.headers["Content-Length"])))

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
    Handler.node = Node()
    ThreadingHTTPServer.request_queue_size = 128  # with the default of 5, bursts of requests would wait for a second
    ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()


if __name__ == "__main__":
    main()
