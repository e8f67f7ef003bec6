"""A client program for sets in Redis Cluster."""

import json
import sys
from functools import cache
from typing import Any

import redis
from redis.cluster import ClusterNode, RedisCluster

Json = dict[str, Any]

nodes = json.loads(input())["nodes"]


@cache
def cluster() -> Any:
    """Connects at the first operation, when the cluster has been created."""
    known = [ClusterNode(node["host"], node["port"]) for node in nodes]
    return RedisCluster(startup_nodes=known, decode_responses=True, socket_timeout=1.5)


def perform(request: Json) -> Json:
    # The driver may send a command twice, which does no harm to a set.
    if request["f"] == "add":
        cluster().sadd(request["key"], request["value"])
        return {"type": "ok"}
    return {"type": "ok", "value": list(cluster().smembers(request["key"]))}


for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = perform(request)
    except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
        answer = {"type": "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
