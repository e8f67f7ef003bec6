"""A client program for sets and for transactions on lists in PostgreSQL under Patroni. Its argument says whether replication is synchronous."""

import json
import sys
from typing import Any

import psycopg2
import psycopg2.errors

Json = dict[str, Any]

STATEMENTS = {
    "add": "INSERT INTO elements VALUES (%(key)s, %(value)s) RETURNING NULL",
    "read": "SELECT ARRAY(SELECT v FROM elements WHERE k = %(key)s ORDER BY place)",
    "status": "SELECT NOT pg_is_in_recovery()",
}

state = "sync" if sys.argv[1] == "true" else "async"
nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
connections: dict[str, Any] = {}


def is_ready(cursor: Any) -> bool:
    """Whether the node has the table, which a primary creates once all others follow it."""
    cursor.execute("SELECT to_regclass('elements') IS NOT NULL")
    if cursor.fetchone()[0]:
        return True
    # A base backup is listed too, but not under the name of a node.
    cursor.execute("SELECT application_name, sync_state FROM pg_stat_replication WHERE state = 'streaming'")
    standbys = {name: kind for name, kind in cursor.fetchall() if name in nodes}
    if len(standbys) == len(nodes) - 1 and state in standbys.values():
        cursor.execute("CREATE TABLE elements (k text, v bigint, place serial)")
    return False


def transact(cursor: Any, steps: list[list[Any]]) -> list[list[Any]]:
    done = []
    cursor.execute("BEGIN")
    for action, key, value in steps:
        cursor.execute(STATEMENTS["read" if action == "r" else "add"], {"key": key, "value": value})
        done.append([action, key, cursor.fetchone()[0] if action == "r" else value])
    cursor.execute("COMMIT")
    return done


def perform(request: Json) -> Json:
    name = request["node"]
    if name not in connections:
        try:
            connections[name] = psycopg2.connect(host=nodes[name]["host"], port=nodes[name]["port"], user="postgres")
        except psycopg2.Error as error:
            return {"type": "fail", "error": str(error)}
        connections[name].autocommit = True
    try:
        with connections[name].cursor() as cursor:
            if request["f"] == "ready":
                return {"type": "ok"} if is_ready(cursor) else {"type": "fail", "error": "the standbys do not follow yet"}
            if request["f"] == "txn":
                value = transact(cursor, request["value"])
            else:
                cursor.execute(STATEMENTS[request["f"]], request)
                value = cursor.fetchone()[0]
            # PostgreSQL warns when it ends the wait for a standby, and reports success all the same.
            if connections[name].notices:
                return {"type": "info", "error": connections[name].notices.pop()}
            return {"type": "ok", "value": value}
    except psycopg2.errors.ReadOnlySqlTransaction as error:
        # It may be within a transaction.
        connections.pop(name).close()
        return {"type": "fail", "error": str(error)}
    except psycopg2.Error as error:
        connections.pop(name).close()
        return {"type": "info", "error": str(error)}


for line in sys.stdin:
    request = json.loads(line)
    print(json.dumps({"id": request["id"], **perform(request)}), flush=True)
