"""Fixtures for the tests of GIN indexes and other key sources."""

from dataclasses import replace

import pytest

from argosy.sql.executor import builder
from argosy.sql.expression.nodes import referenced_fields
from argosy.sql.optimizer.inverted import inverted_lookups
from argosy.sql.planner import plan


@pytest.fixture
def lookups(monkeypatch):
    """Make each scan of a whole table use a GIN index if it can, whatever that costs. Returns the names of those."""
    used = []
    build = builder._build_node

    def build_with_lookup(node, *rest):
        if isinstance(node, plan.Scan) and node.index.is_primary and node.span.is_full:
            known = {each.position: each for each in referenced_fields(node.condition)}
            fields = tuple(known.get(each.position, each) for each in plan.table_fields(node.table))
            node = replace(node, key_sources=tuple(inverted_lookups(replace(node, fields=fields))[:1]))
            used.extend(each.index.name for each in node.key_sources)
        return build(node, *rest)

    monkeypatch.setattr(builder, "_build_node", build_with_lookup)
    return used
