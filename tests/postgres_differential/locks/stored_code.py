"""Random steps whose functions and triggers wait for locks, while the schema of their table changes.

A row of `p` counts its children in `v`, and their cancellations in `u`. A child has the `id` of its parent in `u`. A
trigger turns its DELETE into a cancellation, which sets `v` to 0.
"""

from tests.postgres_differential.locks.generator import Generator

SETUP = """
CREATE TABLE p (id int PRIMARY KEY, v int, u int, born int);
CREATE TABLE c (id int PRIMARY KEY, v int, u int, born int);
CREATE FUNCTION issued(int) RETURNS int STABLE LANGUAGE sql AS 'SELECT v FROM p WHERE id = $1';
CREATE FUNCTION number(int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE given int; BEGIN
    PERFORM FROM p WHERE id = $1 FOR UPDATE; given := {last} + 1; UPDATE p SET v = given WHERE id = $1; RETURN given;
END $$;
CREATE FUNCTION fired() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF TG_OP = 'INSERT' THEN NEW.v := number(NEW.u); RETURN NEW; END IF;
    UPDATE c SET v = 0 WHERE id = OLD.id; UPDATE p SET u = u + 1 WHERE id = OLD.u; RETURN NULL;
END $$;
CREATE TRIGGER numbered BEFORE INSERT ON c FOR EACH ROW WHEN (NEW.v IS NULL) EXECUTE FUNCTION fired();
CREATE TRIGGER cancelled BEFORE DELETE ON c FOR EACH ROW EXECUTE FUNCTION fired();
INSERT INTO p VALUES (1, 1, 0, 1), (2, 1, 0, 2);
INSERT INTO c VALUES (1, 1, 1, 3), (2, 1, 2, 4)
"""


class StoredCodeGenerator(Generator):
    invariants = (
        "SELECT * FROM p WHERE v <> (SELECT count(*) FROM c WHERE c.u = p.id)",
        "SELECT * FROM p WHERE u <> (SELECT count(*) FROM c WHERE c.u = p.id AND c.v = 0)",
    )

    def setup(self):
        return " ".join(SETUP.format(last=self._pick("issued($1)", "(SELECT v FROM p WHERE id = $1)")).split())

    def steps(self):
        """Return the steps. A transaction with a temporary table follows schema changes in another way."""
        with_table = "BEGIN; CREATE TEMP TABLE scratch (n int) ON COMMIT DROP"
        return [(name, self._pick(text, with_table) if text == "BEGIN" else text) for name, text in super().steps()]

    def _kinds(self):
        return [
            self._insert,
            *self._rng.sample([self._insert, self._delete, self._lock_parent, self._change_schema], 3),
        ]

    def _key(self):
        return self._pick(1, 1, 2)

    def _insert(self):
        self._born += 1
        parent = self._key()
        number = self._pick("NULL", f"number({parent})")
        return f"INSERT INTO c VALUES ({self._born}, {number}, {parent}, {self._born}) RETURNING *"

    def _delete(self):
        return f"DELETE FROM c WHERE id = {self._key()} AND v > 0 RETURNING *"

    def _lock_parent(self):
        return f"SELECT * FROM p WHERE id = {self._key()} ORDER BY id FOR UPDATE"

    def _change_schema(self):
        return self._pick(
            f"ALTER TABLE c ALTER born TYPE {self._pick('numeric', 'int')} USING born + 0",
            f"ALTER TABLE c ADD CHECK (born <> {self._born})",
            "CREATE INDEX ON c (u)",
        )
