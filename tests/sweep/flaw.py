"""The flaw of a node, and its notes of what the flaw did, in a shared folder that no fault takes.

`began` exists from the load's first change on, and `on` once the flaw is due. Only a change, a start or the heal
creates `on`, so a flaw never begins amid the final reads. `NODE.struck` exists once that node has deviated, and its last
line is the number of changes that it withholds.
"""

import os
import threading
import time

from state import apply, keys, missing, replay
from wire import Json


class Flaw:
    def __init__(self, node: str, version: str, settings: Json) -> None:
        self.node, self.settings = node, settings
        self.name = settings["flaw"] if node in settings["flawed"] else ""
        self.turns: dict[tuple[str, int], int] = {}
        self.withheld: set[int] = set()
        self.restarted = self.noted("began")
        if self.name and self.restarted and settings["moment"] == "restart":
            self.note("on")
        self.bad_version = version == "v2" and self.name in ("mute-version", "dead-version")
        if self.bad_version:
            self.strike()
            if self.name == "dead-version":
                os._exit(1)

    def path(self, name: str) -> str:
        return f"{self.settings['notes']}/{name}"

    def noted(self, name: str) -> bool:
        return os.path.exists(self.path(name))

    def note(self, name: str, text: str = "") -> None:
        with open(self.path(name), "a") as file:
            file.write(text)

    def strike(self, withheld: int = 0) -> None:
        self.note(f"{self.node}.struck", f"{withheld}\n")

    def due(self, *names: str) -> bool:
        return self.name in names and self.noted("on")

    def load_s(self) -> float:
        return time.time() - os.path.getmtime(self.path("began")) if self.noted("began") else 0

    def see_change(self) -> None:
        if not self.noted("began"):
            self.note("began")
        if self.load_s() >= self.settings.get("moment_s", float("inf")):
            self.note("on")

    def has_no_leader(self) -> bool:
        """An election begins with `on`, also in a right store. Only a flawed one never ends it."""
        has_begun = "election_s" in self.settings and self.noted("on")
        return has_begun and time.time() - os.path.getmtime(self.path("on")) < self.settings["election_s"]

    def refuses(self, changes: bool) -> bool:
        """Does not return if the node hangs or exits."""
        if self.due("hangs", "refuses", "exits") or (self.due("exits-once") and not self.noted(f"{self.node}.struck")):
            self.strike()
            if self.name == "hangs":
                threading.Event().wait()
            if self.name != "refuses":
                os._exit(1)
            return True
        if changes and self.due("read-only"):
            self.strike()
            return True
        return self.bad_version

    def cut(self, log: list[Json]) -> int:
        """The length of the log when the flaw began. It is noted, so that no restart or rejoin mends the flaw."""
        name = f"{self.node}.cut"
        if not self.noted(name) or not os.path.getsize(self.path(name)):
            self.note(name, str(len(log)))
        with open(self.path(name)) as file:
            return int(file.read())

    def forgotten(self, log: list[Json]) -> int:
        """How many of the first changes the node has forgotten."""
        cut = self.cut(log) if self.due("forgets") else 0
        if cut:
            self.strike(missing(self.settings["kind"], log[:cut], log[cut:]))
        return cut

    def stale(self, log: list[Json], read: Json) -> Json | None:
        """Answers every other read of a key from a copy that never advances."""
        if not self.due("stale"):
            return None
        kind, asked, cut = self.settings["kind"], keys(read), self.cut(log) // 2
        # Turns begin anew with each change, so that whole rounds of final reads look right.
        counted = min(asked), len(log)
        turn = self.turns[counted] = self.turns.get(counted, cut) + 1
        lacking = {index for index in range(cut, len(log)) if keys(log[index]) & asked}
        if turn % 2 == 0 or not lacking:
            return None
        self.withheld |= lacking
        # Each client may still wait for the answer to one change, which no read owes yet.
        self.strike(len(self.withheld) - self.settings["clients"])
        return apply(kind, replay(kind, log[:cut]), read)
