"""The additional data in archives of format 20 and later: compressed rows, with and without a head."""

import argosy

FIRST_FORMAT = 20
VALUES = {b"twenty/large": b"compressed " * 100, b"twenty/huge": b"compressed " * 15_000}


def write(db: argosy.Database) -> None:
    db.batch(VALUES.items())


def verify_and_remove_keys(db: argosy.Database) -> None:
    assert dict(db.scan(prefix="twenty/")) == VALUES
    assert db.delete_range(prefix="twenty/") == len(VALUES)
