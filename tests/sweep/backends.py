"""What a run needs around it if the harness does not simply start its nodes here."""

import json
import shlex
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from image import of_store
from plan import Plan, python
from surroundings import STARTED, STOPPING
from wire import Json

# In the place of ssh: it runs the command on this machine.
SSH = shlex.join(["sh", "-c", 'for last; do [ "$last" != -G ] || exit; done; SSH_CONNECTION="- - 127.0.0.1 -" exec sh -c "$last"', "ssh"])
PORT = 8000
PUBLISHED_PORT = 18000
SUBNET = "172.28.5"
FIXED_ADDRESS = f"{SUBNET}.10"


def on_a_host(plan: Plan) -> None:
    # Files that a command names are copied to the host, which an interpreter would not survive.
    command = shlex.join(["sh", "-c", f"exec {plan.workload['cluster.command']}"])
    groups = plan.workload.get("group", [])
    for group in groups:
        group["command"] = command
    nodes = plan.workload["cluster.nodes"] + [node for group in groups for node in group["nodes"]]
    plan.workload.update({"cluster.hosts": dict.fromkeys(nodes, "127.0.0.1"), "cluster.command": command})


def in_compose(plan: Plan) -> None:
    # Services take the places of the nodes in the order of their names.
    plan.workload["cluster.nodes"].sort()
    plan.workload.update({"compose.file": "compose.json", "compose.store": plan.workload["cluster.nodes"]})
    del plan.workload["vars.version"]
    if plan.workload.pop("versions.v2.version", None):
        plan.workload["versions.v2.image"] = str(of_store(plan.folder.parent, "v2"))


def project(plan: Plan) -> Json:
    """The nodes as services, in the form that `docker compose config --format json` prints."""
    image, holder, store = str(of_store(plan.folder.parent, "v1")), plan.nodes[0], plan.workload["compose.store"]
    services: Json = {}
    volumes: Json = {}
    networks: Json = {"default": {"name": "sweep_default"}}
    for node in store + [node for group in plan.workload.get("group", []) for node in group["nodes"]]:
        network = "side" if node in plan.store.get("hidden_from", {}) else "default"
        at = FIXED_ADDRESS if plan.has("fixed-address") and network == "default" else holder
        at, port = ("gateway", PUBLISHED_PORT) if plan.has("published-port") else (at, PORT)
        service = services[node] = {
            "image": image,
            "command": ["sh", "-c", f"exec python3 -SB /app/store.py /store.json {node} $$VERSION {PORT} {at} {port}"],
            "networks": {network: None},
            "volumes": [{"type": "bind", "source": str(plan.folder / "store.json"), "target": "/store.json", "read_only": True}],
        }
        if node not in store or not plan.has("no-declared-port"):
            service["expose"] = [str(PORT)]
        if plan.has("named-volume"):
            volumes[f"data-{node}"] = {"name": f"sweep_data-{node}"}
            service["volumes"].append({"type": "volume", "source": f"data-{node}", "target": "/data"})
        if plan.has("tmpfs"):
            service["tmpfs"] = ["/scratch"]
        if plan.has("stop-signal"):
            service["stop_signal"] = "SIGUSR1"
        if plan.has("post-start"):
            service["post_start"] = [{"command": ["touch", STARTED]}]
        if plan.has("pre-stop"):
            service["pre_stop"] = [{"command": ["touch", STOPPING]}]
        if plan.has("published-port"):
            service["extra_hosts"] = ["gateway=host-gateway"]
        if plan.has("job"):
            service["depends_on"] = {"prepare": {"condition": "service_completed_successfully", "required": True}}
    if plan.has("job"):
        services["prepare"] = {"image": image, "command": ["sleep", "0.1"], "networks": {"default": None}}
    if plan.has("published-port"):
        services[holder]["ports"] = [{"target": PORT, "published": str(PUBLISHED_PORT), "protocol": "tcp"}]
    if plan.has("separate-networks"):
        services[holder]["networks"]["side"] = None
        networks["side"] = {"name": "sweep_side"}
    if plan.has("fixed-address separate-networks"):
        services[holder]["networks"]["default"] = {"ipv4_address": FIXED_ADDRESS}
        networks["default"]["ipam"] = {"config": [{"subnet": f"{SUBNET}.0/24"}]}
    return {"name": "sweep", "services": services, "networks": networks, "volumes": volumes}


@contextmanager
def running(plan: Plan) -> Iterator[list[str]]:
    """Writes the Compose file, or starts the nodes of an external cluster and gives the flags that lead to them."""
    if plan.has("compose"):
        (plan.folder / "compose.json").write_text(json.dumps(project(plan), indent=2))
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
