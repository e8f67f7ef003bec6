"""One of several key-value libraries as a node, in its durable settings: one request on each line, and one answer."""

import importlib
import json
import sys
from collections.abc import Callable
from typing import Any

Store = tuple[Callable[[bytes], bytes | None], Callable[[bytes, bytes], None]]


def lmdb(library: Any) -> Store:
    db = library.open(".")

    def get(key: bytes) -> Any:
        with db.begin() as txn:
            return txn.get(key)

    def put(key: bytes, value: bytes) -> None:
        with db.begin(write=True) as txn:
            txn.put(key, value)

    return get, put


def rocksdict(library: Any) -> Store:
    options, writes = library.Options(raw_mode=True), library.WriteOptions()
    options.set_write_buffer_size(64 << 10)  # so that a short load reaches a flush
    writes.sync = True
    db = library.Rdict("db", options)
    return db.get, lambda key, value: db.put(key, value, writes)


def plyvel(library: Any) -> Store:
    db = library.DB(".", create_if_missing=True)
    return db.get, lambda key, value: db.put(key, value, sync=True)


def unqlite(library: Any) -> Store:
    db = library.UnQLite("store.db")

    def put(key: bytes, value: bytes) -> None:
        with db.transaction():
            db[key] = value

    return lambda key: db[key] if db.exists(key) else None, put


def kyotocabinet(library: Any) -> Store:
    db = library.DB(library.DB.GEXCEPTIONAL)
    db.open("store.kch#bnum=64", library.DB.OWRITER | library.DB.OCREATE)

    def put(key: bytes, value: bytes) -> None:
        db.begin_transaction(True)  # hard: it is synced
        db.set(key, value)
        db.end_transaction(True)

    return db.get, put


OPENERS = {opener.__name__: opener for opener in (lmdb, rocksdict, plyvel, unqlite, kyotocabinet)}
read, write = OPENERS[sys.argv[1]](importlib.import_module(sys.argv[1]))

input()  # the line `init` gets no answer
for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, object] = {"type": "ok"}
    try:
        if request["f"] == "write":
            write(request["key"].encode(), request["value"].encode())
        elif request["f"] == "read":
            found = read(request["key"].encode())
            answer["value"] = None if found is None else found.decode(errors="replace")
    except Exception as error:  # noqa: BLE001 (the libraries have no class of errors in common)
        answer = {"type": "fail" if request["f"] == "read" else "info", "error": repr(error)}
    print(json.dumps({"id": request["id"], **answer}), flush=True)
