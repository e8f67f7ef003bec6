#!/usr/bin/env python3
# Lab 2 with a fixed leader, A: the others refuse everything. With --forgets it loses the last write of each key once nobody
# has written for a second.
import argparse
import json
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

parser = argparse.ArgumentParser()
parser.add_argument("--id", required=True)
parser.add_argument("--port", type=int, required=True)
parser.add_argument("--peers", default="")
parser.add_argument("--forgets", action="store_true")
args = parser.parse_args()
written = {}
last = time.monotonic()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, status, body):
        data = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_POST(self):
        global last
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if args.id != "A":
            return self.answer(503, {"error": "not the leader"})
        written.setdefault(asked["key"], [None]).append(asked["value"])
        last = time.monotonic()
        self.answer(200, {"ok": True})

    def do_GET(self):
        key = parse_qs(urlsplit(self.path).query).get("key")
        if not key:
            return self.answer(404, {"error": "no such path"})
        if args.id != "A":
            return self.answer(503, {"error": "not the leader"})
        values = written.get(key[0], [None])
        lost = args.forgets and len(values) > 1 and time.monotonic() - last > 1
        self.answer(200, {"value": values[-2 if lost else -1]})

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("0.0.0.0", args.port), Handler).serve_forever()
