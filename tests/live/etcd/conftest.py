import pytest

from tests.live.etcd.cluster import EtcdCluster


@pytest.fixture(scope="module")
def etcd_cluster():
    """Three nodes whose gateways serve. Each xdist worker starts its own, so keep a module's test functions few."""
    with EtcdCluster() as cluster:
        cluster.start(3)
        cluster.wait_serving()
        yield cluster
