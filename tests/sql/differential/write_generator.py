"""A generator of random tables with keys, constraints and defaults, of their indexes, and of writes to them.

Two intended differences from SQLite are avoided. SET has no subquery on the table being updated, because SQLite may
show it rows that are already changed. Text in keys stays short, because Argosy limits the size of a key.
"""

from dataclasses import dataclass
from typing import Any

from tests.sql.differential.expression_generator import ExpressionGenerator, Scope, to_literal
from tests.sql.differential.query_generator import NAMES, QueryGenerator, Relation, quote_name

TYPES = {
    "int": ("INTEGER", "INT", "BIGINT", "INT8"),
    "text": ("TEXT", "VARCHAR"),
    "real": ("REAL", "DOUBLE", "FLOAT"),
    "bool": ("BOOLEAN",),
    "date": ("DATE",),
    "num": ("NUMERIC", "DECIMAL"),
    "time": ("TIMESTAMP",),
    "blob": ("BLOB",),
}
BOUNDING_TEMPLATES = {"int": "({} % 50)", "text": "substr({}, 1, 6)"}


@dataclass(frozen=True)
class Table(Relation):
    """A generated table. `unique` lists its unique keys, the primary key first. `ddl` is its CREATE TABLE statement."""

    unique: tuple[tuple[str, ...], ...] = ()
    ddl: str = ""


class WriteGenerator(QueryGenerator):
    """A generator of DDL and DML statements."""

    # -- Tables ------------------------------------------------------------------------------------------------------

    def table(self, name: str, kinds: list[str]) -> Table:
        """Return a random table definition with columns of these kinds."""
        rng, no_params = self.rng, ExpressionGenerator(self.rng, None)
        names = rng.sample(NAMES, rng.randint(1, 5))
        columns = {each: rng.choice(kinds) for each in names}
        scope = Scope({quote_name(each): kind for each, kind in columns.items()})
        unique = [tuple(rng.sample(names, min(len(names), rng.choice((1, 1, 1, 2, 3)))))]
        parts = []
        for each, kind in columns.items():
            text = f"{quote_name(each)} {rng.choice(TYPES[kind])}"
            text += " NOT NULL" if self.one_in(5) else ""
            text += f" DEFAULT {_constant(no_params, kind)}" if self.one_in(4) else ""
            text += (
                f" CHECK ({no_params.expression(scope, 'bool', 1)} OR {quote_name(each)} IS NOT NULL)"
                if self.one_in(9)
                else ""
            )
            if self.one_in(9):
                text += " UNIQUE"
                unique.append((each,))
            parts.append(text)
        parts.append(f"PRIMARY KEY ({_name_list(unique[0])})")
        if self.one_in(4):
            unique.append(tuple(rng.sample(names, rng.randint(1, len(names)))))
            parts.append(f"UNIQUE ({_name_list(unique[-1])})")
        if self.one_in(6):
            left, right = no_params.expression(scope, "bool", 2), no_params.expression(scope, "bool", 1)
            parts.append(f"CONSTRAINT c CHECK ({left} OR {right})")
        ddl = f"CREATE TABLE {quote_name(name)} ({', '.join(parts)})"
        return Table(name, columns, unique[0], tuple(unique), ddl)

    def index(self, table: Table, name: str) -> str:
        """Return a CREATE INDEX on random columns of `table`."""
        names = self.rng.sample(list(table.columns), min(len(table.columns), self.rng.randint(1, 3)))
        unique = "UNIQUE " if self.one_in(6) else ""
        return f"CREATE {unique}INDEX {name} ON {quote_name(table.name)} ({_name_list(names)})"

    # -- Rows --------------------------------------------------------------------------------------------------------

    def insert_row(self, table: Table) -> tuple[str, tuple[Any, ...]]:
        """Return a single-row INSERT and its parameters."""
        row = tuple(
            None if self.one_in(40 if name in table.key else 6) else self.random_value(kind)
            for name, kind in table.columns.items()
        )
        return f"INSERT INTO {quote_name(table.name)} VALUES ({', '.join('?' * len(row))})", row

    def bulk_statement(self, table: Table) -> tuple[str, list[tuple[Any, ...]]]:
        """Return an INSERT or DELETE for executemany, and its parameter rows. Inserted rows may conflict repeatedly."""
        if self.one_in(4):
            name, kind = self.rng.choice(list(table.columns.items()))
            values = [(self.random_value(kind),) for _ in self.repeat(1, 4)]
            return f"DELETE FROM {quote_name(table.name)} WHERE {quote_name(name)} = ?", values
        rows = [self.insert_row(table) for _ in self.repeat(1, 8)]
        conflict = WriteGenerator(self.rng, None)._on_conflict(table) if self.one_in(2) else ""
        return rows[0][0] + conflict, [row for _, row in rows]

    def dml_statement(self, table: Table) -> str:
        """Return an INSERT, UPDATE or DELETE, sometimes with RETURNING."""
        columns = {quote_name(name): kind for name, kind in table.columns.items()}
        generate = self.rng.choice((self._insert, self._insert, self._update, self._delete))
        text = generate(table, Scope(columns, columns))
        if not self.one_in(3):
            return text
        returning_scope = Scope(columns)
        return f"{text} RETURNING {'*' if self.one_in(3) else self.outputs(returning_scope, self.kinds(), None)}"

    def _insert(self, table: Table, scope: Scope) -> str:
        names = self.rng.sample(list(table.columns), len(table.columns))
        names = [each for each in names if each in table.key or not self.one_in(4)]
        text = f"INSERT INTO {quote_name(table.name)} ({_name_list(names)})"
        if self.one_in(4):
            self.alias_count += 1
            outputs = ", ".join(self.column_value(scope, table.columns[name]) for name in names)
            order = _name_list(table.key)
            text += (
                f" SELECT {outputs} FROM {quote_name(table.name)}{self.where(scope) or ' WHERE TRUE'} ORDER BY {order}"
            )
        else:
            rows = [
                [self.column_value(Scope({}, {}), table.columns[name]) for name in names] for _ in self.repeat(1, 4)
            ]
            text += " VALUES " + ", ".join(f"({', '.join(row)})" for row in rows)
        return text + self._on_conflict(table) if self.one_in(2) else text

    def _on_conflict(self, table: Table) -> str:
        if self.one_in(4):
            return " ON CONFLICT DO NOTHING"
        text = f" ON CONFLICT ({_name_list(self.rng.choice(table.unique))}) DO"
        if self.one_in(3):
            return f"{text} NOTHING"
        columns = {
            f"{where}.{quote_name(name)}": kind
            for where in (quote_name(table.name), "excluded")
            for name, kind in table.columns.items()
        }
        where = f" WHERE {self.expression(Scope(columns), 'bool', 1)}" if self.one_in(3) else ""
        return f"{text} UPDATE SET {self._assignments(table, Scope(columns))}{where}"

    def _update(self, table: Table, scope: Scope) -> str:
        others = tuple(each for each in self.tables if each.name != table.name)
        assignments = WriteGenerator(self.rng, self.params, others)._assignments(
            table, scope if others else Scope(scope.columns)
        )
        return f"UPDATE {quote_name(table.name)} SET {assignments}{self.where(scope)}"

    def _assignments(self, table: Table, scope: Scope) -> str:
        candidates = [name for name in table.columns if name not in table.key or self.one_in(4)] or list(table.columns)
        names = self.rng.sample(candidates, min(len(candidates), self.rng.randint(1, 2)))
        return ", ".join(f"{quote_name(name)} = {self.column_value(scope, table.columns[name])}" for name in names)

    def _delete(self, table: Table, scope: Scope) -> str:
        return f"DELETE FROM {quote_name(table.name)}{self.where(scope)}"

    def column_value(self, scope: Scope, kind: str) -> str:
        """Return an expression for a column value that stays bounded after any number of updates."""
        return BOUNDING_TEMPLATES.get(kind, "{}").format(self.expression(scope, kind, 1))


def _name_list(names: Any) -> str:
    return ", ".join(map(quote_name, names))


def _constant(generator: ExpressionGenerator, kind: str) -> str:
    text = to_literal(generator.random_value(kind))
    return f"({text})" if kind in ("date", "time") else text
