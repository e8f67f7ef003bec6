"""The plug-in for pytest: workload files are tests, and `cluster` is a fixture."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from fault_harness.cluster import Cluster
from fault_harness.process import HarnessError, VerdictError, run

CLUSTER = pytest.StashKey[Cluster]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--harness", metavar="FLAGS", default="", help="further flags for each run of the harness, such as --harness='--seed 7'")
    parser.addini("harness_workloads", "patterns of the workload files that are tests", type="args", default=["test_*.toml"])
    parser.addini("harness_cluster", "the workload of the fixture `cluster`, and its flags, where no mark names one", type="args")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "cluster(workload, *flags): what the fixture `cluster` starts")


def flags(config: pytest.Config) -> list[str]:
    return shlex.split(config.getoption("--harness"))


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.File | None:
    patterns = parent.config.getini("harness_workloads")
    if file_path.suffix == ".toml" and (parent.session.isinitpath(file_path) or any(map(file_path.match, patterns))):
        return WorkloadFile.from_parent(parent, path=file_path)
    return None


class WorkloadFile(pytest.File):
    def collect(self) -> Iterator[pytest.Item]:
        yield WorkloadTest.from_parent(self, name=self.path.stem)


class WorkloadTest(pytest.Item):
    def runtest(self) -> None:
        self.add_report_section("call", "harness", run(self.path, *flags(self.config)))

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        return str(excinfo.value) if isinstance(excinfo.value, (HarnessError, VerdictError)) else super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, self.path.name


@pytest.fixture
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """The running nodes of a workload. The test fails unless the run is valid in the end."""
    __tracebackhide__ = True
    mark, config = request.node.get_closest_marker("cluster"), request.config
    arguments, folder = (mark.args, request.path.parent) if mark else (config.getini("harness_cluster"), config.rootpath)
    if not arguments or (mark and mark.kwargs):
        example = '@pytest.mark.cluster("etcd.toml", "--var", "reads=serializable")'
        pytest.fail(f"expected a workload and its flags, as in {example}, or `harness_cluster` among pytest's settings", pytrace=False)
    # What is no file may be the name of a built-in workload.
    workload = folder / arguments[0] if (folder / arguments[0]).is_file() else arguments[0]
    started = request.node.stash[CLUSTER] = Cluster(workload, *arguments[1:], *flags(config))
    yield started
    report = started.close()
    if not started.is_checked:
        print(report)


# It follows the test itself, unless that has raised. In the teardown a violation would be an error beside a test that has passed.
@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    __tracebackhide__ = True
    started = item.stash.get(CLUSTER, None)
    if started and not started.is_checked:
        try:
            item.add_report_section("call", "harness", started.check().text)
        except (HarnessError, VerdictError) as error:
            raise pytest.fail.Exception(str(error), pytrace=False) from None
