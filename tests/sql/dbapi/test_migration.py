"""Schema changes in the implicit transaction of a connection."""


def test_schema_changes_and_loads_commit_or_roll_back_together(connect):
    connection = connect()
    for end, expected in ((connection.rollback, ["t"]), (connection.commit, ["t", "u"])):
        connection.execute("ALTER TABLE t ADD extra INTEGER DEFAULT 1")
        connection.execute("CREATE TABLE u (n INTEGER)")
        connection.executemany("INSERT INTO u VALUES (?)", [(1,), (2,)])
        assert connection.execute("DELETE FROM t").rowcount == 0
        end()
        assert [name for (name,) in connection.execute("SHOW TABLES").fetchall()] == expected
    assert connection.execute("SELECT sum(n) FROM u").fetchall() == [(3,)]
