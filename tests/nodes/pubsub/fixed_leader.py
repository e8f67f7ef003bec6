#!/usr/bin/env python3
# Under pubsub/lab, expected: majority-writes
# The bug: only n1 ever stands for election, so nothing is published while it is away.
from log_base import Node, serve


class FixedLeader(Node):
    def tick(self) -> None:
        if self.id == "n1":
            super().tick()


serve(FixedLeader())
