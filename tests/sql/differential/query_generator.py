"""A generator of random queries that return the same rows in Argosy and in SQLite.

These restrictions apply in addition to those of tests/sql/differential/expression_generator.py:

- LIMIT only follows an ORDER BY that determines the result.
- The columns of a grouped query are grouped or aggregated.
- Aggregates that depend on row order are only observed in ways that do not, such as by their length.
- RIGHT JOIN is always the first join and never in a nested query. SQLite 3.40 loses rows of a later RIGHT JOIN, and
  rejects some ON clauses in such queries.

Argosy does not support the following, so they are not generated: a subquery in the ON clause of an outer join that
refers to both sides, outer columns in a WITH query, and aggregates over outer columns.
"""

from dataclasses import dataclass

from tests.sql.differential.expression_generator import (
    MODERN_SQLITE,
    SARGABLE_TEMPLATES,
    Columns,
    ExpressionGenerator,
    Scope,
)

NAMES = ("a", "b", "c", "key", "order", "Two words", "ü")
AGGREGATES: dict[str, tuple[str, ...]] = {
    "int": (
        "count(*)",
        "count({x})",
        "count(DISTINCT {x})",
        "sum({int})",
        "sum(DISTINCT {int})",
        "count(*) FILTER (WHERE {bool})",
        "sum({int}) FILTER (WHERE {bool})",
        "length(group_concat({text}, '--'))",
        "length(group_concat(DISTINCT {text}))",
    ),
    "real": ("sum({real})", "avg({int})", "avg({real})", "avg(DISTINCT {real})"),
    "num": ("sum({num})",),
}
EXTREMES = ("min({k})", "max({k})", "max({k}) FILTER (WHERE {bool})")
SET_OPERATORS = ("UNION ALL", "UNION", "INTERSECT", "EXCEPT")
JOINS = ("JOIN", "LEFT JOIN", "CROSS JOIN")


def quote_name(name: str) -> str:
    """Quote an identifier, unless it is one of a few plain names."""
    return name if name in ("a", "b", "c", "t", "u") else f'"{name}"'


@dataclass(frozen=True)
class Relation:
    """A table or query. `columns` maps names to kinds, and `key` lists the primary key columns in order."""

    name: str
    columns: Columns
    key: tuple[str, ...] = ()


@dataclass
class QueryGenerator(ExpressionGenerator):
    """A generator of queries over `tables`."""

    tables: tuple[Relation, ...] = ()
    alias_count: int = 0

    def kinds(self, max_columns: int = 3) -> list[str]:
        """Choose the kinds of a result's columns."""
        return [self.kind(self.rng.choice(self.tables).columns) for _ in self.repeat(1, max_columns)]

    def expression(self, scope: Scope, kind: str, depth: int = 2) -> str:
        """Return a random expression, which may be a subquery."""
        if scope.outer is None or depth < 2 or not self.one_in(8):
            return super().expression(scope, kind, depth)
        outer, level = scope.outer, 0 if self.one_in(4) else -1
        if kind == "bool" and not self.one_in(3):
            word = self.rng.choice(("", "NOT "))
            if self.one_in(2):
                return f"({word}EXISTS ({self.query(self.kinds(1), outer, level)}))"
            (other,) = self.kinds(1)
            return f"({self.expression(scope, other, 1)} {word}IN ({self.query([other], outer, level)}))"
        return f"({self.select([kind], outer, level)} ORDER BY 1 LIMIT 1)"

    # -- FROM ----------------------------------------------------------------------------------------------------------

    def from_item(self, outer: Columns, level: int) -> tuple[str, Relation]:
        """Return a table or derived table with a new alias."""
        self.alias_count += 1
        name = f"x{self.alias_count}"
        if level <= 0 or not self.one_in(5):
            table = self.rng.choice(self.tables)
            return f"{quote_name(table.name)} AS {name}", Relation(name, table.columns, table.key)
        kinds = self.kinds(2)
        if self.one_in(4):
            rows = (", ".join(map(self.value, kinds)) for _ in self.repeat(1, 4))
            names = [f"column{position + 1}" for position in range(len(kinds))]
            text = "VALUES " + ", ".join(f"({row})" for row in rows)
        else:
            names = self.rng.sample(NAMES, len(kinds))
            text = self.query(kinds, {}, level - 1, names)
        return f"({text}) AS {name}", Relation(name, dict(zip(names, kinds, strict=True)))

    def from_clause(self, outer: Columns, level: int) -> tuple[str, Scope]:
        """Return a FROM clause and the scope that it defines. A negative `level` allows no subqueries."""
        text, first = self.from_item(outer, level)
        if self.one_in(2):  # A single table, whose columns need no qualifier.
            columns = {quote_name(name): kind for name, kind in first.columns.items()}
            return text, Scope(columns, outer | columns if level >= 0 else None)
        columns = _qualified_columns(first)
        for position in self.repeat(0, 2 if level > 0 else 1):
            item_text, item = self.from_item(outer, level)
            join = (
                "RIGHT JOIN"
                if MODERN_SQLITE and level > 0 and not position and self.one_in(4)
                else self.rng.choice(JOINS)
            )
            text += f" {join} {item_text}"
            left, right = columns, _qualified_columns(item)
            columns = left | right
            common = [name for name, kind in item.columns.items() if first.columns.get(name) == kind]
            if common and not position and join in ("JOIN", "LEFT JOIN") and self.one_in(4):
                text += f" USING ({', '.join(map(quote_name, common))})"
            elif join != "CROSS JOIN":
                on_outer = outer if join == "JOIN" and level >= 0 else None
                key = [f"{item.name}.{quote_name(each)}" for each in item.key]
                text += f" ON {self.join_condition(left, right, on_outer, key)}"
        # The joined tables may shadow unqualified outer names.
        outer = {name: kind for name, kind in outer.items() if "." in name}
        return text, Scope(columns, outer | columns if level >= 0 else None)

    def join_condition(self, left: Columns, right: Columns, outer: Columns | None, key: list[str]) -> str:
        """Return an ON condition, which is usually an equality, and usually on the key of the right side."""
        pairs = [(one, other) for one in left for other in right if left[one] == right[other]]
        if not self.one_in(3):
            pairs = [(one, other) for one, other in pairs if other in key] or pairs
        columns = left | right
        scope = Scope(columns, None if outer is None else outer | columns)
        if not pairs or self.one_in(5):
            return self.expression(scope, "bool", 1)
        equalities = [f"{one} = {other}" for one, other in (self.rng.choice(pairs) for _ in self.repeat(1, 2))]
        return " AND ".join(equalities + [self.expression(scope, "bool", 1) for _ in self.repeat(0, 1)])

    # -- SELECT --------------------------------------------------------------------------------------------------------

    def select(self, kinds: list[str], outer: Columns, level: int, names: list[str] | None = None) -> str:
        """Return a SELECT with columns of these kinds."""
        source, scope = self.from_clause(outer, level)
        where = self.where(scope)
        tail, distinct = "", "DISTINCT " if self.one_in(5) else ""
        if self.one_in(3):
            scope, tail = self.group_by(scope)
        outputs = self.outputs(scope, kinds, names)
        return f"SELECT {distinct}{outputs} FROM {source}{where}{tail}"

    def where(self, scope: Scope) -> str:
        """Return a WHERE clause or an empty string. Most of its predicates can become primary key or index spans."""
        if self.one_in(3):
            return ""
        parts = [
            f"({self.fill_template(scope, 'bool', self.rng.choice(SARGABLE_TEMPLATES), 1)})" for _ in self.repeat(0, 2)
        ]
        if not parts or self.one_in(3):
            parts.append(self.expression(scope, "bool", self.rng.choice((1, 1, 2))))
        return f" WHERE {' AND '.join(parts)}"

    def outputs(self, scope: Scope, kinds: list[str], names: list[str] | None) -> str:
        """Return a select list with columns of these kinds."""
        expressions = [self.expression(scope, kind, self.rng.choice((0, 1, 1, 2))) for kind in kinds]
        return ", ".join(expressions if names is None else map("{} AS {}".format, expressions, map(quote_name, names)))

    def group_by(self, scope: Scope) -> tuple[Scope, str]:
        """Return the scope after grouping, and the GROUP BY and HAVING clauses."""
        keys = dict[str, str]()
        for kind in self.kinds(2)[self.rng.randrange(2) :]:
            # Keys have no parameters, because each occurrence of ? would be a different expression.
            key = ExpressionGenerator(self.rng, None).expression(Scope(scope.columns), kind, 1)
            if any(name in key for name in scope.columns):  # A constant could be taken for a column number.
                keys[key] = kind
        columns = dict(keys)
        for kind in self.kinds(2):
            columns[self.fill_template(scope, kind, self.rng.choice(AGGREGATES.get(kind, ()) + EXTREMES), 1)] = kind
        outer = scope.outer
        if outer is not None:
            outer = {name: kind for name, kind in outer.items() if name not in scope.columns or name in keys}
        grouped = Scope(columns, outer)
        text = f" GROUP BY {', '.join(keys)}" if keys else ""
        return grouped, text + (f" HAVING {self.expression(grouped, 'bool', 1)}" if keys and self.one_in(3) else "")

    def query(self, kinds: list[str], outer: Columns, level: int, names: list[str] | None = None) -> str:
        """Return a SELECT, or several combined by set operations."""
        text = self.select(kinds, outer, level, names)
        if self.one_in(5):
            for _ in self.repeat(1, 2):
                text += f" {self.rng.choice(SET_OPERATORS)} {self.select(kinds, outer, level, names)}"
        return text

    # -- Complete statements -----------------------------------------------------------------------------------------

    def order_by(self, count: int) -> str:
        """Return an ORDER BY of all `count` result columns in random order."""
        positions = self.rng.sample(range(1, count + 1), count)
        directions = ("", "", " DESC", " NULLS LAST", " DESC NULLS FIRST")
        return " ORDER BY " + ", ".join(f"{each}{self.rng.choice(directions)}" for each in positions)

    def limit(self) -> str:
        """Return a LIMIT clause, sometimes with OFFSET."""
        text = f" LIMIT {self.literal_or_parameter(self.rng.randint(0, 6))}"
        return text + (f" OFFSET {self.literal_or_parameter(self.rng.randint(0, 3))}" if self.one_in(3) else "")

    def statement(self) -> tuple[str, bool]:
        """Return a query, and whether the order of its rows is determined."""
        if self.one_in(4):
            return self.key_ordered_query(), True
        kinds = self.kinds()
        names = None if self.one_in(2) else self.rng.sample(NAMES, len(kinds))
        before = ""
        if self.one_in(6):
            before = self.with_clause()
        text = before + self.query(kinds, {}, 1, names)
        if self.one_in(2):
            return text, False
        return text + self.order_by(len(kinds)) + (self.limit() if self.one_in(2) else ""), True

    def with_clause(self) -> str:
        """Return a WITH clause, and add its queries to `tables`."""
        definitions = []
        for _ in self.repeat(1, 2):
            kinds = self.kinds()
            names = self.rng.sample(NAMES, len(kinds))
            self.alias_count += 1
            text = self.query(kinds, {}, 0, names)
            definitions.append(f"w{self.alias_count} AS ({text})")
            self.tables += (Relation(f"w{self.alias_count}", dict(zip(names, kinds, strict=True))),)
        return f"WITH {', '.join(definitions)} "

    def key_ordered_query(self) -> str:
        """Return a query whose order is likely to be that of the primary key or an index."""
        table = self.rng.choice(self.tables)
        columns = {quote_name(name): kind for name, kind in table.columns.items()}
        scope = Scope(columns, columns)
        first = [quote_name(name) for name in self.rng.sample(list(table.columns), self.rng.randrange(2))]
        direction = self.rng.choice(("", " DESC"))
        order = ", ".join(f"{name}{direction}" for name in dict.fromkeys((*first, *map(quote_name, table.key))))
        where = self.where(scope)
        outputs = "*" if self.one_in(2) else self.outputs(scope, self.kinds(), None)
        return f"SELECT {outputs} FROM {quote_name(table.name)}{where} ORDER BY {order}{self.limit()}"


def _qualified_columns(table: Relation) -> Columns:
    return {f"{table.name}.{quote_name(name)}": kind for name, kind in table.columns.items()}
