"""Runs the probe under Docker and under the harness, and fails unless their answers differ exactly as recorded."""

import argparse
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.append(str(HERE.with_name("sweep")))

from image import fill

# The services of each file that keep running. As the store, they hold back the load until they have reported.
STORES = {
    "names": ["a", "b", "c", "follower", "kv", "leader"],
    "ports": ["a", "b", "c"],
    "mounts": ["a", "b", "c"],
    "process": ["a", "b", "c"],
    "jobs": ["a", "b", "c"],
}
RESTARTED = "a"
# The harness's answer, or None if that depends on the machine, and why it is not Docker's.
KNOWN = {
    ("names", "a", "hostname"): ("a", "a node's default host name is that of its service"),
    ("names", "b", "interfaces"): (["eth0"], "a node has one interface, in however many networks it is"),
    ("ports", "a", "mtu"): (65535, "the interface has the MTU 65535"),
    ("mounts", "a", "filesystem /scratch"): (None, "a tmpfs is a folder that is emptied at each start"),
    ("process", "a", "first"): (False, "the main process is not pid 1"),
    ("process", "a", "read /tmp/hook-sees"): ("is alone", "a hook does not see the container's processes"),
    ("process", "a", "!chown /tmp/post-start"): (False, "a node has one user, so chown has no effect"),
    ("process", "a", "!setuid"): (False, "a node has one user, so setuid has no effect"),
    ("jobs", "b", "read /tmp/check-sees"): ("is alone", "a health check does not see the container's processes"),
}
SETTINGS = [
    'CMD ["python3", "-S", "/app/probe.py"]',
    "WORKDIR /data",
    "EXPOSE 8000",
    'ENV PATH=/usr/bin:/bin KEPT=image REPLACED=image REMOVED=image RES_OPTIONS="timeout:1 attempts:1"',
]
LIMIT_S = 150


class Failure(Exception):
    pass


def run(*command, cwd=None, codes=(0,)):
    with subprocess.Popen(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as child:
        try:
            said = child.communicate(timeout=LIMIT_S)[0]
        except subprocess.TimeoutExpired:
            child.terminate()
            said = f"{child.communicate()[0]}It did not end within {LIMIT_S} s."
        finally:
            child.terminate()
    if child.returncode not in codes:
        raise Failure(f"{' '.join(map(str, command))} ended with {child.returncode}:\n{said}")
    return said


def import_image(top, name):
    texts = {f"{folder}/from-image": "image\n" for folder in ("seed", "bare", "site/modules")}
    fill(top / "root", HERE / "probe.py", texts)
    with tarfile.open(top / "root.tar", "w") as archive:
        archive.add(top / "root", ".")
    run("docker", "import", *(f"--change={setting}" for setting in SETTINGS), top / "root.tar", name)


def reports(log):
    return [json.loads(line.partition("PROBE ")[2]) for line in log.splitlines(True) if "PROBE {" in line and line.endswith("\n")]


def answers(logs):
    return {
        (container, f"{'restarted: ' * start}{question}"): json.dumps(answer)
        for container, log in logs.items()
        for start, report in enumerate(reports(log))
        for question, answer in report.items()
    }


def lacking(logs, containers, restarts):
    """What the containers that still owe a report have printed."""
    late = [name for name in containers if len(reports(logs.get(name, ""))) < 1 + restarts * (name == RESTARTED)]
    return "".join(f"{name} has not reported:\n{logs.get(name, '(it has no log)')}\n" for name in late)


def docker_logs(project, restarts):
    """Waits for all reports. The logs are named as the harness names its nodes."""
    form = '{{.ID}} {{.Label "com.docker.compose.service"}} {{.Label "com.docker.compose.container-number"}}'
    listed = run("docker", "ps", "--all", f"--filter=label=com.docker.compose.project={project}", f"--format={form}")
    rows = [line.split() for line in listed.splitlines()]
    numbered = {"leader", "follower", *(service for _, service, number in rows if number != "1")}
    ids = {f"{service}-{number}" if service in numbered else service: container for container, service, number in rows}
    deadline = time.monotonic() + LIMIT_S
    while True:
        logs = {name: run("docker", "logs", container) for name, container in ids.items()}
        if not (late := lacking(logs, ids, restarts)):
            return logs
        if time.monotonic() > deadline:
            raise Failure(f"Under Docker, {late}")
        time.sleep(0.2)


def under_docker(folder):
    try:
        run("docker-compose", "up", "--detach", cwd=folder)
        docker_logs(folder.name, 0)
        run("docker-compose", "restart", "--no-deps", RESTARTED, cwd=folder)
        return docker_logs(folder.name, 1)
    finally:
        run("docker-compose", "down", "--volumes", "--timeout", "0", cwd=folder)


def under_harness(binary, name, folder, containers):
    results = folder.with_name("results")
    flags = ["--set", f"compose.store={json.dumps(STORES[name])}", "--set", "compose.port=8000", "--results", results]
    said = run(binary, "run", HERE / "workload.toml", "--compose", folder, *flags, cwd=folder.parent, codes=(0, 1, 3, 4))
    logs = {log.stem: log.read_text(errors="replace") for log in results.glob("*/*/nodes/*.log")}
    if late := lacking(logs, containers, 1):
        raise Failure(f"Under the harness, {late}{said}")
    return logs


def compare(name, top, image, binary):
    """Prints the table of one file, and tells whether it is as recorded."""
    # Without the name of the image, which looks like a password in .env and is therefore masked.
    project = f"probe{os.urandom(4).hex()}-{name}"
    with socket.create_server(("", 0)) as free:
        port = free.getsockname()[1]
    variables = f"COMPOSE_PROJECT_NAME={project}\nIMAGE={image}\nPORT={port}\nNET=10.{random.randrange(160, 250)}.{random.randrange(256)}\n"

    def copy(side):
        folder = shutil.copytree(HERE / name, top / name / side / project)
        (folder / ".env").write_text(variables)
        return folder

    logs = under_docker(copy("docker"))
    docker = answers(logs)
    harness = answers(under_harness(binary, name, copy("harness"), logs)) if binary else {}
    recorded = {key[1:]: known for key, known in KNOWN.items() if key[0] == name and binary}
    rows, right = [("file", "container", "question", "Docker", "harness" if binary else "", "")], True
    for key in sorted({**docker, **harness, **recorded}, key=lambda key: key[0]):
        differs = bool(binary) and docker.get(key) != harness.get(key)
        expected, remark = recorded.get(key, (None, ""))
        if differs != (key in recorded):
            right, remark = False, "FAILED: it differs" if differs else "FAILED: it is recorded as a difference"
        elif expected is not None and harness.get(key) != json.dumps(expected):
            right, remark = False, f"FAILED: the recorded answer is {json.dumps(expected)}"
        rows.append((name, *key, docker.get(key, ""), harness.get(key, ""), remark))
    widths = [min(44, max(map(len, column))) for column in zip(*rows)]
    for row in rows:
        print("  ".join(map(str.ljust, row, widths)).rstrip())
    print(flush=True)
    return right


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    sides = parser.add_mutually_exclusive_group(required=True)
    sides.add_argument("--binary", type=os.path.abspath, help="the harness")
    sides.add_argument("--docker-only", action="store_true", help="print only Docker's answers")
    parser.add_argument("--keep", action="store_true", help="keep the temporary folder, with the harness's runs")
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"default: {' '.join(STORES)}")
    args = parser.parse_args()
    if unknown := set(args.names) - set(STORES):
        parser.error(f"there is no file {min(unknown)}; there are {', '.join(STORES)}")
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(130))
    # They would take the place of what the files say.
    for variable in ("IMAGE", "PORT", "NET", "REMOVED", "COMPOSE_FILE", "COMPOSE_PROJECT_NAME"):
        os.environ.pop(variable, None)
    failed = []
    with ExitStack() as stack:
        top, image = Path(tempfile.mkdtemp(prefix="probe-")), f"probe{os.urandom(4).hex()}"
        if args.keep:
            print(f"The files are in {top}.")
        else:
            stack.callback(shutil.rmtree, top, ignore_errors=True)
        # The nodes of root run as another user.
        top.chmod(0o755)
        os.environ["XDG_CACHE_HOME"] = str(top / "cache")
        import_image(top, image)
        stack.callback(run, "docker", "rmi", image)
        for name in args.names or STORES:
            try:
                if not compare(name, top, image, args.binary):
                    failed.append(name)
            except Failure as failure:
                print(f"{name}: {failure}", flush=True)
                failed.append(name)
    if failed:
        print("FAILED:", *failed)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
