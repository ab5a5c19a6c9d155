"""The rules for constant folding and filter pushdown."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from operator import is_

from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.text_search.queries import TsQuery
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.types import INEXACT_TYPES, Type
from argosy.sql.expression import nodes
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation, conjoin, split_conjuncts
from argosy.sql.optimizer.constant_propagation import implied_for_matches
from argosy.sql.optimizer.projection_merge import trivial_outputs
from argosy.sql.optimizer.visitor import is_bound_by, original_value, transform_up
from argosy.sql.planner import effects, plan
lazy from argosy.sql.optimizer.conditions import equality_operands, split_movable
lazy from argosy.sql.optimizer.user_keys import narrow_key_scan
lazy from argosy.sql.planner.stored.indexes import bind_index_expressions

COPIED_KEYS_MAX = 64  # A condition with more uses of computed group keys stays, or each grouping could multiply it.
TRUE = Constant(True, Type.BOOLEAN)
Conjuncts = tuple[Expression, ...]


def fold_constants(root: plan.Node) -> plan.Node:
    """Evaluate constant subexpressions. One that raises an error is kept, so that it fails only if reached."""
    return transform_up(root, lambda node: _map_expressions(node, fold))


def _map_expressions(node: plan.Node, transform: Callable[[Expression], Expression]) -> plan.Node:
    match node:
        case plan.Filter() | plan.Join() if node.condition is not None:
            return replace(node, condition=transform(node.condition))
        case plan.Project():
            return replace(node, expressions=tuple(map(transform, node.expressions)))
        case plan.Series():
            return replace(node, start=transform(node.start), stop=transform(node.stop), step=transform(node.step))
        case plan.Values():
            return replace(node, rows=tuple(tuple(map(transform, row)) for row in node.rows))
        case plan.GroupBy():
            aggregates = (
                each if each.argument is None else replace(each, argument=transform(each.argument))
                for each in node.aggregates
            )
            return replace(node, keys=tuple(map(transform, node.keys)), aggregates=tuple(aggregates))
    return node


def fold(expression: Expression) -> Expression:
    """Return the expression with its constant parts evaluated."""
    allow_pause()
    if not isinstance(expression, Operation):
        return expression
    arguments = tuple(map(fold, expression.arguments))
    folded = expression if all(map(is_, arguments, expression.arguments)) else replace(expression, arguments=arguments)
    if folded.volatile or not all(isinstance(each, Constant) for each in folded.arguments):
        return _fold_logic(folded) if folded.name in ("and", "or") and folded.function is None else folded
    try:
        return Constant(compile_scalar(folded)(()), folded.type)
    except SqlError:
        return folded


def _fold_logic(logic: Operation) -> Expression:
    """Remove the operands TRUE and FALSE from an AND or an OR. One that decides the result replaces all others."""
    decisive = Constant(logic.name == "or", Type.BOOLEAN)
    if decisive in logic.arguments and not effects.is_volatile(logic):
        return decisive
    neutral = Constant(not decisive.value, Type.BOOLEAN)
    operands = tuple(each for each in logic.arguments if each != neutral)
    if len(operands) == len(logic.arguments):
        return logic
    return (
        operands[0] if len(operands) == 1 and operands[0].type is Type.BOOLEAN else replace(logic, arguments=operands)
    )


def push_filters(root: plan.Node) -> plan.Node:
    """Move each conjunct down to the lowest node that provides all of its fields, ideally into a scan.

    A filter above an outer join is not pushed into its right side. There it would turn matched left rows into
    NULL-padded ones instead of removing them. A FULL JOIN pads both sides.

    A volatile conjunct stays in a filter, where it is evaluated once for each row and is hidden from the rules that
    choose spans and join keys. So do the conjuncts that it guards.
    """
    return transform_up(root, _push_filter)


def _push_filter(node: plan.Node) -> plan.Node:
    if isinstance(node, plan.Filter):
        return push_conjuncts(node.source, split_conjuncts(node.condition))
    if isinstance(node, plan.Join) and node.condition is not None and not node.full:
        movable, pinned = split_movable(split_conjuncts(node.condition))
        left, right, rest = _partition_conjuncts(node, movable)
        if node.kind in ("left", "anti"):
            right += tuple(each for each in rest if isinstance(each, Constant))  # ON FALSE needs no right rows.
            left, rest = (), (*left, *rest)
        condition = conjoin(*rest) if node.kind == "inner" else conjoin(*rest, *pinned)
        pushed = replace(
            node, left=push_conjuncts(node.left, left), right=push_conjuncts(node.right, right), condition=condition
        )
        return plan.with_filter(pushed, conjoin(*pinned)) if node.kind == "inner" else pushed
    return node


def _partition_conjuncts(node: plan.Join, conjuncts: Iterable[Expression]) -> tuple[Conjuncts, Conjuncts, Conjuncts]:
    """Split conjuncts into those that use only the left side, those that use only the right side, and the rest."""
    left: list[Expression] = []
    right: list[Expression] = []
    rest: list[Expression] = []
    for conjunct in conjuncts:
        if any(each.name == "@@" for each in plan.operations_in(conjunct)):
            conjunct = nodes.substitute(conjunct, _fixed_queries(node).get)
        if is_bound_by(conjunct, node.left):
            left.append(conjunct)
        elif is_bound_by(conjunct, node.right):
            right.append(conjunct)
        else:
            rest.append(conjunct)
    return tuple(left), tuple(right), tuple(rest)


def _fixed_queries(node: plan.Node) -> dict[Expression, Expression]:
    """Return the values of the tsquery fields that are the same in all rows, as in `FROM t, to_tsquery('a') q`.

    With the value in place of the field, a match is a condition on one table, which an index can serve.
    """
    values: dict[Expression, Expression] = {}
    match node:
        case plan.Join(full=False):
            return _fixed_queries(node.left) | (_fixed_queries(node.right) if node.kind == "inner" else {})
        case plan.Project():
            known = _fixed_queries(node.source)
            values = {field: known.get(each, each) for field, each in zip(node.fields, node.expressions, strict=True)}
        case plan.ProjectSet(calls=(call,)) if call.is_scalar:
            values = {call.fields[0]: call.arguments[0]}
    return {
        field: fold(value)
        for field, value in values.items()
        if field.type is TsQuery.storage and not nodes.referenced_fields(value) and not effects.is_volatile(value)
    }


def push_conjuncts(node: plan.Node, conjuncts: Conjuncts) -> plan.Node:
    """Return `node` filtered by `conjuncts`, each of which is evaluated as early as possible."""
    conjuncts = tuple(each for each in conjuncts if each != TRUE)
    if not conjuncts:
        return node
    movable, pinned = split_movable(conjuncts)
    if pinned:
        return plan.with_filter(push_conjuncts(node, movable), conjoin(*pinned))
    match node:
        case plan.Scan():
            known = split_conjuncts(node.condition)
            return replace(node, condition=conjoin(*known, *(each for each in conjuncts if each not in known)))
        case plan.SystemScan():
            return _push_keys(node, conjuncts)
        case plan.Join() if not node.full:
            return _push_into_join(node, conjuncts)
        case plan.Filter():
            return push_conjuncts(node.source, (*split_conjuncts(node.condition), *conjuncts))
        case plan.Distinct() | plan.Sort() | plan.Lock(limit=None, offset=None):
            return replace(node, source=push_conjuncts(node.source, conjuncts))
        case plan.Project():
            if isinstance(node.source, plan.ProjectSet) and node.source.calls[0].reads_keys:
                node = narrow_key_scan(node, conjuncts)
            return _push_through(node, conjuncts, trivial_outputs(node) | _indexed_outputs(node, conjuncts))
        case plan.GroupBy() if node.keys:
            keys = zip(node.fields, node.keys, strict=False)
            return _push_through(node, conjuncts, {field: key for field, key in keys if not effects.is_volatile(key)})
        case plan.Apply() | plan.ProjectSet() | plan.Lateral():
            return _push_to_source(node, conjuncts)
        case plan.Window() | plan.DistinctOn():
            return _push_to_partitions(node, conjuncts)
        case plan.SetOperation():
            return _push_into_operands(node, conjuncts)
    return plan.with_filter(node, conjoin(*conjuncts))


def _indexed_outputs(node: plan.Project, conjuncts: Conjuncts) -> dict[Expression, Expression]:
    """Return the tested outputs that an index holds, unless a test can reject a value.

    Such a test, or any other output, might fail for a row that the query has filtered out.
    """
    rejecting = [each for each in conjuncts if effects.may_fail_for_some_rows(each)]
    tested = nodes.referenced_fields(*conjuncts).keys() - nodes.referenced_fields(*rejecting).keys()
    pairs = zip(node.fields, node.expressions, strict=True)
    return {
        field: value
        for field, value in pairs
        if field in tested and isinstance(value, Operation) and _is_indexed(value, node.source)
    }


def _is_indexed(value: Expression, node: plan.Node) -> bool:
    match node:
        case plan.Scan():
            complete = (each for each in node.table.indexes if not (each.predicate or each.building or each.is_inert))
            return any(value in map(fold, bind_index_expressions(each, node.all_fields)) for each in complete)
        case plan.Project():
            return _is_indexed(nodes.substitute(value, trivial_outputs(node).get), node.source)
    return any(_is_indexed(value, each) for each in plan.children(node) if is_bound_by(value, each))


def _push_into_join(node: plan.Join, conjuncts: Conjuncts) -> plan.Node:
    left, right, rest = _partition_conjuncts(node, conjuncts)
    implied = _partition_conjuncts(node, implied_for_matches(node, left))[1]
    node = replace(node, left=push_conjuncts(node.left, left))
    if node.kind != "inner":
        return plan.with_filter(replace(node, right=push_conjuncts(node.right, implied)), conjoin(*right, *rest))
    right += tuple(each for each in implied if each not in right)
    return replace(node, right=push_conjuncts(node.right, right), condition=conjoin(node.condition, *rest))


def _push_to_partitions(node: plan.Window | plan.DistinctOn, conjuncts: Conjuncts) -> plan.Node:
    """Push down the conjuncts that keep or discard whole partitions."""
    keys = {
        original_value(node.source, each) for each in (node.partition if isinstance(node, plan.Window) else node.keys)
    }
    fields = [each for each in node.source.fields if original_value(node.source, each) in keys]
    kept = list(filter(_tells_equal_values_apart, conjuncts))
    pushed = _push_through(node, tuple(each for each in conjuncts if each not in kept), {each: each for each in fields})
    return plan.with_filter(pushed, conjoin(*kept))


def _tells_equal_values_apart(conjunct: Expression) -> bool:
    """Return whether a conjunct passes a field to a function that may treat 1.0 and 1.00 differently."""
    calls = (each for each in plan.operations_in(conjunct) if each.function and each.name not in ("in", "= any"))
    types = (each.type.element or each.type for each in nodes.referenced_fields(*calls))
    return any(each in INEXACT_TYPES or each in (Type.JSONB, RECORD) for each in types)


def _push_to_source(node: plan.Apply | plan.ProjectSet | plan.Lateral, conjuncts: Conjuncts) -> plan.Node:
    """Push down the conjuncts that use none of the fields which `node` adds to its source."""
    added = set(node.fields).difference(node.source.fields)
    rest = tuple(each for each in conjuncts if not added.isdisjoint(nodes.referenced_fields(each)))
    source = push_conjuncts(node.source, tuple(each for each in conjuncts if each not in rest))
    return plan.with_filter(replace(node, source=source), conjoin(*rest))


def _push_into_operands(node: plan.SetOperation, conjuncts: Conjuncts) -> plan.Node:
    def push(operand: plan.Node) -> plan.Node:
        mapping = dict[Expression, Expression](zip(node.fields, operand.fields, strict=True))
        return push_conjuncts(operand, tuple(nodes.substitute(each, mapping.get) for each in conjuncts))

    # INTERSECT and EXCEPT need no filter on the right side, whose fields may be nullable where the output's are not.
    return replace(node, left=push(node.left), right=push(node.right) if node.operator == "union" else node.right)


def _push_keys(scan: plan.SystemScan, conjuncts: Conjuncts) -> plan.Node:
    """Turn each equality of a column with a value into a key of the scan. A correlated subquery then reads few rows."""
    rest = []
    for conjunct in conjuncts:
        for key, value in equality_operands(conjunct):
            if type(key) is Field and not nodes.referenced_fields(value):
                scan = replace(scan, keys=(*scan.keys, key), values=(*scan.values, value))
                break
        else:
            rest.append(conjunct)
    return plan.with_filter(scan, conjoin(*rest))


def _push_through(
    node: plan.Project | plan.GroupBy | plan.Window | plan.DistinctOn,
    conjuncts: Conjuncts,
    mapping: dict[Expression, Expression],
) -> plan.Node:
    """Push down the conjuncts whose fields are all in `mapping`, which has their values in the source."""
    pushable, rest = [], []
    for conjunct in conjuncts:
        values = [mapping.get(each) for each in nodes.walk(conjunct) if isinstance(each, Field)]
        if all(values) and sum(isinstance(each, Operation) for each in values) <= COPIED_KEYS_MAX:
            pushable.append(nodes.substitute(conjunct, mapping.get))
        else:
            rest.append(conjunct)
    pushed = replace(node, source=push_conjuncts(node.source, tuple(pushable)))
    return plan.with_filter(pushed, conjoin(*rest))
