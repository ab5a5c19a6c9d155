"""Types, tables, constraints and indexes."""

from tests.postgres_differential.histories.model import ENUM, JSONB, LABELS, NUMBER, TABLE_NAMES, TEXT, Dice, Table

ACTIONS = ("CASCADE", "CASCADE", "CASCADE", "CASCADE", "SET NULL", "SET NULL", "SET DEFAULT", "NO ACTION", "RESTRICT")
TIMINGS = ("", "", " DEFERRABLE", " DEFERRABLE INITIALLY DEFERRED")
WORDS = "to_tsvector('english', 'the numbers ' || a::text)"
COMMON_OBJECTS = (
    f"CREATE TYPE label AS ENUM ({', '.join(repr(f'k{each}') for each in range(LABELS))})",
    "CREATE DOMAIN small AS int CHECK (VALUE < 90)",
    "CREATE DOMAIN code AS char(5) CHECK (VALUE <> 'k17')",
    "CREATE TYPE duo AS (m int, n int)",
    "CREATE TABLE log (n int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, entry text)",
    "CREATE TABLE tally ()",
    "ALTER TABLE tally ADD name text PRIMARY KEY, ADD n int",
    "CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'",
)


class Schema:
    """The tables of one history."""

    def __init__(self, dice: Dice) -> None:
        self._dice = dice
        self._key_family = dice.pick(NUMBER, NUMBER, NUMBER, NUMBER, TEXT, TEXT, ENUM, JSONB)
        self._key_type = dice.choice(self._key_family.types)
        self._has_composite_keys = dice.chance(0.2)
        self._is_temporary = dice.chance(0.1)
        self.tables = [self._new_table(each) for each in range(dice.randint(2, len(TABLE_NAMES)))]

    def _new_table(self, position: int) -> Table:
        dice = self._dice
        families = dict.fromkeys(("id", "p", "q"), self._key_family) | dict.fromkeys("abz", NUMBER)
        families["v"] = dice.pick(NUMBER, TEXT, TEXT, ENUM, JSONB)
        parents = {"p": TABLE_NAMES[max(position - 1, 0)], "q": dice.choice(TABLE_NAMES[: position + 1])}
        return Table(TABLE_NAMES[position], families, parents, has_generated_column=dice.chance(0.4))

    def create_table(self, table: Table) -> str:
        dice = self._dice
        default_parent = dice.pick(dice.literal(self._key_family, 1), table.value("p", "one()"))
        parts = [
            f"id {self._key_type} NOT NULL",
            f"p {self._key_type}{dice.maybe(0.4, f' DEFAULT {default_parent}')}",
            f"q {self._key_type}",
            f"a {dice.choice(NUMBER.types)}{dice.pick('', '', ' DEFAULT 3', ' NOT NULL DEFAULT one()')}",
            f"b {dice.choice(NUMBER.types)}",
            f"v {dice.choice(table.families['v'].types)}",
            "z int DEFAULT 0",
        ]
        if table.has_generated_column:
            parts.append(f"g int GENERATED ALWAYS AS ({dice.pick('a * 2', 'a + b', 'coalesce(b, z)')}) STORED")
            parts.append(f"words tsvector GENERATED ALWAYS AS ({WORDS}) STORED")
        parts.append(f"CONSTRAINT {table.name}_key {'PRIMARY KEY' if dice.chance(0.8) else 'UNIQUE'} (id)")
        if self._has_composite_keys:
            parts.append("UNIQUE (z, id)")
        for column, parent in table.parents.items():
            if dice.chance(0.9 if column == "p" and parent != table.name else 0.25):
                parts.append(self.foreign_key(table, column))
        parts += [make(table) for make in (self.check, self.unique) if dice.chance(0.3)]
        if not self._is_temporary:
            return f"CREATE TABLE {table.name} ({', '.join(parts)})"
        on_commit = dice.maybe(0.3, " ON COMMIT DELETE ROWS") if table is self.tables[-1] else ""
        return f"CREATE TEMP TABLE {table.name} ({', '.join(parts)}){on_commit}"

    def foreign_key(self, table: Table, column: str) -> str:
        dice = self._dice
        target = f"({column}) REFERENCES {table.parents[column]} (id)"
        if self._has_composite_keys and column == "p":
            target = f"(p, z) REFERENCES {table.parents[column]} (id, z){dice.maybe(0.2, ' MATCH FULL')}"
        actions = f"ON DELETE {dice.choice(ACTIONS)} ON UPDATE {dice.choice(ACTIONS)}"
        name = dice.new_name("fk", table.constraints)
        return f"CONSTRAINT {name} FOREIGN KEY {target} {dice.maybe(0.85, actions)}{dice.choice(TIMINGS)}"

    def check(self, table: Table) -> str:
        dice = self._dice
        conditions = ["a <> 11", "a + b < 40", "b <> 8", "p IS NOT NULL OR a < 9"]
        conditions += ["g <> 14"] * table.has_generated_column
        conditions.append(f"v <> {dice.literal(table.families['v'], 9)}")
        return f"CONSTRAINT {dice.new_name('ck', table.constraints)} CHECK ({dice.choice(conditions)})"

    def unique(self, table: Table) -> str:
        dice = self._dice
        if dice.chance(0.25):
            keys = dice.pick("(v WITH =)", "(v WITH =, (coalesce(b, 0)) WITH =)", "(v WITH =) WHERE (a > 2)")
            return f"CONSTRAINT {dice.new_name('uq', table.constraints)} EXCLUDE {keys}{dice.choice(TIMINGS)}"
        columns = dice.pick("(v)", "(v)", "(a, v)", "(p, v)", "NULLS NOT DISTINCT (v, b)")
        return f"CONSTRAINT {dice.new_name('uq', table.constraints)} UNIQUE {columns}{dice.choice(TIMINGS)}"

    def create_index(self, table: Table) -> str:
        dice = self._dice
        name = dice.new_name("ix", table.indexes)
        if dice.chance(0.25):
            keys = dice.pick("(v)", "(v) WHERE a > 2", "(v, (a + b))", "(v) INCLUDE (b)", "(p, id)")
            return f"CREATE UNIQUE INDEX {name} ON {table.name} {keys}"
        options = ["(p)", "(p, z)", "(q)", "(v)", "(a DESC, b)", "((a + b))", "(a) INCLUDE (v)", "USING hash (v)"]
        options.append("(b DESC NULLS LAST, v NULLS FIRST)")
        options += ["(g)", "USING gin (words)"] * table.has_generated_column
        options.append(f"USING gin ({WORDS})")
        predicate = dice.maybe(0.3, dice.pick(" WHERE b > 2", " WHERE p IS NOT NULL"))
        return f"CREATE INDEX {name} ON {table.name} {dice.choice(options)}{predicate}"
