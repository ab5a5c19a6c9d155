"""Random steps of two to four connections on a few rows. A step is the name of a connection and a statement."""

from random import Random

ACTIONS = ("NO ACTION", "RESTRICT", "CASCADE", "CASCADE", "SET NULL")
ROW_MODES = ("UPDATE", "NO KEY UPDATE", "SHARE", "KEY SHARE")
TABLE_MODES = ("ACCESS SHARE", "ROW SHARE", "ROW EXCLUSIVE", "SHARE UPDATE EXCLUSIVE", "SHARE", "SHARE ROW EXCLUSIVE")
TABLE_MODES += ("EXCLUSIVE", "ACCESS EXCLUSIVE")
TABLES = ("p", "c")


class Generator:
    """The steps of one seed. No statement changes the column `born`, so it identifies a row whose key has changed."""

    invariants = ()  # queries that must find no row at the end, even after a documented difference

    def __init__(self, seed):
        self._rng, self._born = Random(seed), 10
        self._pick = lambda *choices: self._rng.choice(choices)

    def setup(self):
        """Return the statements that create the parent `p` and the child `c`."""
        pick = self._pick
        return (
            "CREATE TABLE p (id int PRIMARY KEY, v int, u int UNIQUE, born int); "
            f"CREATE TABLE c (id int PRIMARY KEY, v int, u int REFERENCES p ({pick('id', 'id', 'id', 'u')}) "
            f"ON DELETE {pick(*ACTIONS)} ON UPDATE {pick(*ACTIONS)}, born int); "
            "INSERT INTO p VALUES (1, 1, 1, 1), (2, 2, 2, 2), (3, 3, 3, 3); "
            "INSERT INTO c VALUES (1, 1, 1, 4), (2, 2, 2, 5)"
        )

    def steps(self):
        """Return the steps. Each seed uses only some kinds of statement, so that those meet often."""
        rng, names, steps, savepoints = self._rng, "abcd"[: self._rng.randint(2, 4)], [], {}
        kinds = self._kinds()
        for _ in range(rng.randint(10, 30)):
            name, chance = rng.choice(names), rng.random()
            if name not in savepoints and chance < 0.75:
                steps.append((name, "BEGIN"))
                savepoints[name], chance = False, 1
            if name in savepoints and chance < 0.2:
                text = self._pick("COMMIT", "COMMIT", "ROLLBACK")
                del savepoints[name]
            elif name in savepoints and chance < 0.35:
                text = self._pick("ROLLBACK TO s", "ROLLBACK TO s", "RELEASE s") if savepoints[name] else "SAVEPOINT s"
                savepoints[name] = text != "RELEASE s"
            else:
                text = rng.choice(kinds)()
            steps.append((name, text))
        return steps

    def _kinds(self):
        kinds = [self._select, self._locking_select, self._join, self._insert, self._upsert, self._update]
        kinds += [self._update_key, self._delete, self._merge, self._lock_table, self._advisory]
        write = self._pick(self._update, self._update_key, self._delete)
        return [write, *self._rng.sample(kinds, self._rng.randint(1, 4))]

    def _key(self):
        return self._pick(1, 1, 1, 2, 2, 3, 4)

    def _table(self):
        return self._pick("p", "p", "c")

    def _where(self):
        """Return a condition. One for several rows names `id`, so that PostgreSQL too visits them in that order."""
        key = self._key()
        return self._pick(*[f"id = {key}"] * 4, f"id = {key} AND v < 3", f"id <= {key}", f"id > 0 AND v >= {key}")

    def _locking(self, of=""):
        return f"FOR {self._pick(*ROW_MODES)}{of}{self._pick('', '', '', ' NOWAIT', ' SKIP LOCKED')}"

    def _row(self):
        self._born += 1
        return (
            f"({self._rng.randint(1, 5)}, {self._key()}, {self._pick('NULL', self._key(), self._key())}, {self._born})"
        )

    def _select(self):
        return f"SELECT * FROM {self._table()} WHERE {self._where()} ORDER BY id"

    def _locking_select(self):
        order = self._pick("id", "id DESC", "v, id") + self._pick("", "", " LIMIT 1", " LIMIT 2", " LIMIT 1 OFFSET 1")
        return f"SELECT * FROM {self._table()} WHERE {self._where()} ORDER BY {order} {self._locking()}"

    def _join(self):
        locking = self._locking(self._pick("", " OF p", " OF c"))
        condition = f"c.id {self._pick('=', '<=')} {self._key()}"
        return f"SELECT * FROM c JOIN p ON p.id = c.u WHERE {condition} ORDER BY c.id {locking}"

    def _insert(self):
        return f"INSERT INTO {self._table()} VALUES {self._row()}"

    def _upsert(self):
        table, update = self._table(), "DO UPDATE SET v = old.v + excluded.v"
        target = self._pick("(id)", "(u)") if table == "p" else "(id)"
        action = self._pick(
            "DO NOTHING", f"{target} DO NOTHING", f"{target} {update}", f"{target} {update} WHERE old.v < 2"
        )
        return f"INSERT INTO {table} AS old VALUES {self._row()} ON CONFLICT {action} RETURNING *"

    def _update(self):
        change = self._pick("v = v + 1", "v = v + 1", "v = v - 1", f"v = {self._key()}")
        return f"UPDATE {self._table()} SET {change} WHERE {self._where()} RETURNING *"

    def _update_key(self):
        change = self._pick(f"id = {self._key()}", f"u = {self._key()}", f"u = {self._key()}", "u = NULL")
        return f"UPDATE {self._table()} SET {change} WHERE id = {self._key()} RETURNING *"

    def _delete(self):
        return f"DELETE FROM {self._table()} WHERE {self._where()} RETURNING *"

    def _merge(self):
        action = self._pick("UPDATE SET v = v + 1", f"UPDATE SET u = {self._key()}", "DELETE")
        return f"MERGE INTO {self._table()} USING (SELECT) s ON id = {self._key()} WHEN MATCHED THEN {action}"

    def _lock_table(self):
        return f"LOCK TABLE {self._table()} IN {self._pick(*TABLE_MODES)} MODE{self._pick('', '', ' NOWAIT')}"

    def _advisory(self):
        function = self._pick("advisory_lock", "advisory_xact_lock", "try_advisory_lock", "try_advisory_xact_lock")
        function = self._pick(function, function, "advisory_unlock")
        return f"SELECT pg_{function}{self._pick('', '_shared')}({self._pick(1, 1, 2)})"
