"""A client program for the access control list of one Redis server: a register is a user, and its value a key pattern."""

import json
import sys
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

Json = dict[str, Any]

node = json.loads(input())["nodes"][0]
# After a timeout, redis-py would send a write again, and the first attempt could take effect after the `ok`.
server = redis.Redis(node["host"], node["port"], socket_timeout=1, decode_responses=True, retry=Retry(NoBackoff(), 0))


def perform(request: Json) -> Json:
    if request["f"] == "write":
        server.execute_command("ACL", "SETUSER", request["key"], "resetkeys", f"~{request['value']}")
        server.execute_command("ACL", "SAVE")
        return {"type": "ok"}
    user = server.execute_command("ACL", "GETUSER", request["key"])
    return {"type": "ok", "value": user[user.index("keys") + 1].lstrip("~") if user else None}


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request)
    except redis.RedisError as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
