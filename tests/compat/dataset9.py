"""The additional data in archives of format 9 and later: long keys, a large value and large transactions."""

from contextlib import closing
from unittest.mock import patch

import pytest

import argosy
from argosy import dbapi
from argosy.txn.client.commit.large import LargeCommit
from argosy.txn.client.context import MemoryLimits

FIRST_FORMAT = 9
PREFIX = b"nine/"
LONG_ROWS = {
    PREFIX + filler * length + end: b"%d" % length
    for filler in (b"k", b"\x00")
    for length in (401, 520, 1_100, 4_090)
    for end in (b"a", b"b")
} | {PREFIX + b"value": b"0123456789abcdef" * 70_000}
COMMITTED = {PREFIX + b"committed/%02d" % number: b"%d" % number for number in range(20)}
LONG_NAME = "name " * 600


def write(db: argosy.Database) -> None:
    db.batch(sorted(LONG_ROWS.items()))
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        sql.execute("CREATE TABLE long_names (name TEXT PRIMARY KEY, n INTEGER UNIQUE)")
        sql.execute("INSERT INTO long_names VALUES (?, 1), (?, 2)", (LONG_NAME, LONG_NAME + "2"))
    with patch.object(db._core, "limits", MemoryLimits(keys=6, batch_keys=5)):
        db.run(lambda tx: [tx.put(key, value) for key, value in COMMITTED.items()])
        # The client of this one stops after its prewrites, which leaves its intents and its span record.
        with (
            patch.object(LargeCommit, "_refresh_and_commit", side_effect=LookupError),
            patch.object(LargeCommit, "_abort", lambda _: iter(())),
            pytest.raises(LookupError),
        ):
            db.run(lambda tx: [tx.put(key + b"/abandoned", b"") for key in COMMITTED])


def verify_and_remove_keys(db: argosy.Database) -> None:
    """Check and use everything that `write` stored. Afterwards no key with PREFIX is left."""
    expected = LONG_ROWS | COMMITTED
    assert list(db.scan(prefix=PREFIX)) == sorted(expected.items())
    assert db.get_many(list(expected)) == list(expected.values())
    assert db.delete_range(prefix=PREFIX) == len(expected)
    with closing(dbapi.connect(db, autocommit=True)) as sql:
        assert sql.execute("SELECT name FROM long_names WHERE n = 1").fetchall() == [(LONG_NAME,)]
        assert sql.execute("DELETE FROM long_names WHERE name = ?", (LONG_NAME + "2",)).rowcount == 1
