"""A process of a chat in which everybody must see the messages in the same order.

    python3 node.py p1

config.py has the address of each process, this one included. Each line of standard input is a message to send.
This process delivers messages as they arrive, so the orders differ. The steps that are left to you are marked TODO.
The rules are in docs/guides/chat-lab.md, and `harness run broadcast/lab` tests them.
"""

from __future__ import annotations

import argparse
import importlib
import json
import socket
import sys
import threading
from typing import Any


class Chat:
    def __init__(self, name: str, addresses: dict[str, tuple[str, int]]) -> None:
        self.name = name
        self.addresses = addresses
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(addresses[name])
        self.sent = 0
        self.delivered = 0
        self.lock = (
            threading.Lock()
        )  # one thread reads the input, and another the socket
        # TODO 3 (not graded): in `harness run broadcast` processes are killed and cut off. Let the others go on without
        # them there, and let them join again. A process that learns that it was removed prints EVICTED.

    def send(self, to: str, message: dict[str, Any]) -> None:
        # TODO 2 (rules 2, 3 and 7): datagrams are lost, duplicated and reordered. Number them, acknowledge them, send them
        # again, and forget them once they are acknowledged.
        self.socket.sendto(json.dumps(message).encode(), self.addresses[to])

    def broadcast(self, text: str) -> None:
        """Handles a line of input."""
        self.sent += 1
        for process in self.addresses:
            self.send(
                process,
                {"sender": self.name, "id": f"{self.name}-{self.sent}", "text": text},
            )

    def receive(self, message: dict[str, Any]) -> None:
        """Handles a datagram."""
        # TODO 1 (rules 4 to 6): hold the message back until all have agreed on its position. In ISIS each process proposes
        # a number, the sender announces the greatest, and messages are delivered in the order of these numbers.
        self.deliver(message)

    def deliver(self, message: dict[str, Any]) -> None:
        self.delivered += 1
        print(
            f"DELIVER {self.delivered} {message['sender']} {message['id']} {message['text']}",
            flush=True,
        )

    def listen(self) -> None:
        while True:
            message = json.loads(self.socket.recv(65536))
            with self.lock:
                self.receive(message)


def configured() -> Chat:
    parser = argparse.ArgumentParser()
    parser.add_argument("name", nargs="?", help="its name in config.py")
    parser.add_argument("--id", help="its name in the workloads that are not graded")
    parser.add_argument("--config", help="their table, with lines of ID HOST PORT")
    args = parser.parse_args()
    if args.name:
        processes = importlib.import_module("config").PROCESSES
        return Chat(
            args.name,
            {name: (row["host"], row["port"]) for name, row in processes.items()},
        )
    if not (args.id and args.config):
        parser.error("give the name of the process, such as p1")
    with open(args.config) as table:
        rows = [line.split() for line in table if line.strip()]
    return Chat(args.id, {name: (host, int(port)) for name, host, port in rows})


def main() -> None:
    chat = configured()
    threading.Thread(target=chat.listen, daemon=True).start()
    print("READY", flush=True)
    for line in sys.stdin:
        with chat.lock:
            chat.broadcast(line.rstrip("\n"))


if __name__ == "__main__":
    main()
