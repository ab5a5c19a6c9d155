"""The additional data in archives of format 23 and later: descriptions, a dead letter's note, and sums in CBOR."""

from contextlib import suppress
from typing import NamedTuple

import pytest

import argosy

FIRST_FORMAT = 23


class Point(NamedTuple):
    x: int
    y: int


class Swapped(NamedTuple):
    y: int
    x: int


def write(db: argosy.Database) -> None:
    db.mapping("points", Point)[1] = Point(3, 4)
    db.mapping("sums").add("a", 20)
    db.run(lambda tx: (tx.mapping("sums").add("a", 300), tx.add("zone23")))
    jobs = db.queue("jobs23", max_deliveries=1, dead_letter="dead23")
    jobs.put("job")
    with suppress(KeyError), jobs.take():
        raise KeyError(7)
    while jobs.count():
        with suppress(TimeoutError):
            jobs.take(timeout=0.1)


def verify_and_remove_keys(db: argosy.Database) -> None:
    assert db.mapping("sums").pop("a") == 320 and db["zone23"] == b"1"
    with pytest.raises(argosy.DecodeError, match="by position"):
        db.mapping("points", Swapped)[1]
    with pytest.raises(argosy.DecodeError, match="'bytes'"):
        db.queue("dead23", str).peek()
    (entry,) = db.queue("dead23").peek()
    assert (entry.value, entry.deliveries, entry.error) == (b"job", 1, "KeyError: 7") and entry.age is not None
    assert db.mapping("points", Point).pop(1) == (3, 4) and db.queue("dead23").purge() == 1
    del db["zone23"]
