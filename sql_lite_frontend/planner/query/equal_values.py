"""Grouping and DISTINCT for values that are equal although their texts differ, as the jsonb values 1 and 1.0 are."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from argosy.sql.base.datatypes.user_types import map_fields
from argosy.sql.base.rows import Row
from argosy.sql.expression.nodes import Expression, Field, Operation, is_volatile
from argosy.sql.planner import plan
from argosy.sql.planner.binding.rules import DialectRules


def by_equality(groups: plan.GroupBy, rules: DialectRules) -> plan.Node:
    """Return a plan with the fields of `groups` that groups by equality keys. A group shows one of its values."""
    if all(rules.equality_key(each) is each for each in groups.keys):
        return groups
    source, values = groups.source, groups.keys
    if any(map(is_volatile, values)):  # A value and its key must come from one evaluation.
        inputs = tuple(Field("input", each.type, each.nullable, declared=each.declared) for each in values)
        source, values = plan.Project(source, (*source.fields, *values), (*source.fields, *inputs)), inputs
    keys = tuple(map(rules.equality_key, values))
    shown = [replace(each) for each in groups.fields]
    fields, aggregates = shown.copy(), list(groups.aggregates)
    for position, (key, value) in enumerate(zip(keys, values, strict=True)):
        if key is not value:
            fields[position] = Field("key", key.type, key.nullable)
            fields.append(shown[position])
            aggregates.append(plan.Aggregate("min", value, False))
    return plan.Project(plan.GroupBy(source, keys, tuple(aggregates), tuple(fields)), tuple(shown), groups.fields)


def distinct_rows(source: plan.Node, rules: DialectRules) -> plan.Node:
    """Return a plan for the rows of `source` without duplicates. Its fields may be copies."""
    values: tuple[Expression, ...] = source.fields
    groups = plan.GroupBy(source, values, (), tuple(map(replace, source.fields)))
    node = by_equality(groups, rules)
    return plan.Distinct(source) if node is groups else node


def row_equality_key(fields: Sequence[Field], rules: DialectRules) -> Callable[[Row], Row] | None:
    """Return the function by whose results rows are equal, or None if they compare as they are."""
    keys = [each.function if isinstance(each, Operation) else None for each in map(rules.equality_key, fields)]
    return partial(map_fields, keys) if any(keys) else None
