#!/usr/bin/env python3
# expected: log
# The bug: any reply of a peer commits the whole log, also the entries that were added after the request was sent.
from log_base import Node, serve


class CommitsOnAnyReply(Node):
    def advance(self):
        self.commit = len(self.log)
        self.apply()


serve(CommitsOnAnyReply())
