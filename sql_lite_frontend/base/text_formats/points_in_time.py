"""The text that names a point in the past, in SET TRANSACTION SNAPSHOT and on the command line."""

import re
from contextlib import suppress
from datetime import timedelta

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import parse_interval, total_micros

__dir__ = hide_date_classes(globals())

_TIMESTAMP = re.compile(r"[0-9]{1,19}")
_AGE = re.compile(r"([a-z]|:[0-9.]+)\s*ago$", re.IGNORECASE)  # A number without a unit would count as seconds.
_TIME_OF_DAY = re.compile(r"[0-9]{1,2}:")


def read_point_in_time(text: str, now: datetime) -> int | datetime | timedelta:
    """Return a timestamp, a time or an age. `now` supplies a missing date or zone. Raises 22023."""
    text = text.strip()
    if _TIMESTAMP.fullmatch(text):
        return int(text)
    with suppress(SqlError, ValueError, OverflowError):
        if _AGE.search(text):
            return timedelta(microseconds=-total_micros(parse_interval(text)))
        hour, _, rest = text.partition(":")
        time = datetime.fromisoformat(f"{now.date()} {hour:0>2}:{rest}" if _TIME_OF_DAY.match(text) else text)
        return time if time.tzinfo else time.replace(tzinfo=now.tzinfo)
    examples = "2030-01-31T14:05:00Z, 14:05 or '10 minutes ago'"
    raise SqlError("22023", f"{text[:80]!r} is neither a timestamp nor a time such as {examples}")
