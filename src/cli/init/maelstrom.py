#!/usr/bin/env python3
"""A node for Maelstrom's workloads and the Gossip Glomers challenges.

    harness glomers 1 --bin ./node.py

It passes challenge 1 as it is. The steps that are left to you are marked TODO, below the class `Node`.
Messages are lines of JSON on standard input and output, so print everything else with `log`.
"""

from __future__ import annotations

import heapq
import itertools
import json
import queue
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

Body = dict[str, Any]
Message = dict[str, Any]  # {"src": "c1", "dest": "n0", "body": {"type": "echo", "msg_id": 1, ...}}
Handler = Callable[[Message], None]

# Codes of errors. After a timeout it is unknown whether the request took effect.
TIMEOUT, NOT_SUPPORTED, KEY_MISSING, PRECONDITION_FAILED = 0, 10, 20, 22


def log(*words: object) -> None:
    """Writes to the node's log, which is among the results of the run."""
    print(*words, file=sys.stderr, flush=True)


class Node:
    """Calls handlers, callbacks and timers one at a time. They need no locks, but must not sleep or wait."""

    def __init__(self) -> None:
        self.id = ""
        self.peers: list[str] = []  # the other nodes
        self._handlers: dict[str, Handler] = {"init": self._init}
        self._callbacks: dict[int, Callable[[Body], None]] = {}
        self._timers: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = itertools.count(1)

    def on(self, kind: str) -> Callable[[Handler], Handler]:
        """`@node.on("echo")` lets a function handle the messages of this type."""

        def register(handler: Handler) -> Handler:
            self._handlers[kind] = handler
            return handler

        return register

    def send(self, dest: str, body: Body) -> None:
        """Sends a message that expects no reply. Between nodes, a partition may lose it."""
        print(json.dumps({"src": self.id, "dest": dest, "body": body}), flush=True)

    def reply(self, request: Message, **fields: object) -> None:
        """Answers a request of the type `x` with `x_ok` and these fields."""
        asked = request["body"]
        self.send(request["src"], {"type": asked["type"] + "_ok", "in_reply_to": asked["msg_id"], **fields})

    def rpc(self, dest: str, body: Body, callback: Callable[[Body], None], timeout: float = 1.0) -> None:
        """Asks a node, or a service such as "seq-kv". `callback` is called once, with the body of the reply.

        After `timeout` seconds without a reply, that is {"type": "error", "code": TIMEOUT}.
        """
        msg_id = next(self._numbers)
        self._callbacks[msg_id] = callback
        self.send(dest, {**body, "msg_id": msg_id})
        self.after(timeout, lambda: self._answered(msg_id, {"type": "error", "code": TIMEOUT}))

    def after(self, seconds: float, action: Callable[[], None]) -> None:
        """Calls `action` once, later."""
        heapq.heappush(self._timers, (time.monotonic() + seconds, next(self._numbers), action))

    def every(self, seconds: float, action: Callable[[], None]) -> None:
        """Calls `action` again and again, as soon as the node knows its id and its peers."""

        def tick() -> None:
            self.after(seconds, tick)
            if self.id:
                action()

        self.after(seconds, tick)

    def run(self) -> None:
        """Serves until standard input ends."""
        lines: queue.SimpleQueue[str | None] = queue.SimpleQueue()

        def read() -> None:
            # Not `sys.stdin`: its lock would keep Python from ending after an exception.
            with open(0, encoding="utf-8", closefd=False) as stdin:
                for line in stdin:
                    lines.put(line)
            lines.put(None)

        threading.Thread(target=read, daemon=True).start()
        while True:
            while self._timers and self._timers[0][0] <= time.monotonic():
                heapq.heappop(self._timers)[2]()
            try:
                line = lines.get(timeout=max(0, self._timers[0][0] - time.monotonic()) if self._timers else None)
            except queue.Empty:
                continue
            if line is None:
                return
            self._receive(json.loads(line))

    def _receive(self, message: Message) -> None:
        body = message["body"]
        if "in_reply_to" in body:
            self._answered(body["in_reply_to"], body)
        elif body["type"] in self._handlers:
            self._handlers[body["type"]](message)
        else:
            text = f"node.py has no handler for {body['type']}"
            log(text)
            if "msg_id" in body:
                self.reply(message, type="error", code=NOT_SUPPORTED, text=text)

    def _answered(self, msg_id: int, body: Body) -> None:
        if callback := self._callbacks.pop(msg_id, None):
            callback(body)

    def _init(self, message: Message) -> None:
        self.id = message["body"]["node_id"]
        self.peers = [other for other in message["body"]["node_ids"] if other != self.id]
        self.reply(message)


node = Node()


@node.on("echo")
def echo(message: Message) -> None:
    node.reply(message, echo=message["body"]["echo"])


# TODO 2: handle `generate`, and reply with an `id` that no node has given before. Nodes may be cut off from each other,
# but each has its own `node.id`.
#
# TODO 3a: handle `broadcast`, whose `message` is a number to keep, and `read`, whose reply has all of them as the list
# `messages`. Reply to `topology` too: it suggests neighbours for each node, which you may ignore.
#
# TODO 3b: pass each new number on to `node.peers`, with `node.send` and a type of message of your own.
#
# TODO 3c: partitions lose messages. Use `node.rpc` and send again after a timeout, or repeat what a peer has not
# acknowledged with `node.every`.
#
# TODO 3d and 3e: send fewer messages. Collect numbers for a while, and choose whom to tell.
#
# TODO 4 to 6: `add` and `read` of a counter, logs, and transactions. Services keep values for all nodes:
#
#     node.rpc("lin-kv", {"type": "cas", "key": "x", "from": 1, "to": 2, "create_if_not_exists": True}, callback)

if __name__ == "__main__":
    node.run()
