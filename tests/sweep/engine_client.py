"""The driver of `engine.py` as a server. It keeps one connection, and remembers the longest log that it has seen."""

import json
import socket
import sys

node, seen = json.loads(input())["nodes"][0], 0
with socket.socket() as link, link.makefile() as answers:
    for number, asked in enumerate(map(json.loads, sys.stdin)):
        try:
            if number == 0:
                link.connect((node["host"], node["port"]))
            link.sendall(json.dumps({**asked, "seen": seen}).encode() + b"\n")
            answer = json.loads(answers.readline())
        except (OSError, ValueError) as error:
            print(json.dumps({"id": asked["id"], "type": "info", "error": repr(error)}), flush=True)
            break
        seen = max(seen, answer.pop("seen", 0))
        print(json.dumps(answer), flush=True)
