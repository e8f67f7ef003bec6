"""As little of gRPC as one method with numbers in its answers needs. Headers of requests are not read."""

import json
import socket
from collections.abc import Callable
from typing import BinaryIO

from wire import Json

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
PROTO = """syntax = "proto3";
service Store { rpc Do(Request) returns (Answer); }
message Request { string f = 1; string key = 2; string value = 3; }
message Answer { optional int64 value = 1; repeated int64 entries = 2; }"""
# OK, ABORTED and UNAVAILABLE.
STATUS = {"ok": "0", "fail": "10", "info": "14"}
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM = ACK = 1
END_HEADERS = 4


def frame(kind: int, flags: int, call: bytes, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + call + payload


def header(name: str, value: str) -> bytes:
    return f"\0{len(name):c}{name}{len(value):c}{value}".encode()


def varint(number: int) -> bytes:
    number %= 1 << 64
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def decode(message: bytes) -> Json:
    op: Json = {}
    while message:
        name, end = ("f", "key", "value")[(message[0] >> 3) - 1], 2 + message[1]
        op[name] = json.loads(message[2:end]) if name == "value" else message[2:end].decode()
        message = message[end:]
    return op


def encode(value: int | list[int] | None) -> bytes:
    if isinstance(value, list):
        return b"".join(b"\x10" + varint(entry) for entry in value)
    return b"" if value is None else b"\x08" + varint(value)


def serve(peer: socket.socket, stream: BinaryIO, answer_to: Callable[[Json], Json]) -> None:
    stream.read(len(PREFACE))
    peer.sendall(frame(SETTINGS, 0, bytes(4)))
    while len(head := stream.read(9)) == 9:
        kind, flags, call, payload = head[3], head[4], head[5:], stream.read(int.from_bytes(head[:3], "big"))
        if kind == SETTINGS and flags != ACK:
            peer.sendall(frame(SETTINGS, ACK, call))
        if kind == DATA and payload:
            answer = answer_to(decode(payload[5:]))
            message = encode(answer.get("value"))
            peer.sendall(
                frame(HEADERS, END_HEADERS, call, header(":status", "200") + header("content-type", "application/grpc"))
                + frame(DATA, 0, call, len(message).to_bytes(5, "big") + message)
                + frame(HEADERS, END_HEADERS | END_STREAM, call, header("grpc-status", STATUS[answer["type"]]))
            )
