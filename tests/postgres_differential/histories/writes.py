"""INSERT, UPDATE, DELETE, MERGE, WITH, COPY and DO, with stored functions in their clauses."""

from tests.postgres_differential.histories.code import Code
from tests.postgres_differential.histories.model import FIRST_KEYS, LABELS, Dice, Step, Table

COLUMNS = ("id", "p", "q", "a", "b", "v")
COLUMN_LIST = ", ".join(COLUMNS)


class Writes:
    """The writes of one history."""

    def __init__(self, dice: Dice, tables: list[Table], code: Code) -> None:
        self._dice = dice
        self._tables = tables
        self._code = code

    def step(self) -> Step:
        dice = self._dice
        table = dice.choice(self._tables)
        if dice.chance(0.06):
            return self._copy(table)
        if dice.chance(0.1):
            return Step(self._merge(table))
        if dice.chance(0.7):
            return Step(self._write(table) + self._returning(table))
        return Step(dice.pick(self._with, self._with, self._block, self._query, self._refill)(table))

    def first_rows(self, table: Table) -> str:
        """Return an INSERT that satisfies all constraints. Its keys are in order only sometimes."""
        dice = self._dice
        keys = list(range(1, FIRST_KEYS + 1))
        if dice.chance(0.5):
            dice.shuffle(keys)
        rows = []
        for key in keys:
            numbers = {
                "id": key,
                "p": dice.randint(1, key),
                "q": dice.key(),
                "a": dice.key(),
                "b": dice.key(),
                "v": key,
            }
            rows.append(", ".join(dice.literal(table.families[each], numbers[each]) for each in COLUMNS))
        return f"INSERT INTO {table.name} ({COLUMN_LIST}) VALUES ({'), ('.join(rows)})"

    def _write(self, table: Table) -> str:
        kinds = self._insert, self._insert_query, self._upsert, self._update, self._update_key, self._delete
        return self._dice.choices(kinds, (3, 1, 3, 4, 3, 3))[0](table)

    def _number(self, column: str) -> int:
        """Return a number that will probably be accepted in a column."""
        if column in ("id", "v") and self._dice.chance(0.9):
            return self._dice.randrange(FIRST_KEYS + 1, LABELS)
        return self._dice.randint(0, 8) if column in ("a", "b") else self._dice.key()

    def _cell(self, table: Table, column: str) -> str:
        dice = self._dice
        if column != "id" and dice.chance(0.15):
            return dice.pick("NULL", "DEFAULT")
        if column in table.parents and dice.chance(0.4):
            return f"(SELECT id FROM {table.parents[column]} ORDER BY id LIMIT 1 OFFSET {dice.randrange(4)})"
        if column == "a" and dice.chance(0.25):
            return self._code.call(table, str(dice.key()))
        return dice.literal(table.families[column], self._number(column))

    def _insert(self, table: Table, old_key_chance: float = 0.0) -> str:
        dice = self._dice
        columns = [each for each in COLUMNS[1:] if dice.chance(0.3 if each == "q" else 0.8)]
        rows = []
        for _ in range(dice.randint(1, 3)):
            key = dice.literal(table.families["id"], dice.key() if dice.chance(old_key_chance) else self._number("id"))
            rows.append(", ".join([key, *(self._cell(table, each) for each in columns)]))
        return f"INSERT INTO {table.name} ({', '.join(['id', *columns])}) VALUES ({'), ('.join(rows)})"

    def _insert_query(self, table: Table) -> str:
        dice = self._dice
        source = next(each for each in self._tables if each.name == table.parents["p"])
        number = f"{source.number('id')} + {dice.randint(6, 20)}"
        outputs = f"{table.value('id', number)}, id, {self._expression(source)}, {table.value('v', number)}"
        query = f"SELECT {outputs} FROM {source.name} WHERE {self._condition(source)}"
        return f"INSERT INTO {table.name} (id, p, a, v) {query}{dice.maybe(0.5, ' ON CONFLICT (id) DO NOTHING')}"

    def _refill(self, table: Table) -> str:
        key = table.value("id", "n")
        parent = f"(SELECT id FROM {table.parents['p']} WHERE id <= {key} ORDER BY id DESC LIMIT 1)"
        query = f"SELECT {key}, {parent}, n, n FROM generate_series(1, {FIRST_KEYS}) n"
        return f"INSERT INTO {table.name} (id, p, a, b) {query} ON CONFLICT (id) DO NOTHING"

    def _upsert(self, table: Table) -> str:
        dice = self._dice
        insert = self._insert(table, old_key_chance=0.6)
        target = dice.pick("(id)", "(id)", f"ON CONSTRAINT {table.name}_key")
        if dice.chance(0.25):
            return f"{insert} ON CONFLICT {dice.maybe(0.7, target)} DO NOTHING"
        assignments = dice.pick(
            f"a = excluded.a, b = {table.name}.b + 1",
            "p = excluded.p, v = excluded.v",
            f"b = {self._expression(table, can_correlate=False)}",
            f"id = {table.value('id', table.number('id') + ' + 10')}",
        )
        condition = f" WHERE {self._condition(table)}" if dice.chance(0.3) else ""
        return f"{insert} ON CONFLICT {target} DO UPDATE SET {assignments}{condition}"

    def _merge(self, table: Table) -> str:
        """Return a MERGE. Its source is a table, or numbers of which some can repeat."""
        dice = self._dice
        numbers = ", ".join(f"({dice.pick(dice.key(), self._number('id'))})" for _ in range(dice.randint(1, 4)))
        other = dice.choice(self._tables)
        source = dice.pick(f"VALUES {numbers}", f"SELECT {other.number('id')} + {dice.randrange(4)} FROM {other.name}")
        key = table.value("id", "m.n")
        insert = f"INSERT (id, p, a, v) VALUES ({key}, {self._cell(table, 'p')}, m.n % 5, {table.value('v', 'm.n')})"
        changes = (
            f"UPDATE SET a = {self._expression(table)}",
            f"UPDATE SET p = {self._cell(table, 'p')}, b = m.n % 5",
            f"UPDATE SET id = {table.value('id', 'm.n + 10')}",
            "DELETE",
            "DO NOTHING",
        )
        clauses = [f"MATCHED AND {self._condition(table)} THEN {dice.choice(changes)}"] * dice.randrange(2)
        clauses += dice.sample(
            [f"MATCHED THEN {dice.choice(changes)}", f"NOT MATCHED THEN {insert}"], dice.pick(1, 2, 2)
        )
        return (
            f"MERGE INTO {table.name} USING ({source}) m (n) ON {table.name}.id = {key} WHEN {' WHEN '.join(clauses)}"
        )

    def _expression(self, table: Table, can_correlate: bool = True) -> str:
        """Return a number for a row. Argosy refuses correlated subqueries in RETURNING and ON CONFLICT."""
        dice = self._dice
        if dice.chance(0.35):
            return self._code.call(table, table.number("id"))
        parent = f"{table.name}.id" if can_correlate else dice.literal(table.families["id"], 1)
        children = f"(SELECT count(*) FROM {dice.choice(self._tables).name} s WHERE s.p = {parent})"
        return dice.pick(f"{table.name}.a + 1", f"{table.name}.b", f"{table.number('id')} % 5", children)

    def _condition(self, table: Table) -> str:
        dice = self._dice
        name = table.name
        column = dice.pick("id", "id", "id", "p", "a", "v")
        first, second = (dice.literal(table.families[column], dice.key()) for _ in range(2))
        if dice.chance(0.1):
            return f"{self._code.reading_call(table.number('id'))} < 3"
        return dice.pick(
            f"{name}.{column} = {first}",
            f"{name}.{column} IN ({first}, {second})",
            f"{name}.{column} > {first}",
            f"{table.number('id')} % 3 = {dice.randrange(3)}",
            f"{name}.id IN (SELECT s.p FROM {dice.choice(self._tables).name} s WHERE s.a > {dice.key()})",
        )

    def _where(self, table: Table, join_word: str, all_rows_chance: float) -> str:
        dice = self._dice
        if dice.chance(all_rows_chance):
            return ""
        if dice.chance(0.12):
            return f" {join_word} {table.parents['p']} o WHERE o.id = {table.name}.p AND o.a > {dice.key()}"
        return f" WHERE {self._condition(table)}"

    def _update(self, table: Table) -> str:
        dice = self._dice
        values = {
            dice.pick("a", "b"): lambda: self._expression(table),
            (reference := dice.pick("p", "p", "q")): lambda: self._cell(table, reference),
            "v": lambda: table.value("v", f"{table.number(dice.pick('v', 'id'))} + {dice.pick(0, 1, 10)}"),
        }
        assignments = ", ".join(f"{each} = {values[each]()}" for each in dice.sample(list(values), dice.randint(1, 2)))
        return f"UPDATE {table.name} SET {assignments}{self._where(table, 'FROM', 0.25)}"

    def _update_key(self, table: Table) -> str:
        dice = self._dice
        change = dice.pick("+ 10", "+ 10", "+ 20", "% 10", "+ 0", "- 1", "+ 1")
        key = table.value("id", f"{table.number('id')} {change}")
        also = dice.maybe(0.3, dice.pick(", z = 1", f", a = {table.name}.b", f", q = {table.name}.p"))
        return f"UPDATE {table.name} SET id = {key}{also}{self._where(table, 'FROM', 0.15)}"

    def _delete(self, table: Table) -> str:
        return f"DELETE FROM {table.name}{self._where(table, 'USING', 0.04)}"

    def _returning(self, table: Table) -> str:
        if self._dice.chance(0.2):
            return f" RETURNING {table.name}.id, {self._expression(table, can_correlate=False)}"
        return self._dice.maybe(0.3, f" RETURNING {table.name}.*")

    def _with(self, table: Table) -> str:
        """Return a WITH whose parts write different tables. Each waits for the previous one, which orders them."""
        dice = self._dice
        other = dice.choice([each for each in self._tables if each is not table]).name
        queries = f"WITH w AS ({self._write(table)} RETURNING {table.name}.*)"
        if dice.chance(0.2):
            return f"{queries} SELECT id, {self._code.reading_call('a::int')}, (SELECT count(*) FROM {other}) FROM w"
        new_key = table.value("id", f"{table.number('id', 'w')} + 7")
        write = dice.pick(
            f"INSERT INTO log (entry) SELECT concat_ws(' ', w.v, o.id) FROM w LEFT JOIN {other} o ON o.p = w.id",
            f"INSERT INTO {other} (id, a) SELECT id, a FROM w ORDER BY 1 ON CONFLICT (id) DO UPDATE SET a = excluded.a",
            f"INSERT INTO {other} (id, p) SELECT {new_key}, id FROM w ORDER BY 1",
            f"UPDATE {other} SET b = 0 WHERE p = ANY (ARRAY(SELECT id FROM w))",
            f"DELETE FROM {other} WHERE p = ANY (ARRAY(SELECT id FROM w))",
        )
        return dice.pick(f"{queries} {write}", f"{queries}, x AS ({write} RETURNING 1) SELECT count(*) FROM x")

    def _block(self, table: Table) -> str:
        dice = self._dice
        other = dice.choice(self._tables)
        if dice.chance(0.4):
            write = dice.pick(
                f"UPDATE {other.name} SET a = r.b WHERE p = r.id",
                f"DELETE FROM {other.name} WHERE id = r.p",
                f"INSERT INTO {other.name} (id, a) VALUES (r.id, r.a) ON CONFLICT (id) DO NOTHING",
            )
            query = f"SELECT * FROM {table.name} WHERE {self._condition(table)} ORDER BY id"
            return f"DO $$ DECLARE r record; BEGIN FOR r IN {query} LOOP {write}; END LOOP; END $$"
        handler = "EXCEPTION WHEN OTHERS THEN RAISE NOTICE 'caught % %', SQLSTATE, SQLERRM"
        attempt = f"BEGIN {self._write(other)}; {handler}; END"
        return f"DO $$ BEGIN {self._write(table)}; RAISE NOTICE 'found %', FOUND; {attempt}; END $$"

    def _query(self, table: Table) -> str:
        return f"SELECT id, v, {self._expression(table)} FROM {table.name} WHERE {self._condition(table)}"

    def _copy(self, table: Table) -> Step:
        dice = self._dice
        lines = []
        for _ in range(dice.randint(1, 4)):
            cells = {each: dice.spell(table.families[each], self._number(each)) for each in COLUMNS}
            cells |= {each: "" for each in table.parents if dice.chance(0.5)}
            lines.append(",".join(cells.values()) + "\n")
        return Step(f"COPY {table.name} ({COLUMN_LIST}) FROM STDIN (FORMAT csv)", data="".join(lines))
