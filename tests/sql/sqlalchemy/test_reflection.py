"""Reflection, and the two libraries that depend on it: pandas and Alembic."""

from datetime import date

import pytest
import sqlalchemy as sa

import argosy
from argosy.sql.postgres.engine import PostgresEngine
from tests.sql.support.postgres_client import PostgresClient

SCHEMA = """
CREATE TABLE parent (id INTEGER PRIMARY KEY, code CHAR(2) UNIQUE, price NUMERIC(6, 2) DEFAULT 1.5 CHECK (price > 0));
CREATE TABLE "Child" (
    id INTEGER GENERATED ALWAYS AS IDENTITY (START 5), parent INTEGER REFERENCES parent ON DELETE CASCADE DEFERRABLE,
    at TIMESTAMPTZ(3) DEFAULT now(), wait INTERVAL, doc JSONB, note TEXT DEFAULT 'a :b', ratio REAL,
    twice INTEGER AS (parent * 2), PRIMARY KEY (parent, id)
);
CREATE UNIQUE INDEX noted ON "Child" (lower(note), ratio DESC) INCLUDE (wait) WHERE note <> ' :c';
CREATE TABLE serials (id SERIAL, doc JSON DEFAULT '{"a":1}');
COMMENT ON COLUMN parent.code IS 'it''s short'
"""


def test_a_reflected_schema_can_be_created_again(engine):
    with engine.begin() as connection:
        for statement in SCHEMA.split(";"):
            connection.exec_driver_sql(statement)
        before = connection.exec_driver_sql("SHOW CATALOG").all()
        metadata = sa.MetaData()
        metadata.reflect(connection)
        metadata.drop_all(connection)
        assert sa.inspect(connection).get_table_names() == []
        metadata.create_all(connection)
        assert connection.exec_driver_sql("SHOW CATALOG").all() == before


def test_views_sequences_and_unknown_names(engine):
    with engine.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE t (id SERIAL PRIMARY KEY)")
        connection.exec_driver_sql("CREATE VIEW v AS SELECT id FROM t")
    inspector = sa.inspect(engine)
    assert (inspector.get_view_names(), inspector.get_sequence_names()) == (["v"], ["t_id_seq"])
    assert [each["name"] for each in inspector.get_columns("v", schema="public")] == ["id"]
    assert not inspector.has_table("t", schema="other")
    with pytest.raises(sa.exc.NoSuchTableError):
        inspector.get_columns("t_id_seq")


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("method", [None, "multi"])
def test_pandas_writes_and_reads_a_frame(engine, method):
    pandas = pytest.importorskip("pandas", reason="pandas is not installed")
    times = pandas.to_datetime(["2024-02-29 12:30", None]).as_unit("us")
    columns = {"Name": ["a", None], "count": [1, 2**40], "ratio": [0.1, float("nan")], "ok": [True, False]}
    frame = pandas.DataFrame({**columns, "at": times, "utc": times.tz_localize("UTC")})
    for if_exists in ("fail", "append", "replace"):
        assert frame.to_sql("Frame", engine, if_exists=if_exists, method=method) == 2
    pandas.testing.assert_frame_equal(pandas.read_sql("Frame", engine).drop(columns="index"), frame)
    query = 'SELECT count, CAST(at AS DATE) FROM "Frame" WHERE ratio < ?'
    assert pandas.read_sql(query, engine, params=(1,)).to_numpy().tolist() == [[1, date(2024, 2, 29)]]


def test_alembic_migrates_and_then_finds_no_difference():
    pytest.importorskip("alembic", reason="Alembic is not installed")
    from alembic.autogenerate import compare_metadata
    from alembic.migration import MigrationContext
    from alembic.operations import Operations

    metadata = sa.MetaData()
    kinds = sa.String(), sa.Float(), sa.DateTime(timezone=True), sa.Interval(), sa.Uuid(), sa.Enum("a", "bc"), sa.JSON()

    def fixed_columns():
        key = sa.Column("id", sa.BigInteger, primary_key=True)
        return [key, *(sa.Column(f"c{at}", kind) for at, kind in enumerate(kinds))]

    size = sa.Column("size", sa.Integer, nullable=False, index=True, comment="in bytes")
    sa.Table("t", metadata, *fixed_columns(), size, sa.Column("code", sa.String(5), unique=True))
    engine = sa.create_engine("argosy://")
    with engine.begin() as connection:
        context = MigrationContext.configure(connection)
        op = Operations(context)
        op.create_table("t", *fixed_columns(), sa.Column("length", sa.Text))
        assert compare_metadata(context, metadata)
        op.add_column("t", sa.Column("code", sa.String(5), unique=True))
        changes = {"new_column_name": "size", "nullable": False, "comment": "in bytes"}
        op.alter_column("t", "length", type_=sa.Integer, argosy_using="length::integer", **changes)
        op.create_index("ix_t_size", "t", ["size"])
        assert compare_metadata(context, metadata) == []
    engine.dispose()


def test_the_types_of_postgres_tables_are_reflected(tmp_path):
    expected = {
        "int4": "INTEGER", "int4[]": "ARRAY", "float4": "REAL", "float8": "DOUBLE_PRECISION", "varchar": "VARCHAR",
        "bpchar": "TEXT", "name": "TEXT", '"char"': "CHAR", "inet": "INET", "oid": "OID", "xid": "INTEGER",
        "hue": "TEXT", "hue[]": "ARRAY", "positive": "INTEGER",
    }  # fmt: skip
    columns = ", ".join(f"c{number} {name}" for number, name in enumerate(expected))
    with argosy.open(tmp_path) as database:
        pg = PostgresClient(PostgresEngine(database.router), database.runner.run)
        pg(f"CREATE TYPE hue AS ENUM ('red'); CREATE DOMAIN positive AS int; CREATE TABLE t ({columns})")
    engine = sa.create_engine(f"argosy:///{tmp_path}")
    found = [each["type"] for each in sa.inspect(engine).get_columns("t")]
    engine.dispose()
    assert [type(each).__name__ for each in found] == list(expected.values())
    assert isinstance(found[1].item_type, sa.INTEGER)


def test_a_table_in_a_schema_can_be_used(engine):
    table = sa.Table("z", sa.MetaData(), sa.Column("id", sa.Integer, primary_key=True), schema="q")
    with engine.begin() as connection:
        connection.execute(sa.schema.CreateSchema("q"))
        table.create(connection)
        assert connection.execute(table.insert()).inserted_primary_key == (1,)
        connection.execute(table.update().where(table.c.id == 1).values(id=table.c.id + 1))
        assert connection.execute(table.select()).all() == [(2,)]
