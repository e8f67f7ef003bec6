"""All that a seed can switch on, in tables, and the drawing from them."""

import json
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from random import Random

from backends import FIXED_ADDRESS, PORT, in_compose, on_a_host
from expect import BROKEN_PROMISES, LAST_COPY
from over_grpc import PROTO
from plan import Plan, ms, python
from surroundings import own_network
from wire import Json

Change = Callable[[Plan], None]
# The time that a replica gets to fill its file again, so that the next fault finds data in it.
REFILL_S = 0.7


@dataclass
class Feature:
    name: str
    # Its probability in `OPTIONS` and `FAULTS`, and its weight in the tables of which one row is drawn.
    chance: float
    change: Change
    # Of the features drawn before it, one of `needs` must be on, and none of `unless`.
    needs: str = ""
    unless: str = ""

    def fits(self, plan: Plan) -> bool:
        return (not self.needs or plan.has(self.needs)) and not plan.has(self.unless)

    def switch_on(self, plan: Plan) -> None:
        plan.features.append(self.name)
        self.change(plan)


def sets(keys: Json) -> Change:
    return lambda plan: plan.workload.update(keys)


def shape(nodes: str, holder: str, others: str) -> Change:
    def change(plan: Plan) -> None:
        at = "groups.data[0]" if holder == "db" else "all[0]"
        arguments = " ".join("{{ " + word + " }}" for word in ("id", "version", "port", f"{at}.host", f"{at}.port"))
        command = python("store.py", f"{shlex.quote(str(plan.folder / 'store.json'))} {arguments}")
        plan.workload.update({"cluster.nodes": list(nodes), "cluster.command": command})
        plan.nodes = list(dict.fromkeys([holder, *nodes]))
        plan.store.update(holder=holder, others=others)
        if holder == "db":
            plan.workload["group"] = [{"name": "data", "nodes": ["db"], "command": command, "clients": False}]

    return change


def operation(f: str, kind: str) -> Json:
    """Its table in a protocol file."""
    key = "" if f in ("txn", "generate") else ', "key": {{ key }}'
    value = "" if f in ("read", "list", "dequeue", "generate", "acquire") else ', "value": {{ value }}'
    table: Json = {"method": "POST", "path": "/", "body": f'{{"f": "{f}"{key}{value}}}'}
    table["answer"] = [{"status": 503, "outcome": "fail"}]
    if not value or f == "txn":
        table["entries" if kind in ("set", "bank") else "value"] = "/value"
    if (kind, f) == ("register", "read"):
        table["answer"].append({"status": 200, "at": "/value", "null": True, "outcome": "miss"})
    return table


def load(kind: str, operations: str, checks: str, keys: Json | None = None, lagging: bool = False) -> Change:
    def change(plan: Plan) -> None:
        plan.workload.update({"load.kind": kind, **(keys or {})})
        plan.workload.update({f"checks.{check}": "required" for check in checks.split()})
        plan.protocol = {"kind": kind, **{f: operation(f, kind) for f in operations.split()}}
        plan.store.update(kind=kind, lagging=lagging)

    return change


def grpc(plan: Plan) -> None:
    plan.workload["client.protocol"] = "protocol.toml"
    for table in (table for table in plan.protocol.values() if isinstance(table, dict)):
        del table["path"]
        may_miss = len(table["answer"]) > 1 or table is plan.protocol.get("dequeue")
        misses = [{"status": "OK", "body": r'^\{"entries":\[\]\}$', "outcome": "miss"}] if may_miss else []
        table.update(method="Store/Do", answer=[{"status": "ABORTED", "outcome": "fail"}, *misses])
        if "entries" in table:
            table["entries"] = "/entries"
    plan.protocol.update({"transport": "grpc", "proto-text": PROTO})


def join(plan: Plan) -> None:
    plan.workload["cluster.nodes"].append("D")
    plan.workload.update({"members.spare": ["D"], "members.join": "true"})
    plan.fault("join", "D")


def leave(plan: Plan) -> None:
    plan.workload["cluster.nodes"].append("C")
    if plan.rng.random() < 0.7:
        plan.workload["members.leave"] = "true"
    plan.fault("leave", "C")


def rejoin(plan: Plan) -> None:
    plan.workload["members.leave"] = "true"
    plan.fault("leave", "B", then_s=0.2)
    plan.fault("join", "B", then_s=REFILL_S)


def versions(*names: str) -> Change:
    def change(plan: Plan) -> None:
        plan.workload["versions.v2.version"] = "v2"
        nodes = plan.rng.choice([plan.nodes, [plan.node()]])
        for name in names:
            plan.fault("upgrade", {"node": nodes, "to": name}, then_s=0.2 * len(nodes) + (1 if name == "v2" else 0))

    return change


def damage(plan: Plan, node: str) -> None:
    how: Json = {"flip": 1} if plan.rng.random() < 0.5 else {"truncate": True}
    plan.fault("corrupt-file", {"node": node, "path": "log", **how})


def unreadable(plan: Plan) -> None:
    """The store reads its log only when it starts."""
    plan.fault("disk", {"node": plan.nodes[0], "unreadable": True}, 0.9, -0.8 - plan.store.get("start_s", 0))
    plan.fault("kill", plan.nodes[0], 0.1, 1)


def of_clients(plan: Plan) -> None:
    kind = plan.rng.choice(["partition", "delay", "reset"])
    ends = dict(zip(["from", "to"], plan.rng.sample(["clients", "A"], 2), strict=True))
    plan.fault(kind, ends | ({"by": "50ms"} if kind == "delay" else {}), 0.4, 0.1)


def delay(plan: Plan) -> None:
    """With every other seed only some messages are late."""
    kind, value = ("jitter", {"by": "100ms", "share": 0.2}) if plan.workload["seed"] % 2 else ("delay", "50ms")
    plan.fault(kind, value, 0.4, 0.1)


def wipe_monitor(plan: Plan) -> None:
    # In the command of a group, `all` is that group itself.
    command = plan.workload["cluster.command"] = plan.workload["cluster.command"].replace("all[0]", "groups.cluster[0]")
    group = {"name": "monitors", "nodes": ["monitor"], "command": command, "clients": False}
    plan.workload.setdefault("group", []).append(group)
    plan.fault("wipe", "monitor")


def chaos(plan: Plan) -> None:
    kinds = ["kill", "pause"] if plan.has("single") else ["kill", "pause", "partition", "delay"]
    targets = "all" if plan.has("single") else ["one", "all"]
    plan.workload["chaos"] = {"faults": kinds, "targets": targets, "every": "700ms", "for": ["200ms", "400ms"], "quiet": "500ms"}


def flaw(plan: Plan) -> None:
    """Gives the flaw that was just drawn to one node or all, among those at which it would show."""
    nodes = plan.nodes
    if plan.has("forgets stale") and plan.has("fronts queue lock unique-ids"):
        nodes = nodes[:1]
    # A node that has lost files may end or refuse.
    if plan.has("wipe corrupt-file") and not plan.has(BAD_VERSIONS):
        nodes = [node for node in nodes if node != "B"]
    if plan.rng.random() < 0.6 and not plan.has(BAD_VERSIONS):
        nodes = [plan.rng.choice(nodes)]
    plan.store.update(flaw=plan.features[-1], flawed=nodes)


def read_only(plan: Plan) -> None:
    flaw(plan)
    plan.store["moment"] = "restart"
    # The load has to go on for some changes to be refused. With every other seed they are few.
    plan.fault("kill", plan.store["flawed"], 0.2, then_s=1.5 if plan.workload["seed"] % 2 else 0)


def from_restart(plan: Plan) -> None:
    plan.store["moment"] = "restart"
    plan.fault("kill", plan.store["flawed"], plan.rng.choice([0, 0.2]))


def from_heal(plan: Plan) -> None:
    undo = shlex.join(["sh", "-c", 'touch "$0"; sleep 0.1', str(plan.folder / "notes/on")])
    run = {"node": plan.nodes[0], "command": "true", "undo": undo}
    plan.workload["fault"].append({"at": ms(plan.duration_s() - 0.2), "for": "200ms", "run": run})


BAD_VERSIONS = "mute-version dead-version"
# Only nodes that have networks of their own, in real time, can have these.
OF_FRAMES = "packets undeclared-port"
CLIENT = {"client.command": python("programs.py", "client")}
CUSTOM = {
    "load.mix": {"put": 2, "list": 1},
    "load.final": ["list"],
    "load.operations.list.read-only": True,
    "checkers.kept.command": python("programs.py", "checker"),
}
# Keys that are written once keep a loss from being overwritten.
ONCE = {"load.once": 0.3}
# Many writes under one lock, so that each run has some under an old token.
LOCK = {"load.keys": 1, "load.rate": 100, "load.mix": {"acquire": 1, "write": 3}}
PREMISE = {"at": "0s", "node": "A", "f": "write", "key": "first", "value": "-900001", "premise": "A takes a write"}

SHAPES = [
    Feature("single", 2, shape("A", "A", "")),
    Feature("replicas", 4, shape("ABE", "A", "replica")),
    Feature("fronts", 3, shape("AB", "db", "front")),
]
LOADS = [
    Feature("linearizability", 2, load("register", "write read", "linearizability", ONCE)),
    Feature("convergence", 3, load("register", "write read", "convergence", ONCE, lagging=True), needs="replicas"),
    Feature("model", 1, load("register", "write read", "", {**ONCE, "checkers.mine.model": python("programs.py", "model")})),
    Feature("watchers", 1, load("register", "write read", "watch linearizability", {**ONCE, "load.subscribers": 1})),
    Feature("set", 2, load("set", "add read", "set", lagging=True)),
    # With equal amounts, an addition of unknown outcome can hide only one that was lost.
    Feature("counter", 1, load("counter", "add read", "counter", {"load.amounts": [1, 1]}, lagging=True)),
    Feature("queue", 1, load("queue", "enqueue dequeue", "queue", {"load.mix": {"enqueue": 3, "dequeue": 1}})),
    Feature("bank", 1, load("bank", "open transfer read", "bank", lagging=True)),
    Feature("txn", 2, load("txn", "txn", "strict-serializable", {"load.burst": 2})),
    Feature("lock", 1.5, load("lock", "acquire write release", "fencing", LOCK)),
    Feature("unique-ids", 1, load("unique-ids", "generate", "unique-ids")),
    Feature("custom", 2, load("custom", "put list", "", CUSTOM)),
]
CLIENTS = [
    Feature("protocol-file", 4, sets({"client.protocol": "protocol.toml"}), unless="watchers"),
    Feature("grpc", 2, grpc, needs="linearizability convergence model set counter queue"),
    Feature("client-program", 1, sets(CLIENT), unless="watchers"),
    Feature("shared-client", 2, sets({**CLIENT, "client.shared": True})),
]
OPTIONS = [
    Feature("roaming", 0.3, sets({"load.sessions": "roaming"})),
    Feature("monotonic-copies", 0.5, sets({"checks.monotonic-copies": "optional"}), needs="convergence"),
    Feature("premise", 0.3, sets({"request": [PREMISE]}), needs="linearizability convergence model"),
    Feature("slow-start", 0.15, lambda p: p.store.update(start_s=0.3)),
    Feature("slow-answers", 0.15, lambda p: p.store.update(answer_s=0.04)),
    Feature("refuses-a-while", 0.15, lambda p: p.store.update(busy_s=[begin := p.rng.uniform(0.6, 2), begin + 0.5])),
    Feature("warms-up", 0.15, lambda p: p.store.update(warm_up_s=0.8)),
    Feature("fails-writes", 0.3, lambda p: p.store.update(fails_writes=0.2), needs="lock"),
    Feature("packets", 0.15, sets({"cluster.tcp": "packets"}), unless="single"),
    Feature("undeclared-port", 0.1, lambda p: p.store.update(peer_port=40000), unless="single"),
]
# They come in any order. The holder never leaves, and loses files only if no other node has a copy.
FAULTS = [
    Feature("kill", 0.2, lambda p: p.fault("kill", p.node(), 0.2)),
    Feature("pause", 0.15, lambda p: p.fault("pause", p.node(), 0.3, 0.1)),
    Feature("partition", 0.2, lambda p: p.fault("partition", {"isolate": p.node()}, 0.4, 0.1), unless="single"),
    Feature("one-way", 0.08, lambda p: p.fault("partition", {"from": p.nodes[0], "to": "B"}, 0.4, 0.1), unless="single"),
    Feature("one-port", 0.06, lambda p: p.fault("partition", {"isolate": "B", "port": "first"}, 0.4, 0.1), unless="single packets"),
    Feature("client-link", 0.2, of_clients, needs="client-program shared-client"),
    Feature("unreadable", 0.05, unreadable),
    Feature("delay", 0.15, delay, unless="single"),
    Feature("corrupt", 0.2, lambda p: p.fault("corrupt", 0.05, 0.4, 0.1), needs="packets"),
    Feature("drop", 0.5, lambda p: p.fault("drop", 0.05, 0.6, 0.1), needs="packets"),
    Feature("duplicate", 0.3, lambda p: p.fault("duplicate", 0.2, 0.4, 0.1), needs="packets"),
    Feature("reorder", 0.3, lambda p: p.fault("reorder", 0.2, 0.4, 0.1), needs="packets"),
    Feature("power-loss", 0.15, lambda p: p.fault("power-loss", p.rng.choice([p.nodes, p.nodes[0]]), 0.2)),
    Feature("wipe", 0.12, lambda p: p.fault("wipe", "B", then_s=REFILL_S), needs="replicas"),
    Feature("corrupt-file", 0.12, lambda p: damage(p, "B"), needs="replicas"),
    Feature("wipe-last-copy", 0.005, lambda p: p.fault("wipe", p.nodes[0]), unless="replicas"),
    Feature("corrupt-last-copy", 0.005, lambda p: damage(p, p.nodes[0]), unless="replicas"),
    Feature("wipe-monitor", 0.08, wipe_monitor),
    Feature("command", 0.25, lambda p: p.fault("run", {"node": p.node(), "command": "true"}, then_s=0.1)),
    Feature("join", 0.12, join, unless="single"),
    Feature("leave", 0.12, leave, unless="single"),
    Feature("rejoin", 0.15, rejoin, unless="single"),
    Feature("upgrade", 0.12, versions("v2"), unless="rollback"),
    # A version that is rolled back while it warms up has rightly shown nothing.
    Feature("rollback", 0.15, versions("v2", "initial"), unless="upgrade warms-up"),
    Feature("chaos", 0.12, chaos),
]
FLAWS = [
    Feature("right", 10, lambda p: None),
    Feature("right-down-until-heal", 3, lambda p: p.fault("kill", p.node())),
    Feature("hangs", 2, flaw, unless=LAST_COPY),
    Feature("refuses", 2, flaw, unless=LAST_COPY),
    Feature("read-only", 2, read_only, unless=LAST_COPY),
    Feature("exits", 1, flaw, unless=LAST_COPY),
    Feature("exits-once", 1, flaw, unless=f"{LAST_COPY} rejoin"),
    Feature("forgets", 4, flaw, unless=LAST_COPY),
    # A bank may show old balances, and the others have no reads.
    Feature("stale", 3, flaw, unless=f"{LAST_COPY} bank queue lock unique-ids"),
    Feature("ignores-tokens", 10, lambda p: p.store.update(ignores_tokens=True), needs="lock"),
    Feature("mute-version", 8, flaw, needs="upgrade rollback", unless=LAST_COPY),
    Feature("dead-version", 3, flaw, needs="upgrade rollback", unless=LAST_COPY),
]
MOMENTS = [
    Feature("from-mid-load", 1, lambda p: p.store.update(moment_s=p.rng.uniform(0.4, p.duration_s() - 1))),
    Feature("from-last-second", 1, lambda p: p.store.update(moment_s=p.duration_s() - p.rng.uniform(0.2, 1))),
    Feature("from-restart", 1, from_restart, unless="exits-once"),
    Feature("from-heal", 1, from_heal, unless="exits-once"),
]
OF_PROCESSES = " ".join(fault.name for fault in FAULTS if fault.name != "command") + " right-down-until-heal read-only from-restart"
BACKENDS = [
    Feature("local", 0.5, lambda p: None),
    Feature("simulated", 0.5, lambda p: None, unless=OF_FRAMES),
    # The packets of nodes on one host cannot be told apart.
    Feature("host", 0.4, on_a_host, unless=f"{OF_FRAMES} partition one-way one-port client-link delay chaos corrupt-file corrupt-last-copy"),
    Feature("external", 3, lambda p: None, unless=f"{OF_PROCESSES} {OF_FRAMES} fronts convergence unique-ids exits-once"),
    Feature("compose", 0.3, in_compose),
]
# `project` in backends.py gives them their meaning.
OF_COMPOSE = [
    Feature("no-declared-port", 0.3, sets({"compose.port": PORT})),
    *(Feature(name, 0.3, lambda p: None) for name in ("fixed-address", "job", "named-volume", "tmpfs", "stop-signal")),
]


def finds_holder(plan: Plan) -> None:
    plan.store.update(finds_by=plan.features[-1], machine_network=own_network())


def pre_stop(plan: Plan) -> None:
    plan.store["pre_stop"] = True
    # Few faults send a stop signal, so one is added, unless it would upset the moment of a flaw.
    down = [fault.get("kill") for fault in plan.workload["fault"] if "for" not in fault]
    if not plan.store["flaw"] and (up := [node for node in plan.nodes if node not in down]):
        plan.fault("restart", up[0])


def log_file(plan: Plan) -> None:
    draw = Random(f"log-file {plan.workload['seed']}")
    plan.store["log_file"] = draw.choice(["truncates", "overwrites", "removes", "relinks"])
    plan.store["logs_fatal"] = not plan.store["flaw"] and draw.random() < 0.4
    plan.workload["cluster.forbid-in-log"] = [{"pattern": "^fatal", "file": "events.txt"}]


SEARCHES = "broadcast multicast ping"
# The ways to the holder, and the hooks. The store depends on each, as surroundings.py and `project` in backends.py show.
SURROUNDINGS = [
    Feature("post-start", 0.4, lambda p: p.store.update(post_start=True), needs="compose"),
    Feature("pre-stop", 0.4, pre_stop, needs="compose"),
    Feature("separate-networks", 0.4, lambda p: p.store.update(hidden_from={"B": [FIXED_ADDRESS, PORT]}), needs="compose", unless="single"),
    # A proxy carries a published port even with `packets`, so faults of packets would find nothing to hit.
    Feature("published-port", 0.75, lambda p: None, needs="compose", unless="single undeclared-port corrupt drop duplicate reorder"),
    # The nodes of the other backends share the machine's network.
    *(Feature(how, 0.2, finds_holder, needs="local simulated compose", unless=f"single published-port {SEARCHES}") for how in SEARCHES.split()),
    Feature("log-file", 0.35, log_file, needs="local simulated compose"),
    Feature(
        "keeps-late-writes",
        0.7,
        sets({"client.command": python("programs.py", "client keeps-late-writes")}),
        needs="ignores-tokens",
        unless="protocol-file",
    ),
    # No link shows that its writes are sent.
    Feature(
        "names-refusals",
        1,
        lambda p: p.store.update(names_refusals=True),
        needs="external host",
        unless=" ".join(it.name for it in LOADS if it.name != "lock"),
    ),
    Feature("no-excerpts", 0.15, sets({"cluster.excerpts": False})),
]


def tells_roles(plan: Plan) -> None:
    plan.store["leaders"] = plan.nodes[:1]
    plan.workload["client.probe"] = "100ms"
    request = {"method": "POST", "path": "/", "body": '{"f": "status"}'}
    plan.protocol["status"] = {**request, "role": "/role", "term": "/value/term", "leader": "/value/leader"}


def changes(plan: Plan) -> list[str]:
    return [f for f in plan.protocol if f not in ("kind", "status", "read", "list")]


def routes_to_leader(plan: Plan) -> None:
    plan.workload["load.route"] = dict.fromkeys(changes(plan), "leader")


def refers_to_leader(plan: Plan) -> None:
    plan.store["standbys"] = True
    plan.workload["promises.serve"] = [{"by": "leader", "operations": changes(plan)}]


def routes_to_untold_leader(plan: Plan) -> None:
    plan.store["standbys"] = True
    # A client program would be asked for roles.
    if not plan.has("protocol-file"):
        plan.workload["cluster.leader"] = plan.nodes[0]
    routes_to_leader(plan)


def tells_role_in_answers(plan: Plan) -> None:
    plan.store["role_in_answers"] = True
    for table in (table for table in plan.protocol.values() if isinstance(table, dict)):
        table["role"] = "/role"


def hides_terms(plan: Plan) -> None:
    plan.store["hides_terms"] = True
    del plan.protocol["status"]["term"]


def election_at_heal(plan: Plan) -> None:
    plan.workload["load.route"] = "leader"
    plan.store.update(election_s=1, reads_need_leader=plan.workload["seed"] % 2 == 0)
    if not plan.has("from-heal"):
        from_heal(plan)


ROLES = [
    Feature("roles", 0.6, tells_roles, needs="replicas", unless="grpc"),
    Feature("leader-check", 0.7, sets({"checks.leader": "required"}), needs="roles", unless="set counter queue lock bank txn unique-ids custom"),
    Feature("to-leader", 0.6, routes_to_leader, needs="roles"),
    Feature("standbys", 0.5, lambda p: p.store.update(standbys=True), needs="to-leader"),
    Feature("leaders-by-turns", 0.4, lambda p: p.store.update(leaders=p.nodes[:2]), needs="roles", unless="standbys"),
    # Only their refusals tell that these nodes do not lead.
    Feature("referrals", 0.4, refers_to_leader, needs="replicas", unless="to-leader leaders-by-turns grpc protocol-file read-only"),
    Feature("usurper", 0.2, lambda p: p.store.update(usurper="E"), needs="leader-check"),
    Feature("role-in-answers", 0.6, tells_role_in_answers, needs="roles"),
    Feature("no-terms", 0.5, hides_terms, needs="roles", unless="leader-check"),
    Feature("untold-leader", 0.4, routes_to_untold_leader, needs="replicas", unless="roles grpc"),
    Feature("all-to-leader", 0.5, sets({"load.route": "leader"}), needs="to-leader untold-leader", unless="leaders-by-turns"),
    # Nothing but the final reads could show a copy that is stale by turns, and these are not repeated.
    Feature("only-final-reads", 0.3, sets({"load.mix": {"put": 1}}), needs="custom", unless="stale"),
    # Other flaws would begin the election early. Queues, locks and ids have no reads.
    Feature(
        "election-at-heal",
        0.6,
        election_at_heal,
        needs="to-leader",
        unless="from-mid-load from-last-second from-restart read-only leaders-by-turns leader-check queue lock unique-ids",
    ),
    Feature("endless-election", 0.5, lambda p: p.store.update(election_s=1e9, reads_need_leader=False), needs="election-at-heal"),
]


OF_RUBRICS = [
    Feature("known-leader", 0.7, sets({"checks.known-leader": "optional", "cluster.elect-within": "1500ms"}), needs="leader-check", unless="leaders-by-turns"),
    Feature("requests-overlap", 0.5, sets({"requests-overlap": True}), needs="premise"),
    Feature("sandboxed", 0.5, lambda p: None, needs="simulated"),
]


def timestamps(plan: Plan) -> None:
    plan.store["skew"] = 0
    for f in ("write", "read"):
        plan.protocol[f]["ts"] = "/ts"


def hides_timestamps(plan: Plan) -> None:
    plan.store["hides_ts_of"] = [["write"], ["read"], ["write", "read"]][plan.workload["seed"] % 3]


def session_reads(plan: Plan) -> None:
    # A plain read that lags may miss its client's own write.
    plain = {} if plan.store["lagging"] else {"read": 2}
    plan.workload.update({"load.mix": {"write": 3, "session-read": 2, **plain}, "checks.read-your-writes": "optional"})
    plan.protocol["session-read"] = {**plan.protocol["read"], "body": '{"f": "read", "key": {{ key }}, "fresh": true}'}


NO_REGISTER = " ".join(it.name for it in LOADS if it.name not in ("linearizability", "convergence", "model"))
# The versions of values, and the checks that order writes by them. As optional checks, they can only add a violation.
TIMESTAMPS = [
    Feature("timestamps", 0.7, timestamps, needs="protocol-file", unless=NO_REGISTER),
    # An earlier write may win, which only `convergence` allows. A flaw might withhold nothing but writes that lose anyway.
    Feature("skewed-clocks", 0.7, lambda p: p.store.update(skew=20), needs="timestamps", unless="linearizability model forgets stale"),
    Feature("hidden-timestamps", 0.6, hides_timestamps, needs="timestamps"),
    Feature("session-reads", 0.7, session_reads, needs="protocol-file", unless=NO_REGISTER),
    Feature("durability", 0.5, sets({"checks.durability": "optional"}), needs="linearizability convergence model", unless="external"),
]


def recover(plan: Plan) -> float:
    """Lets the time to recover from all faults pass, and returns its end."""
    plan.clock_s += 2.5
    return plan.clock_s


def stops(plan: Plan) -> None:
    plan.store["stops"] = {"node": plan.nodes[-1], "at_s": plan.clock_s + 0.3}
    plan.fault("pause", plan.nodes[0], 0.8)
    if plan.has("may-stop"):
        plan.workload["promises.may-stop"] = plan.nodes[-1]


def errs(plan: Plan) -> None:
    plan.store["errs_s"] = [begin := recover(plan), begin + 1]
    plan.clock_s += 1.2
    if plan.has("may-fail"):
        plan.workload["promises.may-fail"] = 0.5


def serves_under_kill(plan: Plan) -> None:
    by = "majority" if plan.has("replicas") and plan.workload["seed"] % 2 else "each"
    plan.workload["promises.serve"] = [{"by": by, "under": ["kill"], "within": "300ms"}]
    begin = recover(plan)
    plan.fault("kill", plan.nodes[-1], 1.5)
    if plan.has("needs-all"):
        plan.store["busy_s"] = [begin + 0.4, begin + 1.5]


def keeps_on_disk(plan: Plan) -> None:
    plan.workload["checks.durability"] = "required"
    if plan.has("empties-log"):
        plan.store.update(flaw="forgets", flawed=plan.nodes, moment="restart")


def has_sessions(plan: Plan) -> None:
    plan.store["sessions"] = plan.features[-1]
    plan.clock_s += 1
    plan.fault("power-loss", plan.nodes[0], 0.2, 0.5)


# After these, the time to recover has no certain end.
OF_OPERATORS = f"chaos upgrade rollback join leave rejoin wipe wipe-monitor corrupt-file unreadable {LAST_COPY} election-at-heal"
REFUSING = "refuses-a-while warms-up fails-writes standbys referrals untold-leader"
NOT_SERVING = f"{OF_OPERATORS} {REFUSING} {SEARCHES} single external kill lock"
# Only links can stay half open, and some client has to depend on one.
WITHOUT_SESSIONS = f"{OF_OPERATORS} {REFUSING} {SEARCHES} single external host to-leader premise"
NOT_RESTARTED = f"wipe wipe-monitor corrupt-file {LAST_COPY} external hidden-timestamps skewed-clocks"
# For a store without another flaw. Each promise comes with a store that keeps it, and with one that breaks it.
PROMISES = [
    Feature("no-promise", 3, lambda p: None),
    *(Feature(name, 2, stops, unless=f"{OF_OPERATORS} single external") for name in ("may-stop", "stops")),
    *(Feature(name, 1, errs, unless=f"{OF_OPERATORS} lock") for name in ("may-fail", "errs")),
    *(Feature(name, 15, serves_under_kill, unless=NOT_SERVING) for name in ("serves-under-kill", "needs-all")),
    *(Feature(name, 20, has_sessions, unless=WITHOUT_SESSIONS) for name in ("keeps-alive", "stays-half-open")),
    *(Feature(name, 10, keeps_on_disk, needs="timestamps", unless=NOT_RESTARTED) for name in ("keeps-on-disk", "empties-log")),
]


def directed_faults(plan: Plan) -> None:
    faults, plan.workload["fault"] = plan.workload["fault"], []
    kinds = sorted({key for fault in faults for key in fault} - {"at", "for"})
    plan.workload.update({"director.command": python("programs.py", f"director {shlex.quote(json.dumps(faults))}"), "director.faults": kinds})


def directed_operations(plan: Plan) -> None:
    plan.workload.setdefault("director.command", python("programs.py", "director []"))
    plan.workload["director.operations"] = True
    plan.workload["director.command"] += " operations"


def kill_by_name(plan: Plan) -> None:
    for fault in plan.workload["fault"]:
        if "kill" in fault:
            fault["kill"] = {"node": fault["kill"], "process": "store.py"}


# They say the same in another way, and so change no expected verdict.
SPELLINGS = [
    Feature("kill-by-name", 0.3, kill_by_name, needs="kill right-down-until-heal from-restart", unless="host compose"),
    Feature("directed-faults", 0.2, directed_faults, needs=" ".join(it.name for it in FAULTS if it.name != "chaos"), unless="external"),
    Feature("directed-operations", 0.2, directed_operations, unless="external compose"),
    Feature("after-heal", 0.5, sets({"director.after-heal": "5s"}), needs="directed-faults directed-operations", unless="from-heal election-at-heal"),
    Feature("included", 0.2, lambda p: None),
]


def interrupts(plan: Plan) -> None:
    plan.interrupt_s = plan.rng.uniform(0, plan.duration_s())
    if plan.rng.random() < 0.5:
        # No change has succeeded by then, although one would well before the end of the load.
        plan.interrupt_s = plan.rng.uniform(0, 0.5)
        plan.store["busy_s"] = [0, 1]
        plan.workload["checks.served"] = "required"


# The ways in which a load ends before its time. A simulation is judged only as a whole.
ENDINGS = [
    Feature("fail-fast", 0.2, lambda p: None, unless="simulated"),
    Feature("interrupted", 0.1, interrupts, unless=f"simulated {BROKEN_PROMISES}"),
]


def sealed(plan: Plan) -> None:
    """After each start a node refuses everything, until it is sent the key that a step has kept."""
    plan.store["seal"] = f"key {plan.workload['seed']}"
    plan.workload["setup"] = [
        {"when": "listening", "request": "POST /", "body": '{"f": "init"}', "keep": {"seal": "/value"}},
        {"when": "every-start", "node": "all", "request": "POST /", "body": '{"f": "unseal", "key": "{{ seal }}"}'},
    ]


STEPS = [Feature("sealed", 0.3, sealed, unless="external compose")]


def draw(seed: int, folder: Path, simulate: bool = False) -> Plan:
    plan = Plan(Random(seed), folder)
    plan.store = {"notes": str(folder / "notes"), "clients": 5, "flaw": "", "flawed": [], "moment": ""}
    plan.workload = {
        "name": "sweep",
        "seed": seed,
        "vars.version": "v1",
        "cluster.shared": ["notes"],
        "cluster.ready-within": "5s",
        "load.clients": plan.store["clients"],
        "load.rate": 50,
        "load.keys": 2,
        "settle.within": "2s",
        "settle.at-most": "10s",
        "fault": [],
    }

    def one_of(table: list[Feature]) -> None:
        fitting = [feature for feature in table if feature.fits(plan)]
        plan.rng.choices(fitting, [feature.chance for feature in fitting])[0].switch_on(plan)

    for table in (SHAPES, LOADS, CLIENTS):
        one_of(table)
    ruled_out = OF_FRAMES.split() if simulate else []
    for feature in OPTIONS + plan.rng.sample(FAULTS, len(FAULTS)):
        if plan.rng.random() < feature.chance and feature.fits(plan) and plan.clock_s < 2.5 and feature.name not in ruled_out:
            feature.switch_on(plan)
    one_of(FLAWS)
    if plan.store["flaw"] and not plan.has(f"{BAD_VERSIONS} read-only"):
        one_of(MOMENTS)
    one_of([backend for backend in BACKENDS if backend.name == "simulated" or not simulate])
    for feature in OF_COMPOSE if plan.has("compose") else []:
        if plan.rng.random() < feature.chance:
            feature.switch_on(plan)
    # With a stream of their own, these tables can change while a seed draws the same from all others.
    apart = Random(f"surroundings {seed}")
    for feature in SURROUNDINGS + ROLES + TIMESTAMPS + OF_RUBRICS + STEPS:
        if apart.random() < feature.chance and feature.fits(plan):
            feature.switch_on(plan)
    if plan.has("right") and not plan.has("usurper endless-election"):
        one_of(PROMISES)
    for feature in SPELLINGS + ENDINGS:
        if plan.rng.random() < feature.chance and feature.fits(plan):
            feature.switch_on(plan)
    plan.workload["load.duration"] = ms(plan.duration_s())
    return plan
