"""The process `harness`, and what its end means for a test."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sysconfig
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

VERDICTS = {0: "valid", 1: "invalid", 3: "unknown"}
EXIT_INTERRUPTED = 130


class HarnessError(Exception):
    """The harness has refused a request, or could not carry out the run."""


class VerdictError(AssertionError):
    """A run has ended with another verdict than the expected one. The message is its report."""


@dataclass(frozen=True)
class Results:
    """A run that has ended. `text` is its report for a terminal."""

    verdict: str
    text: str
    folder: Path

    @property
    def report(self) -> Path:
        return self.folder / "report.html"

    @property
    def json(self) -> Any:
        """The content of `results.json`."""
        return json.loads((self.folder / "results.json").read_bytes())


def program() -> str:
    """The binary beside this Python comes first, as its environment need not be activated."""
    path = os.pathsep.join([sysconfig.get_path("scripts"), os.environ.get("PATH", "")])
    found = os.environ.get("HARNESS_BINARY") or shutil.which("fault-harness", path=path) or shutil.which("harness", path=path)
    if not found:
        raise HarnessError("there is no `harness` on the PATH; install it, or name it in HARNESS_BINARY")
    return found


class Process:
    """It is interrupted when its input ends, and so also if this Python is killed."""

    def __init__(self, command: str, *arguments: str | os.PathLike[str]) -> None:
        self._errors = tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace")  # noqa: SIM115
        # In a session of its own it gets no Ctrl-C from the terminal. A second signal would end it without a report.
        self._child = subprocess.Popen(
            [program(), command, "--for-test", *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            encoding="utf-8",
            errors="replace",
            start_new_session=True,
        )
        self.text = ""

    def line(self) -> str:
        assert self._child.stdout
        return str(self._child.stdout.readline())

    def wait(self) -> str | None:
        """Returns the verdict, if there is one. `text` then has the report, or what went wrong."""
        assert self._child.stdin and self._child.stdout
        if not self._errors.closed:
            self.text += self._child.stdout.read()
            code = self._child.wait()
            with self._errors, self._child.stdin, self._child.stdout:
                self._errors.seek(0)
                self.text += "" if code in VERDICTS else self._errors.read()
            self.text = self.text.strip() or f"harness has ended with exit code {code}"
        return VERDICTS.get(self._child.returncode)

    def expect(self, expected: str) -> None:
        __tracebackhide__ = True
        verdict = self.wait()
        if verdict is None:
            raise HarnessError(self.text)
        if verdict != expected:
            raise VerdictError(f"the run is {verdict}, not {expected}\n\n{self.text}")

    def is_interrupted(self) -> bool:
        """Whether its end has nothing else to tell."""
        return self._child.returncode == EXIT_INTERRUPTED

    def interrupt(self) -> None:
        self._child.terminate()
        self.wait()


def must_be_verdict(expect: str) -> None:
    if expect not in ("valid", "invalid"):
        raise ValueError(f"expect is {expect!r}; expected 'valid' or 'invalid', as an unknown verdict shows nothing")


def run(*arguments: str | os.PathLike[str], expect: str = "valid") -> str:
    """Calls `harness run` with these arguments, and returns its report. Raises unless it has the verdict `expect`."""
    __tracebackhide__ = True
    must_be_verdict(expect)
    process = Process("run", *arguments)
    try:
        process.expect(expect)
    finally:
        process.interrupt()
    return process.text
