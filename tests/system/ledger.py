"""A table that one connection appends to and another alters, while others read it through COPY and cursors."""

from functools import partial

from tests.system.cluster import LEVELS, commit, outlast_overload

COLUMNS_MAX = 6
ROWS_MAX = 200


class History:
    """The states that one writer has produced or is producing. A read must see one that was current while it ran."""

    def __init__(self, state):
        self.states = [state]
        self.acknowledged = 0

    def change(self, state, sql, rng, statement):
        self.states.append(state)
        commit(sql, rng.choice(LEVELS), partial(sql.execute, statement))
        self.acknowledged += 1


class Ledger:
    """The histories of the ids and of the added columns. Each added column holds its own name."""

    def __init__(self, sql):
        sql.execute("CREATE TABLE ledger (id int PRIMARY KEY); INSERT INTO ledger VALUES (0)")
        self.ids = History(range(1))
        self.columns = History(())

    def append(self, sql, rng):
        new_id = self.ids.states[-1].stop
        ids = range(max(0, new_id - ROWS_MAX), new_id + 1)
        statements = f"INSERT INTO ledger (id) VALUES ({new_id}); DELETE FROM ledger WHERE id < {ids.start}"
        self.ids.change(ids, sql, rng, statements)

    def alter(self, sql, rng):
        columns = self.columns.states[-1]
        if len(columns) == COLUMNS_MAX:
            self.columns.change((), sql, rng, "ALTER TABLE ledger " + ", ".join(f"DROP {each}" for each in columns))
        else:
            name = f"c{len(self.columns.states)}"
            self.columns.change((*columns, name), sql, rng, f"ALTER TABLE ledger ADD {name} text DEFAULT '{name}'")

    def read(self, sql, rng):
        first_ids = self.ids.acknowledged
        first_columns = self.columns.acknowledged
        if rng.random() < 0.4:
            header, *rows = outlast_overload(partial(_copy, sql))
        else:
            header, *rows = commit(sql, rng.choice(LEVELS), partial(rng.choice((_copy, _fetch)), sql))
        _, *columns = header
        possible = self.columns.states[first_columns:]
        assert tuple(columns) in possible, f"the ledger has the columns {columns}, and not one of {possible}"
        for _, *values in rows:
            assert values == columns, f"a row of the ledger has {values} in the columns {columns}"
        ids = sorted(int(key) for key, *_ in rows)
        possible = self.ids.states[first_ids:]
        assert ids in map(list, possible), f"the ledger has the ids {ids}, and not one of {possible}"


def _copy(sql):
    with sql.cursor().copy("COPY ledger TO STDOUT (FORMAT csv, HEADER)") as copy:
        return [line.split(",") for line in b"".join(copy).decode().splitlines()]


def _fetch(sql):
    with sql.cursor("entries") as cursor:
        cursor.execute("SELECT * FROM ledger")
        return [[column.name for column in cursor.description], *cursor]
