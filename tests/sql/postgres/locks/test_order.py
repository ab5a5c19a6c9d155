"""The order in which the waiters for a row are served, and the reads that locks protect (rules Q7 and C8)."""

import pytest

SHARE = "BEGIN; SELECT v FROM t WHERE id = 1 FOR SHARE"
UPDATE = "UPDATE t SET v = v + 1 WHERE id = 1"


@pytest.fixture
def waiting(connect):
    """Return connections of which `a` shares a row, and `b` waits to update it."""
    connections = connect()
    assert connections.send("a", SHARE) == "10" and connections.send("b", UPDATE) == "waits"
    return connections


def test_new_reader_lets_a_waiting_writer_go_first(waiting):
    assert waiting.send("c", SHARE, 0.2) == "waits"
    waiting.send("a", "COMMIT")
    assert waiting.outcome("b") == "UPDATE 1" and waiting.outcome("c") == "11"


def test_new_reader_passes_a_writer_that_keeps_waiting_as_in_postgresql(waiting):
    assert waiting.send("c", SHARE, 0.7) == "10"
    assert waiting.send("d", f"{SHARE} NOWAIT", 0.1) == "10" and waiting.waiting() == ["b"]
    for name in "acd":
        waiting.send(name, "COMMIT")
    assert waiting.outcome("b") == "UPDATE 1"


def test_rows_whose_locks_a_savepoint_has_given_up_are_validated_again(connect):
    both = connect()
    both.send("a", "INSERT INTO t (id, v) SELECT n, 0 FROM generate_series(101, 150) n")
    both.send("a", "BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT s; SELECT v FROM t WHERE id = 2")
    both.send("a", f"SELECT v FROM t WHERE id IN {tuple(range(101, 141))} FOR UPDATE")
    both.send("b", "UPDATE t SET v = 1 WHERE id = 149")
    assert both.send("a", "SELECT v FROM t WHERE id = 149 FOR UPDATE") == "1"
    both.send("a", "ROLLBACK TO s")
    assert both.send("b", "UPDATE t SET v = 1 WHERE id IN (101, 150)") == "UPDATE 2"
    assert both.send("a", "SELECT v FROM t WHERE id = 150 FOR UPDATE") == "40001"
