"""The system under test: a box office that keeps the ticket of each sold seat in a file. Put your own system in its place."""

import json
import os
import sys
import threading
import time
from collections import defaultdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PORT, IS_LOCKING = int(sys.argv[1]), sys.argv[2] == "true"
locks: defaultdict[str, threading.Lock] = defaultdict(threading.Lock)


def perform(action: str, seat: str, ticket: int | None) -> int | bool | None:
    file = Path(f"seat-{seat}")
    holder = int(file.read_text()) if file.exists() else None
    if action == "reserve" and holder is None:
        time.sleep(0.01)  # the card is charged; without the lock, another buyer finds the seat free meanwhile
        draft = Path(f"ticket-{ticket}")
        draft.write_text(str(ticket))
        os.replace(draft, file)
        return ticket
    if action == "cancel":
        is_held = holder is not None and holder == ticket
        if is_held:
            file.unlink(missing_ok=True)
        return is_held
    return holder


class Office(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with locks[asked["seat"]] if IS_LOCKING else threading.Lock():
            body = json.dumps(perform(self.path[1:], asked["seat"], asked["ticket"])).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer(("", PORT), Office).serve_forever()
