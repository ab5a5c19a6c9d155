"""The verification that each node finds the fields that it uses in its input, and that their types agree.

Fields compare by identity and carry their type. Types can therefore disagree only where one field takes the values of
an expression, or of another field by position. One pass visits each node and each expression once.
"""

from collections.abc import Iterable, Sequence

from argosy.sql.base.pausing import paced
from argosy.sql.base.types import Type, Typed
from argosy.sql.expression.nodes import Expression, Field, Operation
from argosy.sql.optimizer.verification.orders import verify_input_order
from argosy.sql.planner import plan
lazy from argosy.sql.optimizer.verification.errors import invalid_plan

Fields = tuple[Field, ...]
SINGLE_COLUMN_KINDS = ("scalar", "in", "any", "array", "array of arrays")


def verify_statement(root: plan.Root, columns: Sequence[str], init_plans: Iterable[plan.InitPlan]) -> None:
    """Raise XX000 unless a statement's plan, which has these result columns, and its subqueries are valid."""
    for each in init_plans:
        _check_subquery(each, verify(each.query))
    _check_width(root, verify(root), len(columns))


def verify(root: plan.Root) -> Sequence[Expression]:
    """Raise XX000 unless a plan is valid. Returns the columns of its result."""
    return _verify_write(root) if isinstance(root, plan.Write) else _verify_node(root)


def _verify_node(node: plan.Node) -> Fields:
    """Verify a node and those below it, and return its output."""
    if isinstance(node, plan.Leaf):
        _verify_leaf(node)
        return node.fields
    if isinstance(node, plan.Binary):
        _verify_binary(node, _verify_node(node.left), _verify_node(node.right))
        return node.fields
    source = _verify_node(node.source)
    _check_uses(node, plan.row_expressions(node), source)
    output = _output(node, source)
    verify_input_order(node)
    return output


def _verify_leaf(node: plan.Leaf) -> None:
    match node:
        case plan.Scan():
            _verify_scan(node)
        case plan.Values():
            for row in node.rows:
                _check_uses(node, row, ())
                _check_types(node, row, node.fields)
        case plan.Series():
            _check_uses(node, (node.start, node.stop, node.step), ())
            _check_uses(node, (node.successor,), node.successor_fields)
        case plan.SystemScan():
            _check_uses(node, node.values, ())
            _check_width(node, node.values, len(node.keys))
            for each in node.key_sources:
                _check_width(each, _verify_node(each.query), 1)


def _verify_scan(scan: plan.Scan) -> None:
    _check_types(scan, scan.all_fields, scan.table.columns)
    for position, field in enumerate(scan.all_fields):
        if field.position != position:
            raise invalid_plan(scan, f"takes {field} for column {scan.table.columns[position].name}")
    _check_uses(scan, (*scan.fields, scan.condition, *scan.index_expressions), scan.all_fields)
    constants = [scan.limit_hint]
    for values in scan.span.equal:
        constants += values
    for bound in filter(None, (scan.span.low, scan.span.high)):
        constants += (bound.value, *bound.further)
    for source in scan.key_sources:
        if isinstance(source, plan.Scan):
            _verify_scan(source)
        else:
            constants += (each.operand for each in source.tests)
    _check_uses(scan, constants, ())


def _verify_binary(node: plan.Binary, left: Fields, right: Fields) -> None:
    if not isinstance(node, plan.Join):
        _check_types(node, left, node.fields)
        _check_types(node, right, node.fields)
        if isinstance(node, plan.SetOperation) and node.order:
            _check_uses(node, (each.field for each in node.order), node.fields)
            verify_input_order(node)
        return
    _check_uses(node, node.left_keys, left)
    _check_uses(node, node.right_keys, right)
    _check_width(node, node.right_keys, len(node.left_keys))
    _check_uses(node, (node.condition,), left + right)
    if node.lookup and not _index_begins_with(node.right, node.right_keys):
        raise invalid_plan(node, "looks up keys with which its index does not begin")


def _index_begins_with(scan: plan.Node, keys: tuple[Expression, ...]) -> bool:
    return isinstance(scan, plan.Scan) and keys == tuple(map(scan.key_expression, scan.index.key_columns[: len(keys)]))


def _output(node: plan.Unary | plan.Correlated, source: Fields) -> Fields:
    """Check what is particular to a kind of node, and return its output. `node.fields` would descend the plan again."""
    match node:
        case plan.Project():
            _check_types(node, node.expressions, node.fields)
            return node.fields
        case plan.GroupBy():
            keys = node.fields[: len(node.keys)]
            _check_width(node, node.fields, len(node.keys) + len(node.aggregates))
            _check_types(node, node.keys, keys)
            _check_uses(node, (each.field for each in node.order), keys)
            return node.fields
        case plan.Apply() | plan.Lateral():
            return source + _verify_correlated(node)
        case plan.Window():
            _check_width(node, node.results, len(node.calls))
            return source + node.results
        case plan.ProjectSet():
            return source + node.results
        case plan.Limit() | plan.Lock():
            _check_uses(node, (node.limit, node.offset), ())
        case plan.Materialize():
            _check_uses(node, node.values, ())
            _check_width(node, node.values, len(node.keys))
            _check_uses(node, (node.condition,), node.source.all_fields)
        case plan.AdaptiveScan() if _verify_node(node.cached) != source:
            raise invalid_plan(node, "has other columns with its cache than without")
    return source


def _verify_correlated(node: plan.Correlated) -> Fields:
    """Verify a correlated subquery, and return the fields that it adds to each row."""
    columns = _verify_node(node.query)
    _check_width(node, node.arguments, len(node.positions))
    if isinstance(node, plan.Lateral):
        return columns
    _check_subquery(node, columns)
    if node.kind == "scalar":
        _check_types(node, columns, (node.result_field,))
    return (node.result_field,)


def _verify_write(write: plan.Write) -> Sequence[Expression]:
    source = _verify_node(write.source)
    if isinstance(write, plan.Merge):
        for action in write.actions:
            _verify_write(action)
        return ()
    columns = write.table.columns
    returning = write.returning
    if isinstance(write, plan.Insert):
        _check_types(write, source, columns)
        if write.conflict and (update := write.conflict.update):
            _check_uses(update, (update.condition, *update.row), update.fields)
            _check_types(update, update.row, (*(columns[each] for each in update.old_positions), *columns))
            _verify_checks(update.checks)
    else:
        old = [columns[each] for each in write.old_positions]
        new = columns if isinstance(write, plan.Update) else ()
        _check_types(write, source, (*old, *new, *(returning.others if returning else ())))
    if not isinstance(write, plan.Delete):
        _verify_checks(write.checks)
    if returning is None:
        return ()
    _check_uses(returning, returning.expressions, returning.fields)
    return returning.expressions


def _verify_checks(checks: plan.CheckConstraints | None) -> None:
    if checks is not None:
        _check_uses(checks, (condition for _, condition in checks.conditions), checks.fields)


def _check_subquery(subquery: plan.Apply | plan.InitPlan, columns: Sequence[Expression]) -> None:
    if subquery.kind in SINGLE_COLUMN_KINDS:
        _check_width(subquery, columns, 1)


def _check_uses(part: object, expressions: Iterable[Expression | None], fields: Fields) -> None:
    """Check that the expressions use only `fields`."""
    available = set(fields)
    pending = list(expressions)
    for each in paced(pending):  # The loop also visits the arguments that it appends.
        if isinstance(each, Field):
            if each not in available:
                raise invalid_plan(part, f"uses {each}, which its input does not have")
        elif isinstance(each, Operation):
            pending += each.arguments


def _check_width(part: object, values: Sequence[object], width: int) -> None:
    if len(values) != width:
        raise invalid_plan(part, f"has {len(values)} columns instead of {width}")


def _check_types(part: object, values: Sequence[Expression], targets: Sequence[Typed]) -> None:
    """Check that each value has the type of the target at its position."""
    _check_width(part, values, len(targets))
    for value, target in zip(values, targets, strict=True):
        if value.type is not target.type and value.type is not Type.NULL:
            raise invalid_plan(part, f"takes {value} of type {value.type.value} for a {target.type.value}")
