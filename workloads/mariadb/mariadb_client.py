"""A client program for transactions of MariaDB, at the level that its argument names, on the table `txn`."""

import json
import random
import sys
import time
from typing import Any

import pymysql

Json = dict[str, Any]

LEVEL = sys.argv[1].replace("-", " ")
STATEMENTS = {
    "append": "INSERT INTO txn VALUES (%s, %s) ON DUPLICATE KEY UPDATE v = JSON_MERGE_PRESERVE(v, VALUES(v))",
    "w": "INSERT INTO txn VALUES (%s, %s) ON DUPLICATE KEY UPDATE v = VALUES(v)",
    "r": "SELECT v FROM txn WHERE k = %s",
}
# The mean pause after a step, in seconds. It makes transactions overlap, however few CPUs there are.
PAUSE = 0.002

nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
connections: dict[str, Any] = {}


def step(cursor: Any, action: str, key: str, value: Any) -> list[Any]:
    if action == "r":
        cursor.execute(STATEMENTS[action], [key])
        row = cursor.fetchone()
        value = json.loads(row[0]) if row else None
    else:
        cursor.execute(STATEMENTS[action], [key, json.dumps([value] if action == "append" else value)])
    time.sleep(random.expovariate(1 / PAUSE))
    return [action, key, value]


def perform(request: Json) -> Json:
    name = request["node"]
    # A transaction whose COMMIT was never sent has certainly failed, whatever the error.
    outcome = "fail"
    try:
        if name not in connections:
            connections[name] = pymysql.connect(
                host=nodes[name]["host"],
                port=nodes[name]["port"],
                user="root",
                database="test",
                init_command=f"SET SESSION TRANSACTION ISOLATION LEVEL {LEVEL}",
                connect_timeout=0.5,
                read_timeout=1,
            )
        connections[name].begin()
        cursor = connections[name].cursor()
        # `ready` has no steps.
        steps = [step(cursor, *each) for each in request.get("value", [])]
        outcome = "info"
        connections[name].commit()
    except pymysql.Error as error:
        roll_back(name)
        return {"type": outcome, "error": str(error)}
    return {"type": "ok", "value": steps}


def roll_back(name: str) -> None:
    """Some errors undo only their statement, and the next BEGIN would commit the others."""
    if name in connections:
        try:
            connections[name].rollback()
        except pymysql.Error:
            connection = connections.pop(name)
            if connection.open:
                connection.close()


for line in sys.stdin:
    request = json.loads(line)
    print(json.dumps({"id": request["id"], **perform(request)}), flush=True)
