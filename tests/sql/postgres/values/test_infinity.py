"""Infinite dates and timestamps. application_idioms.txt compares their results with PostgreSQL's."""

import pytest

from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder, named_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.infinity import FUTURE, PAST


@pytest.mark.parametrize(("name", "size"), [("date", 4), ("timestamp", 8), ("timestamptz", 8)])
def test_the_binary_format_is_that_of_postgres(name, size):
    info = named_type(name).info
    for value, data in ((FUTURE, b"\x7f".ljust(size, b"\xff")), (PAST, b"\x80".ljust(size, b"\x00"))):
        assert binary_encoder(info)(value) == data
        assert binary_decoder(info)(data) is value


def test_the_other_dialect_reads_and_writes_them(pg, run):
    pg("CREATE TABLE t (d date PRIMARY KEY); INSERT INTO t VALUES ('infinity')")
    run("INSERT INTO t VALUES ('-infinity')")
    assert run("SELECT CAST(d + 1 AS TEXT) FROM t ORDER BY d") == [("-infinity",), ("infinity",)]
    with pytest.raises(SqlError, match="22P02"):
        run("SELECT datetime(d, '+1 day') FROM t")
