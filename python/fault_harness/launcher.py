"""Runs the Linux binary with the same arguments in Docker, podman or WSL."""

from __future__ import annotations

import argparse
import filecmp
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import uuid
from pathlib import Path, PurePath

EXIT_USAGE = 2
EXIT_BROKEN = 4
IMAGE = "docker.io/library/python:3.14-slim"
# How each engine is asked for its processor. It answers only if it runs.
ENGINES = {
    "docker": ["version", "--format", "{{.Server.Arch}}"],
    "podman": ["info", "--format", "{{.Host.Arch}}"],
    "wsl": ["--exec", "uname", "-m"],
}
PROCESSORS = {"amd64": "x86_64", "x86_64": "x86_64", "arm64": "aarch64", "aarch64": "aarch64"}
ANSWERS_WITHIN_S = 30
VARIABLES = ("HARNESS_DATE", "NO_COLOR", "TERM", "CI", "TF_BUILD", "TEAMCITY_VERSION", "GITHUB_ACTIONS")
# Runs its arguments as a command when its input ends.
WATCHER = "import subprocess, sys; sys.stdin.read(); subprocess.run(sys.argv[1:])"


class Refusal(Exception):
    def __init__(self, code: int, why: str) -> None:
        super().__init__(why)
        self.code = code


def find_engine() -> tuple[str, list[str], str]:
    """The kind, the command and the processor of the first engine that runs."""
    chosen = shlex.split(os.environ.get("HARNESS_ENGINE", ""), posix=os.name == "posix")
    silent = []
    for command in [chosen] if chosen else [[kind] for kind in ENGINES]:
        kind = Path(command[0]).stem
        if kind not in ENGINES:
            raise Refusal(EXIT_USAGE, f"HARNESS_ENGINE is `{command[0]}`; expected docker, podman or wsl")
        try:
            answer = subprocess.run([*command, *ENGINES[kind]], stdin=subprocess.DEVNULL, capture_output=True, timeout=ANSWERS_WITHIN_S, check=False)
        except FileNotFoundError:
            continue
        except subprocess.TimeoutExpired:
            silent.append(f"{kind} does not answer within {ANSWERS_WITHIN_S} s")
            continue
        if processor := PROCESSORS.get(answer.stdout.decode(errors="replace").strip()):
            return kind, command, processor
        silent.append(f"{kind} is installed, but does not run. {answer.stderr.decode(errors='replace').strip()}".strip())
    remedy = "Start it, or install" if silent else "Install"
    others = "WSL (`wsl --install`), Docker Desktop or podman" if os.name == "nt" else "Docker Desktop or podman"
    raise Refusal(EXIT_BROKEN, "\n".join(["harness needs Linux, and runs in Docker, podman or WSL here.", *silent, f"{remedy} {others}."]))


def binary(processor: str) -> Path:
    """A copy in the home folder, since engines share that with their virtual machine, but not all places where pip installs."""
    own = Path(__file__).with_name("bin") / processor
    if not own.is_file():
        raise Refusal(EXIT_BROKEN, f"this wheel has no binary for {processor}, the processor of your engine")
    copy = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "fault-harness" / processor / "harness"
    if not (copy.is_file() and filecmp.cmp(own, copy)):
        copy.parent.mkdir(parents=True, exist_ok=True)
        new = Path(shutil.copy2(own, copy.with_name(f"new-{os.getpid()}")))
        new.chmod(0o755)
        new.replace(copy)
    return copy


def in_linux(path: PurePath) -> str:
    """`C:\\lab` is `/mnt/c/lab`, as in WSL."""
    return "/".join(["/mnt", path.drive[0].lower(), *path.parts[1:]]) if path.drive.endswith(":") else path.as_posix()


def translate(argument: str, visible: Path | None) -> str:
    """Spells a path as Linux does. One outside of the folder `visible` is refused: what a container wrote there would be lost."""
    flag, equals, text = argument.partition("=") if argument.startswith("--") else ("", "", argument)
    path = Path(text)
    whole = Path(os.path.realpath(path))
    # A word such as `/status` begins with no folder of this machine.
    is_path = os.path.exists(path) or any(os.path.isdir(folder) for folder in path.parents if folder.name)
    if not (".." in path.parts or is_path):
        return argument
    if visible and not whole.is_relative_to(visible):
        raise Refusal(EXIT_USAGE, f"{text} is outside of the current folder, which is all that the container sees; run this in a folder above both")
    return flag + equals + (in_linux(whole) if path.is_absolute() else text.replace(os.sep, "/"))


def publish(arguments: list[str]) -> tuple[list[str], list[str]]:
    """The engine's flags and the arguments with which this machine reaches the page of a command, if it has one."""
    if arguments[:1] not in (["lab"], ["serve"]) and arguments[:2] != ["maelstrom", "serve"]:
        return [], arguments
    parser = argparse.ArgumentParser("harness", add_help=False, allow_abbrev=False)
    parser.add_argument("--port", "-p", type=int, default=os.environ.get("GATEWAY_PORT", "8080") if arguments[0] == "lab" else 8080)
    parser.add_argument("--host", "-b", default="127.0.0.1")
    given, rest = parser.parse_known_args(arguments)
    try:
        with socket.create_server((given.host, given.port)) as trial:
            host, port = trial.getsockname()
    except (OSError, OverflowError) as error:
        raise Refusal(EXIT_USAGE, f"cannot listen on {given.host}:{given.port}: {error}; choose another with --host or --port") from error
    # A published port does not lead to the container's loopback, and the printed address has the container's name.
    return ["--publish", f"{host}:{port}:{port}", "--hostname", "localhost"], [*rest, "--host", "0.0.0.0", "--port", str(port)]


def mount(source: Path, target: str) -> str:
    fields = ["type=bind", f"source={source}", f"target={target}"]
    return "--mount=" + ",".join('"' + field.replace('"', '""') + '"' for field in fields)


def in_container(kind: str, name: str, program: Path, variables: list[str], arguments: list[str]) -> list[str]:
    here = Path.cwd().resolve()
    ports, arguments = publish([translate(argument, here) for argument in arguments])
    user = "1000:1000" if sys.platform == "win32" else f"{os.getuid()}:{os.getgid()}"
    # Nodes get their namespaces only without these protections.
    unconfined = ["seccomp=unconfined", "apparmor=unconfined", *(["unmask=ALL", "label=disable"] if kind == "podman" else ["systempaths=unconfined"])]
    return [
        *("run", "--rm", "--init", "--interactive", f"--name={name}"),
        *(["--tty"] if all(map(os.isatty, range(3))) else []),
        "--userns=keep-id" if kind == "podman" else f"--user={user}",
        *(f"--security-opt={option}" for option in unconfined),
        *(f"--env={variable}" for variable in ["HOME=/tmp", "LANG=C.UTF-8", *variables]),
        *(mount(program, "/usr/local/bin/harness"), mount(here, in_linux(here)), f"--workdir={in_linux(here)}"),
        *ports,
        "--entrypoint=/usr/local/bin/harness",
        os.environ.get("HARNESS_IMAGE") or IMAGE,
        *arguments,
    ]


def launch(arguments: list[str]) -> int:
    kind, engine, processor = find_engine()
    program = binary(processor)
    variables = [name for name in os.environ if name in VARIABLES or name.startswith("HARNESS_SECRET_")]
    if kind == "wsl":
        os.environ["WSLENV"] = ":".join(filter(None, [os.environ.get("WSLENV"), *variables]))
        command = [*engine, "--exec", in_linux(program), *(translate(argument, None) for argument in arguments)]
    else:
        name = f"harness-{uuid.uuid4().hex}"
        command = [*engine, *in_container(kind, name, program, variables, arguments)]
        # A container outlives a client that is killed. The watcher's input ends with this process, however that ends.
        ends, alive = os.pipe()
        os.set_inheritable(alive, True)
        quiet = subprocess.DEVNULL
        subprocess.Popen([sys.executable, "-c", WATCHER, *engine, "rm", "--force", name], stdin=ends, stdout=quiet, stderr=quiet, start_new_session=True)
    if sys.platform != "win32":
        os.execvp(command[0], command)
    # The console sends Ctrl-C to the engine's client too, which passes it on.
    signal.signal(signal.SIGINT, lambda *_: None)
    return subprocess.call(command)


def main() -> int:
    try:
        return launch(sys.argv[1:])
    except (Refusal, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return error.code if isinstance(error, Refusal) else EXIT_BROKEN
