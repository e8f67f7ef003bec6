#!/usr/bin/env python3
# hostile: every other state that it shows has the first value of each key.
from base import Node, arguments


class StaleByTurns(Node):
    def __init__(self, args):
        super().__init__(args)
        self.first, self.turn = {}, 0

    def take(self, write):
        self.first.setdefault(write["key"], write)
        return super().take(write)

    def status(self):
        self.turn += 1
        return super().status() | ({"store": dict(self.first)} if self.turn % 2 else {})


StaleByTurns(arguments()).serve()
