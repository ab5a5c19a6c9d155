"""The acknowledged content of a table, and its comparison with a database."""

from itertools import zip_longest
from typing import NamedTuple

COLUMNS = "id int PRIMARY KEY, a int, b int, body text"
VALUES = 50  # Loads give `a` and `b` values below this.


class Row(NamedTuple):
    id: int
    a: int
    b: int
    body: str


class Table(NamedTuple):
    """A table with its rows in key order, and the names of its secondary indexes. `origin` is for error messages."""

    name: str
    origin: str
    rows: tuple[Row, ...]
    indexes: tuple[str, ...] = ()

    def expect(self, subject, found, expected):
        for actual, wanted in zip_longest(found, expected):
            if actual != wanted:
                counts = f"{len(found)} rows for {len(expected)}"
                difference = f"{actual!r:.80} in place of {wanted!r:.80}"
                raise AssertionError(f"{subject} of {self.name} ({self.origin}) has {counts}, and {difference}")

    def compare(self, sql):
        """Read the table as a whole and through its indexes."""
        with sql.cursor().copy(f"COPY {self.name} TO STDOUT") as copy:
            copy.set_types(["int4", "int8", "int4", "text"])
            rows = sorted(copy.rows())
        self.expect("COPY", rows, self.rows)
        sample = self.rows[-1]
        for column in ("a", "b"):
            value = getattr(sample, column)
            found = sql.execute(f"SELECT id FROM {self.name} WHERE {column} = {value}").fetchall()
            expected = [(row.id,) for row in self.rows if getattr(row, column) == value]
            self.expect(f"the search by {column}", sorted(found), expected)
        indexes = sql.execute("SELECT indexname FROM pg_indexes WHERE tablename = %s", [self.name])
        self.expect("pg_indexes", sorted(name for (name,) in indexes), sorted((*self.indexes, f"{self.name}_pkey")))
