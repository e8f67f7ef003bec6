"""Installs a wheel as an ordinary user, and uses it: wheels.py linux|launcher WHEEL. It needs root, and for the launcher Docker."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE / "sweep"))
import image

USER = 65534
NODE = HERE / "nodes/threading_ok.py"
RUBRIC = """name = "Small"
[submission]
node = "python3 {{ dir }}/node.py"
[[item]]
workload = "lab2/rule2-replicate"
checks = { convergence = 10 }
"""


class User:
    def __init__(self, home, groups=(), **variables):
        self.home, self.groups = home, groups
        self.env = {"HOME": str(home), "PATH": f"{home}/venv/bin:/usr/bin:/bin", **variables}
        self.run("mkdir", "my, lab", cwd=home)
        self.folder = home / "my, lab"
        self.run("python3", "-m", "venv", home / "venv")

    def start(self, *command, cwd=None, **variables):
        identity = {"user": USER, "group": USER, "extra_groups": self.groups}
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        return subprocess.Popen(command, cwd=cwd or self.folder, env=self.env | variables, **identity, **streams)

    def run(self, *command, code=0, **others):
        process = self.start(*command, **others)
        output, errors = process.communicate(timeout=240)
        assert process.returncode == code, f"{command} ended with {process.returncode}:\n{output}{errors}"
        return output if code < 2 else errors


def linux(home, wheel):
    user = User(home, PYTHONPATH="/usr/lib/python3/dist-packages")
    assert shutil.which("cargo", path=user.env["PATH"]) is None
    user.run("pip", "install", "--no-index", wheel)
    user.run("harness", "init", "lab2", ".")
    assert "INVALID" in user.run("harness", "run", "lab2/rule2-replicate", code=1)
    assert user.run("fault-harness", "--version") == user.run("harness", "--version")
    assert user.run("harness", "manual", "first-lab") == (HERE.parent / "docs/tutorials/first-lab.md").read_text()
    trials = user.run("harness", "doctor").splitlines()
    assert len(trials) == 6 and all(line.startswith("ok ") for line in trials), trials
    assert (home / "venv/share/licenses/harness/crates.txt").is_file()
    # With Debian's pytest, and without the environment on the PATH.
    failed = user.run(home / "venv/bin/python", "-m", "pytest", "workloads/lab2/rule2-replicate.toml", code=1, PATH="/usr/bin:/bin")
    assert "[diverged]" in failed and "1 failed" in failed, failed


def containers(name):
    return subprocess.check_output(["docker", "ps", "--all", "--quiet", f"--filter=ancestor={name}"], text=True).split()


@contextlib.contextmanager
def local_image():
    name = f"launcher-{os.urandom(4).hex()}"
    with tempfile.TemporaryDirectory() as root, tempfile.TemporaryDirectory() as beside:
        imports = Path(beside) / "imports.py"
        imports.write_text("\n".join(re.findall(r"(?m)^(?:import|from) .*", NODE.read_text())))
        image.fill(Path(root), imports)
        # Every published image has it, and a simulation covers it.
        (Path(root) / "srv").mkdir()
        subprocess.run(f"tar -cC {root} . | docker import --change 'ENV PATH=/usr/local/bin:/usr/bin:/bin' - {name}", shell=True, check=True)
    try:
        yield name
    finally:
        for container in containers(name):
            subprocess.run(["docker", "rm", "--force", container], check=False)
        subprocess.run(["docker", "rmi", name], check=False)


def open_lab(user):
    lab = user.start("harness", "lab", "outage", "--port", "0")
    line = lab.stdout.readline()
    address = re.match(r"http://localhost:\d+/\?token=\w+", line)
    assert address, line + lab.stderr.read()
    with urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()).open(address[0], timeout=60) as page:
        assert b"<title>" in page.read()
    return lab


def launcher(home, wheel):
    with local_image() as name:
        user = User(home, [os.stat("/var/run/docker.sock").st_gid], HARNESS_IMAGE=name, PYTHONPATH=f"{home}/site")
        user.run("pip", "install", "--no-index", "--platform=macosx_14_0_arm64", "--only-binary=:all:", f"--target={home}/site", wheel)
        user.env["PATH"] = f"{home}/site/bin:/usr/bin:/bin:{Path(shutil.which('docker')).parent}"
        assert "Install Docker Desktop or podman" in user.run("harness", "list", code=4, PATH=f"{home}/site/bin")
        assert "sees only the current folder" in user.run("harness", "run", "outage", "--results=/tmp/lost", code=4)
        assert "sees only the current folder" in user.run("harness", "init", "lab2", "/lost", code=4)
        assert " harness try lab2" in user.run("harness", "init", "lab2", user.folder / "start")
        assert "MISSING" not in (trials := user.run("fault-harness", "doctor")), trials

        (user.folder / "class/ann").mkdir(parents=True)
        shutil.copy(NODE, user.folder / "class/ann/node.py")
        (user.folder / "rubric.toml").write_text(RUBRIC)
        results = json.loads(user.run("harness", "run", "lab2/rule2-replicate", "--node", "python3 class/ann/node.py", "--json"))
        assert results["verdict"] == "valid" and "private ones are not supported" not in json.dumps(results)
        assert {path.lstat().st_uid for path in (user.folder / "results").rglob("*")} == {USER}
        user.run("harness", "run", "outage", "--simulate", "--node", "{{ harness }} node lww --bug no-catch-up", code=1)
        assert "ann,10,10,no" in user.run("harness", "grade", "class", "--rubric", "rubric.toml", "--format", "csv")

        lab = open_lab(user)
        lab.send_signal(signal.SIGINT)
        assert "The lab has ended" in lab.communicate(timeout=60)[0] and lab.returncode == 0
        open_lab(user).kill()
        deadline = time.monotonic() + 60
        while containers(name):
            assert time.monotonic() < deadline, "the container has outlived its launcher"
            time.sleep(0.1)


if __name__ == "__main__":
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as folder:
        os.chown(folder, USER, USER)
        {"linux": linux, "launcher": launcher}[sys.argv[1]](Path(folder), shutil.copy(sys.argv[2], folder))
