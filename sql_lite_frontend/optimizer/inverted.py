"""The searches of GIN indexes that a scan's condition allows, and the shares of rows that they find."""

from collections.abc import Callable, Sequence
from math import prod

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.base.values import ilike, like, like_literals
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Operation, split_conjuncts
from argosy.sql.optimizer.filter_pushdown import fold
from argosy.sql.optimizer.implication import implies
from argosy.sql.planner import effects, plan
from argosy.sql.planner.stored.host_data import is_outdated
from argosy.sql.planner.stored.indexes import bind_index_predicate, key_expressions
from argosy.sql.storage.descriptors import Index
from argosy.sql.storage.statistics.model import ColumnStatistics, TableStatistics
from argosy.sql.storage.terms import OPERATOR_CLASSES, is_prefix, term_query

COMMUTED = {"@>": "<@", "<@": "@>", "&&": "&&", "@@": "@@"}
OPERATORS_OF_FUNCTIONS = {"jsonb_exists": "?", "jsonb_exists_any": "?|", "jsonb_exists_all": "?&"}
DEFAULT_TERM_SHARE = 0.002


def inverted_lookups(scan: plan.Scan) -> list[plan.InvertedLookup]:
    """Return a lookup for each built GIN index that can serve the condition."""
    lookups = []
    for index in scan.table.indexes:
        if not index.term_classes or index.building or is_outdated(scan.table, index):
            continue
        keys = [fold(each) for each in key_expressions(index, scan.all_fields)]
        tests = {each: test for each in split_conjuncts(scan.condition) if (test := _term_test(each, index, keys))}
        predicate = bind_index_predicate(index, scan.all_fields)
        if tests and (predicate is None or implies(scan.condition, fold(predicate))):
            lookups.append(plan.InvertedLookup(index, tuple(tests), tuple(tests.values())))
    return lookups


def _term_test(conjunct: Expression, index: Index, keys: Sequence[Expression]) -> plan.TermTest | None:
    """Return the conjunct as a test of one of the index's keys, or None if it is not one."""
    if not isinstance(conjunct, Operation) or effects.is_volatile(conjunct):
        return None
    arguments = conjunct.arguments
    if conjunct.function in (like, ilike):
        arguments = arguments[0], fold(Operation("literals of", arguments[1:], Type.TEXT, True, _without_escapes))
    if len(arguments) != 2:
        return None
    tested, operand = arguments
    operator = OPERATORS_OF_FUNCTIONS.get(conjunct.name, conjunct.name)
    if operator in COMMUTED and nodes.referenced_fields(operand):
        tested, operand = operand, tested
        operator = COMMUTED[operator]
    if nodes.referenced_fields(operand):
        return None
    if isinstance(tested, Operation) and tested.name == plan.NORMALIZED:
        tested = tested.arguments[0]
    for offset, name in enumerate(index.term_classes):
        if name and operator in OPERATOR_CLASSES[name].queries and keys[offset] == tested:
            return plan.TermTest(offset, operator, operand)
    return None


def _without_escapes(pattern: str, escape: str = "") -> str:
    """Return a pattern with only the wildcard `%`, which matches all that the given one does."""
    return "%".join(like_literals(pattern, escape))


def lookup_share(
    lookup: plan.InvertedLookup, statistics: TableStatistics, value_of: Callable[[Expression], Constant | None]
) -> float:
    """Estimate the share of the table's rows that a lookup finds. `value_of` returns None for an unknown value."""
    known = statistics.terms.get(lookup.index.id)
    common = {} if known is None else known.common
    other_share = DEFAULT_TERM_SHARE if known is None else _uncommon_share(known, statistics.rows)

    def share_of(term: bytes) -> float:
        if is_prefix(term):
            return min(1.0, other_share + sum(share for each, share in common.items() if each.startswith(term)))
        return common.get(term, other_share)

    shares = []
    for test in lookup.tests:
        operand = value_of(test.operand)
        if operand is None:
            shares.append(DEFAULT_TERM_SHARE if known is None else min(1.0, known.width / known.distinct))
            continue
        try:
            query = term_query(lookup.index, test.offset, test.operator, operand.value)
        except SqlError:  # The statement fails only if it evaluates the operand for a row.
            continue
        shares += [1.0 - prod(1.0 - share_of(term) for term in sorted(terms)) for terms in query]
    # The terms of one value are often correlated, and a lookup may fetch all rows of its rarest set.
    return min(shares, default=1.0)


def _uncommon_share(terms: ColumnStatistics, rows: float) -> float:
    """Return the average share of the terms that are not listed as common, and at least that of one row."""
    average = (terms.width - sum(terms.common.values())) / max(1.0, terms.distinct - len(terms.common))
    return min(1.0, max(average, 1.0 / max(rows, 1.0)))
