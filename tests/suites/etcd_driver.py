"""etcd through python-etcd3. tests/e2e/test_suites.rs runs this with the plug-in."""

import contextlib

import etcd3
import grpc
import pytest

pytestmark = pytest.mark.cluster("etcd/cas")


def driver(cluster, node):
    address = cluster.address(node)
    return etcd3.client(address.host, address.port, timeout=2, grpc_options=[("grpc.enable_http_proxy", 0)])


def write(cluster, node, values):
    """Until a new leader takes one of the values."""
    for value in values:
        with contextlib.suppress(etcd3.Etcd3Exception, grpc.RpcError), cluster.operation("write", "k", value, node=node):
            driver(cluster, node).put("k", str(value))
            return
    pytest.fail("no write has succeeded")


def read(cluster, node, serializable):
    with contextlib.suppress(etcd3.Etcd3Exception), cluster.operation("read", "k", node=node) as read:
        read.value, _ = driver(cluster, node).get("k", serializable=serializable)


@pytest.mark.parametrize(("serializable", "verdict"), [(False, "valid"), (True, "invalid")])
def test_failover(cluster, serializable, verdict):
    old = cluster.leader()
    other = next(node for node in cluster.nodes if node != old)
    write(cluster, old, range(1, 20))
    with cluster.partition(isolate=old):
        write(cluster, other, range(20, 40))
        read(cluster, old, serializable)
        read(cluster, other, serializable)
    results = cluster.check(expect=verdict)
    assert ("[not-linearizable]" in results.text) == serializable
    assert results.report.is_file() and results.json["verdict"] == verdict
