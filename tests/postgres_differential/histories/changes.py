"""Schema changes. One that would invalidate later statements, such as a new name, is undone at once."""

from tests.postgres_differential.histories.code import Code
from tests.postgres_differential.histories.model import NUMBER, Dice, Table
from tests.postgres_differential.histories.schema import TIMINGS, Schema

ADDED_COLUMNS = (
    "int",
    "small NOT NULL DEFAULT 5",
    "char(3) DEFAULT 'k1'",
    "label DEFAULT 'k2'",
    "int UNIQUE",
    "regclass DEFAULT 'log'",
    "duo DEFAULT '(1,2)'",
    "int DEFAULT 4 CHECK (x < a + 9)",
    "int GENERATED ALWAYS AS (z + 1) STORED",
    "int DEFAULT (random() * 0)::int",
)


class Changes:
    """The schema changes of one history."""

    def __init__(self, dice: Dice, schema: Schema, code: Code) -> None:
        self._dice = dice
        self._schema = schema
        self._code = code

    def statements(self) -> list[str]:
        dice = self._dice
        table = dice.choice(self._schema.tables)
        if dice.chance(0.55):
            kinds = [self._change_type, self._change_type, self._change_column, self._add_constraint, self._constraint]
            columns = dice.sample(list(table.families), dice.pick(1, 1, 2))
            return [f"ALTER TABLE {table.name} {', '.join(dice.choice(kinds)(table, each) for each in columns)}"]
        kinds = [self._index, self._trigger, self._rename, self._enum, self._key, self._replace_column, self._truncate]
        kinds += [self._attribute, self._row_security]
        return dice.choices(kinds, (4, 4, 2, 2, 2, 1, 1, 2, 1))[0](table)

    def _change_type(self, table: Table, column: str) -> str:
        dice = self._dice
        step = dice.pick("1", "one()", """(jsonb_populate_record(NULL::duo, '{"m": 1}')).m""")
        number = dice.pick(f"{table.number(column)} + {step}", table.number("id"), table.number("a"))
        using = dice.maybe(0.6 if column in ("a", "b", "v") else 0.15, f" USING {table.value(column, number)}")
        return f"ALTER {column} TYPE {dice.choice(table.families[column].types)}{using}"

    def _change_column(self, table: Table, column: str) -> str:
        dice = self._dice
        if column == "id" or dice.chance(0.5):
            added = f"ADD COLUMN IF NOT EXISTS x {dice.choice(ADDED_COLUMNS)}"
            return dice.pick(added, added, "DROP COLUMN IF EXISTS x")
        default = f"SET DEFAULT {dice.literal(table.families[column], dice.key())}"
        return f"ALTER {column} {dice.pick('SET NOT NULL', 'DROP NOT NULL', 'DROP DEFAULT', default)}"

    def _add_constraint(self, table: Table, column: str) -> str:
        if column in ("id", "v"):
            return f"ADD {self._schema.unique(table)}"
        constraint = self._schema.foreign_key(table, column) if column in table.parents else self._schema.check(table)
        return f"ADD {constraint}{self._dice.maybe(0.3, ' NOT VALID')}"

    def _constraint(self, table: Table, column: str) -> str:
        dice = self._dice
        if not table.constraints:
            return self._add_constraint(table, column)
        name = dice.choice(table.constraints)
        options = [f"DROP CONSTRAINT IF EXISTS {name}"]
        if not name.startswith("uq"):
            options.append(f"VALIDATE CONSTRAINT {name}")
        if name.startswith("fk"):
            options.append(f"ALTER CONSTRAINT {name}{dice.choice(TIMINGS) or ' NOT DEFERRABLE'}")
        return dice.choice(options)

    def _index(self, table: Table) -> list[str]:
        dice = self._dice
        if not table.indexes or dice.chance(0.6):
            return [self._schema.create_index(table)]
        return [dice.pick(f"DROP INDEX IF EXISTS {dice.choice(table.indexes)}", f"REINDEX TABLE {table.name}")]

    def _trigger(self, table: Table) -> list[str]:
        dice = self._dice
        if not table.triggers or dice.chance(0.5):
            return [self._code.create_trigger(table)]
        name = dice.choice(table.triggers)
        switch = f"ALTER TABLE {table.name} {dice.pick('DISABLE', 'ENABLE')} TRIGGER {name}"
        return [dice.pick(switch, f"DROP TRIGGER IF EXISTS {name} ON {table.name}")]

    def _rename(self, table: Table) -> list[str]:
        dice = self._dice
        alter = f"ALTER TABLE {table.name} RENAME"
        if dice.chance(0.3):
            return [f"{alter} TO renamed", f"ALTER TABLE renamed RENAME TO {table.name}"]
        if table.constraints and dice.chance(0.4):
            name = table.constraints.pop()
            return [f"{alter} CONSTRAINT {name} TO {dice.new_name(name[:2], table.constraints)}"]
        column = dice.choice(list(table.families))
        return [f"{alter} {column} TO renamed", f"{alter} renamed TO {column}"]

    def _enum(self, table: Table) -> list[str]:
        """Add a label, or exchange two."""
        first = self._dice.key()
        if self._dice.chance(0.3):
            return [f"ALTER TYPE label ADD VALUE IF NOT EXISTS 'k99' BEFORE 'k{first}'"]
        renames = [(first, 98), (first + 1, first), (98, first + 1)]
        return [f"ALTER TYPE label RENAME VALUE 'k{old}' TO 'k{new}'" for old, new in renames]

    def _attribute(self, table: Table) -> list[str]:
        return ["ALTER TYPE duo DROP ATTRIBUTE n, ADD ATTRIBUTE n bigint"]

    def _row_security(self, table: Table) -> list[str]:
        return [f"ALTER TABLE {table.name} {self._dice.pick('ENABLE', 'DISABLE')} ROW LEVEL SECURITY"]

    def _key(self, table: Table) -> list[str]:
        dice = self._dice
        drop = f"DROP CONSTRAINT {table.name}_key{dice.maybe(0.7, ' CASCADE')}"
        add = f"ADD CONSTRAINT {table.name}_key {dice.pick('PRIMARY KEY', 'UNIQUE')} (id)"
        return [f"ALTER TABLE {table.name} {drop}, {add}"]

    def _replace_column(self, table: Table) -> list[str]:
        return [f"ALTER TABLE {table.name} DROP b CASCADE, ADD b {self._dice.choice(NUMBER.types)} DEFAULT 2"]

    def _truncate(self, table: Table) -> list[str]:
        return [f"TRUNCATE {table.name}{self._dice.maybe(0.7, ' CASCADE')}"]
