"""A client program for sets in Redis with Sentinel. Its argument is the number of replicas that must confirm an operation."""

import json
import sys
from functools import cache
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import MasterNotFoundError, Sentinel

Json = dict[str, Any]

# By default, redis-py sends a command again after a timeout, and reports only how the last attempt ended.
OPTIONS: Json = {"socket_timeout": 0.8, "socket_connect_timeout": 0.3, "retry": Retry(NoBackoff(), 0)}

replicas = int(sys.argv[1])
nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
sentinels = Sentinel([(node["host"], node["ports"]["sentinel"]) for node in nodes.values()], sentinel_kwargs=OPTIONS)


@cache
def server(host: str, port: int) -> Any:
    return redis.Redis(host, port, decode_responses=True, **OPTIONS)


def is_ready(node: Json) -> bool:
    """Whether the node could take part in a failover."""
    peers = server(node["host"], node["ports"]["sentinel"]).sentinel_master("main")["num-other-sentinels"]
    link = server(node["host"], node["port"]).info("replication").get("master_link_status", "up")
    return bool(peers == len(nodes) - 1 and link == "up")


def perform(request: Json) -> Json:
    if request["f"] == "ready":
        return {"type": "ok" if is_ready(nodes[request["node"]]) else "fail"}
    if request["f"] == "status":
        node = nodes[request["node"]]
        return {"type": "ok", "value": server(node["host"], node["port"]).info("replication")["role"] == "master"}
    # Asked each time: an old primary keeps its connections and its role for seconds after Sentinel has replaced it.
    primary = server(*sentinels.discover_master("main"))
    # WAIT is about the writes of its own connection, and a pipeline has one.
    commands = primary.pipeline(transaction=False)
    if request["f"] == "add":
        commands.sadd(request["key"], request["value"])
    else:
        # A read may show what only the primary has. The replicas have all that once they confirm a later write.
        commands.smembers(request["key"]).incr(f"{request['key']}/reads")
    result, *_, copies = commands.wait(replicas, 300).execute()
    if copies < replicas:
        return {"type": "info", "error": f"{copies} replicas have confirmed it"}
    return {"type": "ok", "value": list(result) if request["f"] == "read" else None}


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request)
    except redis.RedisError as error:
        answer = {"type": "fail" if isinstance(error, MasterNotFoundError) else "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
