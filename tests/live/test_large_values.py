"""Values of the largest size on real nodes, through each interface that has to carry them."""

from random import Random

import pytest

import argosy
from argosy.bench.harness.cluster import ProcessCluster
from argosy.ranges.base.config import VALUE_BYTES_MAX
from tests.live.postgres.server import running_server

FIRST, SECOND = (Random(seed).randbytes(VALUE_BYTES_MAX) for seed in (1, 2))


@pytest.mark.long
def test_largest_values_are_replicated_watched_and_restored(tmp_path):
    with ProcessCluster(str(tmp_path)) as cluster:
        cluster.start(3)
        with argosy.connect(cluster.address(), timeout=60) as db:
            version = db.put("a", FIRST)
            with db.watch(prefix="a", after=version, previous=True) as watch:
                db.run(lambda tx: [tx.put("a", SECOND), tx.put("b", FIRST)])
                (change,) = next(iter(watch)).changes
            assert change.value == SECOND and change.previous == FIRST
            with pytest.raises(argosy.BadInput, match="value too large"):
                db.put("c", FIRST + b"!")
            db.backup(tmp_path / "backup")
    with argosy.open(tmp_path / "restored", timeout=60) as db:
        db.restore(tmp_path / "backup")
        assert list(db.scan()) == [(b"a", SECOND), (b"b", FIRST)]


@pytest.mark.long
def test_largest_row_passes_through_parameters_and_copy(tmp_path):
    body = FIRST[:-100]
    with running_server(tmp_path) as server, server.connect() as connection:
        connection.execute("CREATE TABLE t (k int PRIMARY KEY, v bytea); CREATE TABLE u (k int PRIMARY KEY, v bytea)")
        connection.execute("INSERT INTO t VALUES (1, %t)", (body,))
        for options in ("", "(FORMAT csv)", "(FORMAT binary)"):
            with connection.cursor().copy(f"COPY t TO STDOUT {options}") as copy:
                data = b"".join(copy)
            with connection.cursor().copy(f"COPY u FROM STDIN {options}") as copy:
                copy.write(data)
            assert connection.execute("DELETE FROM u RETURNING v").fetchall() == [(body,)]
