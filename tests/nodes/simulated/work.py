"""Makes many calls without a wait, and prints of each kind whether it took more than 15 µs a call by the clock."""

import os
import socket
import tempfile
import time


def timed(name, count, call):
    began = time.monotonic()
    for _ in range(count):
        call()
    print(name, time.monotonic() - began > count * 15e-6)


with tempfile.TemporaryFile(buffering=0) as file:
    timed("write", 10_000, lambda: file.write(b"0123456789ab"))
    file.seek(0)
    timed("read", 120_000, lambda: file.read(1))
one, other = socket.socketpair()
timed("send", 5_000, lambda: (one.send(b"x"), other.recv(1)))
timed("poll", 10_000, os.times)
one.close()
timed("read at the end", 10_000, lambda: other.recv(1))
