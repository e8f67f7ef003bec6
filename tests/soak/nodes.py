"""Runs the nodes in `tests/nodes/` under the workloads of their lab, and holds the verdicts against their `expected:` lines.

`valid` must pass everywhere. The name of a check must be violated under some workload; the shortest are tried first.
`bypass` must be refused where links matter, and never be blamed.
"""

import argparse
import json
import os
import re
import shlex
import subprocess
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NODES = ROOT / "tests/nodes"
VALID, INVALID, UNKNOWN, NOT_CARRIED_OUT = 0, 1, 3, 4
# A run starts only while this share of the CPUs is idle: nodes that are starved leave their runs undecided.
RESERVE = 0.25

# For each lab, the folders of its nodes and of its workloads.
LABS = [(".", "lab2"), ("quorum", "quorum/lab"), ("broadcast", "broadcast"), ("pubsub", "pubsub")]

# These need files that the labs' workloads do not have. The slow tier runs them.
LEFT_OUT = ("udp_gossip.py", "menu.py", "starts_slowly.py")

# The keys of the next tables are patterns for a node's path.
SETTINGS = {
    "*": ["cluster.port=0"],
    "quorum/*.py": ["client.protocol=quorum-snake"],
    # None of the chats goes on without a member.
    "broadcast/*": [f"client.protocol={NODES}/broadcast/chat.toml", "cluster.views=false"],
    "hides_own*": ["cluster.own-messages=false"],
    # A node that has a network of its own cannot bypass its links.
    "own_address.py": ["cluster.host-network=true"],
    # Only long messages show its bug. It sends each of them again for ever, in a new connection, so more would exhaust the machine.
    "one_read_one_message.py": ["load.size=6000B", "load.rate=1", "load.burst=1"],
    "pubsub/*": ["cluster.ready-within=60s", "settle.within=30s"],
    # It does not tell who leads.
    "no_status.py": ["checks.leader=optional"],
}

# At its own pace it would need hours to catch up.
ARGUMENTS = {"retries_slowly.py": ["--retry", "0.01"]}

# A chat that is killed between two of its decisions leaves some members waiting for ever.
KILLS = ["chaos", "five-peers", "killed-sender"]

# Workloads that ask for more than the node was written for.
SKIPPED = {
    "chat_*": KILLS,
    "connects_late.py": KILLS,
    "hides_own*": KILLS,
    # Faults of datagrams do nothing to TCP.
    "chat_tcp.py": ["deaf-peer", "lossy"],
    "one_read_one_message.py": ["chaos", "deaf-peer", "lossy"],
}

# Workloads in which the node shows too little for a verdict. A correct one must still not be blamed there.
UNDECIDABLE = {
    # Its answers to writes lack timestamps, without which a tick or a tie cannot be judged.
    "plaintext_put.py": ["rule1-tick", "concurrent"],
    # Past the links, nobody sees whether those who wait are still talking.
    "own_address.py": KILLS,
    # Without their own messages, it takes four processes to compare two orders.
    "hides_own*": ["concurrent", "deaf-peer", "lossy", "partition", "quiet", "silent-peer", "slow-link"],
}


@dataclass(frozen=True)
class Run:
    node: Path
    workload: str
    seed: int
    code: int
    violated: list[str]
    output: Path

    def __str__(self) -> str:
        return f"{self.node.name} {self.workload} seed {self.seed}: exit code {self.code} {','.join(self.violated)}".rstrip()


def entries(table: dict[str, list[str]], node: Path) -> list[str]:
    return [entry for pattern, found in table.items() if node.match(pattern) for entry in found]


def expected(node: Path) -> str | None:
    mark = re.search(r"^(?:#|//) expected: *(\S+)", node.read_text(), re.MULTILINE)
    return mark[1] if mark else None


def seconds(workload: Path) -> float:
    duration = re.search(r'^duration *= *"(\d+)(m?)s"', workload.read_text(), re.MULTILINE)
    if not duration:
        sys.exit(f"error: {workload} has no `duration` in s or ms")
    return int(duration[1]) / (1000 if duration[2] else 1)


def all_series(node: Path, workloads: list[Path]) -> list[list[Path]]:
    """The node's workloads, in lists that can run side by side."""
    suitable = [workload for workload in workloads if workload.stem not in entries(SKIPPED, node)]
    return [[workload] for workload in suitable] if expected(node) in ("valid", "bypass") else [suitable]


def idle_share() -> float:
    """Waits for two seconds, and returns the share of them in which the CPUs were idle or did niced work."""

    def ticks() -> list[int]:
        return [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]

    before = ticks()
    time.sleep(2)
    spent = [now - then for now, then in zip(ticks(), before, strict=True)]
    _, nice, _, idle, waiting_for_disk, *_ = spent
    return (nice + idle + waiting_for_disk) / max(sum(spent), 1)


def perform(binary: str, results: Path, node: Path, workload: Path, seed: int) -> Run:
    interpreter = ["node"] if node.suffix == ".js" else [sys.executable, "-B"]
    command = [binary, "run", str(workload), "--node", shlex.join([*interpreter, str(node), *entries(ARGUMENTS, node)])]
    command += [f"--set={setting}" for setting in entries(SETTINGS, node)]
    command += [f"--seed={seed}", "--json", "--quiet", f"--results={results / node.name}"]
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    output = results / f"{node.name}-{workload.stem}-{seed}.txt"
    output.write_bytes(ended.stdout + ended.stderr)
    checks = json.loads(ended.stdout or "{}").get("checks", [])
    violated = [check["name"] for check in checks if check["mode"] in ("required", "optional") and check["verdict"] == "invalid"]
    run = Run(node, workload.stem, seed, ended.returncode, violated, output)
    print(run, flush=True)
    return run


def perform_until_caught(binary: str, results: Path, node: Path, workloads: list[Path], seed: int) -> list[Run]:
    runs = []
    for workload in workloads:
        runs.append(perform(binary, results, node, workload, seed))
        if expected(node) in runs[-1].violated:
            break
    return runs


def complaints(node: Path, runs: list[Run]) -> list[str]:
    """What is wrong with the runs of one node."""
    mark = expected(node)
    if mark == "valid":
        codes, is_shown = {VALID}, any(run.code == VALID for run in runs)
    elif mark == "bypass":
        codes, is_shown = {VALID, NOT_CARRIED_OUT}, any(run.code == NOT_CARRIED_OUT for run in runs)
    else:
        codes, is_shown = {VALID, INVALID}, any(mark in run.violated for run in runs)
    found = [] if is_shown else [f"MISSED: {node.name} seed {runs[0].seed}: no workload showed `{mark}`"]
    for run in runs:
        if run.code not in codes and not (run.code == UNKNOWN and run.workload in entries(UNDECIDABLE, node)):
            found.append(f"{'BLAMED' if run.code == INVALID else 'UNDECIDED'}: {run}, see {run.output}")
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--results", type=Path, required=True)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--one-in", type=int, default=1, metavar="N", help="take every Nth node; the seed says which")
    parser.add_argument("--jobs", type=int, default=6 * len(os.sched_getaffinity(0)), help="the most runs side by side")
    args = parser.parse_args()
    if min(args.one_in, args.jobs) < 1:
        parser.error("--one-in and --jobs must be at least 1")
    nodes = [
        (node, sorted((ROOT / "workloads" / suite).glob("*.toml"), key=lambda workload: (seconds(workload), workload)))
        for folder, suite in LABS
        for node in sorted((NODES / folder).glob("*.*"))
        if expected(node) and node.name not in LEFT_OUT
    ][args.seed % args.one_in :: args.one_in]
    cases = [(node, series, args.seed) for node, workloads in nodes for series in all_series(node, workloads)]
    # The longest start first, so that none runs alone in the end.
    cases.sort(key=lambda case: -sum(map(seconds, case[1])))
    if not cases:
        parser.error("there are no nodes or no workloads")
    args.results.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(args.jobs) as pool:
        started: list[Future[list[Run]]] = []
        for case in cases:
            while (running := sum(not series.done() for series in started)) and (idle_share() < RESERVE or running >= args.jobs):
                pass
            started.append(pool.submit(perform_until_caught, args.binary, args.results, *case))
    runs = [run for series in started for run in series.result()]
    wrong = [line for node, _ in nodes for line in complaints(node, [run for run in runs if run.node == node])]
    print(*wrong, f"{len(runs)} runs of {len(nodes)} nodes, {len(wrong)} not as expected", sep="\n")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
