#!/usr/bin/env python3
"""Solutions of the assignment in docs/guides/chat-lab.md that differ from the bundled chat: `assignment.py [WORD…] p1`.

Without a word it is ISIS over UDP, as the rules describe it. With `sequencer` the last process orders all messages, and with
`hides-own` no process prints its own. The other words are mistakes: `no-tie-break`, `no-queue` and `keeps-sent`.
"""

import importlib
import itertools
import json
import socket
import sys
import threading
import time
from typing import Any

*WORDS, ME = sys.argv[1:]
ADDRESSES = {
    name: (row["host"], row["port"])
    for name, row in importlib.import_module("config").PROCESSES.items()
}
AGAIN_S = 0.3


class Channels:
    """Carries each message once and in order, to the method that its first item names."""

    def __init__(self) -> None:
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(ADDRESSES[ME])
        self.lock = threading.Lock()
        self.room = threading.Semaphore(8)
        self.sent = dict.fromkeys(ADDRESSES, 0)
        self.handled = dict.fromkeys(ADDRESSES, 0)
        self.unacknowledged: dict[tuple[str, int], bytes] = {}
        self.early: dict[tuple[str, int], list[Any]] = {}

    def send(self, to: str, *message: Any) -> None:
        if to == ME:
            getattr(self, message[0])(ME, *message[1:])
            return
        self.sent[to] += 1
        data = self.unacknowledged[to, self.sent[to]] = json.dumps(
            [ME, self.sent[to], message]
        ).encode()
        self.socket.sendto(data, ADDRESSES[to])

    def send_all(self, *message: Any) -> None:
        for to in ADDRESSES:
            self.send(to, *message)

    def repeat(self) -> None:
        while True:
            time.sleep(AGAIN_S)
            with self.lock:
                for (to, _), data in self.unacknowledged.items():
                    self.socket.sendto(data, ADDRESSES[to])

    def listen(self) -> None:
        while True:
            peer, number, message = json.loads(self.socket.recv(65536))
            with self.lock:
                if message is None:
                    self.unacknowledged.pop((peer, number), None)
                    continue
                self.socket.sendto(
                    json.dumps([ME, number, None]).encode(), ADDRESSES[peer]
                )
                if number > self.handled[peer]:
                    self.early[peer, number] = message
                while due := self.early.pop((peer, self.handled[peer] + 1), None):
                    self.handled[peer] += 1
                    getattr(self, due[0])(peer, *due[1:])

    def deliver(self, sender: str, number: int, text: str) -> None:
        if sender == ME:
            self.room.release()
        if sender != ME or "hides-own" not in WORDS:
            print(f"[{sender} | {number}] {text}", flush=True)


class Sequencer(Channels):
    numbers = itertools.count(1)

    def say(self, _line: int, text: str) -> None:
        self.send(max(ADDRESSES), "order", text)

    def order(self, sender: str, text: str) -> None:
        self.send_all("ordered", sender, next(self.numbers), text)

    def ordered(self, _sequencer: str, sender: str, number: int, text: str) -> None:
        self.deliver(sender, number, text)


class Isis(Channels):
    def __init__(self) -> None:
        super().__init__()
        self.counter = 0
        self.queue: dict[tuple[str, int], tuple[int, bool, str]] = {}
        self.proposals: dict[int, list[int]] = {}

    def say(self, line: int, text: str) -> None:
        self.send_all("message", line, text)

    def message(self, sender: str, line: int, text: str) -> None:
        self.counter += 1
        self.queue[sender, line] = (self.counter, False, text)
        self.send(sender, "proposal", line, self.counter)

    def proposal(self, _peer: str, line: int, number: int) -> None:
        self.proposals.setdefault(line, []).append(number)
        if len(self.proposals[line]) == len(ADDRESSES):
            self.send_all("agreed", line, max(self.proposals.pop(line)))

    def agreed(self, sender: str, line: int, number: int) -> None:
        self.counter = max(self.counter, number)
        self.queue[sender, line] = (number, True, self.queue[sender, line][2])
        for key in sorted(
            self.queue,
            key=lambda key: (self.queue[key][0], "no-tie-break" in WORDS or key),
        ):
            number, is_agreed, text = self.queue[key]
            if is_agreed:
                del self.queue[key]
                self.deliver(key[0], number, text)
            elif "no-queue" not in WORDS:
                break


def main() -> None:
    chat = Sequencer() if "sequencer" in WORDS else Isis()
    for task in (chat.listen, chat.repeat):
        threading.Thread(target=task, daemon=True).start()
    kept = []
    for line, text in enumerate(sys.stdin):
        if "keeps-sent" in WORDS:
            kept.append(text)
        chat.room.acquire()
        with chat.lock:
            chat.say(line, text.rstrip("\n"))


main()
