"""Deferrable UNIQUE constraints under concurrency, and in the other dialect."""

import pytest

from argosy.sql.base.errors import SqlError

TABLE = "CREATE TABLE t (id integer PRIMARY KEY, n integer, CONSTRAINT once UNIQUE (n) DEFERRABLE{})"


def test_of_two_transactions_that_write_one_value_only_one_commits(pg):
    pg(TABLE.format(" INITIALLY DEFERRED"))
    other = pg.connect()
    pg("BEGIN; INSERT INTO t VALUES (1, 7)")
    other("BEGIN; INSERT INTO t VALUES (2, 7); COMMIT; INSERT INTO t VALUES (3, 8)")
    assert pg.error("COMMIT").state == "40001"
    assert pg.error("INSERT INTO t VALUES (1, 7)").fields["constraint"] == "once"


def test_a_violation_in_the_other_dialect_undoes_only_its_statement(run):
    run(TABLE.format(""))
    ((_, definition),) = run("SHOW CREATE TABLE t")
    assert definition.endswith('CONSTRAINT "once" UNIQUE ("n") DEFERRABLE)')
    run("BEGIN")
    run("INSERT INTO t VALUES (1, 7)")
    for verb in ("INSERT", "REPLACE"):
        with pytest.raises(SqlError, match="violates unique index once"):
            run(f"{verb} INTO t VALUES (2, 7)")
    run("COMMIT")
    assert run("SELECT * FROM t") == [(1, 7)]
