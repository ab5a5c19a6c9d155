"""Steps that share a setting or a sequence, in COPY and in small batches. alternation.txt has the other cases."""

from pathlib import Path

import pytest

from argosy.sql.executor.writes.operation import RowOperation
from argosy.sql.storage.catalog import Schema
from tests.sql.support.postgres_client import add_trigger

SECTIONS = Path(__file__).with_name("alternation.txt").read_text().split("\n== ")[1:]
TABLE = """
SET app.n = '0';
CREATE SEQUENCE other;
CREATE TABLE t (id int PRIMARY KEY, seen text DEFAULT current_setting('app.n'), number serial)
"""
NOTE = "PERFORM set_config('app.n', NEW.id::text, false); RETURN NEW"


@pytest.mark.sampled(every=7)
@pytest.mark.parametrize("batch_size", [2], indirect=True)
@pytest.mark.parametrize("section", SECTIONS, ids=lambda each: each.partition("\n")[0])
def test_size_of_a_batch_changes_no_answer(pg, batch_size, section):
    pg.check_script(section)


def test_default_of_a_copy_sees_the_trigger_of_the_previous_row(either):
    either(TABLE)
    add_trigger(either, "note", "BEFORE INSERT ON t", NOTE)
    either.answers("COPY t (id) FROM STDIN", [b"1\n2\n3\n"])
    assert either("SELECT seen FROM t ORDER BY id") == [("0",), ("1",), ("2",)]


@pytest.fixture
def prepared_sizes(monkeypatch):
    """Return the list that collects the size of each batch of a write."""
    sizes = []
    prepare = RowOperation.prepare

    def record_size(operation, change, rows):
        sizes.append(len(rows))
        return prepare(operation, change, rows)

    monkeypatch.setattr(RowOperation, "prepare", record_size)
    return sizes


@pytest.mark.parametrize(
    ("body", "sizes"),
    [
        ("NEW.seen := current_setting('app.n') || nextval('other'); RETURN NEW", [3]),
        ("PERFORM set_config('app.other', 'on', true); RETURN NEW", [3]),
        ("PERFORM set_config('app.' || 'other', 'on', true); RETURN NEW", [1, 1, 1]),
        ("PERFORM nextval('t_number_seq'); RETURN NEW", [1, 1, 1]),
        (NOTE, [1, 1, 1]),
    ],
)
def test_only_steps_that_may_share_a_name_lose_their_batch(pg, prepared_sizes, body, sizes):
    pg(TABLE)
    add_trigger(pg, "note", "BEFORE INSERT ON t", body)
    pg("INSERT INTO t (id) VALUES (1), (2), (3) RETURNING current_setting('app.n')")
    assert prepared_sizes == sizes


@pytest.mark.parametrize(("sequence", "sizes"), [("other", [3]), ("t_number_seq", [1, 1, 1])])
@pytest.mark.parametrize(
    "read",
    [
        "(SELECT last_value FROM {})",
        "pg_sequence_last_value('{}')",
        "(SELECT last_value FROM pg_sequences WHERE sequencename = '{}')",
    ],
)
def test_read_of_another_sequence_keeps_the_batch(pg, prepared_sizes, read, sequence, sizes):
    pg(TABLE)
    pg(f"INSERT INTO t (id) VALUES (1), (2), (3) RETURNING {read.format(sequence)}")
    assert prepared_sizes == sizes


@pytest.mark.parametrize("default", ["nextval('other')", "'INV' || nextval('other')"])
def test_serial_column_beside_another_sequence_is_still_filled_in_bulk(pg, default):
    pg(f"CREATE SEQUENCE other; CREATE TABLE t (id serial, code text DEFAULT {default}, v bigint)")
    pg("INSERT INTO t (v) SELECT generate_series(1, 6)")
    assert pg("SELECT lastval() = currval('other'), max(id) FROM t") == [(True, 6)]
    plan = "\n".join(line for (line,) in pg("EXPLAIN INSERT INTO t (v) SELECT generate_series(1, 6)"))
    assert "'public.other'" in plan
    assert "t_id_seq" not in plan


SWAP = """
CREATE SEQUENCE s;
CREATE SEQUENCE other START 500;
CREATE FUNCTION swap(is_due bool) RETURNS int LANGUAGE plpgsql AS
$$BEGIN IF is_due THEN ALTER SEQUENCE s RENAME TO old; ALTER SEQUENCE other RENAME TO s; END IF; RETURN 0; END$$
"""


@pytest.mark.parametrize("row", [1, 2])
def test_name_that_passes_to_another_sequence_during_a_statement_is_refused(pg, row):
    pg(SWAP)
    assert pg.error(f"SELECT swap(g = {row}), nextval('s') FROM generate_series(1, 3) g").state == "55006"
    assert pg("SELECT swap(true)") == [(0,)]
    assert pg("SELECT nextval('s')") == [(500,)]


def test_statement_reads_a_sequence_again_only_once_for_each_change(pg, monkeypatch):
    pg(SWAP)
    pg("CREATE FUNCTION alter_other() RETURNS int LANGUAGE sql AS 'ALTER SEQUENCE other CACHE 2; SELECT 0'")
    names = []
    read = Schema.sequence

    def record_name(schema, transaction, name):
        names.append(name)
        return read(schema, transaction, name)

    monkeypatch.setattr(Schema, "sequence", record_name)
    pg("SELECT nextval('s'), CASE WHEN g = 1 THEN alter_other() END FROM generate_series(1, 100) g")
    assert 2 <= names.count("s") <= 4
