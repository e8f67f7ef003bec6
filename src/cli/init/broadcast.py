"""A process of a chat in which everybody must see the messages in the same order.

    python3 node.py --id A --config peers.txt

peers.txt has a line `ID HOST PORT` for each process, this one included. Each line of standard input is a message to send.
This process delivers messages as they arrive, so the orders differ. The steps that are left to you are marked TODO.
`harness run broadcast` tests it.
"""

from __future__ import annotations

import argparse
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
        self.lock = threading.Lock()  # one thread reads the input, and another the socket
        # TODO 3: processes are killed and cut off. Let the others go on without them, and let them join again.
        # A process that learns that it was removed prints EVICTED.

    def send(self, to: str, message: dict[str, Any]) -> None:
        # TODO 2: datagrams are lost, duplicated and reordered. Number them, acknowledge them, and send them again.
        self.socket.sendto(json.dumps(message).encode(), self.addresses[to])

    def broadcast(self, text: str) -> None:
        """Handles a line of input."""
        self.sent += 1
        for process in self.addresses:
            self.send(process, {"sender": self.name, "id": f"{self.name}-{self.sent}", "text": text})

    def receive(self, message: dict[str, Any]) -> None:
        """Handles a datagram."""
        # TODO 1: hold the message back until all have agreed on its position. In ISIS each process proposes a number,
        # the sender announces the greatest, and messages are delivered in the order of these numbers.
        self.deliver(message)

    def deliver(self, message: dict[str, Any]) -> None:
        self.delivered += 1
        print(f"DELIVER {self.delivered} {message['sender']} {message['id']} {message['text']}", flush=True)

    def listen(self) -> None:
        while True:
            message = json.loads(self.socket.recv(65536))
            with self.lock:
                self.receive(message)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--id", required=True)
    parser.add_argument("--config", required=True)
    args = parser.parse_args()
    with open(args.config) as table:
        rows = [line.split() for line in table if line.strip()]
    chat = Chat(args.id, {name: (host, int(port)) for name, host, port in rows})
    threading.Thread(target=chat.listen, daemon=True).start()
    print("READY", flush=True)
    for line in sys.stdin:
        with chat.lock:
            chat.broadcast(line.rstrip("\n"))


if __name__ == "__main__":
    main()
