"""diskcache as a node: one request on each line of standard input, one answer on standard output."""

import json
import os
import sys

import diskcache

# 2 is SQLite's `synchronous=FULL`. Nothing may be evicted, as that would look like a loss.
cache = diskcache.Cache(".", sqlite_synchronous=2, disk_min_file_size=int(sys.argv[1]), eviction_policy="none")
folder = os.open(".", os.O_RDONLY)
os.fsync(folder)
os.close(folder)

input()  # the line `init` gets no answer
for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, object] = {"type": "ok"}
    if request["f"] == "write":
        cache.set(request["key"], request["value"])
    elif request["f"] == "read":
        answer["value"] = cache.get(request["key"])
    print(json.dumps({"id": request["id"], **answer}), flush=True)
