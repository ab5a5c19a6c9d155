"""The statements of one seed: a schema, and then writes, queries, transactions and schema changes on it."""

from collections.abc import Callable
from itertools import count
from random import Random

from tests.postgres_differential.equal_values import use_equal_values
from tests.postgres_differential.expressions import NUMBERS, PARTIAL, UNCHECKED, ZONES, Expressions
from tests.postgres_differential.idioms import Idioms
from tests.postgres_differential.plan_choices import use_plan_choices
from tests.postgres_differential.queries import Queries
from tests.postgres_differential.routines import use_routines
from tests.postgres_differential.schemas import use_schemas
from tests.postgres_differential.text_search import use_text_search
from tests.postgres_differential.user_types import use_types
from tests.postgres_differential.values import KINDS, ORDERED, Sender, Statement, quote

TABLES = ("t1", "t2", "t3")
STEPS = 100
REPEATS = 3  # The second statement of a shape makes a template, and the third finds it in the cache.
_STYLES = ("literal", "literal", "literal", "inferred", "text", "binary")
_INDEXED = [each for each in ORDERED if each != "jsonb"]
_ACTIONS = ("", " ON DELETE CASCADE", " ON DELETE SET NULL", " ON UPDATE CASCADE", " DEFERRABLE INITIALLY DEFERRED")


class Scenario:
    """A generator that passes each statement to `execute`, which returns whether it succeeded."""

    def __init__(self, seed: int, execute: Callable[[Statement], bool], repeats: int = REPEATS):
        self.rng, self.execute = Random(seed), execute
        self.sender = Sender(self.rng, execute, repeats)
        self.send = self.sender.send
        self.vary = self.sender.vary
        self.tables: dict[str, dict[str, str]] = {}
        self.queries, self.numbers = Queries(self.rng, self.tables), count(1)
        # PostgreSQL checks uniqueness row by row, so an UPDATE of several rows must leave these columns alone.
        self.unique = {"id"}
        # A CHECK is read again after ALTER TYPE, whereas PostgreSQL keeps the types of its literals.
        self.checked = set()

    def run(self, steps=STEPS):
        self.send(f"SET TIME ZONE '{self.rng.choice(ZONES)}'")
        for name in TABLES:
            self.create_table(name)
            for key in range(1, self.rng.choice([3, 9, 13])):
                self.insert(name, key)
        actions = {self.query: 8, self.expression: 8, self.write: 3, self.transaction: 0.5, self.alter: 0.7}
        for action in self.rng.choices(list(actions), list(actions.values()), k=steps):
            action()
        for name in TABLES:
            self.send(f"SELECT * FROM {name}")
        use_plan_choices(self.sender, steps * 3 // 4)
        use_equal_values(self.sender, steps // 6)
        Idioms(self.rng, self.execute).run()
        use_types(self.rng, self.execute)
        use_routines(self.rng, self.execute)
        use_schemas(self.rng, self.execute)
        use_text_search(self.rng, self.execute)

    def values(self, table, prefix=""):
        return Expressions(self.rng, [(prefix + name, kind) for name, kind in self.tables[table].items()])

    def column(self):
        """Return the name, the type and the definition of a new column."""
        rng, name = self.rng, f"c{next(self.numbers)}"
        kind = rng.choice([*KINDS, "int4", "int4", "text", "numeric", "timestamptz"])
        text = f"{name} {rng.choice(KINDS[kind].columns)}"
        if rng.random() < 0.3:
            text += f" DEFAULT {quote(rng.choice(KINDS[kind].common[:4]))}" + " NOT NULL" * (rng.random() < 0.4)
        if kind in _INDEXED and rng.random() < 0.06:
            text += " UNIQUE"
            self.unique.add(name)
        return name, kind, text + f" CHECK ({self.check(name, kind)})" * (rng.random() < 0.1)

    def check(self, name, kind):
        self.checked.add(name)
        return f"{name} <> {quote(self.rng.choice(KINDS[kind].common))}" if kind in ORDERED else f"{name} IS NOT NULL"

    def create_table(self, table):
        rng, columns = self.rng, [self.column() for _ in range(self.rng.randint(3, 7))]
        if self.tables and rng.random() < 0.5:
            columns.append(("parent", "int4", f"parent int REFERENCES t1 (id){rng.choice(_ACTIONS)}"))
        key = rng.choice(["PRIMARY KEY", "PRIMARY KEY", "NOT NULL UNIQUE"])
        self.send(f"CREATE TABLE {table} (id int {key}, {', '.join(text for _, _, text in columns)})")
        self.tables[table] = {"id": "int4"} | {name: kind for name, kind, _ in columns}
        for _ in range(rng.randint(0, 3)):
            self.create_index(table)

    def create_index(self, table):
        rng, kinds = self.rng, self.tables[table]
        names = [name for name, kind in kinds.items() if kind in _INDEXED]
        names = rng.sample(names, min(len(names), rng.randint(1, 2)))
        keys = [f"lower({each})" if kinds[each] == "text" and rng.random() < 0.3 else each for each in names]
        is_unique = rng.random() < 0.12
        self.unique.update(names * is_unique)
        where = f" WHERE {rng.choice(list(kinds))} IS NOT NULL" * (rng.random() < 0.15 and not is_unique)
        keys = ", ".join(each + rng.choice(["", "", " DESC"]) for each in keys)
        self.send(f"CREATE {'UNIQUE ' * is_unique}INDEX i{next(self.numbers)} ON {table} ({keys}){where}")

    def query(self):
        pattern, options = self.queries.any()
        self.vary(pattern, **options)

    def expression(self):
        is_unchecked = self.rng.random() < 0.15
        pattern = Expressions(self.rng).partial(UNCHECKED if is_unchecked else PARTIAL)
        self.vary(f"SELECT {pattern}", ill_typed=True, several_faults=pattern.count("${") > 1)

    def assigned(self, kind):
        """Return a value for a column, which sometimes needs an assignment cast."""
        if (choice := self.rng.random()) < 0.1 and kind in NUMBERS[:3]:
            return "${numeric}"
        return "DEFAULT" if choice > 0.93 else f"${{{kind}?}}"

    def insert(self, table, key=None):
        rng, kinds = self.rng, self.tables[table]
        names = [name for name in kinds if name != "id" and rng.random() < 0.9]
        keys = [key] if key else rng.sample(range(1, 25), rng.choice([1, 1, 3]))
        rows = [", ".join([str(each), *(self.assigned(kinds[name]) for name in names)]) for each in keys]
        text = f"INSERT INTO {table} ({', '.join(['id', *names])}) VALUES ({'), ('.join(rows)})"
        free = [name for name in names if name not in self.unique]
        if not key and (choice := rng.random()) < 0.5:
            text += " ON CONFLICT DO NOTHING" if choice < 0.2 or not free else " ON CONFLICT (id) DO UPDATE SET "
            if text.endswith("SET "):
                text += "{0} = excluded.{0}".format(rng.choice(free))
                text += f" WHERE {self.values(table, f'{table}.').condition(0)}" * (rng.random() < 0.3)
        self.send(text + " RETURNING *" * (rng.random() < 0.3), rng.choice(_STYLES), several_faults=True)

    def write(self):
        rng, table = self.rng, self.rng.choice(TABLES)
        kinds, values = self.tables[table], self.values(table, f"{table}.")
        free = [name for name in kinds if name not in self.unique]
        returning = f" RETURNING id, {values.total(values.any_kind(), 1)}" * (rng.random() < 0.4)
        if (choice := rng.random()) < 0.4:
            self.insert(table)
        elif choice < 0.5:
            self.vary(f"DELETE FROM {table} WHERE id % 3 = {rng.randrange(3)} AND {values.condition()}{returning}")
        elif choice < 0.7 or not free:
            name = rng.choice(list(kinds))
            where = f"id = (SELECT {rng.choice(['min', 'max'])}(id) FROM {table})"
            value = "${int2}" if name == "id" else self.assigned(kinds[name])
            self.vary(f"UPDATE {table} SET {name} = {value} WHERE {where}{returning}", several_faults=True)
        else:
            name = rng.choice(free)
            value = values.total(kinds[name], 1)
            where = self.queries.subquery_test(values.columns) if rng.random() < 0.2 else values.condition()
            self.vary(f"UPDATE {table} SET {name} = {value} WHERE {where}{returning}", several_faults=True)

    def transaction(self):
        rng = self.rng
        self.send(rng.choice(["BEGIN", "START TRANSACTION", "BEGIN", "BEGIN READ ONLY"]))
        self.send("SAVEPOINT a")
        controls = ["SAVEPOINT a", "SAVEPOINT b", "ROLLBACK TO a", "ROLLBACK TO a", "ROLLBACK TO b", "RELEASE b"]
        for _ in range(rng.randint(2, 10)):
            if (choice := rng.random()) < 0.3:
                self.send(rng.choice([*controls, "SELECT 1 / 0", "BEGIN"]))
            elif choice < 0.35:
                self.create_index(rng.choice(TABLES))
            else:
                rng.choice([self.write, self.write, self.query])()
        self.send(rng.choice(["COMMIT", "COMMIT", "ROLLBACK"]))
        self.send(f"SELECT * FROM {rng.choice(TABLES)}")

    def alter(self):
        rng, table = self.rng, self.rng.choice(TABLES)
        kinds, prefix = self.tables[table], f"ALTER TABLE {table}"
        name = rng.choice([each for each in kinds if each not in ("id", "parent")] or [None])
        if name is None or (choice := rng.random()) < 0.25:
            name, kind, text = self.column()
            if self.send(f"{prefix} ADD COLUMN {text}", several_faults=True):
                kinds[name] = kind
        elif choice < 0.35:
            if self.send(f"{prefix} DROP COLUMN {name}"):
                del kinds[name]
        elif choice < 0.45:
            if self.send(f"{prefix} RENAME {name} TO {name}r"):
                kinds[f"{name}r"] = kinds.pop(name)
                for names in (self.unique, self.checked):
                    names.update([f"{name}r"] * (name in names))
        elif choice < 0.7:
            families = [NUMBERS[:4], ["text", "varchar"], ["date", "timestamp", "timestamptz"]]
            families *= name not in self.checked
            kind = rng.choice(next((each for each in families if kinds[name] in each), [kinds[name]]))
            self.send(f"{prefix} ALTER {name} DROP DEFAULT")
            if self.send(f"{prefix} ALTER {name} TYPE {rng.choice(KINDS[kind].columns)}", several_faults=True):
                kinds[name] = kind
        elif choice < 0.8:
            self.create_index(table)
        else:
            default = f"SET DEFAULT {quote(rng.choice(KINDS[kinds[name]].common[:4]))}"
            changes = [f"ALTER {name} {each}" for each in ("SET NOT NULL", "DROP NOT NULL", default)]
            self.send(f"{prefix} {rng.choice([*changes, f'ADD CHECK ({self.check(name, kinds[name])})'])}")
        self.send(f"SELECT * FROM {table}")
