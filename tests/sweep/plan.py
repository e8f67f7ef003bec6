"""A workload while it is drawn, with the settings of its store, and the files that are made of both."""

import json
import shlex
import sys
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from wire import Json


def python(file: str, arguments: str) -> str:
    return f"{shlex.join([sys.executable, '-SB', str(Path(__file__).resolve().with_name(file))])} {arguments}"


def ms(seconds: float) -> str:
    return f"{round(seconds * 1000)}ms"


def inline(value: object) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{key} = {inline(item)}" for key, item in value.items()) + " }"
    if isinstance(value, list):
        return "[" + ", ".join(map(inline, value)) + "]"
    return json.dumps(value, ensure_ascii=False)


def toml(document: Json) -> str:
    return "".join(f"{key} = {inline(value)}\n" for key, value in document.items() if value != [])


@dataclass
class Plan:
    rng: Random
    folder: Path
    features: list[str] = field(default_factory=list)
    # Its keys are dotted, as in `load.rate`.
    workload: Json = field(default_factory=dict)
    protocol: Json = field(default_factory=dict)
    store: Json = field(default_factory=dict)
    # The nodes of the store that run from the start and do not leave. The first is the holder.
    nodes: list[str] = field(default_factory=list)
    # When the next fault begins. Faults take turns so that each has an effect; those of `[chaos]` overlap them.
    clock_s: float = 0.5
    # How long after the load's first change the run gets Ctrl-C.
    interrupt_s: float = float("inf")

    def has(self, features: str) -> bool:
        return any(name in self.features for name in features.split())

    def node(self) -> str:
        return self.rng.choice(self.nodes)

    def fault(self, kind: str, value: object, lasts_s: float = 0, then_s: float = 0.3) -> None:
        lasts = {"for": ms(lasts_s)} if lasts_s else {}
        self.workload["fault"].append({"at": ms(self.clock_s), **lasts, kind: value})
        self.clock_s += lasts_s + then_s + self.store.get("start_s", 0)

    def duration_s(self) -> float:
        # `[chaos]` needs room for each of its kinds.
        return max(3.5 if self.has("chaos") else 2, self.clock_s + 0.2)

    def write(self) -> None:
        (self.folder / "notes").mkdir(parents=True)
        # In the sandbox each node is another user.
        (self.folder / "notes").chmod(0o777)
        own = self.workload
        if self.has("included"):
            part = {key: value for key, value in own.items() if key.startswith(("load.", "checks.", "fault", "chaos", "director."))}
            (self.folder / "part.toml").write_text(toml(part))
            own = {"include": "part.toml", **{key: value for key, value in own.items() if key not in part}}
        (self.folder / "workload.toml").write_text(toml(own))
        (self.folder / "protocol.toml").write_text(toml(self.protocol))
        (self.folder / "store.json").write_text(json.dumps(self.store))
