"""Tests of the bounds of the statement cache."""

import pytest

from argosy.sql.base import cache as cache_module
from argosy.sql.base.cache import StatementCache
from argosy.sql.base.limits import CACHES_BYTES_MAX, TREE_BYTES_PER_CHAR
from argosy.sql.base.memory import MemoryPool
from argosy.sql.parser.pg_query.routines.blocks import parse_program

BUDGET_CHARS = CACHES_BYTES_MAX // TREE_BYTES_PER_CHAR


@pytest.fixture(autouse=True)
def pool(monkeypatch):
    monkeypatch.setattr(cache_module, "_ALL_CACHES", MemoryPool(CACHES_BYTES_MAX, CACHES_BYTES_MAX))
    return cache_module._ALL_CACHES


def test_long_statements_displace_each_other_and_not_the_short_ones():
    cache = StatementCache()
    for number in range(50):
        cache.add(("short", number), None, "SELECT 1", 100)
    for number in range(200):
        cache.add(number, None, " " * (BUDGET_CHARS // 4), 100)
    assert 199 in cache and len(cache) <= 53 and all(("short", number) in cache for number in range(50))


def test_statement_beyond_the_budget_stays_only_until_the_cache_is_trimmed(pool):
    cache = StatementCache()
    cache.add("short", None, "SELECT 1", 100)
    cache.add("huge", None, " " * BUDGET_CHARS, 100)
    assert "huge" in cache
    cache.trim()
    assert "huge" not in cache and pool.used < 10_000


def test_caches_share_one_budget_and_return_their_part(pool):
    caches = [StatementCache() for _ in range(20)]
    for cache in caches:
        for number in range(500):
            cache.add(number, None, " " * 2_000, 512)
    assert all(499 in each for each in caches) and pool.used < 1.25 * CACHES_BYTES_MAX
    del cache, caches
    assert pool.used == 0


def test_oldest_entry_is_evicted():
    cache = StatementCache()
    for text in "abc":
        cache.add(text, None, text, 2)
    assert list(cache) == ["b", "c"]


def test_long_bodies_of_blocks_do_not_add_up():
    for number in range(20):
        parse_program("plpgsql", f"BEGIN /* {number:<200000} */ END", "", (), "void")
    assert 1 <= parse_program.cache_info().currsize <= 5
