"""A number with an exponent ends before the next sign."""

import sqlite3
from contextlib import closing

from argosy import dbapi

VALUES = ("1e3-1", "1E10+2.0", "1.5e3-1.5", "1e3-1e-2+1e1-2e2*3", "1.e2+1", ".5e1-1", "1e+3-1", "1e3-.5", "1e3--1\n")


def test_sign_after_an_exponent_is_an_operator():
    with closing(dbapi.connect(":memory:")) as ours, closing(sqlite3.connect(":memory:")) as theirs:
        for value in VALUES:
            query = f"""SELECT {value}, '1e3-1', /* 1e3-1 */ e3-1, "1e3-1" FROM (SELECT 5 AS e3, 6 AS [1e3-1]) t"""
            assert ours.execute(query).fetchall() == theirs.execute(query).fetchall(), value
