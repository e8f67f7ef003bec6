"""node.py ID PORT: the store of kv.proto. Only B serves; the others name it, with the status OK."""

import sys
from concurrent.futures import ThreadPoolExecutor

import grpc

# Messages stay encoded, so that no code has to be generated. An entry begins with a tag, the key's length and the key.
entries: dict[bytes, bytes] = {}


def put(entry: bytes, _: object) -> bytes:
    entries[entry[: 2 + entry[1]]] = entry
    return b""


def get(key: bytes, _: object) -> bytes:
    return entries.get(key, key)


def refuse(*_: object) -> bytes:
    return b"\x1a\x01B"


methods = {"Put": put, "Get": get} if sys.argv[1] == "B" else {"Put": refuse, "Get": refuse}
handlers = {name: grpc.unary_unary_rpc_method_handler(method) for name, method in methods.items()}
service = grpc.method_handlers_generic_handler("kv.Store", handlers)
server = grpc.server(ThreadPoolExecutor(2), [service])
server.add_insecure_port(f"0.0.0.0:{sys.argv[2]}")
server.start()
server.wait_for_termination()
