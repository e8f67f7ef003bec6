"""Random combinations of the features of `harness crash`, against an engine with and without flaws."""

import argparse
import json
import os
import random
import shlex
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from sweep import seeds

HERE = Path(__file__).resolve().parent
# Each load has its own keys of [load], and its check.
LOADS = {
    "register": ('mix = { write = 5, read = 1, cas = 1, delete = 1 }\nonce = 0.5\nvalue-size = "700B"', "linearizability"),
    "set": ("mix = { add = 4, read = 1 }", "set"),
    "counter": ("mix = { add = 4, read = 1 }", "counter"),
    "queue": ("mix = { enqueue = 4, dequeue = 1 }", "queue"),
    "txn": ("", "strict-serializable"),
    "lock": ("mix = { acquire = 1 }", "lock"),
}
# Each flaw has what a search needs in order to find it.
FLAWS: dict[str, dict[str, object]] = {
    "unsynced-log": {"contract": "synced"},
    "unsynced-snapshot": {"contract": "synced"},
    "unsynced-folder": {"contract": "synced", "model": "posix"},
    "ignores-rename": {"contract": "synced", "errors": True},
    "second-load": {"contract": "synced"},
    "shutdown": {"contract": "synced"},
    "refuses-torn": {"load": "register", "model": "posix"},
    "skips-gaps": {"contract": "prefix", "load": "register", "model": "posix"},
}
CHECKERS = {
    # It has nothing to judge in early states, which must not change what the other check decides.
    "agrees": """echo '{"violations":[],"judged":'$(grep '"main"' | grep -c '"ok"')'}'""",
    # With it no search may pass. Flawed engines do not get it, as a second crash and a control need a state that has passed.
    "gives-up": """cat >/dev/null; echo '{"violations":[],"judged":1,"unknown":"It gave up."}'""",
}
# Each flaw has to be found within so many recoveries. A limit of time would depend on how busy the machine is.
# `second-load` needs the most: about 800 with a register, the model `posix` and `--errors`.
RECOVERIES = 1000
INTERRUPTED = 130


def search_until(command: list[str], folder: str, states: int) -> subprocess.CompletedProcess[str]:
    """Interrupts the search once its journal has more than so many recovered states."""
    journal = Path(folder, "out", "crash.jsonl")
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        while True:
            lines = journal.read_text().split("\n")[:-1] if journal.exists() else []
            outcomes = [line["state"]["outcome"] for line in map(json.loads, lines) if "state" in line]
            is_over = len(outcomes) - outcomes.count("same") > states
            if is_over:
                process.terminate()
            with suppress(subprocess.TimeoutExpired):
                stdout, stderr = process.communicate(timeout=None if is_over else 1)
                return subprocess.CompletedProcess(command, process.returncode, stdout, stderr)


def search_for_flaw(command: list[str], folder: str, interruptions: list[int]) -> tuple[subprocess.CompletedProcess[str], int]:
    """Resumes the search after each of these numbers of states. Also returns how many recoveries it has used."""
    used = 0
    for states in [*interruptions, RECOVERIES]:
        ended = search_until([*command, "--for=30m", "--json", "--out=out"], folder, states)
        used += json.loads(ended.stdout)["recoveries"] if ended.returncode in (0, 1, INTERRUPTED) else 0
        if ended.returncode != INTERRUPTED:
            break
    return ended, used


def perform(binary: str, seed: int) -> bool:
    draw = random.Random(seed)
    flaw = draw.choice(list(FLAWS)) if seed % 2 else "none"
    plan: dict[str, object] = {
        # Nothing reads a lock, so it cannot show what a flaw has lost.
        "load": draw.choice([load for load in LOADS if load != "lock" or flaw == "none"]),
        "contract": draw.choice(["synced", "synced", "prefix"]),
        "model": draw.choice(["ext4", "posix"]),
        "errors": draw.random() < 0.3,
        "server": draw.random() < 0.3,
        "clients": draw.choice([1, 1, 3]),
        "sync-setup": draw.random() < 0.3,
        "checker": draw.choices([None, *CHECKERS], [7, 2, 1] if flaw == "none" else [7, 3, 0])[0],
        "linearizability": draw.random() < 0.3,
        **FLAWS.get(flaw, {}),
    }
    # Each resumption repeats some recoveries, so their number must not depend on the speed of the machine either.
    interruptions = plan["interruptions"] = [draw.randint(1, 50)] if flaw != "none" and draw.random() < 0.5 else []
    if plan["load"] == "lock":
        # Its check decides nothing unless clients compete.
        plan["clients"] = 3
    load, check = LOADS[str(plan["load"])]
    if plan["linearizability"] and plan["load"] in ("set", "counter"):
        check = "linearizability"
    python = [sys.executable, "-S", "-B"]
    node = shlex.join([*python, str(HERE / "engine.py"), str(plan["contract"]), flaw]) + (" {{ port }}" if plan["server"] else "")
    driver = shlex.join([*python, str(HERE / "engine_client.py")])
    workload = f"""
        [cluster]
        nodes = ["A"]
        command = {json.dumps(node)}
        env = {{ LOAD = "{plan["load"]}" }}
        file-system = "{plan["model"]}"
        {"sync-setup = true" if plan["sync-setup"] else ""}
        may-lose-tail = {json.dumps(plan["contract"] == "prefix")}
        [client]
        {f"command = {json.dumps(driver)}" if plan["server"] else 'protocol = "json-lines"'}
        timeout = "30s"
        [load]
        kind = "{plan["load"]}"
        clients = {plan["clients"]}
        keys = 2
        rate = 30
        duration = "600ms"
        {load}
        [settle]
        within = "1s"
        [checks]
        {check} = "required"
    """
    if plan["checker"]:
        workload += 'mine = "required"\n[checkers.mine]\ncommand = "sh mine.sh"\n'
    with tempfile.TemporaryDirectory(prefix="sweep-") as folder:
        Path(folder, "engine.toml").write_text(workload)
        if plan["checker"]:
            Path(folder, "mine.sh").write_text(CHECKERS[str(plan["checker"])])
        flags = ["--errors"] if plan["errors"] else []
        command = [binary, "crash", "engine.toml", f"--seed={seed}", "--jobs=1", "--fail-fast", "--quiet", *flags]
        if flaw == "none":
            ended, used = subprocess.run([*command, "--for=10s"], cwd=folder, capture_output=True, text=True, check=False), 0
        else:
            ended, used = search_for_flaw(command, folder, interruptions)
    # A busy machine may leave a right engine too little time for a verdict.
    is_late = ended.returncode == 3 and "not every state" not in ended.stdout
    expected = 1 if flaw != "none" else 3 if plan["checker"] == "gives-up" else 0
    is_right = ended.returncode == expected and used <= RECOVERIES or expected == 0 and is_late
    report = "" if is_right else f"\n{workload}\n{ended.stdout}{ended.stderr}"
    after = f" after {used} recoveries" if used else ""
    print(f"{'ok   ' if is_right else 'WRONG'} seed {seed}, flaw {flaw}, exit code {ended.returncode}{after}: {plan}{report}", flush=True)
    return is_right


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/sweep crash", description=__doc__)
    parser.add_argument("--binary", default="target/release/harness", help="the harness (default: %(default)s)")
    parser.add_argument("--seeds", type=seeds, default="1..16", metavar="FROM..TO", help="both included (default: %(default)s)")
    args = parser.parse_args()
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return int(not all(list(pool.map(lambda seed: perform(os.path.abspath(args.binary), seed), args.seeds))))


if __name__ == "__main__":
    sys.exit(main())
