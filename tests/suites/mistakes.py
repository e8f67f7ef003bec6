"""Tests with the mistakes that people make. tests/e2e/test_suites.rs runs this with the plug-in, and expects four of them to fail."""

import contextlib
import time
from pathlib import Path

import pytest
from fault_harness import HarnessError

pytestmark = pytest.mark.cluster("outage")


def test_nothing_is_recorded(cluster):
    assert cluster.nodes == ["A", "B", "C"]


def test_a_read_has_no_result(cluster):
    with cluster.operation("read", "k", node="A"):
        pass


def test_a_refusal_is_suppressed(cluster):
    with contextlib.suppress(Exception), cluster.operation("wirte", "k", 1, node="A"):
        pass


def test_with_is_forgotten(cluster):
    cluster.operation("write", "k", 1, node="A")


def test_wrong_names_and_a_timeout_do_no_harm(cluster):
    with pytest.raises(HarnessError, match="no node 'D'; expected A or B or C"):
        cluster.address("D")
    with pytest.raises(AttributeError):
        cluster.kil("A")
    with pytest.raises(ValueError, match="shows nothing"):
        cluster.check(expect="unknown")
    with pytest.raises(TimeoutError), cluster.operation("write", "k", 1, node="A"):
        raise TimeoutError
    with cluster.load(rate=100):
        time.sleep(2)
        with cluster.kill("B"):
            time.sleep(1)


def test_it_waits(cluster):
    with cluster.pause("A"):
        Path("waits").touch()
        time.sleep(600)
