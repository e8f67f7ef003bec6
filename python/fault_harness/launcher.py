"""The command `harness` on macOS and Windows: runs the Linux binary from `bin/` with the same arguments in Docker, podman or WSL."""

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
# Docker or podman itself has failed.
EXIT_ENGINE = 125
IMAGE = "docker.io/library/python:3.14-slim"
# How each engine is asked for its processor. It answers only if it runs.
ENGINES = {
    "docker": ["version", "--format", "{{.Server.Arch}}"],
    "podman": ["info", "--format", "{{.Host.Arch}}"],
    "wsl": ["--exec", "uname", "-m"],
}
PROCESSORS = {"amd64": "x86_64", "x86_64": "x86_64", "arm64": "aarch64", "aarch64": "aarch64"}
ANSWERS_WITHIN_S = 30
# All that a container can write to besides the current folder. In /tmp a user might put results, and lose them with it.
SCRATCH = "/run/scratch"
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
    # Otherwise WSL tells its errors in UTF-16.
    os.environ["WSL_UTF8"] = "1"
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
            if silent:
                print(f"note: using {kind}, as {silent[0]}", file=sys.stderr)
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


def translate(argument: str) -> str:
    """Spells an argument that is a path in the current folder as Linux sees it."""
    flag, equals, text = argument.partition("=") if argument.startswith("--") else ("", "", argument)
    whole = Path(os.path.realpath(text))
    if not (whole.is_relative_to(Path.cwd().resolve()) and os.path.isdir(whole.parent)):
        return argument
    return flag + equals + (in_linux(whole) if os.path.isabs(text) else text.replace(os.sep, "/"))


def publish(arguments: list[str]) -> tuple[list[str], list[str]]:
    """The engine's flags and the arguments with which this machine reaches the page of a command, if it has one."""
    if arguments[:1] not in (["lab"], ["serve"]) and arguments[:2] != ["maelstrom", "serve"]:
        return [], arguments
    parser = argparse.ArgumentParser(f"harness {arguments[0]}", add_help=False, allow_abbrev=False)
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


def in_container(kind: str, image: str, program: Path, variables: list[str], arguments: list[str]) -> list[str]:
    here = Path.cwd().resolve()
    ports, arguments = publish(arguments)
    if sys.platform == "win32":
        user = "1000:1000"
    else:
        user = f"{os.getuid()}:{os.getgid()}"
    # Nodes get their namespaces only without these protections.
    unconfined = ["seccomp=unconfined", "apparmor=unconfined", *(["unmask=ALL", "label=disable"] if kind == "podman" else ["systempaths=unconfined"])]
    return [
        *("--rm", "--init", "--interactive", "--read-only", f"--tmpfs={SCRATCH}:exec,mode=1777"),
        *(["--tty"] if all(map(os.isatty, range(3))) else []),
        "--userns=keep-id" if kind == "podman" else f"--user={user}",
        *(f"--security-opt={option}" for option in unconfined),
        *(f"--env={variable}" for variable in [f"HOME={SCRATCH}", f"TMPDIR={SCRATCH}", "LANG=C.UTF-8", *variables]),
        *(mount(program, "/usr/local/bin/harness"), mount(here, in_linux(here)), f"--workdir={in_linux(here)}"),
        *ports,
        "--entrypoint=harness",
        image,
        *arguments,
    ]


def launch(arguments: list[str]) -> int:
    kind, engine, processor = find_engine()
    program = binary(processor)
    variables = [name for name in os.environ if name in VARIABLES or name.startswith("HARNESS_SECRET_")]
    arguments = [translate(argument) for argument in arguments]
    if kind == "wsl":
        os.environ["WSLENV"] = ":".join(filter(None, [os.environ.get("WSLENV"), *variables]))
        return call([*engine, "--exec", in_linux(program), *arguments])
    name, image = f"harness-{uuid.uuid4().hex}", os.environ.get("HARNESS_IMAGE") or IMAGE
    command = [*engine, "run", f"--name={name}", *in_container(kind, image, program, variables, arguments)]
    # A container outlives a client that is killed. The watcher's input ends with this process, however that ends.
    quiet, remove = subprocess.DEVNULL, [*engine, "rm", "--force", name]
    with subprocess.Popen([sys.executable, "-c", WATCHER, *remove], stdin=subprocess.PIPE, stdout=quiet, stderr=quiet, start_new_session=True):
        code = call(command)
    if code in (EXIT_USAGE, EXIT_BROKEN, EXIT_ENGINE):
        print(f"note: this ran in {kind}, which sees only the current folder and the image {image}; see `harness manual install`", file=sys.stderr)
    return EXIT_BROKEN if code == EXIT_ENGINE else code


def call(command: list[str]) -> int:
    """Runs the engine's client. It must get each signal once, since a second Ctrl-C ends a run without its report."""
    client = subprocess.Popen(command, start_new_session=True)
    if sys.platform == "win32":
        # There are no sessions, and the console sends Ctrl-C to both.
        signal.signal(signal.SIGINT, lambda *_: None)
    else:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGWINCH):
            signal.signal(number, lambda number, _: client.send_signal(number))
    code = client.wait()
    return code if code >= 0 else 128 - code


def main() -> int:
    try:
        return launch(sys.argv[1:])
    except (Refusal, OSError, ValueError) as error:
        print(f"error: {error}", file=sys.stderr)
        return error.code if isinstance(error, Refusal) else EXIT_BROKEN
