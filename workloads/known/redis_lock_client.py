"""A client program for a lock in one Redis server, as Redis documents it. Its argument is the lease in seconds."""

import json
import sys
import time
import uuid
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

Json = dict[str, Any]

RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end"

lease = int(sys.argv[1])
node = json.loads(input())["nodes"][0]
# After a timeout, redis-py would send SET again, and find the lock held by its own first attempt.
server = redis.Redis(node["host"], node["port"], socket_timeout=1, retry=Retry(NoBackoff(), 0))
owner = uuid.uuid4().hex
valid_until: dict[str, float] = {}


def perform(f: str, key: str) -> Json:
    if f == "acquire":
        asked = time.monotonic()
        if not server.set(key, owner, nx=True, ex=lease):
            return {"type": "fail", "error": "held"}
        valid_until[key] = asked + lease
        return {"type": "ok"}
    # An `ok` says that the client had the right to the lock until now. That ends with the lease, by its own correct clock.
    is_valid = time.monotonic() < valid_until.pop(key, 0)
    server.eval(RELEASE, 1, key, owner)
    return {"type": "ok"} if is_valid else {"type": "fail", "error": "the lease is over"}


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request["f"], request["key"])
    except redis.RedisError as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
