"""A node of the test store: store.py SETTINGS ID VERSION PORT HOLDER_HOST HOLDER_PORT.

Why it is right without a flaw: one fixed node, the holder, puts all changes into one log, and syncs each before anybody
sees it. The others pass a change on, once. A front passes reads on too. A replica has a prefix of the log, and catches
up before each read, or with `lagging` before its first. So the store is linearizable, but for lagging reads, and loses
nothing while the holder keeps its file. A session read never lags. With a `skew`, the write with the highest timestamp wins, so
the store only converges. A monitor only asks whether the holder is there. A node that has to find the holder
first can find no other node, as no other answers, and until then it refuses what it would pass on. With `sessions`, the holder
serves only nodes that have a connection to its present process; a keep-alive tells them when that is gone.
"""

import json
import os
import socket
import sys
import threading
import time
from binascii import crc32
from contextlib import suppress
from random import Random

import over_grpc
from flaw import Flaw
from state import apply, reads_only, replay
from surroundings import enter, find
from wire import STATUS, Json, ask, receive, send

REFUSAL = {"type": "fail", "error": "not now"}
TERM_S = 0.7


class Node:
    def __init__(self, settings: Json, name: str, version: str, holder: tuple[str, int]) -> None:
        self.settings, self.holder = settings, holder
        self.role = "holder" if name == settings["holder"] else settings["others"]
        if name == "monitor":
            self.role = "monitor"
        self.flaw = Flaw(name, version, settings)
        self.changed = threading.Condition()
        self.log: list[Json] = []
        self.caught_up = False
        self.is_sealed = "seal" in settings
        self.chance = Random(name)
        self.found: str | None = None
        self.session = os.urandom(8).hex()
        try:
            if self.role in ("holder", "replica"):
                self.recover()
        except OSError as error:
            sys.exit(f"the log cannot be read: {error}")
        time.sleep(settings.get("start_s", 0))
        self.serves_from = time.monotonic() + (settings.get("warm_up_s", 0) if self.flaw.restarted else 0)

    def recover(self) -> None:
        self.file = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o644)
        whole = 0
        with open("log", "rb") as lines:
            for line in lines:
                if line[:8] != b"%08x" % crc32(line[8:]):
                    os.ftruncate(self.file, whole)
                    break
                self.log.append(json.loads(line[8:]))
                whole += len(line)
        # The last process may have been killed between a write and its sync.
        os.fsync(self.file)
        self.flaw.forgotten(self.log)

    def append(self, ops: list[Json]) -> None:
        lines = [json.dumps(op).encode() + b"\n" for op in ops]
        os.write(self.file, b"".join(b"%08x" % crc32(line) + line for line in lines))
        os.fsync(self.file)
        self.log += ops
        self.flaw.forgotten(self.log)
        self.changed.notify_all()

    def ask_holder(self, request: Json) -> Json:
        (host, port), how = self.holder, self.settings.get("finds_by")
        if not (found := (self.found or find(how, host)) if how else host):
            return REFUSAL
        answer = ask(found, port, {**request, "session": self.session}, 0.6)
        # The search begins anew after each failure, so that faults hit it too.
        self.found = found if answer["type"] == "ok" else None
        if self.found and not self.flaw.noted(reached := f"{self.flaw.node}.reached"):
            self.flaw.note(reached)
        return answer

    def keep_session(self) -> None:
        while self.settings.get("sessions") and self.role != "holder":
            with socket.socket() as peer, peer.makefile("rb") as stream, suppress(OSError):
                peer.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, self.settings["sessions"] == "keeps-alive")
                for option in [socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT]:
                    peer.setsockopt(socket.IPPROTO_TCP, option, 1)
                peer.settimeout(0.3)
                peer.connect(self.holder)
                send(peer, "POST / HTTP/1.1", {"f": "session"})
                self.session = receive(stream)["value"]
                peer.settimeout(None)
                peer.recv(1)
            time.sleep(0.02)

    def catch_up(self, wait_s: float) -> bool:
        after = len(self.log)
        answer = self.ask_holder({"f": "replicate", "after": after, "wait_s": wait_s})
        if answer["type"] != "ok":
            return False
        with self.changed:
            if new := answer["value"][len(self.log) - after :]:
                self.append(new)
        self.caught_up = True
        return True

    def replicate(self) -> None:
        while self.role == "replica":
            self.catch_up(0.2)
            time.sleep(0.05)
        while self.role == "monitor":
            self.ask_holder({"f": "replicate", "after": 1 << 30, "wait_s": 0})
            time.sleep(0.2)

    def forget_unasked(self) -> None:
        """A loss has to be noted even if the harness never asks again."""
        while self.flaw.name == "forgets" and not self.flaw.due("forgets"):
            time.sleep(0.03)
        with self.changed:
            self.flaw.forgotten(self.log)

    def stop_once(self) -> None:
        """As a node does that has lost its lease."""
        if (stops := self.settings.get("stops")) and stops["node"] == self.flaw.node and not self.flaw.noted("stopped"):
            while self.flaw.load_s() < stops["at_s"]:
                time.sleep(0.05)
            self.flaw.note("stopped")
            os._exit(1)

    def tail(self, request: Json) -> Json:
        with self.changed:
            after = len(self.log) if request["after"] is None else request["after"]
            self.changed.wait_for(lambda: len(self.log) > after, request["wait_s"])
            return {"type": "ok", "after": after, "value": self.log[after:]}

    def status(self) -> Json:
        """Any replica can be called the leader. All have one clock, so they agree on that of each term without a message."""
        node, leaders = self.flaw.node, self.settings["leaders"]
        turn = int(self.flaw.load_s() / TERM_S) if len(leaders) > 1 else 0
        leader = node if node == self.settings.get("usurper") else leaders[turn % len(leaders)]
        term = {} if self.settings.get("hides_terms") else {"term": turn + 1}
        if self.flaw.has_no_leader():
            return {"type": "ok", "value": {"leader": None, **term}, "role": "follower"}
        return {"type": "ok", "value": {"leader": leader, **term}, "role": "leader" if leader == node else "follower"}

    def answer(self, op: Json) -> Json:
        if not op:
            return {"type": "ok"}
        if op["f"] == "init":
            return {"type": "ok", "value": self.settings["seal"]}
        if op["f"] == "unseal" and op["key"] == self.settings["seal"]:
            self.is_sealed = False
            return {"type": "ok"}
        if self.is_sealed and op["f"] != "session":
            return REFUSAL
        if op["f"] == "session":
            return {"type": "ok", "value": self.session}
        if op.pop("session", self.session) != self.session and self.settings.get("sessions"):
            return REFUSAL
        if op["f"] == "replicate":
            return self.tail(op)
        if op["f"] == "status":
            return REFUSAL if self.flaw.refuses(False) else self.status()
        reading = reads_only(op)
        changes = not reading and op["f"] not in ("open", "dequeue", "watch")
        if changes and "passed" not in op:
            self.flaw.see_change()
        begin_s, end_s = self.settings.get("busy_s", (0, 0))
        if self.flaw.refuses(changes) or time.monotonic() < self.serves_from or begin_s < self.flaw.load_s() < end_s:
            return REFUSAL
        begin_s, end_s = self.settings.get("errs_s", (0, 0))
        if begin_s < self.flaw.load_s() < end_s and "passed" not in op and op["f"] != "watch" and self.chance.random() < 0.25:
            return {"type": "info", "error": "an exception"}
        if self.flaw.has_no_leader() and (changes or self.settings["reads_need_leader"]):
            return REFUSAL
        if changes and self.role == "replica" and self.settings.get("standbys"):
            return {**REFUSAL, "leader": self.settings["holder"]}
        if op["f"] == "write" and "passed" not in op and self.chance.random() < self.settings.get("fails_writes", 0):
            return REFUSAL
        time.sleep(self.settings.get("answer_s", 0))
        if self.role == "front" or (self.role == "replica" and not reading):
            return self.ask_holder({**op, "passed": True})
        if op["f"] == "watch":
            return self.tail(op)
        may_lag = self.settings["lagging"] and self.caught_up and "fresh" not in op
        if self.role == "replica" and not may_lag and not self.catch_up(0):
            return REFUSAL
        with self.changed:
            if op["f"] == "write" and "skew" in self.settings:
                # The last digits keep timestamps distinct.
                op["ts"] = (len(self.log) + 1 + self.chance.randint(0, self.settings["skew"])) * 10_000 + len(self.log)
            kind = self.settings["kind"]
            answer = apply(kind, replay(kind, self.log[self.flaw.forgotten(self.log) :]), op)
            if op["f"] == "write" and self.settings.get("ignores_tokens"):
                answer = {"type": "ok"}
            if op["f"] == "write" and answer["type"] == "fail" and self.settings.get("names_refusals"):
                answer["error"] = "stale-token"
            if reading:
                return self.flaw.stale(self.log, op) or answer
            if answer["type"] == "ok":
                self.append([op])
            return answer

    def serve(self, peer: socket.socket) -> None:
        with peer, peer.makefile("rb") as stream:
            try:
                if stream.peek().startswith(over_grpc.PREFACE):
                    return over_grpc.serve(peer, stream, self.answer)
                while True:
                    answer = self.answer(op := receive(stream))
                    if op.get("f") in self.settings.get("hides_ts_of", []) and "passed" not in op and self.chance.random() < 0.5:
                        answer = {name: it for name, it in answer.items() if name != "ts"}
                    if self.settings.get("role_in_answers"):
                        answer = {**answer, "role": self.status()["role"]}
                    send(peer, f"HTTP/1.1 {STATUS[answer['type']]}", answer)
            except (ConnectionError, TimeoutError, json.JSONDecodeError):
                pass

    def accept(self, listener: socket.socket) -> None:
        while True:
            threading.Thread(target=self.serve, args=(listener.accept()[0],), daemon=True).start()


def main() -> None:
    path, name, version, port, holder_host, holder_port = sys.argv[1:]
    with open(path) as file:
        settings = json.load(file)
    enter(settings, name)
    # With this setting, the holder has a second port for the other nodes, of which the harness is not told.
    peer_port = settings.get("peer_port")
    node = Node(settings, name, version, (holder_host, peer_port or int(holder_port)))
    if peer_port and node.role == "holder":
        threading.Thread(target=node.accept, args=(socket.create_server(("", peer_port)),), daemon=True).start()
    listener = socket.create_server(("", int(port)))
    threading.Thread(target=node.replicate, daemon=True).start()
    threading.Thread(target=node.keep_session, daemon=True).start()
    threading.Thread(target=node.forget_unasked, daemon=True).start()
    threading.Thread(target=node.stop_once, daemon=True).start()
    node.accept(listener)


if __name__ == "__main__":
    main()
