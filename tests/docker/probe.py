"""Runs in a container, and prints what it sees there as one line: PROBE {question: answer}.

The variable ASK has a question on each line: the name of a function below, and its arguments. A question is repeated
until it has an answer. One that begins with `!` is expected to have none, so it is asked once, and comes after those
which show that the other side is up. After a restart, AGAIN takes the place of ASK.

    probe.py          answers at port 40000 at once, and as a store at port 8000 when it has reported
    probe.py job      reports and ends
    probe.py look F   writes to the file F whether it sees the container's main process
"""

import errno
import fcntl
import json
import os
import re
import resource
import signal
import socket
import sys
import threading
import time
from contextlib import suppress

NAME = os.environ.get("NAME", "")
PORT, LOCAL_PORT, STORE_PORT = 40000, 40001, 8000
GROUP = "239.1.2.3"
PATIENCE_S = 40
WAIT_S = 1
SIOCGIFMTU, SIOCGIFHWADDR = 0x8921, 0x8927
QUESTIONS = {}
STORE = {}


def question(function):
    QUESTIONS[function.__name__] = function
    return function


def of_eth0(request):
    with socket.socket() as any_socket:
        return fcntl.ioctl(any_socket, request, b"eth0".ljust(40, b"\0"))[16:]


def greeting(host, port=PORT):
    """The name and the MAC address of whoever answers."""
    with socket.socket() as peer:
        peer.settimeout(WAIT_S)
        peer.connect((host, int(port)))
        if words := peer.recv(200).decode().split():
            return words
    raise ConnectionError


def datagrams(protocol=0):
    peer = socket.socket(type=socket.SOCK_DGRAM, proto=protocol)
    peer.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    peer.settimeout(WAIT_S)
    return peer


@question
def tcp(host, port=PORT):
    return greeting(host, port)[0]


@question
def reported(host):
    socket.create_connection((host, STORE_PORT), WAIT_S).close()
    return True


@question
def udp(host, wanted):
    with datagrams() as peer:
        peer.sendto(b"?", (host, PORT))
        while peer.recv(200).decode() != wanted:
            pass
    return wanted


@question
def ping(host):
    with datagrams(socket.IPPROTO_ICMP) as peer:
        peer.sendto(b"\x08\0\0\0\0\0\0\1echo", (host, 0))
        return peer.recv(200)[8:].decode()


@question
def gateway(port):
    routes = [line.split() for line in read("/proc/net/route").splitlines()]
    for _, destination, through, *_ in routes:
        if destination == "00000000":
            return tcp(socket.inet_ntoa(int(through, 16).to_bytes(4, sys.byteorder)), port)
    return "no default route"


@question
def address(host):
    return socket.gethostbyname(host)


@question
def replicas(host, count):
    found = {info[4][0] for info in socket.getaddrinfo(host, PORT, socket.AF_INET)}
    if len(found) < int(count):
        raise ConnectionError
    return [tcp(one) for one in found]


@question
def reverse(host):
    return socket.gethostbyaddr(address(host))[0]


@question
def nameservers():
    return re.findall(r"(?m)^nameserver (\S+)", read("/etc/resolv.conf"))


@question
def macs(*hosts):
    return len({greeting(host)[1] for host in hosts})


@question
def interfaces():
    return sorted(name for _, name in socket.if_nameindex() if name.startswith("eth"))


@question
def mtu():
    return int.from_bytes(of_eth0(SIOCGIFMTU)[:4], sys.byteorder)


@question
def raw(host):
    with socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP) as own:
        own.settimeout(2)
        own.sendto(bytes([8, 0, 0xF7, 0xFF, 0, 0, 0, 0]), (host, 0))
        while True:
            packet, (sender, _) = own.recvfrom(100)
            if packet[20] == 0 and sender == host:
                return "answered"


@question
def hostname():
    return re.sub(r"^[0-9a-f]{12}$", "the container's id", socket.gethostname())


@question
def variable(name):
    value = os.environ.get(name)
    return "the host name" if value == socket.gethostname() else value


@question
def user():
    return f"{os.getuid()}:{os.getgid()}"


@question
def cwd():
    return os.getcwd()


@question
def first():
    return os.getpid() == 1


@question
def limit():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return "soft equals hard" if soft == hard else "soft is lower"


@question
def chown(path):
    os.chown(path, 12, 12)
    return os.stat(path).st_uid == 12


@question
def setuid():
    os.seteuid(12)
    changed = os.geteuid() == 12
    os.seteuid(0)
    return changed


@question
def exists(path):
    return os.path.exists(path)


@question
def ls(path):
    return sorted(os.listdir(path))


@question
def read(path):
    with open(path) as file:
        # Its writer may have only just created it.
        if text := file.read().strip():
            return text
    raise OSError(errno.ENODATA, path)


@question
def write(path, text=NAME):
    with open(path, "a") as file:
        file.write(f"{text}\n")
    return "written"


@question
def filesystem(path):
    kinds = [line.split()[2] for line in read("/proc/mounts").splitlines() if line.split()[1] == path]
    about = os.statvfs(path)
    return [kinds[-1:], about.f_blocks * about.f_frsize]


def answer(line, deadline):
    name, *arguments = line.lstrip("!").split()
    while True:
        try:
            return QUESTIONS[name](*arguments)
        except OSError as error:
            if line.startswith("!") or time.monotonic() > deadline:
                # How a network says no depends on the machine's firewall and name server.
                return "none" if name in ("tcp", "udp", "ping", "address") else errno.errorcode.get(error.errno, "none")
        time.sleep(0.1)


def report():
    again = "AGAIN" in os.environ and exists("/tmp/reported")
    deadline = time.monotonic() + PATIENCE_S
    lines = os.environ.get("AGAIN" if again else "ASK", "").splitlines()
    answers = {line: answer(line, deadline) for line in lines}
    if "AGAIN" in os.environ:
        write("/tmp/reported")
    print("PROBE", json.dumps(answers), flush=True)


def greet(peer):
    with peer, suppress(OSError):
        peer.sendall(f"{NAME} {of_eth0(SIOCGIFHWADDR)[2:8].hex()}".encode())


def store(peer):
    with peer, peer.makefile("rb") as stream, suppress(OSError):
        while start := stream.readline().decode():
            head = b"".join(iter(lambda: stream.readline().strip(b"\r\n"), b""))
            length = re.search(rb"(?i)content-length: *(\d+)", head)
            if body := stream.read(int(length[1]) if length else 0):
                put = json.loads(body)
                STORE[put["key"]] = put["value"]
            key = re.search(r"key=(\S+)", start)
            text = json.dumps({"value": STORE.get(key[1])} if key else {"store": dict(STORE)})
            peer.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def accept(listener, serve):
    while True:
        spawn(serve, listener.accept()[0])


def echo(listener):
    while True:
        sender = listener.recvfrom(200)[1]
        with suppress(OSError):
            listener.sendto(NAME.encode(), sender)


def handle_signals():
    """With LINGER, the process has a child, takes that many seconds to stop, and both note what they get."""
    linger = float(os.environ.get("LINGER", "0"))

    def stop(number, _):
        if linger:
            write("/tmp/signals", f"main got {signal.Signals(number).name}")
            time.sleep(linger)
            write("/tmp/signals", "ended by itself")
        os._exit(0)

    for number in (signal.SIGTERM, signal.SIGUSR1):
        signal.signal(number, stop)
    if linger and os.fork() == 0:
        os.execv("/bin/sh", ["sh", "-c", "trap 'echo child got a signal >>/tmp/signals' TERM USR1; sleep 600 & wait"])


def serve():
    handle_signals()
    listener = datagrams()
    listener.settimeout(None)
    listener.bind(("", PORT))
    # An internal network has no route for it.
    with suppress(OSError):
        listener.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + bytes(4))
    spawn(echo, listener)
    for at in (("127.0.0.1", LOCAL_PORT), ("", PORT)):
        spawn(accept, socket.create_server(at), greet)
    report()
    spawn(accept, socket.create_server(("", STORE_PORT)), store)
    # Another thread may take a signal, whose handler then waits until this one wakes.
    while True:
        time.sleep(0.1)


def look(path):
    seen = False
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):
            seen |= read(f"/proc/{pid}/cmdline").endswith("probe.py\0")
    write(f"{path}.new", "sees the main process" if seen else "is alone")
    os.replace(f"{path}.new", path)


if __name__ == "__main__":
    {"serve": serve, "job": report, "look": look}[(sys.argv[1:] or ["serve"])[0]](*sys.argv[2:])
