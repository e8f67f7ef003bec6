"""A client program that keeps one lock and its resource in a file, and sends a node something for each write.

lock_client.py SENDS ERROR. It sends the write's `value`, the same in `base64`, or only a `question`.
"""

import base64
import fcntl
import json
import socket
import sys
from pathlib import Path

sends, error = sys.argv[1:]
node = json.loads(input())["nodes"][0]


def send(value):
    text = {"value": value, "base64": base64.b64encode(value.encode()).decode(), "question": "holder"}[sends]
    with socket.create_connection((node["host"], node["port"])) as peer:
        peer.sendall(f"GET /health?about={text} HTTP/1.1\r\nHost: node\r\n\r\n".encode())
        peer.recv(1)


def perform(state, f, value):
    if f == "acquire" and not state["held"]:
        state.update(held=True, token=state["token"] + 1)
        return {"type": "ok", "value": state["token"]}
    if f == "release":
        state["held"] = False
        return {"type": "ok"}
    if f == "write":
        send(str(value["value"]))
        if value["token"] >= state["written"]:
            state["written"] = value["token"]
            return {"type": "ok"}
    return {"type": "fail", "error": error}


for request in map(json.loads, sys.stdin):
    with open("mutex", "w") as mutex:
        fcntl.flock(mutex, fcntl.LOCK_EX)
        file = Path(f"{request['key']}.json")
        state = json.loads(file.read_text()) if file.exists() else {"held": False, "token": 0, "written": 0}
        answer = perform(state, request["f"], request.get("value"))
        file.write_text(json.dumps(state))
    print(json.dumps({"id": request["id"], **answer}), flush=True)
