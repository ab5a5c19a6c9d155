"""Directories below the floor (rule UP8).

The archives `cluster-held` have a cluster that 0.8.0 has held at version 15, and one that 0.9.0 has held at 17. Node 3
was killed before the last writes, and the others right after them. To record one, call `record` under its release.
"""

import signal
import tempfile
from dataclasses import replace
from pathlib import Path

import pytest

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.node.protocol.events import Hello, PeerRole
from argosy.node.protocol.versions import CLUSTER_VERSIONS
from argosy.node.storage.disk import data_dir
from argosy.runtime import remote
from tests.compat import archives
from tests.compat.cluster import NODES, Cluster

HELD_VERSIONS = {18: 15, 21: 17}  # by directory format
ROUNDS = 100


def record(held_format) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        with Cluster(archives.extract(held_format, "cluster-killed", Path(scratch, "data"))) as cluster:
            for node in NODES:
                if node == 3:
                    cluster.retry("upgrade", "hold")
                cluster.start(node, listen=f"{archives.RECORDING_HOST}:{archives.RECORDING_PORT + node}")
            cluster.wait_until_replicated()
            cluster.retry("split", "zz/m")
            cluster.stop(3, how=signal.SIGKILL)
            with argosy.connect(cluster.address) as db:
                assert db.cluster_version() == HELD_VERSIONS[held_format]
                for number in range(ROUNDS):
                    db.run(lambda tx, number=number: [tx.put(f"zz/{side}/{number:03}", "1") for side in "az"])
                    db.add("zz/count")
                cluster.stop(1, 2, how=signal.SIGKILL)
        archives.pack(cluster.folder, archives.archive_path(held_format, "cluster-held"))


@pytest.mark.sampled(every=2, first=1)
@pytest.mark.parametrize("held_format", HELD_VERSIONS)
def test_a_majority_of_a_held_and_crashed_cluster_serves_at_the_floor(tmp_path, held_format):
    expected = {b"zz/%c/%03d" % (side, number): b"1" for side in b"az" for number in range(ROUNDS)}
    with Cluster(archives.extract(held_format, "cluster-held", tmp_path)) as cluster:
        for node in 3, 1:
            cluster.start(node)
        with argosy.connect(cluster.address, timeout=60) as db:
            assert dict(db.scan(prefix="zz/")) == expected | {b"zz/count": b"%d" % ROUNDS}
            assert db.cluster_version() == CLUSTER_VERSIONS.lowest
            assert db.add("zz/count") == ROUNDS + 1
        cluster.start(2)
        cluster.wait_until_replicated()
        cluster.retry("check")
        status = cluster.retry("upgrade", "status")
        assert (status["version"], status["held"]) == (CLUSTER_VERSIONS.lowest, True)
        cluster.retry("upgrade", "finalize")
        wait_for("the rise", lambda: cluster.ask("upgrade", "status")["version"] == CLUSTER_VERSIONS.highest)


@pytest.mark.parametrize("held_format", HELD_VERSIONS)
@pytest.mark.parametrize("highest", [0, *HELD_VERSIONS.values(), CLUSTER_VERSIONS.lowest])
def test_a_directory_stays_below_the_floor_while_an_earlier_release_runs(tmp_path, monkeypatch, held_format, highest):
    folder = archives.extract(held_format, "cluster-held", tmp_path) / "1"
    stored = data_dir.stored_identity(folder)

    def probe(addresses, tls_dir, cert_name, timeout, hello):
        assert (sorted(addresses), hello.lowest_version, hello.wire_versions.lowest) == ([2, 3], 0, 1)
        return [(Hello(PeerRole.NODE, stored.cluster, 2, 1, addresses[2], (), highest_version=highest), None)]

    monkeypatch.setattr(remote, "probe_nodes", probe)
    with pytest.raises(argosy.DirectoryError, match=r"node 2 runs an earlier release.*stop all nodes"):
        argosy.open(folder, listen="127.0.0.1:0")
    assert data_dir._read_identity(folder) == (held_format, replace(stored, incarnation=stored.incarnation + 1))
