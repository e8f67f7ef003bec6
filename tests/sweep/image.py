"""The files of a small image, taken from this machine, so that no registry is needed."""

import json
import re
import shutil
import subprocess
from pathlib import Path

# The system's own, because another one may depend on files anywhere.
PYTHON = "/usr/bin/python3"
PROGRAMS = [PYTHON, "/bin/sh", "/bin/sleep", "/bin/touch", "/bin/true"]
# Sockets import the codec only when they meet a host name.
LIST_MODULES = """import sys, encodings.idna, {}
for module in list(sys.modules.values()):
    print(getattr(module, "__file__", ""), getattr(module, "__cached__", ""), sep="\\n")"""
TEXTS = {
    "etc/passwd": "root:x:0:0::/root:/bin/sh\nkv:x:999:998::/home/kv:/bin/sh\n",
    "etc/group": "root:x:0:\nkv:x:998:\n",
    "etc/nsswitch.conf": "hosts: files dns\n",
}


def fill(root: Path, program: Path, texts: dict[str, str] | None = None) -> None:
    """Puts Python, a shell and `texts` into `root`, and `program` with the modules beside it into its `app`."""
    listing = [PYTHON, "-ESBc", LIST_MODULES.format(program.stem)]
    modules = subprocess.check_output(listing, cwd=program.parent, text=True).splitlines()
    linked = subprocess.check_output(["ldd", *PROGRAMS, *(name for name in modules if name.endswith(".so"))], text=True)
    for file in filter(Path.is_file, map(Path, {*PROGRAMS, *modules, *re.findall(r"(/\S+) \(", linked)})):
        is_own = file.is_relative_to(program.parent)
        copy = root / "app" / file.relative_to(program.parent) if is_own else root / file.relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        # A compiled module counts only while its source keeps its time.
        shutil.copy2(file, copy)
    for name, text in {**TEXTS, **(texts or {})}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    for name in ("dev", "proc", "sys", "tmp", "data"):
        (root / name).mkdir()
    for name in ("tmp", "data"):
        (root / name).chmod(0o1777)


def of_store(sweep: Path, version: str) -> Path:
    return sweep / f"image-{version}"


def make_store(sweep: Path) -> None:
    """Makes an unpacked image for each version of the store. They differ only in a variable."""
    root = of_store(sweep, "v1") / "root"
    fill(root, Path(__file__).resolve().with_name("store.py"))
    of_store(sweep, "v2").mkdir()
    (of_store(sweep, "v2") / "root").symlink_to(root)
    for version in ("v1", "v2"):
        config = {"Env": ["PATH=/usr/bin:/bin", f"VERSION={version}"], "WorkingDir": "/data"}
        (of_store(sweep, version) / "config.json").write_text(json.dumps({"config": config}))
