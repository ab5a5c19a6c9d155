"""The loads and changes of a table that one connection owns. Each change returns the new model."""

import shutil
from collections.abc import Callable
from contextlib import closing
from functools import partial
from itertools import product
from typing import NamedTuple

import argosy
from argosy import dbapi
from argosy.ranges.base.config import SCAN_ROWS_MAX
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.storage.catalog_writes import skip_ids
from argosy.sql.storage.key_encoding import NEXT_ID_KEY
from argosy.sql.storage.unpublished.storage import LoadLimits
from tests.system.cluster import LEVELS, commit
from tests.system.model import COLUMNS, VALUES, Row, Table

LIMITS = LoadLimits()
WIDE = 60_000
RESTORED_INDEXES = 4


class Size(NamedTuple):
    rows: int
    width: int


SMALL = Size(rows=30, width=5)
ABOVE_INLINE_BYTES = Size(rows=LIMITS.inline_bytes // WIDE + 4, width=WIDE)
ABOVE_INLINE_INDEX = Size(rows=LIMITS.inline_index_rows + 100, width=5)
ABOVE_ONE_PAGE = Size(rows=SCAN_ROWS_MAX + 400, width=5)
ABOVE_SPILL_BYTES = Size(rows=LIMITS.spill_bytes // WIDE + 20, width=WIDE)


class Case(NamedTuple):
    """A load, and the change that follows it."""

    size: Size
    level: str
    change: Callable
    is_from_other_cluster: bool = False

    def __str__(self):
        load = "restored" if self.is_from_other_cluster else "loaded"
        return f"{self.size.rows} {load} rows of width {self.size.width}, {self.change.__name__}, {self.level}"


class Owner:
    """The work on one table."""

    def __init__(self, cluster, sql, rng, case):
        self._cluster = cluster
        self._sql = sql
        self._rng = rng
        self._case = case
        self._commit = partial(commit, sql, case.level)

    def run(self, name):
        """Load and change a new table, in one transaction or in two. Returns its model."""
        change = partial(self._case.change, self)
        table = Table(name, str(self._case), rows=())
        if self._case.is_from_other_cluster:
            table = self._restore_from_other_cluster(table)
            for _ in range(RESTORED_INDEXES):
                table = self._commit(partial(change, table))
        elif self._rng.random() < 0.3:
            table = self._commit(lambda: change(self._create(table)))
        else:
            table = self._commit(partial(self._create, table))
            table = self._commit(partial(change, table))
        self._commit(partial(table.compare, self._sql))
        return table

    def _new_rows(self, table):
        """Return the table with new rows, and a statement that inserts them."""
        count, width = self._case.size
        shift = self._rng.randrange(VALUES)
        body = "x" * width
        rows = tuple(Row(key, (key + shift) % VALUES, key * 7 % VALUES, body) for key in range(1, count + 1))
        outputs = f"n, (n + {shift}) % {VALUES}, n * 7 % {VALUES}, repeat('x', {width})"
        insert = f"INSERT INTO {table.name} SELECT {outputs} FROM generate_series(1, {count}) n"
        return table._replace(rows=rows), insert

    def _create(self, table):
        self._sql.execute(f"CREATE TABLE {table.name} ({COLUMNS})")
        if self._rng.random() < 0.3:
            table = self.build_index(table)
        return self._fill(table)

    def _fill(self, table):
        table, insert = self._new_rows(table)
        if self._rng.random() < 0.5:
            self._sql.execute(insert)
        else:
            with self._sql.cursor().copy(f"COPY {table.name} FROM STDIN") as copy:
                for row in table.rows:
                    copy.write_row(row)
        return table

    def _restore_from_other_cluster(self, table):
        """Restore a table from a cluster that has created about as many objects as this one, so that their ids meet."""
        backups = self._cluster.directory / table.name
        table, insert = self._new_rows(table)
        table = table._replace(indexes=tuple(f"{table.name}_{number}" for number in range(RESTORED_INDEXES)))
        with argosy.open(":memory:") as other, closing(dbapi.connect(other, dialect="postgres")) as sql:
            sql.execute(f"CREATE TABLE {table.name} ({COLUMNS})")
            sql.execute(insert)
            sql.commit()
            with argosy.connect(self._cluster.address(), tls_dir=self._cluster.tls_dir) as db:
                next_id = int.from_bytes(db.runner.run(db._core.with_keyspace(SQL_SPACE).get(NEXT_ID_KEY)))
            for index in table.indexes:
                next_id += self._rng.randint(1, 6)
                other.runner.run(skip_ids(other._core.with_keyspace(SQL_SPACE).begin(), next_id))
                sql.execute(f"CREATE INDEX {index} ON {table.name} (a)")
            sql.commit()
            other.backup(backups)
        self._cluster.command("restore", backups, "--table", table.name, "--to", table.name)
        shutil.rmtree(backups)
        return table

    def build_index(self, table):
        name = f"{table.name}_{len(table.indexes)}"
        self._sql.execute(f"CREATE INDEX {name} ON {table.name} ({self._rng.choice('ab')})")
        return table._replace(indexes=(*table.indexes, name))

    def drop_index_and_reindex(self, table):
        table = self.build_index(self.build_index(table))
        dropped, *kept = table.indexes
        self._sql.execute(f"DROP INDEX {dropped}; REINDEX TABLE {table.name}")
        return table._replace(indexes=tuple(kept))

    def alter_type(self, table):
        self._sql.execute(f"ALTER TABLE {table.name} ALTER a TYPE bigint USING a + 1")
        return table._replace(rows=tuple(row._replace(a=row.a + 1) for row in table.rows))

    def reload(self, table):
        self._sql.execute(f"{self._rng.choice(('TRUNCATE', 'DELETE FROM'))} {table.name}")
        return self._fill(table)

    def reload_and_undo(self, table):
        self._sql.execute("SAVEPOINT before")
        self.reload(table)
        self._sql.execute("ROLLBACK TO before")
        return table

    def write_beside_cursor(self, table):
        written, statements = self._writes(table)
        self._read_around(table, statements)
        return written

    def call_beside_cursor(self, table):
        written, statements = self._writes(table)
        body = self._rng.choice((f"sql AS $$ {statements} $$", f"plpgsql AS $$ BEGIN {statements}; END $$"))
        self._sql.execute(f"CREATE FUNCTION write_{table.name}() RETURNS void LANGUAGE {body}")
        self._read_around(table, f"SELECT write_{table.name}()")
        self._sql.execute(f"DROP FUNCTION write_{table.name}")
        return written

    def _writes(self, table):
        """Return the table after writes all over it, and their statements."""
        step = self._rng.randint(3, 11)
        added = Row(table.rows[-1].id + 1, a=1, b=2, body="added")
        statements = (
            f"DELETE FROM {table.name} WHERE id % {step} = 0",
            f"UPDATE {table.name} SET b = b + 1 WHERE id % {step} = 1",
            f"INSERT INTO {table.name} VALUES {tuple(added)}",
        )
        rows = [row._replace(b=row.b + 1) if row.id % step == 1 else row for row in table.rows if row.id % step]
        return table._replace(rows=(*rows, added)), "; ".join(statements)

    def _read_around(self, table, statements):
        """Check that a cursor does not see the writes of statements that follow its declaration."""
        self._sql.execute(f"DECLARE walk CURSOR FOR SELECT * FROM {table.name} ORDER BY id")
        rows = self._sql.execute(f"FETCH {self._rng.randint(1, 10)} FROM walk").fetchall()
        self._sql.execute(statements)
        rows += self._sql.execute("FETCH ALL FROM walk").fetchall()
        self._sql.execute("CLOSE walk")
        table.expect("a cursor", rows, table.rows)


SIZES = (SMALL, ABOVE_INLINE_BYTES, ABOVE_INLINE_INDEX, ABOVE_ONE_PAGE)
CHANGES = (
    Owner.build_index,
    Owner.drop_index_and_reindex,
    Owner.alter_type,
    Owner.reload,
    Owner.reload_and_undo,
    Owner.write_beside_cursor,
    Owner.call_beside_cursor,
)
CASES = (
    *(Case(*each) for each in product(SIZES, LEVELS, CHANGES)),
    *(Case(ABOVE_SPILL_BYTES, level, Owner.build_index) for level in LEVELS),
    *(Case(size, level, Owner.build_index, is_from_other_cluster=True) for size, level in product(SIZES, LEVELS)),
)
