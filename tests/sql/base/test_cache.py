"""Tests of the bounds of the statement cache."""

from argosy.sql.base.cache import StatementCache
from argosy.sql.base.limits import LONG_STATEMENT_CHARS, LONG_STATEMENTS_CACHED


def test_only_the_latest_long_statements_are_kept():
    cache = StatementCache()
    cache.add("short", None, "SELECT 1", 100)
    for number in range(200):
        cache.add(number, None, " " * (LONG_STATEMENT_CHARS + 1), 100)
    assert list(cache) == ["short", *range(200 - LONG_STATEMENTS_CACHED, 200)]


def test_oldest_entry_is_evicted():
    cache = StatementCache()
    for text in "abc":
        cache.add(text, None, text, 2)
    assert list(cache) == ["b", "c"]
