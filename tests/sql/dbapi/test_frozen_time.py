"""Dates while freezegun replaces their classes."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

import argosy.sql

PROGRAM = """
import datetime
import freezegun

def use():
    import argosy
    from argosy import dbapi

    now = datetime.datetime(2024, 5, 6, 7)
    row = (now, now.date(), now.replace(tzinfo=datetime.UTC))
    with argosy.open(":memory:") as db:
        db.mapping("m").put(1, row)
        assert db.mapping("m").get(1) == row
        assert [type(each).__name__ for each in db.mapping("m").get(1)] == ["datetime", "date", "datetime"]
        for dialect, marks in ("argosy", "?, ?, ?"), ("postgres", "$1, $2, $3"):
            run = dbapi.connect(db, autocommit=True, dialect=dialect).execute
            run("CREATE TABLE t (at timestamp PRIMARY KEY, day date UNIQUE, zoned timestamptz UNIQUE)")
            run(f"INSERT INTO t VALUES ({marks})", row)
            for condition in "day = '2024-05-06'", "at > date_trunc('day', zoned)", "at = day + interval '7 hours'":
                assert run(f"SELECT * FROM t WHERE {condition}").fetchall() == [row]
            assert run("SELECT CAST(max(day) AS text) FROM t").fetchall() == [("2024-05-06",)]
            (today,) = run("INSERT INTO t VALUES (now(), current_date, now()) RETURNING day").fetchone()
            run("DROP TABLE t")
    return today

for _ in range(2):  # The first round also imports Argosy while the time is frozen.
    with freezegun.freeze_time("2020-01-02"):
        assert use() == datetime.date(2020, 1, 2)
    assert type(use()) is datetime.date
"""


@pytest.mark.long
def test_dates_are_stored_and_computed_while_the_time_is_frozen():
    pytest.importorskip("freezegun")
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=120)


def test_every_module_of_the_engine_keeps_the_real_classes():
    for path in Path(argosy.sql.__file__).parent.rglob("*.py"):
        source = path.read_text()
        assert not re.search(r"from datetime import .*\b(date|datetime)\b", source), f"{path}: see node/base/dates.py"
        assert ("node.base.dates import" in source) == ("__dir__ = hide_date_classes" in source), path
