"""A client program for transactions of PostgreSQL, at the level that its argument names, on the table `txn`."""

import json
import random
import sys
import time
from typing import Any

import psycopg2
import psycopg2.errors

Json = dict[str, Any]

LEVEL = sys.argv[1].replace("-", " ")
STATEMENTS = {
    "append": "INSERT INTO txn VALUES (%s, %s) ON CONFLICT (k) DO UPDATE SET v = txn.v || EXCLUDED.v",
    "w": "INSERT INTO txn VALUES (%s, %s) ON CONFLICT (k) DO UPDATE SET v = EXCLUDED.v",
    "r": "SELECT (SELECT v FROM txn WHERE k = %s)",
}
# The mean pause after a step, in seconds. It makes transactions overlap, however few CPUs there are.
PAUSE = 0.002

nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
connections: dict[str, Any] = {}


def step(cursor: Any, action: str, key: str, value: Any) -> list[Any]:
    if action == "r":
        cursor.execute(STATEMENTS[action], [key])
        value = cursor.fetchone()[0]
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
            connections[name] = psycopg2.connect(host=nodes[name]["host"], port=nodes[name]["port"], user="postgres")
            connections[name].autocommit = True
        cursor = connections[name].cursor()
        cursor.execute(f"BEGIN ISOLATION LEVEL {LEVEL}")
        # `ready` has no steps.
        steps = [step(cursor, *each) for each in request.get("value", [])]
        outcome = "info"
        cursor.execute("COMMIT")
    except psycopg2.Error as error:
        if isinstance(error, psycopg2.errors.SerializationFailure):
            outcome = "fail"
        roll_back(name)
        # The further lines name processes and rows, so the report could not count errors of one kind together.
        return {"type": outcome, "error": str(error).partition("\n")[0]}
    return {"type": "ok", "value": steps}


def roll_back(name: str) -> None:
    if name in connections:
        try:
            connections[name].cursor().execute("ROLLBACK")
        except psycopg2.Error:
            connections.pop(name).close()


for line in sys.stdin:
    request = json.loads(line)
    print(json.dumps({"id": request["id"], **perform(request)}), flush=True)
