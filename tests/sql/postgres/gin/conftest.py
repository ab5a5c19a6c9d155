"""Fixtures for the tests of GIN indexes and other key sources."""

from dataclasses import replace

import pytest

from argosy.sql.executor import builder
from argosy.sql.optimizer.inverted import inverted_lookups
from argosy.sql.planner import plan
from tests.sql.support.distortion import distort_plans


@pytest.fixture
def lookups(monkeypatch):
    """Make each scan of a whole table use a GIN index if it can, whatever that costs. Returns those that were read."""
    distort_plans(monkeypatch, "indexes")
    used = []
    build = builder._build_node

    def build_with_lookup(node, *rest):
        if isinstance(node, plan.Scan) and node.index.is_primary and node.span.is_full:
            node = replace(node, key_sources=tuple(inverted_lookups(node)[:1]))
        factory = build(node, *rest)
        names = [each.index.name for each in node.key_sources] if isinstance(node, plan.Scan) else ()
        return (lambda execution: used.extend(names) or factory(execution)) if names else factory

    monkeypatch.setattr(builder, "_build_node", build_with_lookup)
    return used
