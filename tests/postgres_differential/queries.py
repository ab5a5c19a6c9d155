"""Queries whose results SQL defines completely, apart from the order of unsorted rows."""

from random import Random

from tests.postgres_differential.expressions import COMPARE, Expressions
from tests.postgres_differential.values import KINDS, ORDERED

_DIRECTION = "<| DESC| NULLS FIRST| DESC NULLS LAST>"
_EXACT = "<@int2|@int4|@int8|@numeric>"  # A sum of floats depends on the order of the rows.
_EXTREMES = "<@int4|@numeric|@float8|@text|@bpchar|@date|@time|@timestamptz|@interval|@int4[]>"
AGGREGATES = [
    "count(*)",
    "count(<A>)",
    f"<sum|avg>({_EXACT})",
    "sum(<interval>)",
    f"<min|max>({_EXTREMES})",
    "<bool_and|bool_or>(<bool>)",
    "<bit_and|bit_or>(<@int2|@int4>)",
]
GROUP_AGGREGATES = [
    "count(DISTINCT <S>)",
    "<sum|avg>(DISTINCT <@int2|@int4>)",
    "<var_samp|var_pop|stddev>(<int2>)",
    "string_agg(<text>, ',' ORDER BY KEYS)",
    "<array_agg|json_agg|jsonb_agg>(<@int4|@text|@bool|@date|@timestamptz|@jsonb> ORDER BY KEYS)",
    "<array_agg|jsonb_agg>(DISTINCT <@int4|@text>)",
    "string_agg(DISTINCT <text>, ',')",
    "count(DISTINCT (<S>, <int2>))",
    "<percentile_disc|percentile_cont>(<0|0.5|0.25|1|ARRAY[0.75, NULL, 0]>) WITHIN GROUP (ORDER BY <int2>)",
]
_POSITIONAL = ["row_number()", "ntile(<1|2|3>)", "<lag|lead>(<S>)", "<lag|lead>(<S>, <0|2|-1>, <S>)"]
_POSITIONAL += ["<first_value|last_value>(<A>)", "nth_value(<A>, 2)"]
_FRAME = (
    "BETWEEN <UNBOUNDED PRECEDING|2 PRECEDING|CURRENT ROW> AND <CURRENT ROW|1 FOLLOWING|UNBOUNDED FOLLOWING>"
    "<||| EXCLUDE CURRENT ROW| EXCLUDE TIES| EXCLUDE GROUP>"
)


class Queries:
    """A generator of queries. `tables` maps each name to its columns, of which `id` is unique and not NULL."""

    def __init__(self, rng: Random, tables):
        self.rng, self.tables = rng, tables

    def any(self):
        """Return the pattern of a query and the options of its `Statement`."""
        makers = [self.plain] * 4 + [self.grouped] * 2 + [self.windowed, self.combined, self.distinct, self.derived]
        text, kinds, merges = self.rng.choice(makers)()
        if not all(each in ORDERED for each in kinds) or self.rng.random() < 0.4:
            return text, {"merges": merges}
        positions = self.rng.sample(range(1, len(kinds) + 1), len(kinds))
        text += " ORDER BY " + ", ".join(f"{each}{self.words(_DIRECTION)}" for each in positions)
        text += self.words("<||| LIMIT 3| LIMIT 1| LIMIT 4 OFFSET 2| OFFSET 1| FETCH FIRST 2 ROWS ONLY>")
        return text, {"ordered": True, "merges": True}

    def words(self, form):
        return Expressions(self.rng).expand(form, None)

    def table(self, alias):
        name = self.rng.choice(list(self.tables))
        return f"{name} {alias}", [(f"{alias}.{column}", kind) for column, kind in self.tables[name].items()]

    def link(self, left, right):
        """Return a comparison of a column from each side."""
        pairs = [(a, b) for a, kind in left for b, other in right if _are_comparable(kind, other)]
        a, b = self.rng.choice(pairs)
        return f"{a} {'=' if self.rng.random() < 0.8 else self.words(COMPARE)} {b}", a, b

    def source(self):
        """Return FROM and WHERE clauses, a generator for their columns, and a unique sort key of their rows."""
        rng = self.rng
        (text, columns), keys = self.table("a"), ["a.id"]
        for alias in "bc"[: rng.choice([0, 0, 0, 1, 1, 2])]:
            item, added = self.table(alias)
            join, (on, *_) = rng.choice(["JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN"]), self.link(columns, added)
            if rng.random() < 0.15:
                join, on = "FULL JOIN", f"a.id = {alias}.id + 1"  # PostgreSQL needs an equality that it can hash.
            elif rng.random() < 0.15 and join != "RIGHT JOIN":
                item, on = f"LATERAL (SELECT * FROM {item} WHERE {on} ORDER BY id LIMIT 2) {alias}", "true"
            columns, keys = columns + added, [*keys, f"{alias}.id"]
            if rng.random() < 0.3 and join != "FULL JOIN":
                on += f" AND {Expressions(rng, columns).condition(1)}"
            text += f" {join} {item} ON {on}"
        values = Expressions(rng, columns)
        if rng.random() < 0.7:
            text += f" WHERE {self.subquery_test(columns) if rng.random() < 0.25 else values.condition()}"
        return f"FROM {text}", values, ", ".join(keys)

    def subquery_test(self, columns):
        item, inner = self.table("s")
        link, outer, column = self.link(columns, inner)
        where = self.rng.choice([self.link(columns, inner)[0], Expressions(self.rng, inner).condition(1)])
        if self.rng.random() < 0.4:
            return f"{self.words('<|NOT >')}EXISTS (SELECT 1 FROM {item} WHERE {link} AND {where})"
        test = self.words(self.rng.choice(["<IN|NOT IN>", f"{COMPARE} <ANY|ALL>"]))
        return f"{outer} {test} (SELECT {column} FROM {item} WHERE {where})"

    def outputs(self, values, among=KINDS):
        kinds = [values.any_kind(among) for _ in range(self.rng.randint(1, 3))]
        return [values.total(each, self.rng.randint(0, 2)) for each in kinds], kinds

    def plain(self):
        source, values, _ = self.source()
        items, kinds = self.outputs(values)
        if self.rng.random() < 0.2:
            item, inner = self.table("s")
            (column, kind), link = self.rng.choice(inner), self.link(values.columns, inner)[0]
            items, kinds = [*items, f"(SELECT {column} FROM {item} WHERE {link} ORDER BY s.id LIMIT 1)"], [*kinds, kind]
        return f"SELECT {', '.join(items)} {source}", kinds, False

    def aggregate(self, values, forms):
        form = self.rng.choice(forms)
        text = values.expand(form, lambda kind: values.total(kind, 1))
        return text + f" FILTER (WHERE {values.condition(0)})" * (self.rng.random() < 0.2)

    def grouped(self):
        rng, (source, values, keys) = self.rng, self.source()
        columns = [name for name, kind in values.columns if kind in ORDERED]
        groups = rng.sample(columns, min(len(columns), rng.randint(0, 2)))
        items = [self.aggregate(values, AGGREGATES + GROUP_AGGREGATES).replace("KEYS", keys) for _ in range(2)]
        text = f"SELECT {', '.join(groups + items)} {source}"
        if groups:
            text += f" GROUP BY {rng.choice(['{}'] * 5 + ['ROLLUP ({})', 'CUBE ({})']).format(', '.join(groups))}"
        return text + self.words("<||| HAVING count(*) != 1| HAVING min(a.id) % 2 = 0>"), ["json"], True

    def windowed(self):
        rng, (source, values, keys) = self.rng, self.source()
        window = f"PARTITION BY {values.total(values.any_kind(), 1)} " * (rng.random() < 0.6)
        window += f"ORDER BY {values.total(values.any_kind(), 0)}{self.words(_DIRECTION)}"
        if (choice := rng.random()) < 0.2:
            call = self.words("<rank|dense_rank|percent_rank|cume_dist>()")
        elif choice < 0.5:
            call = values.expand(rng.choice(_POSITIONAL), values.leaf)
            window += f", {keys}" + self.words(f" ROWS {_FRAME}") * (rng.random() < 0.5)
        else:
            call = self.aggregate(values, AGGREGATES)
            by_value = (
                f"ORDER BY {values.leaf(rng.choice(['int2', 'int4', 'numeric', 'float8']))}{_DIRECTION} RANGE {_FRAME}"
            )
            frames = [window, window + self.words(f", {keys} ROWS {_FRAME}"), window + self.words(f" GROUPS {_FRAME}")]
            window = rng.choice([*frames, self.words(by_value)])
        return f"SELECT {keys}, {call} OVER ({window}) {source}", ["json"], True

    def combined(self):
        kinds = [self.rng.choice([each for each in ORDERED if each != "bpchar"]) for _ in range(self.rng.randint(1, 2))]
        text = ""
        for number in range(self.rng.randint(2, 3)):
            source, values, _ = self.source()
            text += self.words(" <UNION|UNION|INTERSECT|EXCEPT><| ALL> ") * bool(number)
            text += f"SELECT {', '.join(values.total(each, 1) for each in kinds)} {source}"
        return text, kinds, True

    def distinct(self):
        source, values, keys = self.source()
        items, kinds = self.outputs(values, ORDERED)
        if self.rng.random() < 0.6:
            return f"SELECT DISTINCT {', '.join(items)} {source}", kinds, True
        column = self.rng.choice([name for name, kind in values.columns if kind in ORDERED])
        return f"SELECT DISTINCT ON ({column}) {', '.join(items)} {source} ORDER BY {column}, {keys}", ["json"], False

    def derived(self):
        text, kinds, merges = self.rng.choice([self.plain, self.plain, self.combined])()
        names = [f"x{number}" for number in range(len(kinds))]
        where = Expressions(self.rng, zip(names, kinds, strict=True)).condition(1)
        form = self.rng.choice(["SELECT * FROM ({0}) d ({1})", "WITH d ({1}) AS ({0}) SELECT * FROM d"])
        return f"{form.format(text, ', '.join(names))} WHERE {where}", kinds, merges


def _are_comparable(kind, other):
    families = [{kind}, {"int2", "int4", "int8", "numeric"}, {"text", "varchar"}, {"date", "timestamp", "timestamptz"}]
    return kind in ORDERED and any({kind, other} <= each for each in families)
