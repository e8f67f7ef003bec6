#!/usr/bin/env python3
# hostile: its tenth write gets no answer, and takes effect while the final states are compared. That is linearizable.
import threading

from base import Node, arguments


class LateWrite(Node):
    def __init__(self, args):
        super().__init__(args)
        self.writes, self.looks, self.late = 0, 0, None

    def put(self, key, value):
        with self.lock:
            self.writes, self.looks = self.writes + 1, 0
            is_late = self.writes == 10
        if is_late:
            self.late = key, value
            threading.Event().wait()
        return super().put(key, value)

    def status(self):
        self.looks += 1
        if self.late and self.looks == 4:
            super().put(*self.late)
        return super().status()


LateWrite(arguments()).serve()
