"""What a node of the test store needs of its network and its container. A failed assertion makes the run `broken`."""

import contextlib
import itertools
import os
import signal
import socket
import threading
import time

from wire import Json, ask

# The hooks create these files, in a folder that each restart empties.
STARTED, STOPPING = "/dev/shm/started", "/dev/shm/stopping"
CALL_PORT = 40001
GROUP = "239.1.2.3"
ECHO_REQUEST = b"\x08\0\0\0\0\0\0\1holder?"


def own_network() -> str:
    return os.readlink("/proc/self/ns/net")


def answer_calls() -> None:
    listener = socket.socket(type=socket.SOCK_DGRAM)
    listener.bind(("", CALL_PORT))
    listener.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + bytes(4))
    while True:
        listener.sendto(*listener.recvfrom(100))


def find(how: str, host: str) -> str | None:
    """The address from which the holder answers. The answer itself is ignored, since a fault may have corrupted it."""
    with socket.socket(type=socket.SOCK_DGRAM, proto=socket.IPPROTO_ICMP if how == "ping" else 0) as peer:
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        peer.settimeout(0.2)
        try:
            peer.sendto(ECHO_REQUEST, ({"broadcast": "255.255.255.255", "multicast": GROUP, "ping": host}[how], CALL_PORT))
            return str(peer.recvfrom(100)[1][0])
        except OSError:
            return None


def stays_apart(host: str, port: int) -> None:
    assert ask(host, port, {}, 5)["type"] == "fail", f"{host} was reached from another network"


def stop(number: int, _: object) -> None:
    assert os.path.exists(STOPPING), "the stop signal came before pre_stop had run"
    signal.signal(number, signal.SIG_DFL)
    signal.raise_signal(number)


def keep_log(settings: Json, name: str) -> None:
    """Erases each line of its log file at once, in the way that was drawn."""
    how = settings["log_file"]
    for number in itertools.count():
        is_fatal = number == 2 and settings["logs_fatal"]
        if how == "relinks":
            with contextlib.suppress(FileNotFoundError):
                os.remove("events.txt")
            os.symlink(f"part-{number}", "events.txt")
        flags = {"truncates": os.O_TRUNC, "overwrites": 0}.get(how, os.O_APPEND)
        for line in (b"fatal\n" if is_fatal else b"right\n", b"after\n"):
            file = os.open("events.txt", os.O_WRONLY | os.O_CREAT | flags, 0o644)
            os.write(file, line)
            os.close(file)
        if how == "removes":
            os.remove("events.txt")
        if is_fatal:
            open(f"{settings['notes']}/{name}.fatal", "w").close()
        time.sleep(0.2)


def enter(settings: Json, name: str) -> None:
    """Returns when the node may serve."""
    if "finds_by" in settings:
        # Where the system allows no namespaces, the harness starts nodes in the machine's network, which no call may reach.
        assert own_network() != settings["machine_network"], "the node has no network of its own"
        if name == settings["holder"]:
            threading.Thread(target=answer_calls, daemon=True).start()
    if hidden := settings.get("hidden_from", {}).get(name):
        threading.Thread(target=stays_apart, args=hidden, daemon=True).start()
    if "log_file" in settings:
        threading.Thread(target=keep_log, args=(settings, name), daemon=True).start()
    if settings.get("pre_stop"):
        for number in (signal.SIGTERM, signal.SIGUSR1):
            signal.signal(number, stop)
    # This is less than `ready-within`, after which the run would only be unknown.
    deadline = time.monotonic() + 4
    while settings.get("post_start") and not os.path.exists(STARTED):
        assert time.monotonic() < deadline, "post_start has not run"
        time.sleep(0.01)
