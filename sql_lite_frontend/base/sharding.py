"""The storage parameter that makes a primary key or an index hash-sharded. Both dialects spell it alike."""

from argosy.sql.base.errors import SqlError

BUCKET_COUNT = "bucket_count"
BUCKETS_MAX = 256  # A key has one byte for its bucket.
_COUNTS = {str(each): each for each in range(2, BUCKETS_MAX + 1)}


def parse_bucket_count(values: list[str], location: int) -> int:
    """Return the count, given all values that a list of parameters has for it, or 0 for none. Raises 22023."""
    if len(values) > 1:
        raise SqlError("22023", f'parameter "{BUCKET_COUNT}" is specified more than once', location)
    if values and values[0] not in _COUNTS:
        hint = f"to do without buckets, omit the parameter or use RESET ({BUCKET_COUNT})"
        raise SqlError("22023", f"{BUCKET_COUNT} must be an integer from 2 to {BUCKETS_MAX}", location, hint)
    return _COUNTS[values[0]] if values else 0


def bucket_clause(count: int) -> str:
    """Return the WITH clause for a count, after a space, or an empty string for 0."""
    return f" WITH ({BUCKET_COUNT} = {count})" if count else ""
