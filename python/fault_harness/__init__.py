"""Fault-injection tests from Python. `harness manual test-suites` describes them."""

from fault_harness.cluster import Address, Cluster, Operation
from fault_harness.process import HarnessError, Results, VerdictError, run

__all__ = ["Address", "Cluster", "HarnessError", "Operation", "Results", "VerdictError", "run"]
