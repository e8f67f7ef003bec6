"""A member of a PySyncObj cluster that keeps sets in one of the library's own lists, and serves them over HTTP.

Arguments: the HTTP port, the length at which the log is compacted, and the Raft addresses of all members, its own first.
"""

import json
import random
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from pysyncobj import SyncObj, SyncObjConf, SyncObjException
from pysyncobj.batteries import ReplList

Json = dict[str, Any]

# Longer than the partition, so that a write to the old leader is still open when that returns.
WAIT_SECONDS = 8
# A snapshot is compressed and sent in chunks of 64 KiB. With this many random bytes, it has several.
PADDING_BYTES = 512 * 1024

port, compact, own, *peers = sys.argv[1:]
pairs, padding = ReplList(), ReplList()
padding.rawData().append(random.Random(0).randbytes(PADDING_BYTES))  # every member begins with the same state
settings = SyncObjConf(
    logCompactionMinEntries=int(compact),
    connectionRetryTime=0.25,  # the default of 5 s would outlast the open writes
    appendEntriesUseBatch=False,  # answers come sooner, so few clients are waiting when the partition begins
)
member = SyncObj(own, peers, settings, consumers=[pairs, padding])


def perform(request: Json) -> Json:
    if request["f"] == "status":
        return {"type": "ok", "value": member._isLeader()}
    if request["f"] == "add":
        pairs.append((request["key"], request["value"]), sync=True, timeout=WAIT_SECONDS)
        return {"type": "ok"}
    # When an entry that changes nothing has been applied here, so have all that were acknowledged before.
    pairs.extend([], sync=True, timeout=WAIT_SECONDS)
    return {"type": "ok", "value": [value for key, value in pairs.rawData() if key == request.get("key")]}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            answer = perform(request)
        except SyncObjException as error:
            answer = {"type": "info", "error": f"PySyncObj: {error.errorCode}"}
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())


class Server(ThreadingHTTPServer):
    request_queue_size = 128  # all clients may connect at once


Server(("", int(port)), Handler).serve_forever()
