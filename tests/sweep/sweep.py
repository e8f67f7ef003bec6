"""Runs drawn workloads against a test store, and holds the verdicts against what the store really did."""

import argparse
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from backends import SSH, running
from expect import PERMANENT_FLAWS, Store, classify, cut_off
from features import draw
from image import make_store
from plan import Plan, toml

VERDICTS = {0: "valid", 1: "invalid", 3: "unknown", 4: "unknown"}
COLUMNS = ("valid", "unknown", "invalid", "broken")
RUN_LIMIT_S = 180
# The most that a simulation gets, even if its clock still creeps on.
SIMULATION_LIMIT_S = 3 * RUN_LIMIT_S
STOPPING = threading.Event()


@dataclass
class Run:
    plan: Plan
    store: Store
    verdict: str
    why: list[str]

    def failed(self) -> bool:
        return self.store.forbids(self.verdict)

    def notable(self) -> bool:
        return self.failed() or (self.store is Store.RIGHT and self.verdict != "valid")


def reached_s(folder: Path) -> float:
    """The time of the last event that the run has written, by its own clock."""
    texts = (history.read_bytes() for history in folder.glob("results/*/*/history.jsonl"))
    return max((int(ns) / 1e9 for text in texts for ns in re.findall(rb'"time":(\d+),', text)), default=0)


def execute(binary: str, plan: Plan, flags: list[str]) -> int | None:
    """The exit code of the harness, or None if it had to be ended."""
    folder, interrupt_s = plan.folder, plan.interrupt_s
    first_change = folder / "notes/began"
    command = [binary, "run", "workload.toml", "--json", "--quiet", "--results", "results", *flags]
    with open(folder / "results.json", "w") as out, open(folder / "stderr", "w") as err:
        child = subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=out, stderr=err, start_new_session=True)
    began, limit_s, reached = time.monotonic(), RUN_LIMIT_S, 0.0
    while not STOPPING.wait(0.1):
        if child.poll() is not None:
            return child.returncode
        if first_change.exists() and time.time() - first_change.stat().st_mtime >= interrupt_s:
            child.send_signal(signal.SIGINT)
            # A second one would end the harness without a verdict.
            interrupt_s = float("inf")
        if time.monotonic() - began >= limit_s:
            # A simulation is as fast as its share of a CPU allows, so its limit is by its own clock, unless that stands still.
            before, reached = reached, reached_s(folder)
            if "--simulate" not in flags or not before < reached < RUN_LIMIT_S or limit_s >= SIMULATION_LIMIT_S:
                break
            limit_s += RUN_LIMIT_S
    child.terminate()
    try:
        child.wait(10)
    except subprocess.TimeoutExpired:
        child.kill()
        child.wait()
    return None


def perform(binary: str, seed: int, root: Path, keep: bool, simulate: bool) -> Run:
    plan = draw(seed, root / str(seed), simulate)
    plan.write()
    with running(plan) as flags:
        ending = ["--fail-fast"] if plan.has("fail-fast") else []
        sandbox = ["--isolation", "full"] if plan.has("sandboxed") else []
        code = execute(binary, plan, ["--simulate", *sandbox] if plan.has("simulated") else flags + ending)
    try:
        results = json.loads((plan.folder / "results.json").read_text())
    except ValueError:
        results = {}
    stderr = (plan.folder / "stderr").read_text(errors="replace")
    tracebacks = [log for log in plan.folder.glob("results/*/*/*/*.log") if b"Traceback" in log.read_bytes()]
    store = classify(plan, results.get("load", {}).get("info", 0))
    verdicts = {**VERDICTS, 130: "unknown"} if plan.has("interrupted") else VERDICTS
    if code is None:
        run = Run(plan, store, "broken", ["The run did not end in time."])
    elif code not in verdicts or verdicts[code] != results.get("verdict") or "panicked at" in stderr:
        run = Run(plan, store, "broken", [f"The harness ended with {code}: {stderr[-2000:]}"])
    elif tracebacks:
        run = Run(plan, store, "broken", [f"A program of the sweep failed: {tracebacks[0].read_text()[-2000:]}"])
    elif nodes := cut_off(plan):
        run = Run(plan, store, "broken", [f"{' and '.join(nodes)} never reached the holder.", *results["why"]])
    else:
        run = Run(plan, store, verdicts[code], results["why"])
    if not keep and not run.failed():
        shutil.rmtree(plan.folder, ignore_errors=True)
    return run


def describe(run: Run, binary: str) -> None:
    plan, seed = run.plan, run.plan.workload["seed"]
    print(f"{'FAILED' if run.failed() else 'note'}: seed {seed}: {run.store.value}, {run.verdict}: {' '.join(plan.features)}")
    for line in [*(f"why: {why}" for why in run.why), f"store: {json.dumps(plan.store)}"]:
        print(f"  {line}")
    for line in toml(plan.workload).splitlines():
        print(f"    {line}")
    if run.failed():
        print(f"  its files: {plan.folder}")
    flag = " --simulate" if plan.has("simulated") else ""
    print(f"  again: .ci/sweep --binary {shlex.quote(binary)} --seeds {seed}..{seed}{flag} --keep results/sweep\n", flush=True)


def summarize(runs: list[Run]) -> bool:
    """Prints the table, and tells whether the sweep has passed."""
    rows: dict[str, Counter[str]] = {}
    for run in sorted(runs, key=lambda run: (list(Store).index(run.store), run.plan.store["flaw"])):
        flaw = next(filter(run.plan.has, PERMANENT_FLAWS.split()), run.plan.store["flaw"] or "logs-fatal")
        name = f"flawed: {flaw}" if run.store is Store.FLAWED else run.store.value
        rows.setdefault(name, Counter())[run.verdict] += 1
    print(f"{'store':24}" + "".join(f"{column:>9}" for column in COLUMNS))
    for name, counts in rows.items():
        print(f"{name:24}" + "".join(f"{counts[column]:9}" for column in COLUMNS))
    if failed := [run.plan.workload["seed"] for run in runs if run.failed()]:
        print("FAILED: the seeds", *failed)
    right = rows.get(Store.RIGHT.value, Counter())
    if too_few := 100 * right["valid"] < 95 * right.total():
        print(f"FAILED: {right['valid']} of {right.total()} right stores are valid, which is less than 95%")
    return not failed and not too_few


def seeds(text: str) -> range:
    first, _, last = text.partition("..")
    if not (first.isdecimal() and last.isdecimal() and int(first) <= int(last)):
        raise argparse.ArgumentTypeError(f"expected FROM..TO, such as 1..100, but found {text!r}")
    return range(int(first), int(last) + 1)


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/sweep", description=__doc__)
    parser.add_argument("--binary", default="target/release/harness", help="the harness (default: %(default)s)")
    parser.add_argument("--seeds", type=seeds, default="1..100", metavar="FROM..TO", help="both included (default: %(default)s)")
    parser.add_argument("--jobs", type=int, default=3 * len(os.sched_getaffinity(0)), help="default: three for each CPU")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep all runs, in a new folder below this one")
    parser.add_argument("--simulate", action="store_true", help="simulate the time of all runs, not only of those that draw it")
    args = parser.parse_args()
    if not (found := shutil.which(args.binary)):
        parser.error(f"there is no program {args.binary}; name the harness with --binary")
    if args.jobs < 1:
        parser.error("--jobs must be at least 1")
    binary = os.path.abspath(found)
    os.environ["HARNESS_SSH"] = SSH
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: STOPPING.set())
    try:
        if args.keep:
            args.keep.mkdir(parents=True, exist_ok=True)
        root = Path(tempfile.mkdtemp(prefix="sweep-", dir=args.keep)).resolve()
    except OSError as error:
        parser.error(f"cannot create a folder for the runs: {error}")
    print(f"The seeds {args.seeds[0]}..{args.seeds[-1]} run in {root}.\n", flush=True)
    runs: list[Run] = []
    pool = ThreadPoolExecutor(args.jobs)
    keep = bool(args.keep)
    try:
        make_store(root)
        for run in pool.map(lambda seed: None if STOPPING.is_set() else perform(binary, seed, root, keep, args.simulate), args.seeds):
            if run is None or STOPPING.is_set():
                summarize(runs)
                return 130
            runs.append(run)
            if run.notable():
                describe(run, binary)
    finally:
        STOPPING.set()
        pool.shutdown(cancel_futures=True)
        # A failure may depend on timing, so that its seed does not repeat it.
        if not args.keep and not any(run.failed() for run in runs):
            shutil.rmtree(root, ignore_errors=True)
    return 0 if summarize(runs) else 1


if __name__ == "__main__":
    sys.exit(main())
