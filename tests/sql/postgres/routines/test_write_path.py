"""The rules of the write path that recorded answers cannot show: notices, COPY, spills and deliberate differences."""

import pytest

from tests.sql.support.postgres_client import add_trigger

FAMILY = "CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int REFERENCES p ON UPDATE CASCADE ON DELETE CASCADE)"


def test_notices_of_a_cascade_arrive_once_each(either):
    either(f"{FAMILY}; INSERT INTO p VALUES (1), (2); INSERT INTO c TABLE p")
    for name in ("before", "after"):
        add_trigger(either, name, f"{name} DELETE ON c", "RAISE NOTICE '% %', OLD.p, pg_trigger_depth(); RETURN OLD")
    either("DELETE FROM p")
    assert either.notices() == ["1 2", "2 2", "1 1", "2 1"]


def test_copy_runs_the_events_of_all_batches_at_its_end(either, monkeypatch):
    monkeypatch.setattr("argosy.sql.postgres.copying.INSERT_ROWS", 2)
    either("CREATE TABLE t (id int PRIMARY KEY, next int REFERENCES t)")
    for name in ("before", "after"):
        add_trigger(either, name, f"{name} INSERT ON t", "RAISE NOTICE '%', (SELECT count(*) FROM t); RETURN NEW")
    either.answers("COPY t FROM STDIN", [b"1\t2\n2\t3\n3\t1\n"])
    assert either.notices() == ["0", "1", "2", "3", "3", "3"]


def test_trigger_cannot_leave_an_orphan(either):
    either(f"{FAMILY}; INSERT INTO p VALUES (1); INSERT INTO c TABLE p")
    add_trigger(either, "keep", "BEFORE DELETE ON c", "RETURN NULL")
    assert either.error("DELETE FROM p").state == "23503"


@pytest.mark.sampled(every=8)
@pytest.mark.parametrize("keys_max", [60, 1000])
@pytest.mark.parametrize("opening", ["", "BEGIN;"], ids=["published", "unpublished"])
def test_rows_wait_for_the_keys_of_later_rows(either, monkeypatch, keys_max, opening):
    database = either.engine.database
    monkeypatch.setattr(database, "limits", database.limits._replace(keys=keys_max))
    either(f"{opening} {FAMILY}; INSERT INTO p SELECT generate_series(1, 130); INSERT INTO c TABLE p")
    add_trigger(either, "whole", "BEFORE UPDATE ON p", "ASSERT (SELECT count(*) FROM p) = 130; RETURN NEW")
    shifted = [(each,) for each in range(2, 132)]
    assert either("UPDATE p SET id = id + 1 RETURNING id") == shifted
    either("COMMIT")
    assert either.error("UPDATE p SET id = least(id + 1, 131)").state == "23505"
    add_trigger(either, "zap", "BEFORE UPDATE ON p", "DELETE FROM p WHERE id = OLD.id - 129; RETURN NEW")
    assert either.error("UPDATE p SET id = id + 1").state == "27000"
    assert either("TABLE p ORDER BY 1") == either("TABLE c ORDER BY 1") == shifted


def test_deferred_check_survives_a_conversion_of_its_values(either):
    either("CREATE TABLE p (id int PRIMARY KEY); CREATE TABLE c (p int)")
    either("ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p INITIALLY DEFERRED NOT VALID")
    script = "BEGIN; INSERT INTO c VALUES (1); ALTER TABLE c ALTER p TYPE int USING p + 1; COMMIT"
    assert either.error(script).state == "23503"


def test_cascade_cannot_round_a_child_back_to_its_old_parent(either):
    either("CREATE TABLE p (id numeric PRIMARY KEY); CREATE TABLE c (p numeric(5, 0) REFERENCES p ON UPDATE CASCADE)")
    either("INSERT INTO p VALUES (1); INSERT INTO c VALUES (1)")
    assert either.error("UPDATE p SET id = 1.2").state == "23503"


def test_actions_follow_the_order_of_their_dialect(pg, run):
    pg("CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1)")
    for name in "za":
        pg(f"CREATE TABLE {name} (id int PRIMARY KEY REFERENCES p ON DELETE CASCADE); INSERT INTO {name} VALUES (1)")
    pg("CREATE TABLE g (a int REFERENCES a ON DELETE CASCADE, z int REFERENCES z ON DELETE RESTRICT)")
    pg("INSERT INTO g VALUES (1, 1)")
    assert pg.error("DELETE FROM p").state == "23503"
    assert run("DELETE FROM p") == 1


def test_statement_trigger_cannot_change_the_table_of_a_copy(either):
    either("CREATE TABLE t (a int)")
    either("CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ALTER TABLE t ADD b int; RETURN NULL; END'")
    either("CREATE TRIGGER f BEFORE INSERT ON t EXECUTE FUNCTION f()")
    assert either.error("COPY t FROM STDIN").state == "55006"
