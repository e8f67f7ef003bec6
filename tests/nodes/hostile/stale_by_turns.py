#!/usr/bin/env python3
# hostile: every other state that A shows has the first value of each key.
from base import Handler, Node, arguments


class StaleByTurns(Node):
    def __init__(self, args):
        super().__init__(args)
        self.first, self.turn = {}, 0

    def take(self, write):
        self.first.setdefault(write["key"], write)
        return super().take(write)

    def status(self):
        self.turn += 1
        return super().status() | ({"store": dict(self.first)} if self.args.id == "A" and self.turn % 2 else {})


class OnlyClientsTakeTurns(Handler):
    """Peers ask for the state too, which would shift the turns that the harness sees. Without faults they need none."""

    def do_GET(self):
        if self.headers.get("User-Agent", "").startswith("Python-urllib"):
            self.reply(200, {"store": {}})
        else:
            super().do_GET()


StaleByTurns(arguments()).serve(OnlyClientsTakeTurns)
