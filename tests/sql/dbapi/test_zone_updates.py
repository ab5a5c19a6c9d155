"""Tests of indexes on local times while the files of the host's time zones change."""

import struct
import zoneinfo
from contextlib import closing
from datetime import datetime

import pytest

from argosy import dbapi
from argosy.sql.base import zone_files
from argosy.sql.base.text_formats import zone_versions
from tests.sql.support.recorded import install_recorded

ZONE = "Test/Town"
RULE = "EET-2EEST,M3.5.0,M10.5.0/3"
AN_HOUR_LATER = "EET-2EEST,M3.5.0/3,M10.5.0/4"
NAMED = f"(at AT TIME ZONE '{ZONE}')"
MOVED_ROW = "INSERT INTO t (at) VALUES ('2025-03-30 00:30Z')"


def encode_zone(rule, transitions):
    """Return a zone's file. Its transitions are times in UTC, and lead to summer time and back in turn."""
    times = [int(datetime.fromisoformat(f"{each}Z").timestamp()) for each in transitions]
    types = struct.pack(">lbblbb", 7200, 0, 0, 10800, 1, 4) + b"EET\0EEST\0"
    first, second = (struct.pack(">20s6l", b"TZif2", 0, 0, 0, count, 2, 9) for count in (0, len(times)))
    listed = struct.pack(f">{len(times)}q", *times) + b"\1\0" * (len(times) // 2)
    return first + types + second + listed + types + f"\n{rule}\n".encode()


def forget_zones():
    for each in (*vars(zone_files).values(), *vars(zone_versions).values()):
        if hasattr(each, "cache_clear"):
            each.cache_clear()


@pytest.fixture(autouse=True)
def patience(monkeypatch):
    monkeypatch.setattr("argosy.sql.executor.validity.schedule.PATIENCE_SECONDS", 60.0)


@pytest.fixture
def install(tmp_path):
    path = tmp_path / "zones" / ZONE
    path.parent.mkdir(parents=True)

    def install_zone(rule, *transitions, restarts=True):
        path.write_bytes(encode_zone(rule, transitions))
        zoneinfo.ZoneInfo.clear_cache(only_keys=[ZONE])
        if restarts:
            forget_zones()
        return zone_versions.zone_version(ZONE)

    zoneinfo.reset_tzpath([tmp_path / "zones"])
    yield install_zone
    zoneinfo.reset_tzpath()
    forget_zones()


@pytest.fixture
def connect(tmp_path):
    return lambda: closing(dbapi.connect(tmp_path / "db", dialect="postgres", autocommit=True))


def create_index(connection, key):
    connection.execute(f"CREATE TABLE t (id serial PRIMARY KEY, at timestamptz, zone text DEFAULT '{ZONE}')")
    connection.execute(MOVED_ROW)
    connection.execute("INSERT INTO t (at) SELECT to_timestamp(n) FROM generate_series(1, 200) n")
    connection.execute(f"CREATE UNIQUE INDEX i ON t ({key})")


def test_each_change_of_the_rules_changes_the_version(install):
    versions = [install(RULE), install(AN_HOUR_LATER), install("EET-2")]
    for year in 1850, 2000, 2500:
        versions += [install("EET-2", f"{year}-05-05 08:00", f"{year}-05-05 12:00:0{second}") for second in (0, 1)]
    assert len(set(versions)) == len(versions)


def test_listing_the_transitions_of_the_final_rule_keeps_the_version(install):
    listed = "2024-03-31 00:00", "2024-10-27 00:00"
    assert install(RULE, *listed) == install(RULE, *listed, "2025-03-30 00:00", "2025-10-26 00:00")


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(("key", "is_coarse"), [(NAMED, False), (NAMED, True), ("(at AT TIME ZONE zone)", False)])
def test_moved_hour_neither_hides_a_row_nor_admits_a_duplicate(install, connect, tmp_path, key, is_coarse):
    install(RULE)
    if is_coarse:
        install_recorded("coarse_zone", tmp_path / "db")
    else:
        with connect() as connection:
            create_index(connection, key)
            connection.execute("INSERT INTO t (at) VALUES ('2020-01-01Z')")
    install(AN_HOUR_LATER)
    with connect() as connection:
        assert connection.execute(f"SELECT id FROM t WHERE {key} = '2025-03-30 02:30'").fetchall() == [(1,)]
        with pytest.raises(dbapi.OperationalError, match="index i needs REINDEX"):
            connection.execute(MOVED_ROW)
        connection.execute("REINDEX INDEX i")
        with pytest.raises(dbapi.IntegrityError):
            connection.execute(MOVED_ROW)


def test_running_process_keeps_the_rules_that_it_has_compared(install, connect):
    install(RULE)
    with connect() as connection:
        create_index(connection, NAMED)
        install(AN_HOUR_LATER, restarts=False)
        with pytest.raises(dbapi.IntegrityError):
            connection.execute(MOVED_ROW)


def test_index_that_an_update_leaves_right_is_used_and_written(install, connect):
    install(RULE)
    with connect() as connection:
        create_index(connection, NAMED)
        connection.execute("DELETE FROM t WHERE id = 1")
    install(AN_HOUR_LATER)
    with connect() as connection:
        connection.execute(MOVED_ROW)
        plan = connection.execute(f"EXPLAIN SELECT id FROM t WHERE {NAMED} = '2025-03-30 02:30'").fetchall()
        assert "by index i" in str(plan)
