"""`backup1` is a full and an incremental backup in format 1. Every release must restore it, so never rewrite it."""

from contextlib import closing
from pathlib import Path

import argosy
from argosy import dbapi

FIXTURE = Path(__file__).with_name("backup1")


def test_format_1_restores(tmp_path):
    argosy.restore(FIXTURE, tmp_path)
    with argosy.open(tmp_path) as db:
        assert dict(db.scan()) == {b"kept": b"1", b"changed": b"2", b"\x00\xff": b""}
    with closing(dbapi.connect(str(tmp_path))) as connection:
        connection.execute("INSERT INTO fruit (name) VALUES ('plum')")
        assert connection.execute("SELECT id FROM fruit WHERE name = 'pear'").fetchall() == [(2,)]
        assert connection.execute("SELECT name FROM names ORDER BY name").fetchall() == [
            ("apple",),
            ("pear",),
            ("plum",),
        ]
