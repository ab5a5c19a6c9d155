"""Size limits and changes of rights without disk space, in a simulated cluster (rule AC9)."""

import pytest

import argosy
import argosy.testing
from argosy.node.base.config import FREE_BYTES_MIN
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.backup import SetRestoreMarker
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.unpublished.storage import LoadLimits
from tests.compat.dataset8 import connect

FILL = "INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(1, 60) n"
ONE_MORE = "INSERT INTO t VALUES (0, 'x')"


@pytest.fixture
def cluster(calm_network):
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        yield opened


@pytest.fixture
def admin(cluster):
    with connect(cluster.database, "argosy") as pg:
        pg("CREATE DATABASE shop")
        pg("ALTER DATABASE shop SET argosy.size_limit = '50kB'; CREATE TABLE t (id int PRIMARY KEY, v text)")
        yield pg


@pytest.fixture
def shop(cluster, admin):
    with connect(cluster.database, "shop") as pg:
        pg("CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE small (id int PRIMARY KEY)")
        yield pg


@pytest.mark.sampled(every=4)
@pytest.mark.extended
@pytest.mark.parametrize(
    "remedy", ["DELETE FROM t WHERE id > 9", "TRUNCATE t", "ALTER DATABASE shop RESET argosy.size_limit"]
)
def test_a_full_database_takes_only_reads_and_deletes_until_it_has_room(cluster, admin, shop, remedy):
    shop(FILL)
    cluster.run_for(15)
    assert 60_000 < admin.value("SELECT pg_database_size('shop')") < 63_000
    for each in (ONE_MORE, "UPDATE t SET v = 'y'", "INSERT INTO small VALUES (1)", "CREATE TABLE u AS TABLE t"):
        error = shop.error(each)
        assert error.state == "53100" and "argosy.size_limit" in error.message
    assert shop("ANALYZE t; SELECT count(*) FROM t") == [(60,)]
    admin(FILL)
    shop("DROP TABLE small")
    shop(remedy)
    cluster.run_for(25)
    shop(f"{ONE_MORE}; CREATE TABLE u (n int)")


def test_the_limit_outlasts_the_loss_of_any_node_and_covers_several_ranges(cluster, shop):
    shop(FILL)
    cluster.run_for(15)
    rows = shop.wait(shop.engine.database.scan(b"\x21", None))
    assert cluster.database.runner.run(cluster.database.router.call_pd(AdminSplit(SQL_SPACE + rows[30][0]), 30.0))
    for node in cluster.nodes:
        cluster.crash(node)
        cluster.run_for(6)
        shop("TABLE t")
        assert shop.error("UPDATE t SET v = 'y'").state == "53100"
        cluster.restart(node)
        cluster.run_for(15)
    assert len(cluster.database.ranges()) > 1
    assert shop("SELECT count(*) FROM t WHERE v = 'y'") == [(0,)]


def test_a_backup_above_its_limit_is_restored_and_then_limited(tmp_path):
    with argosy.open(":memory:") as db, connect(db, "argosy") as pg:
        pg(f"CREATE TABLE t (id int PRIMARY KEY, v text); {FILL}; ALTER DATABASE argosy SET argosy.size_limit = 1")
        db.backup(tmp_path)
    with argosy.testing.cluster(nodes=1, seed=2) as other:
        db = other.database
        db.restore(tmp_path)
        with connect(db, "argosy") as restored:
            db.runner.run(db.router.call_pd(SetRestoreMarker(expected=b"", marker=b"unfinished", floor=0), 30.0))
            other.run_for(25)
            restored(ONE_MORE)
            db.runner.run(db.router.call_pd(SetRestoreMarker(expected=b"unfinished", marker=b"", floor=0), 30.0))
            other.run_for(15)
            assert restored.error("UPDATE t SET v = 'y'").state == "53100"


def test_a_full_database_takes_no_rows_in_new_storage_unless_they_free_space(cluster, shop):
    shop(FILL)
    cluster.run_for(15)
    for each in ("ADD r float8 DEFAULT random()", "ADD n serial", "ALTER v TYPE text USING v || v"):
        assert shop.error(f"ALTER TABLE t {each}").state == "53100"
    assert shop.error("CREATE INDEX ON t (v)").state == "53100"
    shop.engine.load_limits = LoadLimits(10, 10)
    with pytest.raises(SqlError, match="size_limit"):
        shop.answers("COPY small FROM STDIN", [b"%d\n" % each for each in range(100)])
    shop("ALTER TABLE t ADD w text DEFAULT repeat('x', 1000)")
    assert shop.error("ALTER TABLE t SET (bucket_count = 2)").state == "53100"
    shop("ALTER TABLE t ADD flag bool DEFAULT false")
    shop("ALTER TABLE t DROP v, DROP w; ALTER TABLE t SET (bucket_count = 2)")
    cluster.run_for(25)
    shop("INSERT INTO t VALUES (0)")


def test_a_load_counts_before_its_commit(cluster, shop):
    shop.engine.load_limits = LoadLimits(1_000, 1_000)
    shop(f"BEGIN; TRUNCATE t; {FILL}")
    cluster.run_for(15)
    assert shop.error(FILL.replace("1, 60", "61, 99")).state == "53100"
    shop("ROLLBACK")
    cluster.run_for(15)
    shop(ONE_MORE)


def test_rights_and_limits_change_on_full_disks(cluster, admin):
    for node in cluster.nodes:
        cluster._get_node(node).disk.free_bytes = FREE_BYTES_MIN - 1
    cluster.run_for(5)
    assert admin.error(ONE_MORE).state == admin.error("CREATE TABLE u (n int)").state == "53100"
    for each in (
        "CREATE USER ann",
        "GRANT ALL ON t TO ann",
        "REVOKE INSERT ON t FROM ann",
        "REVOKE CONNECT ON DATABASE shop FROM PUBLIC",
        "ALTER TABLE t OWNER TO ann",
        "ALTER USER ann NOLOGIN",
        "ALTER DATABASE shop SET argosy.size_limit = '1kB'",
        "ALTER DATABASE shop SET argosy.max_statement_timeout = '1s'",
    ):
        admin(each)
    assert admin("SELECT tableowner FROM pg_tables WHERE tablename = 't'") == [("ann",)]


@pytest.mark.long
@pytest.mark.parametrize(("rows", "width"), [(300, 100_000), (20_000, 200)])
def test_sizes_are_close_for_wide_and_narrow_rows(tmp_path, rows, width):
    with argosy.open(tmp_path / "data") as db, connect(db, "argosy") as pg:
        pg(f"CREATE TABLE t AS SELECT repeat('x', {width}) FROM generate_series(1, {rows})")
        pg("CREATE DATABASE other")
        with connect(db, "other") as other:
            assert other.value("SELECT pg_database_size(16384::oid)") == pytest.approx(rows * width, rel=0.15)
