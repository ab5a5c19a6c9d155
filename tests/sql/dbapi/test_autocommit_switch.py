"""A cursor outlives a commit, but not a switch to autocommit, as in all releases."""

from contextlib import closing

import pytest

from argosy import dbapi


def test_switch_to_autocommit_ends_open_cursors(tmp_path):
    with closing(dbapi.connect(tmp_path)) as connection:
        connection.execute("CREATE TABLE t (id integer PRIMARY KEY)")
        connection.execute("INSERT INTO t VALUES (1), (2)")
        unread = connection.execute("SELECT * FROM t")
        connection.autocommit = True
        with pytest.raises(dbapi.InternalError, match="switch to autocommit"):
            unread.fetchall()
