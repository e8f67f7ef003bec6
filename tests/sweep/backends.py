"""What a run needs around it if the harness does not simply start its nodes here."""

import shlex
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from plan import Plan, python

# In the place of ssh: it runs the command on this machine.
SSH = shlex.join(["sh", "-c", 'for last; do [ "$last" != -G ] || exit; done; SSH_CONNECTION="- - 127.0.0.1 -" exec sh -c "$last"', "ssh"])


def on_a_host(plan: Plan) -> None:
    # Files that a command names are copied to the host, which an interpreter would not survive.
    command = shlex.join(["sh", "-c", f"exec {plan.workload['cluster.command']}"])
    groups = plan.workload.get("group", [])
    for group in groups:
        group["command"] = command
    nodes = plan.workload["cluster.nodes"] + [node for group in groups for node in group["nodes"]]
    plan.workload.update({"cluster.hosts": dict.fromkeys(nodes, "127.0.0.1"), "cluster.command": command})


@contextmanager
def running(plan: Plan) -> Iterator[list[str]]:
    """Starts the nodes of an external cluster, and gives the flags that lead to them."""
    with ExitStack() as stack:
        ports: dict[str, int] = {}
        for node in plan.nodes if plan.has("external") else []:
            # It keeps the port from other runs, and the store can bind it too.
            held = stack.enter_context(socket.socket())
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            held.bind(("127.0.0.1", 0))
            ports[node] = held.getsockname()[1]
            (plan.folder / node).mkdir()
            command = python("store.py", f"../store.json {node} v1 {ports[node]} 127.0.0.1 {ports[plan.nodes[0]]}")
            stack.callback(stack.enter_context(subprocess.Popen(shlex.split(command), cwd=plan.folder / node)).kill)
        yield ["--at", ",".join(f"{node}=127.0.0.1:{port}" for node, port in ports.items())] if ports else []
