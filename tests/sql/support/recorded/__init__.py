"""Stored data in forms that this release reads, but does not create. The files cannot be recorded again.

Each holds all keys and values of SQL's key space, as the cluster version in parentheses wrote them.

jsonb_keys (9)           t (k jsonb PRIMARY KEY, u jsonb UNIQUE, n int), with the rows (1, 2, 0) and (1.0, 2.0, 0)
unbuilt_gin (11)         an empty t (a int[]), with the index i USING gin (a)
unbuilt_trigrams (13)    an empty t (s text, a int[], n int), with the index i USING gin (s gin_trgm_ops, a)
coarse_zone (15)         the table and the index on a named zone of tests/sql/dbapi/test_zone_updates.py
descriptor_formats (17)  the tables t3, t4 and t5 in those formats, with one row each, and the view v of t3
"""

import lzma
from pathlib import Path

from argosy.node.base.codec import decode_plain
from tests.sql.support.sync_session import open_session


def install_recorded(name: str, directory: Path) -> None:
    """Create a data directory with the keys of a recording."""
    rows = dict(decode_plain(lzma.decompress(Path(__file__).with_name(f"{name}.xz").read_bytes())))
    with open_session(directory) as run:
        transaction = run.engine.database.begin()
        transaction.write_many(rows)
        run.wait(transaction.commit())
