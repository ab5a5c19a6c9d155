"""Ways to mislead the optimizer or to shard all keys, under each of which every statement must keep its result."""

from random import Random

import pytest

from argosy.sql.optimizer.estimates import cost
from argosy.sql.optimizer.estimates.knowledge import Knowledge
from argosy.sql.optimizer.search import join_methods
from argosy.sql.optimizer.search.paths import Search
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import CreateIndex
from argosy.sql.storage.statistics.model import ColumnStatistics, TableStatistics
from tests.sql.support.children import patched_environment

PROHIBITIVE = 1e12
# The prices that force each alternative wherever it exists.
PRICES = {
    "hash joins": {"KEY": PROHIBITIVE, "SPAN": PROHIBITIVE, "SUBQUERY_RUN": PROHIBITIVE**2, "UNBOUNDED_SCAN": 0},
    "lookup joins": {"HASH_BUILD": PROHIBITIVE, "SUBQUERY_RUN": PROHIBITIVE**2},
    "correlated joins": {"HASH_PROBE": PROHIBITIVE},
    "indexes": {"UNBOUNDED_SCAN": PROHIBITIVE},
    "ordered inputs": {"COMPARISON": PROHIBITIVE},
}
DISTORTIONS = (*PRICES, "random costs", "random statistics", "sharded keys")


def distort_plans(monkeypatch: pytest.MonkeyPatch, name: str, seed: object = 0) -> None:
    """Apply one of DISTORTIONS to all statements that this process plans."""
    random = Random(f"{name} {seed}")
    for price, value in PRICES.get(name, {}).items():
        monkeypatch.setattr(cost, price, value)
    if name in ("correlated joins", "random costs"):
        monkeypatch.setattr(join_methods, "REPEATED_SHARE_MAX", PROHIBITIVE)
    if name == "random costs":
        monkeypatch.setattr(join_methods, "LOOKUP_OVERRUN_MAX", 0)
        monkeypatch.setattr(cost.Cost, "at", lambda self, share: random.uniform(0, 1e6))
    if name in ("ordered inputs", "random costs"):  # These alternatives exist only if a limit can save work.
        best = Search.best
        monkeypatch.setattr(Search, "best", lambda self, node, goal: best(self, node, goal._replace(share=0.01)))
    if name == "random statistics":
        monkeypatch.setattr(Knowledge, "table", lambda self, table: _random_statistics(table, random))
    if name == "sharded keys":
        monkeypatch.setattr("argosy.sql.system.printing.definitions._parameters", lambda index: "")
        for definition in (ast.CreateTable, ast.IndexDef, CreateIndex):
            _shard_by_default(monkeypatch, definition, random.randint(2, 5))


def _shard_by_default(monkeypatch: pytest.MonkeyPatch, definition: type, count: int) -> None:
    initialize = definition.__init__

    def initialize_sharded(self, *arguments, **named) -> None:
        initialize(self, *arguments, **named)
        if not self.bucket_count and not getattr(self, "method", ""):
            object.__setattr__(self, "bucket_count", count)

    monkeypatch.setattr(definition, "__init__", initialize_sharded)


def distorted_environment(name: str) -> dict[str, str]:
    """Return the environment variables with which a process and its children call `distort_plans`."""
    return patched_environment(PLANS=name)


def _random_statistics(table, random: Random) -> TableStatistics:
    rows = 10 ** random.uniform(-1, 9)
    columns = {
        each.id: ColumnStatistics(
            null_share=random.choice((0, 0.5, 1)),
            distinct=max(1, rows ** random.random()),
            width=8,
            common={value: random.random() / 2 for value in random.sample(range(5), random.randrange(3))},
            histogram=tuple(sorted(random.sample(range(-5, 50), random.choice((0, 2, 9))))),
        )
        for each in table.columns
    }
    return TableStatistics(rows, row_bytes=10 ** random.uniform(0, 5), columns=columns)
