"""A live cluster for one test, over the routes of `harness lab`."""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from fault_harness.process import HarnessError, Process, Results, must_be_verdict

# The keys that stand beside the kind in a `[[fault]]`.
BESIDE_THE_KIND = ("for", "optional", "at", "every", "follows")


class Address(str):
    """`host:port`."""

    __slots__ = ()

    @property
    def host(self) -> str:
        return self.rpartition(":")[0]

    @property
    def port(self) -> int:
        return int(self.rpartition(":")[2])


class Operation:
    """One that is under way. It ends as `ok` unless its block raises or calls `fail`."""

    __slots__ = ("_told",)

    def __init__(self) -> None:
        self._told: dict[str, object] = {"type": "ok"}

    @property
    def value(self) -> object:
        """What the driver has returned. `None` says that the key has no value."""
        return self._told.get("value")

    @value.setter
    def value(self, value: object) -> None:
        self._told["value"] = value

    def fail(self, why: object) -> None:
        """Says that it has certainly had no effect, and never will."""
        self._told.update(type="fail", error=str(why))


@dataclass
class InForce:
    """A fault, or the load. It lasts until `end` or the end of its `with` block. `nodes` are those that a fault of nodes has hit."""

    end: Callable[[], object]
    nodes: list[str]

    def __enter__(self) -> InForce:  # noqa: PYI034
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        # After Ctrl-C nobody wants to wait for a node.
        if kind is None or issubclass(kind, Exception):
            self.end()


def as_json(value: object) -> object:
    """Drivers return bytes, sets and iterators."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value).decode(errors="backslashreplace")
    if isinstance(value, (set, frozenset, Iterator)):
        return list(value)
    raise TypeError(f"expected a number, a text, bytes or a list of them, not a {type(value).__name__}")


class Cluster:
    """Starts the nodes of a workload. The arguments are those of `harness lab`.

    As a context manager it is checked at the end of the block, unless that raises.
    """

    def __init__(self, *arguments: str | os.PathLike[str]) -> None:
        __tracebackhide__ = True
        self._kinds: list[str] = []
        if sys.platform != "linux":
            raise HarnessError("a driver reaches the nodes only on Linux; run these tests in a container or in WSL")
        self._process = Process("lab", "--port=0", *arguments)
        try:
            line = self._process.line()
            if not line.startswith("{"):
                self._process.text = line
                self._process.expect("valid")
            told = json.loads(line)
        except BaseException:
            self._process.interrupt()
            raise
        self._server: str = urlsplit(told["url"]).netloc
        self._addresses: dict[str, dict[str, str]] = told["nodes"]
        self._kinds = told["faults"]
        self.nodes = list(self._addresses)
        self.vars: dict[str, str] = told["vars"]
        self.folder = Path(told["folder"])
        self.is_checked = False
        # A test may suppress what its driver raises, and these with it. They fail it in the end.
        self._mistakes: dict[object, str] = {}

    def _send(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        with contextlib.closing(http.client.HTTPConnection(self._server, timeout=None)) as connection:
            connection.request(method, path, json.dumps(body, default=as_json).encode() if body is not None else None)
            answer = connection.getresponse()
            text = answer.read().decode()
            return answer.status, json.loads(text) if text.startswith(("{", "[")) else {"detail": text}

    def _ask(self, method: str, path: str, body: object = None) -> Any:
        __tracebackhide__ = True
        if self.is_checked:
            raise HarnessError("the cluster has been checked, which ends it")
        try:
            status, answer = self._send(method, path, body)
        except TypeError as error:
            status, answer = 400, {"detail": str(error)}
        except (ConnectionError, http.client.HTTPException):
            raise HarnessError(f"the run has ended\n\n{self.close()}") from None
        if status != 200:
            self._mistakes[object()] = answer["detail"]
            raise HarnessError(answer["detail"])
        return answer

    def address(self, node: str, port: str = "first") -> Address:
        """Where a driver reaches `node`, or that one of its further `ports`. It stays the same when the node restarts."""
        __tracebackhide__ = True
        if port not in self._addresses.get(node, {}):
            known = self._addresses.get(node, self._addresses)
            raise HarnessError(f"there is no {f'port {port!r}' if node in self._addresses else f'node {node!r}'}; expected {' or '.join(known)}")
        return Address(self._addresses[node][port])

    def leader(self) -> str:
        """The node that leads, once one does."""
        __tracebackhide__ = True
        return str(self._ask("GET", "/cluster/leader")["node"])

    def fault(self, keys: dict[str, object]) -> InForce:
        """Begins a fault with the keys of a `[[fault]]`, and returns when it is in force."""
        __tracebackhide__ = True
        begun = self._ask("POST", "/faults?wait=true", keys)
        return InForce(lambda: self.is_checked or self._ask("DELETE", f"/faults/{begun['id']}?wait=true"), begun["target"])

    def __getattr__(self, name: str) -> Callable[..., InForce]:
        """Each kind of fault is a method: `kill("n1")`, `power_loss("all")`, `delay(from_="n1", by="2s", for_="5s")`."""
        kind = name.replace("_", "-")
        if name.startswith("_") or kind not in self._kinds:
            raise AttributeError(f"a cluster has no `{name}`")

        def begin(value: object = None, **given: object) -> InForce:
            __tracebackhide__ = True
            table = {key.rstrip("_").replace("_", "-"): own for key, own in given.items()}
            beside = {key: table.pop(key) for key in BESIDE_THE_KIND if key in table}
            if value is not None and table:
                raise TypeError(f"{name}() takes a value or the keys of a table, not both")
            return self.fault({kind: table if value is None else value, **beside})

        return begin

    def load(self, rate: float | None = None) -> InForce:
        """Starts the workload's own clients, at `rate` operations a second."""
        __tracebackhide__ = True
        self._ask("POST", "/load", {"running": True, "rate": rate})
        return InForce(lambda: self.is_checked or self._ask("POST", "/load?wait=true", {"running": False}), [])

    def operation(self, f: str, key: str | None = None, value: object = None, *, node: str) -> contextlib.AbstractContextManager[Operation]:
        """Records what the block does at `node`. If it raises, the outcome is unknown, and the exception goes on."""
        operation = Operation()
        self._mistakes[operation] = f"operation({f!r}, …) was not recorded; expected it after `with`"
        return self._record(operation, {"node": node, "f": f, "key": key, "value": value})

    @contextlib.contextmanager
    def _record(self, operation: Operation, invocation: object) -> Iterator[Operation]:
        __tracebackhide__ = True
        del self._mistakes[operation]
        path = f"/operations/{self._ask('POST', '/operations', invocation)['id']}"
        try:
            yield operation
        except Exception as error:
            is_refused = operation._told["type"] == "fail"
            self._ask("POST", path, operation._told if is_refused else {"type": "info", "error": f"{type(error).__name__}: {error}"})
            raise
        self._ask("POST", path, operation._told)

    def check(self, expect: str = "valid") -> Results:
        """Lifts all faults, reads the final state and ends the run. Raises unless it has the verdict `expect`."""
        __tracebackhide__ = True
        must_be_verdict(expect)
        self.is_checked = True
        for mistake in self._mistakes.values():
            raise HarnessError(mistake)
        # The process may end before it has answered.
        with contextlib.suppress(ConnectionError, http.client.HTTPException):
            self._send("POST", "/finish")
        self._process.expect(expect)
        return Results(expect, self._process.text, self.folder)

    def close(self) -> str:
        """Ends all nodes. Returns the report if there is a violation or a failure so far, or else where the files are."""
        self._process.interrupt()
        return f"The files of the run are in {self.folder}" if self._process.is_interrupted() else self._process.text

    def __enter__(self) -> Cluster:  # noqa: PYI034
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        __tracebackhide__ = True
        try:
            if kind is None and not self.is_checked:
                self.check()
        finally:
            self.close()
