#!/usr/bin/env python3
# hostile: the origin in each answer to a write has half a megabyte, and all of it would be recorded.
from base import Node, arguments


class LongOrigin(Node):
    def put(self, key, value):
        return dict(super().put(key, value), origin="o" * 500_000)


LongOrigin(arguments()).serve()
