"""The rule that tells the scans of system tables which values of their key columns matter.

The values come from a condition such as IN, or from the other side of a join. That side's scan then runs twice, which
is cheap, because its rows are cached in memory. All conditions and joins stay, so the rule suits any join order.
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from argosy.sql.base.system.keys import TABLE_KEYS, Key
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, split_conjuncts
from argosy.sql.optimizer.visitor import map_children, transform_up
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binding.session import call_session
lazy from argosy.sql.optimizer.conditions import equality_operands, split_movable

NO_KEY = max(Key) + 1
# The patterns that match one name only. psql writes each name as such a regular expression.
_EXACT_PATTERNS = {"~": re.compile(r"\^\(([\w ]+)\)\$"), "like": re.compile(r"([^%_\\]+)")}


class _Input:
    """A scan with the filter above it. A lower `rank` means fewer rows, and `feeds` can narrow it further."""

    def __init__(self, scan: plan.SystemScan, condition: Expression | None) -> None:
        self.keys = TABLE_KEYS.get(scan.name, {})
        self.condition = condition
        listed = (_listed_values(scan, each) for each in split_conjuncts(condition))
        self.scan = replace(scan, key_sources=tuple(each for each in listed if each and each.column in self.keys))
        columns = [each.name for each in scan.keys] + [each.column for each in self.scan.key_sources]
        self.rank = min((self.keys.get(each, NO_KEY) for each in columns), default=NO_KEY) if self.keys else 0
        self.feeds: list[_Feed] = []
        self.is_fed = False
        self.is_final = False

    def add_source(self, column: str, query: plan.Node, value: Field) -> None:
        """Restrict a column to the values that a query has in one of its fields."""
        source = plan.SystemKeySource(column, plan.Project(query, (value,), (replace(value),)))
        self.scan = replace(self.scan, key_sources=(*self.scan.key_sources, source))

    def rank_with(self, feed: "_Feed") -> int:
        """Return the rank that a feed would give."""
        return max(self.keys[feed.column], feed.origin.rank) if feed.origin.is_final else NO_KEY

    def best_rank(self) -> int:
        """Return the rank with all feeds that are ready."""
        return min([self.rank, *map(self.rank_with, self.feeds)])

    def finish(self) -> None:
        """Use the best feed, and those that are not fed themselves. More could make the plan grow exponentially."""
        useful = [each for each in self.feeds if self.rank_with(each) < NO_KEY and self.rank > Key.SCHEMA_ITSELF]
        for feed in sorted(useful, key=self.rank_with):
            origin = feed.origin
            if not (self.is_fed and origin.is_fed):
                self.add_source(feed.column, plan.with_filter(origin.scan, origin.condition), feed.value)
                self.is_fed = True
        self.rank = self.best_rank()
        self.is_final = True


class _Feed(NamedTuple):
    """The fact that a join drops each row whose `column` is not the `value` of some row of `origin`."""

    column: str
    origin: _Input
    value: Field


def add_system_keys(root: plan.Node) -> plan.Node:
    """Give the system scans their `key_sources`, starting from the most selective scan."""
    if not any(isinstance(each, plan.SystemScan) for each in plan.walk(root)):
        return root
    root = transform_up(root, replace)  # Each scan now appears once, so its identity names its place.
    parts = list(plan.walk(root))
    conditions = {id(each.source): _stable_part(each.condition) for each in parts if isinstance(each, plan.Filter)}
    inputs = {id(each): _Input(each, conditions.get(id(each))) for each in parts if isinstance(each, plan.SystemScan)}
    for each in parts:
        if isinstance(each, plan.Join) and not each.full:
            _add_feeds(inputs, each, source=each.left, target=each.right)
            if each.kind in ("inner", "semi"):
                _add_feeds(inputs, each, source=each.right, target=each.left)
    for each_input in inputs.values():
        each_input.is_final = not each_input.feeds
    while waiting := [each for each in inputs.values() if not each.is_final]:
        min(waiting, key=_Input.best_rank).finish()

    def rebuild(node: plan.Node) -> plan.Node:
        new = inputs[id(node)].scan if id(node) in inputs else map_children(node, rebuild)
        if isinstance(node, plan.Join) and isinstance(new, plan.Join) and node.shares_right:
            # A key source can make the right side depend on the outer row.
            return replace(new, shares_right=plan.parameters_in(new.right) <= plan.parameters_in(node.right))
        return new

    return rebuild(root)


def _stable_part(condition: Expression) -> Expression | None:
    movable, _ = split_movable(split_conjuncts(condition))
    return nodes.conjoin(*movable)


def _add_feeds(inputs: dict[int, _Input], join: plan.Join, source: plan.Node, target: plan.Node) -> None:
    """Record what one side of a join implies for the other, whose rows without a match have no effect."""
    for key, value in _equal_fields(join):
        restricted = _origin(target, key)
        if restricted is None or value not in source.fields:
            continue
        fed = inputs[id(restricted.scan)]
        column = restricted.field.name
        if column not in fed.keys:
            continue
        if (origin := _origin(source, value)) is not None:
            fed.feeds.append(_Feed(column, inputs[id(origin.scan)], origin.field))
        elif _is_constant(source):
            fed.add_source(column, source, value)
            fed.rank = min(fed.rank, fed.keys[column])


def _equal_fields(join: plan.Join) -> Iterator[tuple[Field, Field]]:
    pairs = [*zip(join.left_keys, join.right_keys, strict=True), *zip(join.right_keys, join.left_keys, strict=True)]
    pairs += [pair for each in split_conjuncts(join.condition) for pair in equality_operands(each)]
    return ((one, other) for one, other in pairs if isinstance(one, Field) and isinstance(other, Field))


def _is_constant(node: plan.Node) -> bool:
    leaves = (each for each in plan.walk(node) if isinstance(each, plan.Leaf))
    return all(isinstance(each, plan.Values) for each in leaves) and not effects.has_effect(node)


class _Column(NamedTuple):
    scan: plan.SystemScan
    field: Field


def _origin(node: plan.Node, value: Expression) -> _Column | None:
    """Return the column that a node passes on as `value`.

    Without the scan's rows for some value, the node's rows differ only in those that have that value or NULL.
    """
    if not isinstance(value, Field) or value not in node.fields:
        return None
    match node:
        case plan.SystemScan():
            return _Column(node, value)
        case plan.Join():
            return _origin(node.left, value) or _origin(node.right, value)
        case plan.Project() if not any(map(effects.is_volatile, node.expressions)):
            return _origin(node.source, node.expressions[node.fields.index(value)])
        case plan.GroupBy() if value in node.fields[: len(node.keys)]:
            return _origin(node.source, node.keys[node.fields.index(value)])
        case plan.Filter() | plan.Sort() | plan.Distinct() | plan.ProjectSet() | plan.Apply() | plan.Lateral():
            return _origin(node.source, value)
    return None


def _listed_values(scan: plan.SystemScan, conjunct: Expression) -> plan.SystemKeySource | None:
    """Return the values to which a condition restricts a column, or None."""
    match conjunct:
        case Operation("pg_table_is_visible", (_, Field(name="oid"))) if scan.name == "pg_class":
            compute = partial(call_session, "searched_schemas")
            schemas = Operation("searched_schemas", (scan.environment,), Type.INTEGER.array, False, compute)
            return _source("relnamespace", [schemas])
        case Operation("or", alternatives):
            return _union([_listed_values(scan, each) for each in alternatives])
        case Operation("=" | "in" | "= any" | "among", (Field(name=column), *values)):
            return None if nodes.referenced_fields(*values) else _source(column, values)
        case Operation("~" | "like" as operator, (Field(name=column), Constant(str(pattern)))):
            exact = _EXACT_PATTERNS[operator].fullmatch(pattern)
            return None if exact is None else _source(column, [Constant(exact[1], Type.TEXT)])
    return None


def _union(sources: list[plan.SystemKeySource | None]) -> plan.SystemKeySource | None:
    columns: set[str] = set()
    values: list[Expression] = []
    for each in sources:
        if each is None or not isinstance(each.query, plan.Values):
            return None
        columns.add(each.column)
        values += [value for (value,) in each.query.rows]
    return _source(columns.pop(), values) if len(columns) == 1 else None


def _source(column: str, values: list[Expression]) -> plan.SystemKeySource:
    field = Field(column, values[0].type, True)
    return plan.SystemKeySource(column, plan.Values((field,), tuple((each,) for each in values)))
