"""The alternatives for reading a table: the spans of one index, or the keys that other indexes find."""

from collections.abc import Iterator
from dataclasses import replace
from math import ceil, prod
from typing import NamedTuple

from argosy.sql.base.limits import KEYS_MAX, SPANS_MAX
from argosy.sql.base.types import Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field, conjoin, split_conjuncts
from argosy.sql.optimizer.conditions import as_comparison, fixed_values, is_null, is_pattern_bound, negation
from argosy.sql.optimizer.disjunctions import Branches, branches_of
from argosy.sql.optimizer.estimates import cost
from argosy.sql.optimizer.estimates.cost import Cost
from argosy.sql.optimizer.estimates.rows import Estimator
from argosy.sql.optimizer.filter_pushdown import fold
from argosy.sql.optimizer.outer_joins import non_null_fields
from argosy.sql.optimizer.search.paths import Goal, Order, Path, Search
from argosy.sql.optimizer.search.spans import constrain, usable_indexes
from argosy.sql.optimizer.visitor import map_children
from argosy.sql.planner import effects, plan
from argosy.sql.planner.stored.host_data import has_doubtful_order
from argosy.sql.planner.stored.indexes import bind_index_predicate
from argosy.sql.storage.descriptors import Index
lazy from argosy.sql.optimizer.inverted import inverted_lookups

UNION_BRANCHES_MAX = 256
SHORT_LIST_VALUES = 8
FIRST_PAGE_MARGIN = 1.2


class _Keys(NamedTuple):
    """Sources of primary keys, the number of keys that they find, and the work of finding them."""

    sources: tuple[plan.Scan | plan.InvertedLookup, ...]
    rows: float
    work: float


def scan_paths(search: Search, scan: plan.Scan, goal: Goal) -> Iterator[Path]:
    """Yield the ways to read the rows of a scan in the order of `goal`."""
    candidates = []
    for index in usable_indexes(scan):
        candidate = _without_idle_bounds(search, constrain(scan, index))
        if candidate.is_point and candidate.span.is_single:  # Nothing is better, and one row has every order.
            yield Path(candidate, Cost(first=cost.ROUND_TRIP * (1 if candidate.is_covering else 2)))
            return
        candidates.append(candidate)
    fixed = fixed_values(scan.condition)
    order = tuple(each for each in goal.order if each.value not in fixed and nodes.referenced_fields(each.value))
    for candidate in candidates:
        is_useful = order or candidate.index.is_primary or candidate.index.predicate or not candidate.span.is_full
        if is_useful and (node := _in_order(candidate, order) or _with_nulls_apart(scan, candidate, order)):
            entries = _entries(search.estimator, candidate)
            if goal.share < 1:
                node = _expecting(node, entries.rows * goal.share)
            yield Path(node, _scan_cost(search.estimator, candidate, entries))
    if whole := _in_order(replace(scan, original_condition=scan.condition), order):
        for keys in _key_sets(search, scan):
            work = Cost(first=2 * cost.ROUND_TRIP + keys.work, rest=keys.rows * fetch_cost(search.estimator, scan))
            yield Path(replace(whole, key_sources=keys.sources), work)


def _without_idle_bounds(search: Search, scan: plan.Scan) -> plan.Scan:
    """Return a scan without the bounds from a LIKE pattern whose present value has no prefix."""
    span = scan.span
    for side, bound in ("low", span.low), ("high", span.high):
        if bound and is_pattern_bound(bound.value):
            search.has_chosen = True
            if not search.estimator.knowledge.is_set(bound.value):
                span = replace(span, low=None) if side == "low" else replace(span, high=None)
    return scan if span is scan.span else replace(scan, span=span)


def _expecting(node: plan.Node, entries: float) -> plan.Node:
    """Return a scan, or a union of scans, whose first page will probably hold the entries that are needed."""
    if isinstance(node, plan.Scan):
        return replace(node, limit_hint=Constant(ceil(entries * FIRST_PAGE_MARGIN), Type.INTEGER))
    return map_children(node, lambda each: _expecting(each, entries))


# -- order -----------------------------------------------------------------------------------------------------------


def _in_order(scan: plan.Scan, order: Order) -> plan.Scan | None:
    """Return the scan in the direction that produces `order`, or None if neither does."""
    if not order:
        return scan
    index = scan.index
    keys = [scan.key_expression(each) for each in index.entry_columns]
    unordered = {keys[each] for each in index.normalized}
    if scan.index_expressions and has_doubtful_order(scan.table, index):
        unordered.update(scan.index_expressions)
    known = {key for key, values in zip(keys, scan.span.equal, strict=False) if plan.is_single(values)}
    varying = iter([each for each in keys if each not in known])
    known -= unordered  # Values with one normalized key can still differ.
    reverse = None
    for wanted in order:
        if wanted.value in known:
            continue
        if scan.has_unique_key([each for each in known if not _can_be_null(scan, each)]):
            break
        if wanted.value != next(varying, None) or wanted.value in unordered or reverse not in (None, wanted.descending):
            return None
        if wanted.nulls_first == wanted.descending and _can_be_null(scan, wanted.value):
            return None
        reverse = wanted.descending
        known.add(wanted.value)
    return replace(scan, reverse=bool(reverse))


def _can_be_null(scan: plan.Scan, key: Expression) -> bool:
    if negation(is_null(key)) in split_conjuncts(scan.original_condition):
        return False
    if isinstance(key, Field):
        return not scan.table.columns[key.position].not_null and key not in non_null_fields(scan.original_condition)
    return key.nullable


def _with_nulls_apart(scan: plan.Scan, candidate: plan.Scan, order: Order) -> plan.Node | None:
    """Return two scans of the candidate's index for an order in which NULL is the greatest value of the first key."""
    first = order[0]
    if _in_order(candidate, (first._replace(nulls_first=not first.descending), *order[1:])) is None:
        return None
    nulls, values = (
        _in_order(constrain(replace(scan, condition=conjoin(scan.condition, test)), candidate.index), order)
        for test in (is_null(first.value), negation(is_null(first.value)))
    )
    if nulls is None or values is None:
        return None
    left, right = (nulls, values) if first.nulls_first else (values, nulls)
    return plan.SetOperation("union", True, left, right, scan.fields)


# -- costs -----------------------------------------------------------------------------------------------------------


def fetch_cost(estimator: Estimator, scan: plan.Scan) -> float:
    """Return the work of reading one row of a scan's table by its key."""
    return cost.KEY + cost.ROW + cost.BYTE * estimator.knowledge.table(scan.table).row_bytes


def span_cost(index: Index) -> float:
    """Return the work of finding one span of an index, which has a part in every bucket."""
    return cost.SPAN * (index.bucket_count or 1)


def _entries(estimator: Estimator, scan: plan.Scan) -> _Keys:
    """Return the number of entries in the spans of a scan, and the work of finding the spans."""
    table = estimator.table(scan)
    selectivity = estimator.over(table.columns)
    span = scan.span
    keys = [scan.key_expression(each) for each in scan.index.key_columns]
    count = prod(
        sum(selectivity.size_of(each) if plan.is_subquery_values(each) else 1.0 for each in values)
        for values in span.equal
    )
    if count > (KEYS_MAX if scan.is_point else SPANS_MAX):  # The scan reads everything between the values.
        return _Keys((scan,), table.rows, span_cost(scan.index))
    if scan.is_point:
        return _Keys((scan,), count, count * cost.KEY)
    share = prod(map(selectivity.among, keys, span.equal))
    if span.low or span.high:
        share *= selectivity.between(keys[len(span.equal)], span.low, span.high)
    if predicate := bind_index_predicate(scan.index, scan.all_fields):
        share *= selectivity.of_all(split_conjuncts(fold(predicate)))
    # Estimates of few rows are uncertain, and of two such scans the one with more constraints is the safer one.
    constraints = len(span.equal) + (bool(span.low) + bool(span.high) + bool(predicate)) / 3
    return _Keys((scan,), table.rows * share + 1 / (1 + constraints), count * span_cost(scan.index))


def _scan_cost(estimator: Estimator, scan: plan.Scan, entries: _Keys) -> Cost:
    span = scan.span
    bounds = sum(each not in (None, plan.ABOVE_NULL) for each in (span.low, span.high))
    surcharge = 0.0 if span.equal or scan.index.predicate else cost.UNBOUNDED_SCAN / 3**bounds
    work = Cost(first=cost.ROUND_TRIP + surcharge / 2, rest=entries.work + surcharge / 2)
    if not scan.is_point:  # All buckets of the first span are read before the first row.
        other_buckets = min(entries.work, span_cost(scan.index) - cost.SPAN)
        work = work.plus(first=other_buckets, rest=-other_buckets)
    if scan.index.is_primary:
        sent = entries.rows if scan.condition is None else min(entries.rows, estimator.rows(scan))
        size = entries.rows * estimator.knowledge.table(scan.table).row_bytes
        return work.plus(rest=sent * cost.ROW + (entries.rows - sent) * cost.SKIPPED_ROW + size * cost.BYTE)
    work = work.plus(rest=entries.rows * cost.ROW)
    if scan.is_covering:
        return work
    # Conditions on the further columns of an entry are evaluated before its row is fetched.
    further = scan.index.entry_columns[len(span.equal) + bool(span.low or span.high) :]
    on_entries = (
        conjunct
        for conjunct in split_conjuncts(scan.condition)
        if all(each.position in further for each in nodes.referenced_fields(conjunct))
    )
    fetched = entries.rows * estimator.over(estimator.table(scan).columns).of_all(on_entries)
    return work.plus(first=cost.ROUND_TRIP, rest=fetched * fetch_cost(estimator, scan))


# -- sets of keys ----------------------------------------------------------------------------------------------------


def _key_sets(search: Search, scan: plan.Scan) -> Iterator[_Keys]:
    """Yield the searches of GIN indexes, and a union for each OR whose branches can all use an index."""
    for lookup in inverted_lookups(scan):
        rows = search.estimator.found_by(lookup, scan)
        yield _Keys((lookup,), rows, cost.SPAN * len(lookup.tests) + rows * cost.ROW)
    conjuncts = split_conjuncts(scan.condition)
    disjunctions = [branches for each in conjuncts if len(branches := branches_of(each)) > 1]
    others = [each for each in conjuncts if len(branches_of(each)) == 1]
    for branches in disjunctions:
        if len(branches) > UNION_BRANCHES_MAX or _is_list(branches):
            continue
        parts = []
        for branch in branches:
            source = replace(scan, condition=conjoin(*branch, *others))
            if effects.one_time_part(conjoin(*branch)):
                search.has_chosen = True  # Other values of the parameters may need another plan.
            if not search.estimator.knowledge.can_pass(conjoin(*branch)):
                parts.append(_Keys((source,), rows=0.0, work=0.0))  # It reads the table only if it has to.
                continue
            if (part := _cheapest_keys(search, source)) is None:
                break
            parts.append(part)
        else:
            sources = tuple(source for each in parts for source in each.sources)
            yield _Keys(sources, sum(each.rows for each in parts), sum(each.work for each in parts))


def _is_list(branches: Branches) -> bool:
    """Return whether an OR is a long list of values for one column, which becomes the spans of one scan."""
    if len(branches) <= SHORT_LIST_VALUES or any(len(each) > 1 for each in branches):
        return False
    tests = {comparison and comparison[:2] for comparison in (as_comparison(each) for (each,) in branches)}
    return len(tests) == 1 and any(each and each[1] == "=" for each in tests)


def _cheapest_keys(search: Search, scan: plan.Scan) -> _Keys | None:
    if not search.is_thorough:
        return None
    search.effort += 1
    candidates = list(_key_sets(search, scan))
    for index in usable_indexes(scan):
        source = _without_idle_bounds(search, constrain(scan, index))
        if not source.span.is_full or index.predicate:
            entries = _entries(search.estimator, source)
            candidates.append(entries._replace(work=entries.work + entries.rows * cost.ROW))
    fetch = fetch_cost(search.estimator, scan)
    return min(candidates, key=lambda each: each.work + each.rows * fetch, default=None)
