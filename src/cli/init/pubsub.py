"""A node of a replicated publish/subscribe log.

    python3 node.py --id n1 --config cluster.yaml --data-root DIR

It answers clients, but n1 always leads and no node talks to its peers. The steps that are left to you are marked TODO.
The rules are in docs/guides/log-lab.md, and `harness run pubsub/lab` tests it.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import socketserver
import threading
import time
import uuid
from collections import defaultdict
from collections.abc import Callable


class Log:
    def __init__(self, name: str, nodes: dict[str, dict[str, str]], folder: str) -> None:
        self.name = name
        self.nodes = nodes  # peers are reached at their `host` and `rpc_port`
        # TODO 2: keep the log, the term and the vote in this folder, and read them here (rule 6).
        self.folder = folder
        # TODO 3: elect a leader for each term, as in Raft, and a new one when its heartbeats stop (rules 3 and 5).
        self.term = 1
        self.leader = "n1"
        self.topics: dict[str, list[str]] = defaultdict(list)
        self.ids: set[str] = set()
        self.subscribers: dict[str, list[Callable[[str], None]]] = defaultdict(list)
        self.lock = threading.Lock()  # each connection has its own thread

    def publish(self, topic: str, message_id: str, text: str) -> str:
        """Returns the answer. `OK` promises that the message is never lost; `ERR timeout` leaves the outcome open."""
        if self.leader != self.name:
            return "ERR not_leader"
        if message_id in self.ids:
            return f"OK duplicate {message_id}"
        # TODO 1: send it to the peers, and apply it, here and there, only when a majority holds it (rules 1 and 4).
        self.apply(topic, message_id, text, int(time.time() * 1000))
        return f"OK published {message_id}"

    def apply(self, topic: str, message_id: str, text: str, time_ms: int) -> None:
        """Appends a committed message to its topic, and sends it to the subscribers."""
        if message_id in self.ids:  # a retry may enter the log before the first attempt is committed
            return
        offset = len(self.topics[topic])
        # The fields: topic, id, offset, the leader's clock, corrected time, logical time, the leader, the message.
        fields = f"{topic} {message_id} {offset} {time_ms} {time_ms} {offset} {self.leader} {text}"
        self.ids.add(message_id)
        self.topics[topic].append(fields)
        for send in self.subscribers[topic]:
            send(f"MSG {fields}")

    def command(self, words: list[str], send: Callable[[str], None]) -> str:
        """Returns the answer to a client's line."""
        if words == ["PING"]:
            return "PONG"
        if words == ["STATUS"]:
            role = "leader" if self.leader == self.name else "follower"
            return json.dumps({"role": role, "term": self.term, "leader": self.leader})
        if len(words) >= 5 and words[0] == "PUB" and words[2] == "--id":
            return self.publish(words[1], words[3], " ".join(words[4:]))
        if len(words) >= 3 and words[0] == "PUB" and words[2] != "--id":
            return self.publish(words[1], uuid.uuid4().hex, " ".join(words[2:]))
        if len(words) == 2 and words[0] == "SUB":
            self.subscribers[words[1]].append(send)
            return f"OK subscribed {words[1]}"
        if len(words) == 3 and words[0] == "HISTORY":
            lines = [f"HISTORY {fields}" for fields in self.topics[words[1]][-int(words[2]) :]]
            return "\n".join([*lines, "OK history_end"])
        return "ERR usage"


class Handler(socketserver.StreamRequestHandler):
    log: Log

    def handle(self) -> None:
        for line in self.rfile:
            with self.log.lock:
                self.send(self.log.command(line.decode().split(), self.send))

    def send(self, text: str) -> None:
        with contextlib.suppress(OSError):  # the client may have left
            self.request.sendall(f"{text}\n".encode())


def read_nodes(path: str) -> dict[str, dict[str, str]]:
    """Reads cluster.yaml, a list of nodes with `id`, `host`, `port` and `rpc_port`."""
    nodes: dict[str, dict[str, str]] = {}
    node: dict[str, str] = {}
    with open(path) as table:
        for line in table:
            key, _, value = line.strip(" -\n").partition(": ")
            if key == "id":
                node = nodes[value] = {}
            node[key] = value
    return nodes


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--id", required=True)
    parser.add_argument("--config", required=True)
    parser.add_argument("--data-root", required=True)
    args = parser.parse_args()
    nodes = read_nodes(args.config)
    Handler.log = Log(args.id, nodes, args.data_root)
    socketserver.ThreadingTCPServer.allow_reuse_address = True  # so that it can listen again right after a kill
    socketserver.ThreadingTCPServer.request_queue_size = 128
    address = (nodes[args.id]["host"], int(nodes[args.id]["port"]))
    socketserver.ThreadingTCPServer(address, Handler).serve_forever()


if __name__ == "__main__":
    main()
