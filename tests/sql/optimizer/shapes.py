"""A generator of statements that have many plans. They are valid in both dialects and in SQLite."""

from itertools import count
from random import Random

COLUMNS = ("k", "a", "b", "u")
SCHEMA = (
    "CREATE TABLE p (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER, u INTEGER UNIQUE)",
    "CREATE TABLE q (k INTEGER NOT NULL, a INTEGER NOT NULL, b INTEGER, u INTEGER, PRIMARY KEY (a, k))",
    "CREATE TABLE r (k INTEGER PRIMARY KEY, a INTEGER, b INTEGER, u INTEGER)",
    "CREATE INDEX p_a_b ON p (a, b)",
    "CREATE INDEX p_b ON p (b)",
    "CREATE UNIQUE INDEX q_b_u ON q (b, u)",
    "CREATE INDEX r_next ON r ((a + 1))",
    "CREATE INDEX r_some ON r (b) WHERE u IS NOT NULL",
)


class Shapes:
    """Every item of FROM has COLUMNS, and every ORDER BY decides the order of the result."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self._aliases = count()

    def pick(self, *choices):
        return self.random.choice(choices)

    def setup(self):
        yield from SCHEMA
        for table in "pqr":
            nulls = ("NULL",) * (table != "q")
            rows = (
                f"({k}, {self.pick(0, 1, 1, 2, 3, *nulls)}, {self.pick(0, 1, 2, 5, 'NULL')}, "
                f"{self.pick(9 - k, 9 - k, 'NULL')})"
                for k in self.random.sample(range(14), self.pick(1, 6, 12, 12))
            )
            yield f"INSERT INTO {table} VALUES {', '.join(rows)}"

    def column(self, aliases):
        return f"{self.pick(*aliases)}.{self.pick(*COLUMNS)}"

    def value(self, aliases):
        return self.pick(*["{}"] * 8, "{} + 1", "coalesce({}, 1)").format(self.column(aliases))

    def test(self, aliases):
        forms = ("= {}", "= {}", "> {}", "<= {}", "<> {}", "IS NULL", "IS NOT NULL", "IN ({}, 2, 5)", "NOT IN ({}, 7)")
        return f"{self.value(aliases)} {self.pick(*forms).format(self.random.randrange(4))}"

    def link(self, left, right):
        def comparison():
            return f"{self.value(left)} {self.pick(*'=======<>')} {self.value(right)}"

        return self.pick(*["{0}"] * 5, "{0} AND {1}", "({0} OR {1})", "{0} AND {2}", "{0} AND {2}").format(
            comparison(), comparison(), self.test([*left, *right])
        )

    def condition(self, aliases, depth):
        kind = self.pick("test", "test", "OR", "AND", *["subquery"] * 2 * depth)
        if kind in ("OR", "AND"):
            return f"({self.test(aliases)} {kind} {self.condition(aliases, depth)})"
        if kind == "test":
            return self.test(aliases)
        source, inner = self.source(depth - 1, self.pick(0, 0, 1))
        parts = [self.link(aliases, inner), self.condition(self.pick(inner, inner, [*inner, *aliases]), depth - 1)]
        body = f"FROM {source} WHERE {' AND '.join(self.pick(parts, parts[:1], parts[1:]))}"
        return self.pick("", "", "NOT ") + self.pick(
            f"EXISTS (SELECT 1 {body}{self.pick('', '', ' LIMIT 1', ' LIMIT 1 OFFSET 1')})",
            f"{self.value(aliases)} IN (SELECT {self.pick('', 'DISTINCT ')}{self.value(inner)} {body})",
            f"({self.value(aliases)}, {self.value(aliases)}) "
            f"IN (SELECT {self.value(inner)}, {self.value(inner)} {body})",
            f"{self.value(aliases)} >= (SELECT {self.pick('min', 'max', 'count')}({self.value(inner)}) {body})",
        )

    def source(self, depth, joins):
        text, aliases = "", []
        for _ in range(joins + 1):
            alias = f"t{next(self._aliases)}"
            item = f"({self.query(depth - 1)})" if depth and self.random.random() < 0.25 else self.pick(*"pqr")
            if aliases:
                kind = self.pick(*["INNER", "LEFT"] * 4, "RIGHT", "FULL")
                text += f" {kind} JOIN {item} {alias} ON {self.link(aliases, [alias])}"
            else:
                text = f"{item} {alias}"
            aliases.append(alias)
        return text, aliases

    def select(self, depth):
        source, aliases = self.source(depth, self.pick(0, 0, 1, 1, 2))
        body = f"FROM {source}" + self.pick("", *[f" WHERE {self.condition(aliases, depth)}"] * 2)
        used = self.pick(aliases, [self.pick(*aliases)])
        values = [self.value(used) for _ in COLUMNS]
        kind = self.pick("", "", "", "DISTINCT", "groups", "window")
        if kind == "groups":
            body += f" GROUP BY {values[0]}, {values[1]}"
            values[2:] = "count(*)", f"max({values[3]})"
        elif kind == "window":
            partition = self.pick("", f"PARTITION BY {values[0]}", f"PARTITION BY {values[0]}")
            values[3] = (
                f"{self.pick('rank()', 'count(*)')} OVER ({partition} ORDER BY {self.pick(*values[:2])} NULLS FIRST)"
            )
        outputs = ", ".join(f"{value} AS {name}" for value, name in zip(values, COLUMNS, strict=True))
        return f"SELECT {kind * (kind == 'DISTINCT')} {outputs} {body}"

    def order(self):
        directions = ("NULLS FIRST", "NULLS LAST", "DESC NULLS FIRST", "DESC NULLS LAST")
        usual = self.pick(*directions)
        keys = ", ".join(
            f"{each} {self.pick(usual, usual, usual, usual, *directions)}" for each in self.pick("1234", "1234", "2143")
        )
        return f" ORDER BY {keys}{self.pick('', ' LIMIT 1', ' LIMIT 4', ' LIMIT 5 OFFSET 3')}"

    def query(self, depth, ordered=False):
        text = self.select(depth)
        if self.random.random() < 0.15:
            text += f" UNION {self.pick('ALL', 'ALL', '')} {self.select(0)}"
        return text + (self.order() if ordered or self.random.random() < 0.2 else "")
