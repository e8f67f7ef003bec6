"""JSON over as little of HTTP as a protocol file needs. Python's own modules for it take too long to import."""

import json
import socket
from typing import Any, BinaryIO

Json = dict[str, Any]
STATUS = {"ok": "200 OK", "fail": "503 Refused", "info": "500 Unknown"}


def send(peer: socket.socket, first_line: str, message: Json) -> None:
    body = json.dumps(message)
    peer.sendall(f"{first_line}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


def receive(stream: BinaryIO) -> Json:
    length = 0
    while (line := stream.readline()) != b"\r\n":
        if not line:
            raise ConnectionError("the connection was closed")
        if line.lower().startswith(b"content-length:"):
            length = int(line[15:])
    return dict(json.loads(stream.read(length))) if length else {}


def ask(host: str, port: int, request: Json, timeout_s: float) -> Json:
    """Asks once. Without an answer, the outcome is `fail` only if nothing was sent."""
    outcome = "fail"
    try:
        with socket.socket() as peer, peer.makefile("rb") as stream:
            peer.settimeout(timeout_s)
            peer.connect((host, port))
            outcome = "info"
            send(peer, "POST / HTTP/1.1", request)
            return receive(stream)
    except (OSError, ValueError) as error:
        return {"type": outcome, "error": str(error)}
