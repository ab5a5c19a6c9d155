"""Random queries over random tables that give the same rows here and in sqlite3.

Beside what tests/sql/differential/expression_generator.py leaves out: LIMIT stands behind an order that leaves no choice; columns of a
grouped query are grouped or aggregated; of aggregates that depend on an order, only what does not is looked at; RIGHT
JOIN stands before all others and in no inner query, as sqlite3 3.40 loses rows of a later one and refuses some ON then.
Not supported here, so not asked: subqueries that need both sides of an outer join in its ON, columns from outside in
names of WITH, and aggregates of columns from outside.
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
    """A name, whatever is in it."""
    return name if name in ("a", "b", "c", "t", "u") else f'"{name}"'


@dataclass(frozen=True)
class Relation:
    """A table or a query: the kinds of its columns by name; `key`: those that name one row, in their order."""

    name: str
    columns: Columns
    key: tuple[str, ...] = ()


@dataclass
class QueryGenerator(ExpressionGenerator):
    """Makes queries over `tables`."""

    tables: tuple[Relation, ...] = ()
    alias_count: int = 0

    def kinds(self, max_columns: int = 3) -> list[str]:
        """Kinds of a result's columns."""
        return [self.kind(self.rng.choice(self.tables).columns) for _ in self.repeat(1, max_columns)]

    def expression(self, scope: Scope, kind: str, depth: int = 2) -> str:
        """An expression, or a subquery."""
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
        """A table, or a query over others, with a name of its own."""
        self.alias_count += 1
        name = f"x{self.alias_count}"
        if level <= 0 or not self.one_in(5):
            found = self.rng.choice(self.tables)
            return f"{quote_name(found.name)} AS {name}", Relation(name, found.columns, found.key)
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
        """What stands behind FROM, and the columns that may be named then; below level 0 there are no subqueries."""
        text, first = self.from_item(outer, level)
        if self.one_in(2):  # one table, whose columns need no other name
            columns = {quote_name(name): kind for name, kind in first.columns.items()}
            return text, Scope(columns, outer | columns if level >= 0 else None)
        columns = _qualified_columns(first)
        for position in self.repeat(0, 2 if level > 0 else 1):
            more, item = self.from_item(outer, level)
            join = (
                "RIGHT JOIN"
                if MODERN_SQLITE and level > 0 and not position and self.one_in(4)
                else self.rng.choice(JOINS)
            )
            text += f" {join} {more}"
            left, right = columns, _qualified_columns(item)
            columns = left | right
            both = [name for name, kind in item.columns.items() if first.columns.get(name) == kind]
            if both and not position and join in ("JOIN", "LEFT JOIN") and self.one_in(4):
                text += f" USING ({', '.join(map(quote_name, both))})"
            elif join != "CROSS JOIN":
                known = outer if join == "JOIN" and level >= 0 else None
                text += f" ON {self.join_condition(left, right, known, [f'{item.name}.{quote_name(each)}' for each in item.key])}"
        outer = {name: kind for name, kind in outer.items() if "." in name}  # others may mean ours now
        return text, Scope(columns, outer | columns if level >= 0 else None)

    def join_condition(self, left: Columns, right: Columns, outer: Columns | None, key: list[str]) -> str:
        """What ON says; most often something is equal, and most often to the right side's key."""
        pairs = [(one, other) for one in left for other in right if left[one] == right[other]]
        if not self.one_in(3):
            pairs = [(one, other) for one, other in pairs if other in key] or pairs
        columns = left | right
        scope = Scope(columns, None if outer is None else outer | columns)
        if not pairs or self.one_in(5):
            return self.expression(scope, "bool", 1)
        some = [f"{one} = {other}" for one, other in (self.rng.choice(pairs) for _ in self.repeat(1, 2))]
        return " AND ".join(some + [self.expression(scope, "bool", 1) for _ in self.repeat(0, 1)])

    # -- SELECT --------------------------------------------------------------------------------------------------------

    def select(self, kinds: list[str], outer: Columns, level: int, names: list[str] | None = None) -> str:
        """A query with columns of these kinds."""
        source, scope = self.from_clause(outer, level)
        where = self.where(scope)
        tail, distinct = "", "DISTINCT " if self.one_in(5) else ""
        if self.one_in(3):
            scope, tail = self.group_by(scope)
        outputs = self.outputs(scope, kinds, names)
        return f"SELECT {distinct}{outputs} FROM {source}{where}{tail}"

    def where(self, scope: Scope) -> str:
        """WHERE, or nothing; what it says of columns alone becomes spans of keys and indexes."""
        if self.one_in(3):
            return ""
        parts = [
            f"({self.fill_template(scope, 'bool', self.rng.choice(SARGABLE_TEMPLATES), 1)})" for _ in self.repeat(0, 2)
        ]
        if not parts or self.one_in(3):
            parts.append(self.expression(scope, "bool", self.rng.choice((1, 1, 2))))
        return f" WHERE {' AND '.join(parts)}"

    def outputs(self, scope: Scope, kinds: list[str], names: list[str] | None) -> str:
        """The columns of a result."""
        made = [self.expression(scope, kind, self.rng.choice((0, 1, 1, 2))) for kind in kinds]
        return ", ".join(made if names is None else map("{} AS {}".format, made, map(quote_name, names)))

    def group_by(self, scope: Scope) -> tuple[Scope, str]:
        """The columns that there are in groups, and what makes these."""
        keys = dict[str, str]()
        for kind in self.kinds(2)[self.rng.randrange(2) :]:
            key = ExpressionGenerator(self.rng, None).expression(Scope(scope.columns), kind, 1)  # each ? is another key
            if any(name in key for name in scope.columns):  # a constant may be the number of a column
                keys[key] = kind
        made = dict(keys)
        for kind in self.kinds(2):
            made[self.fill_template(scope, kind, self.rng.choice(AGGREGATES.get(kind, ()) + EXTREMES), 1)] = kind
        outer = scope.outer
        if outer is not None:
            outer = {name: kind for name, kind in outer.items() if name not in scope.columns or name in keys}
        grouped = Scope(made, outer)
        text = f" GROUP BY {', '.join(keys)}" if keys else ""
        return grouped, text + (f" HAVING {self.expression(grouped, 'bool', 1)}" if keys and self.one_in(3) else "")

    def query(self, kinds: list[str], outer: Columns, level: int, names: list[str] | None = None) -> str:
        """One query, or some of them made one."""
        text = self.select(kinds, outer, level, names)
        if self.one_in(5):
            for _ in self.repeat(1, 2):
                text += f" {self.rng.choice(SET_OPERATORS)} {self.select(kinds, outer, level, names)}"
        return text

    # -- whole statements ----------------------------------------------------------------------------------------------

    def order_by(self, count: int) -> str:
        """ORDER BY all columns of a result, in some order."""
        positions = self.rng.sample(range(1, count + 1), count)
        ways = ("", "", " DESC", " NULLS LAST", " DESC NULLS FIRST")
        return " ORDER BY " + ", ".join(f"{each}{self.rng.choice(ways)}" for each in positions)

    def limit(self) -> str:
        """LIMIT and maybe OFFSET."""
        text = f" LIMIT {self.literal_or_parameter(self.rng.randint(0, 6))}"
        return text + (f" OFFSET {self.literal_or_parameter(self.rng.randint(0, 3))}" if self.one_in(3) else "")

    def statement(self) -> tuple[str, bool]:
        """A query, and whether its rows are in a certain order."""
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
        """WITH, whose queries are tables from then on."""
        made = []
        for _ in self.repeat(1, 2):
            kinds = self.kinds()
            names = self.rng.sample(NAMES, len(kinds))
            self.alias_count += 1
            text = self.query(kinds, {}, 0, names)
            made.append(f"w{self.alias_count} AS ({text})")
            self.tables += (Relation(f"w{self.alias_count}", dict(zip(names, kinds, strict=True))),)
        return f"WITH {', '.join(made)} "

    def key_ordered_query(self) -> str:
        """Rows of a table in the order of its key, which an index may have, too."""
        table = self.rng.choice(self.tables)
        columns = {quote_name(name): kind for name, kind in table.columns.items()}
        scope = Scope(columns, columns)
        first = [quote_name(name) for name in self.rng.sample(list(table.columns), self.rng.randrange(2))]
        way = self.rng.choice(("", " DESC"))
        order = ", ".join(f"{name}{way}" for name in dict.fromkeys((*first, *map(quote_name, table.key))))
        where = self.where(scope)
        outputs = "*" if self.one_in(2) else self.outputs(scope, self.kinds(), None)
        return f"SELECT {outputs} FROM {quote_name(table.name)}{where} ORDER BY {order}{self.limit()}"


def _qualified_columns(table: Relation) -> Columns:
    return {f"{table.name}.{quote_name(name)}": kind for name, kind in table.columns.items()}
