"""A store with a journal, and assertions of Antithesis's SDK (`pip install antithesis`).

It syncs the number of its writes, but not the journal that has them, so one assertion fails after a power loss and under
no other fault. With --mended it syncs both.
"""

import argparse
import json
import os
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlparse

from antithesis.assertions import always, reachable, sometimes, unreachable

parser = argparse.ArgumentParser()
parser.add_argument("--port", type=int, required=True)
parser.add_argument("--mended", action="store_true")
args = parser.parse_args()

lock = threading.Lock()
journal = os.open("journal", os.O_RDWR | os.O_CREAT | os.O_APPEND)
counter = os.open("count", os.O_RDWR | os.O_CREAT)
os.fsync(os.open(".", os.O_RDONLY))


def recover() -> list[tuple[str, int]]:
    found: list[tuple[str, int]] = []
    length = 0
    for line in Path("journal").read_bytes().split(b"\n")[:-1]:
        try:
            key, value = json.loads(line)
        except ValueError:
            break
        found.append((key, value))
        length += len(line) + 1
    os.ftruncate(journal, length)
    counted = int(Path("count").read_bytes().strip(b"\0") or 0)
    always(len(found) >= counted, "the journal has every counted write", {"has": len(found), "counted": counted})
    sometimes(len(found) > 0, "a start finds earlier writes")
    sometimes(len(found) > 1_000_000, "a start finds a million writes")
    return found


writes = recover()
store = dict(writes)


class Handler(BaseHTTPRequestHandler):
    def answer(self, status: int, body: dict[str, object]) -> None:
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self) -> None:
        url = urlparse(self.path)
        with lock:
            if url.path == "/status":
                body: dict[str, object] = {"store": dict(store)}
            else:
                body = {"value": store.get(parse_qs(url.query)["key"][0])}
        self.answer(200, body)

    def do_POST(self) -> None:
        if self.path != "/put":
            unreachable("a client posts to another path", {"path": self.path})
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        key, value = request["key"], request["value"]
        with lock:
            os.write(journal, json.dumps([key, value]).encode() + b"\n")
            if args.mended:
                os.fsync(journal)
            writes.append((key, value))
            os.pwrite(counter, b"%012d" % len(writes), 0)
            os.fsync(counter)
            if key in store:
                reachable("a key is overwritten")
            store[key] = value
        self.answer(200, {})

    def log_message(self, format: str, *args: object) -> None:
        pass


ThreadingHTTPServer(("127.0.0.1", args.port), Handler).serve_forever()
