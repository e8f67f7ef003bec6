"""ZODB as a node: one request on each line of standard input, one answer on standard output."""

import json
import os
import sys

import transaction
import ZODB

pack_every = int(sys.argv[1])
db = ZODB.DB("Data.fs")
root = db.open().root()
folder = os.open(".", os.O_RDONLY)
os.fsync(folder)
os.close(folder)

writes = 0
input()  # the line `init` gets no answer
for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, object] = {"type": "ok"}
    if request["f"] == "write":
        root[request["key"]] = request["value"]
        transaction.commit()
        writes += 1
    elif request["f"] == "read":
        answer["value"] = root.get(request["key"])
    print(json.dumps({"id": request["id"], **answer}), flush=True)
    if pack_every and writes == pack_every:
        db.pack()
        writes = 0
