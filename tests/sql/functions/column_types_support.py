"""The helpers that test_column_types.py shares with other tests."""

from datetime import UTC, datetime, time, timedelta
from uuid import UUID

from argosy.sql.base.interval import Interval

# For each type, values in ascending order.
VALUES = {
    "SMALLINT": [-32768, 0, 32767],
    "CHAR(3)": ["a  ", "a b", "b  "],
    "TIME": [time(), time(9, 0, 0, 5), time(23, 59, 59, 999_999)],
    "TIMESTAMPTZ": [
        datetime(1, 1, 1, tzinfo=UTC),
        datetime(1969, 12, 31, tzinfo=UTC),
        datetime(2024, 1, 1, 0, 0, 0, 5, UTC),
    ],
    "INTERVAL": [timedelta(hours=-25), Interval(1, -29, -1), Interval(14, 3, 1)],
    "UUID": [UUID(int=0), UUID(int=256), UUID(int=2**128 - 1)],
    "JSON": ['"it\'s"', "[1,  2.50]", '{"b": 1,\n"a": null}'],
    "JSONB": ["1", "[true]", '{"a": "é"}'],
}
