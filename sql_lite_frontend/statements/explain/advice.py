"""Suggestions of indexes for scans that discard nearly all of their rows.

The optimizer's own rules decide which conjuncts an index on a column could serve. Its estimates decide whether those
conjuncts are the ones that discard the rows.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from argosy.sql.base.errors import SEPARATOR
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.system.qualified import SearchPath
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.expression.nodes import Expression, referenced_fields, split_conjuncts
from argosy.sql.optimizer.estimates.rows import Estimator
from argosy.sql.optimizer.inverted import inverted_lookups
from argosy.sql.optimizer.search.spans import constrain
from argosy.sql.planner import plan
from argosy.sql.storage.descriptors import Index, Table
from argosy.sql.storage.terms import GIN, supported_classes

SUGGESTION_PREFIX = "suggestion: "
KEYS_MIN = 1_000
KEPT_SHARE_MAX = 0.1


class _Candidate(NamedTuple):
    """An index by the positions of its columns, and the conjuncts that it would serve."""

    conjuncts: list[Expression]
    equal: tuple[int, ...]
    bounded: tuple[int, ...] = ()
    method: str = ""


def suggest_index(scan: plan.Scan, keys: float, rows: float, estimator: Estimator, path: SearchPath) -> str | None:
    """Return a CREATE INDEX for a scan that has read `keys` keys to produce `rows` rows, if one would help."""
    if keys < KEYS_MIN or rows > KEPT_SHARE_MAX * keys:
        return None
    whole = estimator.table(scan)
    selectivity = estimator.over(whole.columns)
    best = min(_candidates(scan), key=lambda each: selectivity.of_all(each.conjuncts), default=None)
    if best is None or whole.rows * selectivity.of_all(best.conjuncts) > KEPT_SHARE_MAX * keys:
        return None
    table = scan.table
    if any(_serves(each, best) for each in (table.primary_index, *table.indexes)):
        return None
    columns = ", ".join(quote_identifier(table.columns[each].name) for each in best.equal + best.bounded)
    name = table.name if path.is_public or SEPARATOR in table.name else PUBLIC + SEPARATOR + table.name
    return f"CREATE INDEX ON {quote_identifier(name)} {best.method and f'USING {best.method} '}({columns})"


def _candidates(scan: plan.Scan) -> Iterator[_Candidate]:
    equal: dict[int, Expression] = {}
    bounded: dict[int, list[Expression]] = {}
    for conjunct in split_conjuncts(scan.original_condition or scan.condition):
        position = max((each.position for each in referenced_fields(conjunct)), default=None)
        if position is None or position >= len(scan.table.visible_columns):
            continue
        probe = replace(scan, condition=conjunct)
        index = Index(id=-1, name="", columns=(position,), suffix_columns=(), unique=False)
        span = constrain(probe, index).span
        if span.equal:
            equal[position] = conjunct
        elif not span.is_full:
            bounded.setdefault(position, []).append(conjunct)
        elif inverted_lookups(replace(probe, table=_with_gin(scan.table, index))):
            yield _Candidate([conjunct], (position,), method=GIN)
    if equal:
        yield _Candidate([*equal.values()], tuple(equal))
    for position in sorted(bounded.keys() - equal.keys()):
        yield _Candidate([*equal.values(), *bounded[position]], tuple(equal), (position,))


def _with_gin(table: Table, index: Index) -> Table:
    index = replace(index, method=GIN)
    return replace(table, indexes=(replace(index, term_classes=supported_classes(table, index)),))


def _serves(index: Index, candidate: _Candidate) -> bool:
    if index.predicate or index.method != candidate.method:
        return False
    count = len(candidate.equal)
    leading = index.columns if index.method else index.key_columns[:count]
    following = index.key_columns[count : count + len(candidate.bounded)]
    return set(candidate.equal) <= set(leading) and following == candidate.bounded
